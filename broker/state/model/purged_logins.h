/* MQTT users that were deleted with their rules while they had delayed
 * messages. Each is a setting, which tells those messages from the ones of a
 * later user with that name. A later purge removes it once the name has no
 * message left. Needs LOGIN_PURGE_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_PURGED_LOGINS_H
#define BROKER_STATE_MODEL_PURGED_LOGINS_H

#include "broker/state/ground/delayed.h"

struct machine;

void purged_logins_add(struct machine *m, struct bytes user);
/* Does this stored message fire once, and is it from before a purge? */
bool purged_logins_cover(const struct machine *m, const struct delayed_view *v);

#endif
