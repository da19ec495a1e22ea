/* A SUBSCRIBE with the user property retained-lookup=true reads one topic's
 * retained message. MQTT has no end of a replay, so a client could not tell
 * that there is none.
 *
 * Such a SUBSCRIBE has no replay. The cluster thread looks the topic up when
 * the SUBACK's barrier has ended, so the value is at least as new as every
 * message that was acknowledged before the SUBSCRIBE. It is written directly
 * before the SUBACK, at QoS 0, which needs no room in the client's window.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_RETAINED_LOOKUP_H
#define BROKER_SESSION_CONTROL_RETAINED_LOOKUP_H

#include "broker/route/exchange.h"
#include "broker/session/core/session_state.h"

/* `properties` are those of a decoded SUBSCRIBE. */
bool retained_lookup_is_wanted(struct bytes properties);
/* Why this filter, one of `count` in its packet, cannot be read; or NULL. */
const char *retained_lookup_refusal(struct bytes filter, uint32_t count);
/* Would no message of this topic, with its mount point, reach the client? */
bool retained_lookup_is_denied(struct session *s, struct bytes topic);
/* Call directly before the SUBACK. Returns the value of its user property
 * retained-sent, or NULL if the filter is refused:
 *   "true"   the message has been written
 *   "false"  there is none, or a plugin's hook withholds it
 *   "retry"  the client's output buffer has no room; it must subscribe again
 *   "too-large"  the message exceeds the client's Maximum Packet Size */
const char *retained_lookup_send(struct session *s,
                                 const struct exchange_subscribe *x);

#endif
