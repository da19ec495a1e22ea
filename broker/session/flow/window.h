/* The outbound in-flight window of a session, and the queue behind it.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_WINDOW_H
#define BROKER_SESSION_FLOW_WINDOW_H

#include "broker/mqtt/message.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/resend.h"

#include <assert.h>

/* Sets the initial and the largest window. They are equal if
 * max_inflight_messages is set. `receive_max` is the client's Receive Maximum.
 */
void window_init(struct session *s, uint16_t receive_max);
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
/* [MQTT-2.2.1-4]: in order, passing over ids that are in use. */
INLINED uint16_t window_take_id(struct session *s)
{
    assert(s->receiver == NULL || s->receiver->outgoing.count < UINT16_MAX);
    uint16_t id = s->next_id;
    while (window_find(s, id) != NULL) {
        id = id == UINT16_MAX ? 1 : (uint16_t)(id + 1);
    }
    s->next_id = id == UINT16_MAX ? 1 : (uint16_t)(id + 1);
    return id;
}
INLINED bool window_has_output_room(const struct session *s)
{
    size_t bytes = s->out->bytes;
    return bytes <= s->host->limits.outbox_bytes_max &&
           (bytes <= OUTBOX_PRESSURE_BYTES || !s->host->pool.ledger.pressure);
}
/* Checks the limits that jobs and other messages have in common. */
INLINED bool window_has_common_room(const struct session *s)
{
    const struct session_limits *l = &s->host->limits;
    const struct receiver *r = s->receiver;
    if (!window_has_output_room(s)) {
        return false;
    }
    if (r == NULL) {
        return true;
    }
    uint32_t total = s->unacked + r->jobs_in_flight;
    return total < r->total_max && total + r->revoked < s->client_receive_max &&
           (l->inflight_bytes_max == 0 || s->own_bridge ||
            r->unacked_bytes < l->inflight_bytes_max);
}
/* A transient receiver gets a message of QoS >= 1, which is numbered here.
 * `shared` (taken) is a durable group's entry that is not a job of jobs.h, or
 * NULL. */
void window_give(struct session *s, struct publication *p, struct delivery *d,
                 struct inflight_shared *shared);
/* The same without `shared`. */
void window_give_plain(struct session *s, struct publication *p,
                       struct delivery *d);
/* A delivery of the machine to a durable session. */
void window_deliver(struct session *s, struct exchange_delivery *d);
/* The client is not authorized to receive that delivery. */
void window_deny_durable(struct session *s, uint64_t seq, uint8_t qos,
                         bool begun);
/* Whether a persistent session's job with this number may be sent: its packet
 * id is free for it, and no other message waits ahead of it. */
bool window_is_next(const struct session *s, uint64_t seq);
/* What follows if `m` is queued. Drops expired messages to make room. */
enum overflow window_check_limits(struct session *s, const struct message *m);
/* Count a message that waits elsewhere towards the limits of the queue.
 * `overhead` is the size of its record, in bytes. */
void window_charge(struct session *s, struct message *m, size_t overhead);
void window_discharge(struct session *s, struct message *m, size_t overhead);
/* These reference the message. The second takes the subscription ids of `x`. */
struct window_item window_live_item(struct message *m,
                                    const struct delivery *d);
struct window_item window_stored_item(struct exchange_delivery *x);
/* Sends or queues a message of replay.h, without checking the queue's limits.
 * Takes what `item` owns. */
void window_take_item(struct session *s, struct window_item *item);
/* `shared` (taken) is an entry of a stream's reader, or NULL. */
void window_queue_qos0(struct session *s, struct publication *p,
                       const struct delivery *d,
                       struct inflight_shared *shared);
/* The messages that count against the adaptive window. */
INLINED uint32_t window_used(const struct session *s)
{
    return s->unacked - s->receiver->order.skipped_count;
}
/* session.window is the adaptive window plus the skipped messages. */
INLINED void window_update(struct session *s)
{
    const struct receiver *r = s->receiver;
    s->window = r->control.window;
    if (r->order.skipped_count > 0) {
        uint32_t window = (uint32_t)s->window + r->order.skipped_count;
        s->window = window < r->total_max ? (uint16_t)window : r->total_max;
    }
}
/* A delivery in flight stops counting against the window. */
INLINED void window_leave(struct session *s, struct inflight_entry *e,
                          bool acked)
{
    assert(!e->revoked && s->unacked > 0);
    send_order_remove(&s->receiver->order, &s->receiver->outgoing, e, acked);
    if (s->receiver->resender != NULL) {
        resend_forget(s, e->id);
    }
    s->unacked--;
    s->receiver->full_ms = 0;
    s->receiver->unacked_bytes -= e->bytes;
    if (e->kind == INFLIGHT_SHARED) {
        host_state(s->host)->shared_unacked--;
    }
}
/* Removes the waiting items for which `fn` returns true. */
typedef bool window_filter(struct session *s, const struct window_item *item,
                           const void *ctx);
void window_remove_if(struct session *s, window_filter *fn, const void *ctx);
/* Sends what waits, jobs included, as far as there is room. */
void window_pump(struct session *s);
void window_close(struct session *s);

#endif
