#include "broker/session/flow/window.h"

#include "base/counter.h"
#include "base/discard.h"
#include "base/list.h"
#include "base/mem.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/containers/ledger.h"
#include "broker/session/containers/outbox.h"
#include "broker/session/core/group_rights.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/handback.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/replay.h"
#include "broker/session/flow/returns.h"
#include "broker/session/flow/shared.h"
#include "broker/session/pacing/window_control.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

#include <assert.h>

/* A queue with more slots shrinks again after a burst. */
#define QUEUE_KEPT_SLOTS 4096u

void window_init(struct session *s, uint16_t receive_max)
{
    const struct session_limits *l = &s->host->limits;
    uint16_t initial = l->inflight_max != 0 ? l->inflight_max : UINT16_MAX;
    uint16_t max = l->inflight_adaptive && initial < WINDOW_ADAPTIVE_MAX
                       ? WINDOW_ADAPTIVE_MAX
                       : initial;
    if (s->own_bridge) { /* it paces itself, and must see past blocked topics */
        initial = BRIDGE_WINDOW;
        max = BRIDGE_WINDOW;
    }
    s->window_adapts = l->inflight_adaptive;
    s->client_receive_max = receive_max; /* [MQTT-3.3.4-9] */
    s->window = initial < receive_max ? initial : receive_max;
    s->window_max = max < receive_max ? max : receive_max;
}

struct receiver *window_create(struct session *s)
{
    assert(s->receiver == NULL);
    s->receiver = mem_zalloc(1, sizeof(*s->receiver));
    s->receiver->returns.session = s;
    window_control_init(&s->receiver->control, s->window, s->window_max);
    s->receiver->control.exclusive = true;
    s->receiver->total_max =
        s->window_adapts ? s->client_receive_max : s->window_max;
    s->receiver->allowance = SESSION_ALLOWANCE_MIN;
    list_init(&s->receiver->returns.link);
    return s->receiver;
}

static uint64_t unacked_bytes(const struct session *s)
{
    return s->receiver == NULL ? 0 : s->receiver->unacked_bytes;
}

static struct ledger *ledger_of(const struct session *s)
{
    return &s->host->pool.ledger;
}

INLINED bool has_room(const struct session *s)
{
    return s->unacked < s->window && window_has_common_room(s);
}

static bool is_waiting(const struct session *s)
{
    return s->waiting != NULL && s->waiting->count > 0;
}

/* ---- sending */

INLINED struct inflight_entry *begin(struct session *s,
                                     const struct publication *p,
                                     const struct delivery *d,
                                     enum inflight_kind kind)
{
    struct receiver *r = window_state(s);
    if (kind == INFLIGHT_SHARED) {
        /* A member must not hoard messages that others could process. */
        window_control_fix(&r->control);
        host_state(s->host)->shared_unacked++;
    }
    struct inflight_entry *e = inflight_add(&r->outgoing, d->id);
    e->state = d->qos == 1 ? INFLIGHT_PUBACK : INFLIGHT_PUBREC;
    e->kind = kind & 0x1Fu;
    e->bytes = (uint32_t)p->payload.len;
    if (s->window_adapts) { /* nothing leaves a fixed window early */
        send_order_add(&r->order, &r->outgoing, e);
    }
    s->unacked++;
    r->unacked_bytes += e->bytes;
    window_control_sent(&r->control, s->host->now_ms, d->id, d->qos,
                        window_used(s));
    if (window_used(s) == 1 || kind == INFLIGHT_SHARED) {
        window_update(s); /* it may have returned to its floor */
    }
    return e;
}

/* What cannot be sent counts as acknowledged [MQTT-3.1.2-25]. */
static void skip_shared(struct session *s, struct inflight_shared *shared)
{
    if (shared == NULL) {
        return;
    }
    returns_add_member(s, shared->group, shared->entry);
    shared_free(shared);
}

INLINED void send_transient(struct session *s, struct publication *p,
                            struct delivery *d, struct inflight_shared *shared)
{
    d->id = window_take_id(s);
    if (!delivery_write(s, p, d)) {
        skip_shared(s, shared);
        return;
    }
    begin(s, p, d, shared != NULL ? INFLIGHT_SHARED : INFLIGHT_PLAIN)->shared =
        shared;
    if (shared == NULL && resend_applies(s, d)) {
        resend_keep(s, publication_message(p), d);
    }
}

/* Has another message the packet id that follows from the number? A retained
 * value that replay.h sends ahead may, and send_durable() would take it for
 * this message. */
