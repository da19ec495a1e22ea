/* Handles SUBSCRIBE and UNSUBSCRIBE.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_SUBSCRIBE_H
#define BROKER_SESSION_CONTROL_SUBSCRIBE_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* SUBSCRIBE and UNSUBSCRIBE packets under way: a client, and after it every
 * client of the worker, is held when what they cost is more than this. */
#define REQUESTS_BYTES_MAX      (256u << 10)
#define HOST_REQUESTS_BYTES_MAX (16u << 20)

/* The hold that a SUBSCRIBE or UNSUBSCRIBE would get now, or HOLD_NONE. */
enum session_hold subscribe_reason_to_wait(const struct session *s);
int subscribe_take(struct session *s, const struct packet_header *h,
                   struct bytes body);
int unsubscribe_take(struct session *s, const struct packet_header *h,
                     struct bytes body);
void subscribe_back(struct session_host *h, struct exchange_subscribe *x);
/* Those of a session that was there before. */
void subscribe_resume(struct session *s, const struct exchange_opened *o);
void subscribe_close(struct session *s);

/* What the client is subscribed to without asking. */
void hooks_welcome(struct session *s);
/* Subscribes the client; no SUBACK. `filters` are SUBSCRIBE's payload. */
void subscribe_own(struct session *s, struct bytes filters);

#endif
