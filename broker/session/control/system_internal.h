/* Private to broker/session: $SYS as sessions see it. */
#ifndef BROKER_SESSION_CONTROL_SYSTEM_INTERNAL_H
#define BROKER_SESSION_CONTROL_SYSTEM_INTERNAL_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

void system_close(struct session_host *h);
/* What is kept, for a subscription that was granted; like a retained message.
 */
void system_replay(struct session *s, const struct exchange_filter *f);
/* $SYS/brokers/<node>/clients/<client id>/…: JSON with EMQX's names. A client
 * id with a wildcard in it makes no topic: nothing is told of it. */
void system_connected(struct session *s);
void system_disconnected(struct session *s);
void system_lost(struct session_host *h, const struct exchange_lost *x);
void system_subscribed(struct session *s, const struct exchange_filter *f);
void system_unsubscribed(struct session *s, struct bytes full);

#endif