static bool id_is_taken(const struct session *s, uint64_t seq)
{
    const struct inflight_entry *e = window_find(s, command_delivery_id(seq));
    return e != NULL && inflight_seq(e) == 0;
}

static void send_durable(struct session *s, struct publication *p,
                         struct delivery *d, uint64_t seq, uint64_t group)
{
    d->id = command_delivery_id(seq);
    const struct inflight_entry *e = window_find(s, d->id);
    if (e != NULL && inflight_seq(e) != seq) {
        handback_disconnect(s); /* a revoked delivery still has the id */
    }
    if (e != NULL) {
        return; /* or it is with the client already */
    }
    if (!delivery_write(s, p, d)) {
        /* If it came from a group, another member may be able to take it. */
        returns_add(s, seq, COMMAND_ACK_REFUSED);
        return;
    }
    begin(s, p, d, INFLIGHT_DURABLE)->seq = seq;
    if (seq > s->receiver->sent_seq) { /* a replay may have overtaken it */
        s->receiver->sent_seq = seq;
    }
    if (group == 0 && resend_applies(s, d)) {
        resend_keep(s, p->message, d);
    }
}

/* ---- waiting */

/* The machine's messages are in memory whether or not they wait here. */
static bool is_stored(const struct window_item *item)
{
    return item->kind == INFLIGHT_DURABLE || item->entry != 0;
}

static void count_in(struct session *s, const struct window_item *item)
{
    struct window_queue *q = s->waiting;
    size_t size = message_size(item->message);
    if (item->replayed) {
        q->replayed++;
        q->replay_bytes += size;
    } else if (item->qos == 0) {
        q->qos0_bytes += size + OVERFLOW_MESSAGE_COST;
    } else {
        q->live++;
        q->bytes += size;
    }
    q->retained += item->replayed || item->initial;
    s->in_order = q->retained > 0 || q->qos0_bytes > 0;
    if (!is_stored(item)) {
        ledger_hold(ledger_of(s), item->message);
    }
}

static void count_out(struct session *s, const struct window_item *item)
{
    struct window_queue *q = s->waiting;
    size_t size = message_size(item->message);
    if (item->replayed) {
        q->replayed--;
        q->replay_bytes -= size;
    } else if (item->qos == 0) {
        q->qos0_bytes -= size + OVERFLOW_MESSAGE_COST;
    } else {
        q->live--;
        q->bytes -= size;
    }
    q->retained -= item->replayed || item->initial;
    s->in_order = q->retained > 0 || q->qos0_bytes > 0;
    if (!is_stored(item)) {
        ledger_release(ledger_of(s), item->message);
    }
}

static struct window_item *item_at(const struct window_queue *q, uint32_t i)
{
    return &q->v[(q->head + i) & (q->cap - 1)];
}

static void resize(struct session *s, uint32_t cap)
{
    struct window_queue *q = s->waiting;
    assert(cap > q->count);
    struct window_item *v = mem_alloc(cap * sizeof(*v));
    for (uint32_t i = 0; i < q->count; i++) {
        v[i] = *item_at(q, i);
    }
    mem_free(q->v);
    ledger_subtract(ledger_of(s), q->cap * sizeof(*v));
    ledger_add(ledger_of(s), cap * sizeof(*v));
    q->v = v;
    q->cap = cap;
    q->head = 0;
}

/* Call before a message is counted in. */
static void open_queue(struct session *s)
{
    uint64_t bytes_max = s->host->limits.inflight_bytes_max;
    if (bytes_max != 0 && unacked_bytes(s) >= bytes_max) {
        counter_add(COUNTER_DELIVERY_WAITED_INFLIGHT_BYTES, 1);
    }
    if (s->waiting == NULL) {
        s->waiting = mem_zalloc(1, sizeof(*s->waiting));
    }
    s->out->awaited |= s->out->bytes > OUTBOX_WRITE_AT;
}

static void push(struct session *s, const struct window_item *item)
{
    open_queue(s);
    struct window_queue *q = s->waiting;
    if (q->count == q->cap) {
        resize(s, q->cap == 0 ? 8 : q->cap * 2);
    }
    *item_at(q, q->count) = *item;
    q->count++;
    count_in(s, item);
}

static void free_queue(struct session *s)
{
    ledger_subtract(ledger_of(s), s->waiting->cap * sizeof(*s->waiting->v));
    mem_free(s->waiting->v);
    mem_free(s->waiting);
    s->waiting = NULL;
}

static bool is_empty(const struct window_queue *q)
{
    return q->count == 0 && q->live == 0;
}

void window_charge(struct session *s, struct message *m, size_t overhead)
{
    open_queue(s);
    count_in(s, &(struct window_item){.message = m, .qos = 1});
    ledger_add(ledger_of(s), overhead);
}

