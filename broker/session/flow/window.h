/* The outbound in-flight window of a session, and the queue behind it.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_WINDOW_H
#define BROKER_SESSION_FLOW_WINDOW_H

#include "broker/mqtt/message.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/delivery.h"

#include <assert.h>

struct receiver *window_create(struct session *s);
static inline struct receiver *window_state(struct session *s)
{
    return s->receiver != NULL ? s->receiver : window_create(s);
}
/* What the client has under this packet id, or NULL. */
static inline struct inflight_entry *window_find(const struct session *s,
                                                 uint16_t id)
{
    return s->receiver == NULL ? NULL
                               : inflight_find(&s->receiver->outgoing, id);
}
/* A transient receiver gets a message of QoS >= 1, which is numbered here;
 * `shared` (taken) or NULL. */
void window_give(struct session *s, struct publication *p, struct delivery *d,
                 struct inflight_shared *shared);
/* A delivery of the machine to a durable session. */
void window_deliver(struct session *s, struct exchange_delivery *d);
/* See replay.h: a retained message, and a live one of QoS 0 behind those. */
void window_replay(struct session *s, struct message *m, uint8_t qos,
                   uint32_t subscription_id);
void window_queue_qos0(struct session *s, struct publication *p,
                       const struct delivery *d);
void window_leave_shared(struct session *s, const struct inflight_shared *sh);
/* A delivery in flight stops counting against the window. */
INLINED void window_leave(struct session *s, const struct inflight_entry *e)
{
    assert(!e->revoked && s->unacked > 0);
    s->unacked--;
    s->receiver->unacked_bytes -= e->bytes;
    if (e->kind == INFLIGHT_SHARED) {
        window_leave_shared(s, e->shared);
    }
}
/* Removes the waiting items for which `fn` returns true. */
typedef bool window_filter(struct session *s, const struct window_item *item,
                           const void *ctx);
void window_remove_if(struct session *s, window_filter *fn, const void *ctx);
/* Sends what waits, as far as there is room. */
void window_pump(struct session *s);
void window_close(struct session *s);

#endif
