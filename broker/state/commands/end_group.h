/* The check of END_GROUP, which a dry run shares. Owner: the machine's thread.
 */
#ifndef BROKER_STATE_COMMANDS_END_GROUP_H
#define BROKER_STATE_COMMANDS_END_GROUP_H

#include "broker/state/ground/command.h"
#include "broker/state/ground/groups/handover.h"

struct machine;

/* Linear in the pending fan-outs. */
enum handover_refusal end_group_check(const struct machine *m,
                                      const struct command_end_group *c);

#endif
