#include "broker/session/flow/overflow.h"

#include "base/counter.h"
#include "base/discard.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/ledger.h"
#include "broker/session/containers/outbox.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/session.h"

#include <assert.h>

/* The search for the largest backlogs visits every session. After one that
 * found none, the next waits this long. */
#define SHED_RETRY_MS 100u

uint64_t overflow_queue_bytes(const struct session_host *h)
{
    size_t half = h->pool.ledger.limit / 2;
    return half != 0 && half < OVERFLOW_QUEUE_BYTES ? half
                                                    : OVERFLOW_QUEUE_BYTES;
}

/* What the node would regain without `s`, if no one shared its messages. */
static uint64_t backlog_bytes(const struct session *s)
{
    const struct window_queue *q = s->waiting;
    uint64_t bytes = outbox_backlog(s->out);
    if (q != NULL) {
        bytes += q->qos0_bytes + q->replay_bytes + q->cap * sizeof(*q->v);
        bytes += s->durable ? 0 : q->bytes + q->live * LEDGER_MESSAGE_OVERHEAD;
    }
    const struct receiver *r = s->receiver;
    if (r != NULL &&
        (s->room_count > 0 || (r->resender != NULL && !s->durable))) {
        bytes += r->unacked_bytes; /* kept for other members, or to resend */
    }
    return bytes;
}

/* One iteration of the event loop can queue a great deal, so this check does
 * not wait for session_host_shed(). */
static bool node_is_overrun(const struct session *s)
{
    const struct ledger *l = &s->host->pool.ledger;
    return l->pressure &&
           ledger_exceeds(l, l->limit + l->limit / 4, s->host->workers) &&
           backlog_bytes(s) >= OVERFLOW_SHED_MIN_BYTES;
}

/* `excess` counts the messages beyond max_queued_messages. Their size is
 * estimated from the average of the queue. */
static bool grace_is_used_up(const struct window_queue *q, uint64_t excess)
{
    assert(q->live > 0);
    return excess >= OVERFLOW_GRACE ||
           excess * (q->bytes / q->live) >= OVERFLOW_GRACE_BYTES;
}

static bool has_grace(struct session *s)
{
    return backpressure_is_catching_up(s) || backpressure_expects_carried(s);
}

/* An exemption covers only what is still queued. */
static void trim_exemption(struct window_queue *q)
{
    q->exempt = q->exempt < q->live ? q->exempt : q->live;
    q->exempt_bytes = q->exempt_bytes < q->bytes ? q->exempt_bytes : q->bytes;
}

enum overflow overflow_check(struct session *s, const struct message *m)
{
    const struct session_limits *l = &s->host->limits;
    struct window_queue *q = s->waiting;
    if (q == NULL) {
        return OVERFLOW_NONE;
    }
    trim_exemption(q);
    if (q->live == 0) {
        return OVERFLOW_NONE; /* one message fits, whatever its size */
    }
    uint32_t count = q->live - q->exempt;
    if (l->queued_max != 0 && count >= l->queued_max &&
        (grace_is_used_up(q, count - l->queued_max) || !has_grace(s))) {
        return OVERFLOW_DROP;
    }
    uint64_t bytes = q->bytes - q->exempt_bytes + message_size(m);
    bool full = false;
    if (l->queued_bytes_max == 0) {
        full = overflow_live_bytes(q) + message_size(m) >
               overflow_queue_bytes(s->host);
    } else if (count > 0 && bytes > l->queued_bytes_max) {
        full =
            bytes - l->queued_bytes_max > OVERFLOW_GRACE_BYTES || !has_grace(s);
    }
    return full || node_is_overrun(s) ? OVERFLOW_DISCONNECT : OVERFLOW_NONE;
}

void overflow_exempt(struct session *s, const struct message *m)
{
    struct window_queue *q = s->waiting;
    assert(q != NULL && q->exempt < q->live);
    if (overflow_live_bytes(q) <= overflow_queue_bytes(s->host)) {
        q->exempt++;
        q->exempt_bytes += message_size(m);
    }
}

void overflow_count_drop(struct session *s)
{
    backpressure_lag(s)->dropped_full++;
    s->extra->dropped_queue_full++;
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_QUEUE_FULL, 1);
}

