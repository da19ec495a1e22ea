/* What plugins see and change of a session. Each is to be called where hooked()
 * says so, and not otherwise. Private to broker/session. */
#ifndef BROKER_SESSION_CORE_HOOKS_H
#define BROKER_SESSION_CORE_HOOKS_H

#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"

/* 0, or a reason to refuse it with. */
uint8_t hooks_publish(struct session *s, struct packet_publish *p);
/* The same for CONNECT's will; what was changed is good until the next call. */
uint8_t hooks_will(struct session *s, struct packet_connect *p);
void hooks_published(struct session *s, const struct packet_publish *p);
bool hooks_deliver(struct session *s, const struct publication *p, uint8_t qos,
                   bool retain);
/* The filters of a SUBSCRIBE, or an UNSUBSCRIBE, as plugins want them; good
 * until the next call. */
struct bytes hooks_filters(struct session *s, struct bytes filters,
                           bool remove);

#endif