void window_discharge(struct session *s, struct message *m, size_t overhead)
{
    ledger_subtract(ledger_of(s), overhead);
    count_out(s, &(struct window_item){.message = m, .qos = 1});
    if (is_empty(s->waiting)) {
        free_queue(s);
    }
}

bool window_is_next(const struct session *s, uint64_t seq)
{
    /* CLOSED can only say that a suffix of the other messages is unsent. */
    return !id_is_taken(s, seq) &&
           (!is_waiting(s) || item_at(s->waiting, 0)->seq > seq);
}

/* The oldest; the caller owns what it holds. */
static struct window_item pop(struct session *s)
{
    struct window_queue *q = s->waiting;
    struct window_item item = *item_at(q, 0);
    q->head = (q->head + 1) & (q->cap - 1);
    q->count--;
    count_out(s, &item);
    if (is_empty(q)) {
        free_queue(s);
    } else if (q->cap > QUEUE_KEPT_SLOTS && q->count < q->cap / 4) {
        resize(s, q->cap / 2);
    }
    return item;
}

static void item_close(struct window_item *item)
{
    message_unref(item->message);
    mem_free(item->ids);
}

static void drop_expired(struct session *s, const struct window_item *item)
{
    session_extra(s)->dropped_expired++;
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_EXPIRED, 1);
    if (item->kind == INFLIGHT_SHARED) {
        returns_add_member(s, item->group, item->entry);
    }
}

/* What the machine has in flight does not expire any more. */
static bool item_expired(const struct session *s,
                         const struct window_item *item)
{
    return item->kind != INFLIGHT_DURABLE &&
           delivery_expired(s->host, item->message);
}

void window_remove_if(struct session *s, window_filter *fn, const void *ctx)
{
    struct window_queue *q = s->waiting;
    if (q == NULL) {
        return;
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < q->count; i++) {
        struct window_item item = *item_at(q, i);
        if (fn(s, &item, ctx)) {
            count_out(s, &item);
            item_close(&item);
        } else {
            *item_at(q, kept++) = item;
        }
    }
    q->count = kept;
    if (is_empty(q)) {
        free_queue(s);
    }
}

static bool drop_if_expired(struct session *s, const struct window_item *item,
                            const void *ctx)
{
    bool expired = item_expired(s, item);
    if (expired) {
        drop_expired(s, item);
    }
    return expired;
}

/* Makes room, but looks through the queue no more than once a second. */
static void purge_expired(struct session *s)
{
    struct window_queue *q = s->waiting;
    if (s->host->now_ms < q->purge_ms) {
        return;
    }
    q->purge_ms = s->host->now_ms + 1000;
    window_remove_if(s, drop_if_expired, NULL);
    if (consumer_of(s) != NULL) {
        jobs_purge_expired(consumer_of(s));
    }
}

enum overflow window_check_limits(struct session *s, const struct message *m)
{
    enum overflow overflow = overflow_check(s, m);
    if (overflow != OVERFLOW_NONE) {
        purge_expired(s);
        overflow = overflow_check(s, m);
    }
    return overflow;
}

struct window_item window_live_item(struct message *m, const struct delivery *d)
{
    struct window_item item = {
        .message = message_ref(m),
        .id = d->id_count > 0 ? d->ids[0] : 0,
        .id_count = d->id_count,
        .kind = INFLIGHT_PLAIN,
        .qos = d->qos,
        .retain = d->retain,
        .dup = d->dup,
    };
    if (d->id_count > 1) {
        item.ids = mem_dup(d->ids, d->id_count * sizeof(*d->ids));
    }
    return item;
}

static void push_live(struct session *s, struct message *m,
                      const struct delivery *d, struct inflight_shared *shared)
{
    struct window_item item = window_live_item(m, d);
    if (shared != NULL) {
        item.kind = INFLIGHT_SHARED;
        item.group = shared->group;
        item.entry = shared->entry;
        shared_free(shared);
    }
    push(s, &item);
}

static void wait_transient(struct session *s, struct publication *p,
                           const struct delivery *d,
                           struct inflight_shared *shared)
{
    struct message *m = publication_message(p);
    /* An entry of a durable group is counted by the machine, which gives a
     * member no more than its window. */
    enum overflow overflow =
        shared == NULL ? window_check_limits(s, m) : OVERFLOW_NONE;
    if (overflow == OVERFLOW_DROP) {
        overflow_count_drop(s);
        return;
    }
    push_live(s, m, d, shared);
    if (overflow == OVERFLOW_DISCONNECT) {
        overflow_disconnect(s);
    } else {
        backpressure_note(s);
    }
}