bool overflow_drops_qos0(struct session *s)
{
    const struct session_host *h = s->host;
    uint64_t bytes = outbox_backlog(s->out) +
                     (s->waiting != NULL ? s->waiting->qos0_bytes : 0);
    bool drops = h->pool.ledger.pressure && bytes > OUTBOX_PRESSURE_BYTES;
    if (!drops && bytes > LAG_BYTES) {
        backpressure_note(s);
        uint64_t grace = backpressure_expects_meshed(s) ? OVERFLOW_GRACE_BYTES
                         : backpressure_expects_carried(s) ? BATCH_BYTES_MAX
                                                           : 0;
        drops = bytes > h->limits.outbox_bytes_max + grace ||
                backpressure_gave_up(s);
    }
    if (drops) {
        backpressure_lag(s)->dropped_qos0++;
        s->extra->dropped_queue_full++;
        counter_add(COUNTER_DELIVERY_DROPPED, 1);
        counter_add(COUNTER_DELIVERY_DROPPED_QOS0, 1);
    }
    return drops;
}

void overflow_disconnect(struct session *s)
{
    if (s->state != SESSION_CONNECTED) {
        return;
    }
    session_extra(s)->overflowed = true;
    s->extra->cause =
        s->durable ? "the client's output takes too much memory; its session "
                     "keeps its stored messages"
                   : "the client's queue overflowed; messages were discarded";
    counter_add(COUNTER_CLIENT_CLOSED_QUEUE_FULL, 1);
    session_end(s, REASON_QUOTA_EXCEEDED);
}

/* ---- the limit of the node */

static struct session *next_connected(const struct session_host *h,
                                      size_t *cursor)
{
    struct session *s = NULL;
    uint64_t conn = 0;
    do {
        s = u64map_next(&h->by_conn, cursor, &conn);
    } while (s != NULL && s->state != SESSION_CONNECTED);
    return s;
}

static uint64_t largest_backlog(const struct session_host *h)
{
    uint64_t largest = 0;
    size_t cursor = 0;
    const struct session *s = NULL;
    while ((s = next_connected(h, &cursor)) != NULL) {
        uint64_t bytes = backlog_bytes(s);
        largest = bytes > largest ? bytes : largest;
    }
    return largest;
}

void session_host_shed(struct session_host *h)
{
    struct ledger *l = &h->pool.ledger;
    struct host_state *st = host_state(h);
    ledger_sync(l);
    if (!ledger_exceeds(l, l->limit, h->workers) ||
        h->now_ms < st->shed_after_ms) {
        return;
    }
    uint64_t largest = largest_backlog(h);
    if (largest < OVERFLOW_SHED_MIN_BYTES) {
        st->shed_after_ms = h->now_ms + SHED_RETRY_MS;
        return;
    }
    /* Aim an eighth below the limit, so that searches stay rare. Where messages
     * are shared, less is freed, and the next iteration continues. */
    uint64_t wanted = l->total - l->limit + l->limit / 8;
    uint64_t freed = 0;
    size_t cursor = 0;
    struct session *s = NULL;
    while (freed < wanted && (s = next_connected(h, &cursor)) != NULL) {
        uint64_t bytes = backlog_bytes(s);
        if (bytes >= largest - largest / 4) {
            overflow_disconnect(s);
            freed += bytes;
        }
    }
}

/* ---- messages that never reached this worker */

static void close_gap(struct session *s)
{
    if (s != NULL && s->state == SESSION_CONNECTED && !s->durable) {
        discard_note(COUNTER_DELIVERY_DROPPED_QUEUE_FULL, session_client_id(s),
                     1);
        overflow_disconnect(s);
    }
}

static void close_subscribers(struct session_host *h, struct bytes topic)
{
    const struct router_match *match = router_match(h->router, topic);
    for (size_t i = 0; i < match->count; i++) {
        const struct router_entry *e = match->entries[i];
        const struct router_receiver *v = router_receivers(e);
        for (uint32_t k = 0; k < e->receiver_count; k++) {
            if (v[k].qos > 0) {
                close_gap(session_of(&v[k]));
            }
        }
    }
}

static bool subscribes_above_qos0(const struct session *s)
{
    for (uint32_t i = 0; i < s->subscriptions.count; i++) {
        if (router_subscription(s->host->router, &s->subscriptions, i, NULL)
                ->qos > 0) {
            return true;
        }
    }
    return false;
}

void overflow_gap(struct session_host *h, const struct exchange_delivery *gap)
{
    assert(gap->kind == EXCHANGE_GAP);
    if (gap->conn != 0) {
        close_gap(session_by_conn(h, gap->conn));
        return;
    }
    if (gap->message != NULL) {
        close_subscribers(h, message_topic(gap->message));
        return;
    }
    size_t cursor = 0;
    struct session *s = NULL;
    while ((s = next_connected(h, &cursor)) != NULL) {
        if (subscribes_above_qos0(s)) {
            close_gap(s);
        }
    }
}
