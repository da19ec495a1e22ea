/* Handles SUBSCRIBE and UNSUBSCRIBE.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_SUBSCRIBE_H
#define BROKER_SESSION_CONTROL_SUBSCRIBE_H

#include "broker/session/control/subscribe_request.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* A client's subscriptions that join a group. They all end in one log entry,
 * which takes each node about 10 us for each, and must not outlast a lease. */
#define SUBSCRIBE_MEMBERSHIPS_MAX 32768U

void subscribe_begin(struct session *s, const struct subscribe_request *r);
void subscribe_back(struct session_host *h, struct exchange_subscribe *x);
/* Those of a session that was there before. */
void subscribe_resume(struct session *s, const struct exchange_opened *o);
void subscribe_close(struct session *s);

/* What the client is subscribed to without asking. */
void hooks_welcome(struct session *s);
/* Subscribes the client; no SUBACK. `filters` are SUBSCRIBE's payload. */
void subscribe_own(struct session *s, struct bytes filters);

#endif