void window_queue_qos0(struct session *s, struct publication *p,
                       const struct delivery *d, struct inflight_shared *shared)
{
    assert(d->qos == 0 && (s->in_order || s->out->bytes > OUTBOX_WRITE_AT));
    push_live(s, publication_message(p), d, shared);
}

INLINED void give(struct session *s, struct publication *p, struct delivery *d,
                  struct inflight_shared *shared)
{
    assert(d->qos > 0 && (shared == NULL || shared->entry != 0));
    if (has_room(s) && !is_waiting(s) &&
        (shared == NULL || !host_state(s->host)->draining)) {
        send_transient(s, p, d, shared);
    } else {
        wait_transient(s, p, d, shared);
    }
    shared_room_update(s);
}

void window_give(struct session *s, struct publication *p, struct delivery *d,
                 struct inflight_shared *shared)
{
    give(s, p, d, shared);
}

void window_give_plain(struct session *s, struct publication *p,
                       struct delivery *d)
{
    give(s, p, d, NULL); /* specialized for the constant */
}

/* The client is not authorized to receive a durable delivery. If it may hold
 * the packet id of an earlier attempt at QoS 2, PUBREL frees that id. Otherwise
 * it would take the next message with this id for a duplicate. */
void window_deny_durable(struct session *s, uint64_t seq, uint8_t qos,
                         bool begun)
{
    uint16_t id = command_delivery_id(seq);
    if (begun && qos == 2 && window_find(s, id) == NULL) {
        session_send_ack(s, PACKET_PUBREL, id, REASON_SUCCESS);
    }
    rights_count_denied();
    returns_add(s, seq, COMMAND_ACK_REFUSED);
}

struct window_item window_stored_item(struct exchange_delivery *x)
{
    struct window_item item = {
        .message = message_ref(x->message),
        .seq = x->seq,
        .group = x->group,
        .ids = x->subscription_ids,
        .id = x->subscription_id,
        .id_count = x->subscription_ids != NULL ? x->subscription_id_count
                                                : x->subscription_id != 0,
        .kind = INFLIGHT_DURABLE,
        .qos = x->qos,
        .retain = x->retain,
        .dup = x->dup,
        .begun = x->begun,
        .initial = x->initial,
        .sent_ahead = x->sent_ahead,
    };
    x->subscription_ids = NULL; /* taken */
    return item;
}

void window_deliver(struct session *s, struct exchange_delivery *x)
{
    struct publication p;
    publication_of(&p, s->host, x->message);
    if (!group_rights_may_have(s, &p, x->qos, x->retain, x->group)) {
        window_deny_durable(s, x->seq, x->qos, x->begun);
        return;
    }
    if (s->replaying && replay_holds_stored(s, x)) {
        return;
    }
    if (x->sent_ahead) {
        struct window_item item = window_stored_item(x);
        window_take_item(s, &item);
        return;
    }
    if (!has_room(s) || is_waiting(s) || id_is_taken(s, x->seq)) {
        struct window_item item = window_stored_item(x);
        push(s, &item);
        return;
    }
    bool several = x->subscription_ids != NULL;
    struct delivery d = {
        .ids = several ? x->subscription_ids : &x->subscription_id,
        .id_count =
            several ? x->subscription_id_count : x->subscription_id != 0,
        .qos = x->qos,
        .retain = x->retain,
        .dup = x->dup,
    };
    send_durable(s, &p, &d, x->seq, x->group);
}

/* The right to it went while it waited. */
static void deny_item(struct session *s, const struct window_item *item)
{
    if (item->kind == INFLIGHT_SHARED) {
        struct inflight_shared *sh =
            shared_create(item->message, item->group, item->entry);
        shared_deny(s, sh);
        shared_free(sh);
        return;
    }
    if (item->kind == INFLIGHT_DURABLE) {
        window_deny_durable(s, item->seq, item->qos, item->begun);
    } else {
        rights_count_denied();
    }
}

