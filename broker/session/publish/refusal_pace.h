/* Limits how fast one login writes to $misaddressed on this node, because that
 * needs no permission. A connection waits only when its next message is for
 * that list too. Small and large messages each have the rate, so that a flood
 * of one kind does not hold up the login's other connections with the other
 * kind. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_REFUSAL_PACE_H
#define BROKER_SESSION_PUBLISH_REFUSAL_PACE_H

#include "broker/session/core/session_state.h"

#define REFUSAL_BYTES_PER_S (2U << 20)
#define REFUSAL_BURST_MS    2000U /* of that rate pass at once */
#define REFUSAL_COST_BYTES  512U  /* of each message, besides its size */

/* `bytes` is the size of the topic and the payload. If this returns false, hold
 * the session with HOLD_RATE. */
bool refusal_pace_admits(struct session *s, size_t bytes);
/* Call once the message is stored, or waits for that. */
void refusal_pace_charge(struct session *s, size_t bytes);

#endif
