/* Unless max_delayed_messages is set, delayed messages may take as much disk
 * space as all backlogs, like retained ones, and each tenant its share of that.
 * Those without a name leave the rest of a share to time-outs. Needs
 * DISK_SHARES_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_DELAYED_SHARE_H
#define BROKER_STATE_COMMANDS_DELAYED_SHARE_H

#include "broker/state/ground/command.h"

struct machine;

/* Notes the refusal. `replaced` is the size in bytes of the message that `p`
 * replaces, or 0. A payment passes, and so does a replacement that does not
 * grow. */
bool delayed_share_refuses(const struct machine *m,
                           const struct command_publish *p, uint64_t replaced);

#endif