static void send_item(struct session *s, const struct window_item *item)
{
    if (item->sent_ahead) {
        returns_add(s, item->seq, COMMAND_ACK_DONE);
        return;
    }
    struct publication p;
    publication_of(&p, s->host, item->message);
    if (!group_rights_may_have(s, &p, item->qos, item->retain, item->group)) {
        deny_item(s, item);
        return;
    }
    struct delivery d = {
        .ids = item->ids != NULL ? item->ids : &item->id,
        .id_count = item->id_count,
        .qos = item->qos,
        .retain = item->retain,
        .dup = item->dup,
    };
    if (item->kind == INFLIGHT_DURABLE) {
        send_durable(s, &p, &d, item->seq, item->group);
        return;
    }
    if (item->qos == 0) {
        (void)delivery_write(s, &p, &d);
        if (item->entry != 0) {
            returns_add_group(s->host, item->group, item->entry);
        }
        return;
    }
    if (s->durable && item->replayed) {
        /* Far from the packet ids that stored messages will need soon. */
        s->next_id = command_delivery_id(window_state(s)->sent_seq +
                                         COMMAND_DELIVERY_IDS / 2);
    }
    struct inflight_shared *shared =
        item->kind == INFLIGHT_SHARED
            ? shared_create(item->message, item->group, item->entry)
            : NULL;
    send_transient(s, &p, &d, shared);
}

/* A replay fills the outbox only a little, so that it never counts as lag. */
static bool may_send(const struct session *s, const struct window_item *item)
{
    if ((item->replayed || item->qos == 0) && s->out->bytes > OUTBOX_WRITE_AT) {
        return false;
    }
    if (item->kind == INFLIGHT_SHARED && host_state(s->host)->draining) {
        return false;
    }
    return item->qos == 0 || (has_room(s) && (item->kind != INFLIGHT_DURABLE ||
                                              !id_is_taken(s, item->seq)));
}

static void send_and_close(struct session *s, struct window_item *item)
{
    if (item_expired(s, item)) {
        drop_expired(s, item); /* [MQTT-3.3.2-5] */
    } else {
        send_item(s, item);
    }
    item_close(item);
}

void window_take_item(struct session *s, struct window_item *item)
{
    if (s->state != SESSION_CONNECTED) {
        push(s, item);
        return;
    }
    bool skips_queue = item->qos == 0 && !item->replayed && !s->in_order;
    if (skips_queue || (!is_waiting(s) && may_send(s, item))) {
        send_and_close(s, item);
    } else {
        push(s, item);
    }
    shared_room_update(s);
}

void window_pump(struct session *s)
{
    struct consumer *c = consumer_of(s);
    if (c != NULL && !c->yields) {
        jobs_pump(c);
    }
    while (s->state != SESSION_CLOSING && is_waiting(s) &&
           may_send(s, item_at(s->waiting, 0))) {
        struct window_item item = pop(s);
        send_and_close(s, &item);
    }
    if (c != NULL) {
        c->yields = false;
        jobs_pump(c);
    }
    s->out->awaited = (is_waiting(s) || (c != NULL && c->reserved_count > 0)) &&
                      s->out->bytes > OUTBOX_WRITE_AT;
    shared_room_update(s);
    backpressure_relieve(s);
    replay_continue(s);
}

/* ---- the end */

static void count_lost(const struct session *s, uint64_t n)
{
    counter_add(COUNTER_DELIVERY_DROPPED, n);
    if (s->extra == NULL || !s->extra->overflowed) {
        counter_add(COUNTER_DELIVERY_DROPPED_SESSION, n);
    } else if (n > 0) {
        counter_add(COUNTER_DELIVERY_DROPPED_QUEUE_FULL, n);
        discard_note(COUNTER_DELIVERY_DROPPED_QUEUE_FULL, session_client_id(s),
                     n);
    }
}

/* This and leave_sent() return how many messages are lost. */
static uint64_t leave_waiting(struct session *s)
{
    uint64_t lost = 0;
    while (is_waiting(s)) {
        struct window_item item = pop(s);
        lost += item.kind == INFLIGHT_PLAIN;
        item_close(&item);
    }
    if (s->waiting != NULL) {
        free_queue(s);
    }
    return lost;
}

static uint64_t leave_sent(struct session *s)
{
    uint64_t lost = 0;
    uint32_t cursor = 0;
    struct inflight_entry *e = NULL;
    while ((e = inflight_next(&s->receiver->outgoing, &cursor)) != NULL) {
        if (e->kind == INFLIGHT_SHARED) {
            if (!e->revoked) {
                window_leave(s, e, false);
            }
            shared_free(e->shared);
        } else if (e->kind == INFLIGHT_PLAIN) {
            lost++;
        }
    }
    return lost;
}

void window_close(struct session *s)
{
    resend_close(s);
    uint64_t lost = jobs_close(s);
    lost += s->receiver != NULL ? leave_sent(s) : 0;
    count_lost(s, lost + leave_waiting(s));
    if (s->receiver != NULL) {
        inflight_close(&s->receiver->outgoing);
        mem_free(s->receiver);
        s->receiver = NULL;
    }
}
