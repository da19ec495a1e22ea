/* What other commands need of subscriptions. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_SUBSCRIBE_H
#define BROKER_STATE_COMMANDS_SUBSCRIBE_H

#include "broker/state/model/sessions.h"

/* Goes on with the session's replays, the oldest first, until something waits
 * or they have cost about `max`; returns how much. */
size_t machine_replay(struct machine *m, struct session *s, size_t max);
/* Ends one subscription. Returns the reason code for UNSUBACK. */
uint8_t machine_unsubscribe(struct machine *m, struct session *s,
                            struct bytes full);

#endif
