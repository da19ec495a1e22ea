#include "broker/session/flow/replay.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/mem.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/topic.h"
#include "broker/session/containers/ledger.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/window.h"
#include "broker/session/session.h"

#include <assert.h>

#define TICK_MS 100U

struct held {
    struct list link;
    struct window_item item;
    uint64_t serial; /* it follows the replays up to this one */
    uint64_t since_ms;
    uint64_t lookup; /* the number of the lookup for its topic; 0: none yet */
    uint64_t candidate; /* its key in replays.candidates; 0: it is none */
    bool is_value;      /* it stands for a value that the slices leave out */
};

/* Exists from a SUBSCRIBE until its SUBACK and the end of its replay. */
struct replays {
    struct list link; /* in host_state.replaying while messages are held */
    struct session *session;

    /* SUBSCRIBE packets that want retained messages are numbered from 1. */
    uint64_t serial;    /* of the latest */
    uint64_t seen;      /* the latest that `status` includes */
    uint64_t hurried;   /* the latest that need not wait for its SUBACK */
    uint64_t published; /* the client's messages before the first */
    uint64_t applied;   /* how many this node has applied */
    uint32_t unanswered;
    struct exchange_replay_status status;
    bool awaits_slice;

    struct list held;         /* oldest first */
    struct u64map updates;    /* message with RETAIN -> its struct held */
    struct u64map candidates; /* filter and topic -> the latest struct held */
    size_t bytes;
    uint32_t acknowledged, stored, replaced; /* kinds of held messages */
    uint64_t hurry_ms;                       /* 0: no reason to hurry */
    uint64_t progress_ms, progress_sent;
    bool has_new_values; /* see release_values() */

    bool interleaves;
    uint64_t lookups, lookups_done; /* at most one is pending */
};

static struct replays *replays_of(const struct session *s)
{
    return s->replaying ? u64map_get(&host_state(s->host)->replays, s->conn)
                        : NULL;
}

static struct held *held_of(const struct list *link)
{
    return container_of(link, struct held, link);
}

static uint64_t published_count(const struct session *s)
{
    return s->publisher != NULL ? s->publisher->messages : 0;
}

static void request(struct session_host *h, uint64_t conn,
                    enum exchange_replay_kind kind)
{
    inbox_post(h->cluster, &exchange_replay_create(conn, kind)->item);
}

static void wake_at(struct session_host *h, uint64_t due_ms)
{
    if (h->jobs_due_ms == 0 || due_ms < h->jobs_due_ms) {
        h->jobs_due_ms = due_ms;
    }
}

/* Whether all replays up to `serial` are in the client's queue. */
static bool is_complete(const struct replays *r, uint64_t serial)
{
    return serial <= r->seen &&
           (r->status.oldest == 0 || serial < r->status.oldest);
}

/* A candidate may be replaced until this node has applied its subscription. */
static bool is_undecided(const struct replays *r, const struct held *h)
{
    return h->candidate != 0 && r->applied < h->serial && r->unanswered > 0;
}

/* ---- the held messages */

static size_t cost_of(const struct window_item *item)
{
    return message_size(item->message) + OVERFLOW_MESSAGE_COST;
}

/* Takes what `item` owns. */
static struct held *insert_after(struct replays *r, struct list *position,
                                 const struct window_item *item)
{
    struct session_host *host = r->session->host;
    if (list_empty(&r->held)) {
        list_push_back(&host_state(host)->replaying, &r->link);
        r->progress_ms = host->now_ms;
        r->progress_sent = r->session->sent_messages;
        wake_at(host, host->now_ms + TICK_MS);
    }
    struct held *h = mem_alloc(sizeof(*h));
    *h = (struct held){
        .item = *item, .serial = r->serial, .since_ms = host->now_ms};
    list_push_front(position, &h->link);
    if (item->message->retain) {
        (void)u64map_put(&r->updates, (uintptr_t)item->message, h);
    }
    r->bytes += cost_of(item);
    r->acknowledged += item->qos > 0;
    r->stored += item->kind == INFLIGHT_DURABLE;
    r->replaced += item->replayed;
    ledger_hold(&host->pool.ledger, item->message);
    ledger_add(&host->pool.ledger, sizeof(*h));
    return h;
}

/* The caller owns the item. */
static struct window_item take_item(struct replays *r, struct held *h)
{
    struct ledger *ledger = &r->session->host->pool.ledger;
    struct window_item item = h->item;
    if (u64map_get(&r->updates, (uintptr_t)item.message) == h) {
        (void)u64map_remove(&r->updates, (uintptr_t)item.message);
    }
    if (h->candidate != 0 && u64map_get(&r->candidates, h->candidate) == h) {
        (void)u64map_remove(&r->candidates, h->candidate);
    }
    r->bytes -= cost_of(&item);
    r->acknowledged -= item.qos > 0;
    r->stored -= item.kind == INFLIGHT_DURABLE;
    r->replaced -= item.replayed;
    ledger_release(ledger, item.message);
    ledger_subtract(ledger, sizeof(*h));
    list_remove(&h->link);
    mem_free(h);
    if (list_empty(&r->held)) {
        list_remove(&r->link);
        r->hurry_ms = 0;
    }
    return item;
}

static void release_together(struct held *h, const struct held *neighbour)
{
    h->serial = neighbour->serial;
    h->since_ms = neighbour->since_ms;
    h->lookup = neighbour->lookup;
}

static void release(struct replays *r, bool all)
{
    LIST_FOREACH_SAFE (it, &r->held) {
        struct held *h = held_of(it);
        bool looked_up = h->lookup != 0 && h->lookup <= r->lookups_done;
        if (!all && !looked_up &&
            (!is_complete(r, h->serial) || is_undecided(r, h))) {
            break;
        }
        struct window_item item = take_item(r, h);
        window_take_item(r->session, &item);
    }
}

static void mark_value(struct replays *r, struct held *h)
{
    h->is_value = true;
    r->has_new_values = true;
}

/* A client may take a retained message of its last filter for the end of the
 * replay. So the held values go first, unless that would reorder a topic. */
static void release_values(struct replays *r)
{
    if (r == NULL || !r->has_new_values) {
        return;
    }
    r->has_new_values = false;
    struct u64map waiting = {0}; /* hashes of topics */
    LIST_FOREACH_SAFE (it, &r->held) {
        struct held *h = held_of(it);
        struct bytes topic = message_topic(h->item.message);
        uint64_t key = hash_bytes(topic.p, topic.len) | 1U;
        r->has_new_values |= is_undecided(r, h);
        if (h->is_value && !is_undecided(r, h) &&
            u64map_get(&waiting, key) == NULL) {
            struct window_item item = take_item(r, h);
            window_take_item(r->session, &item);
        } else {
            (void)u64map_put(&waiting, key, r);
        }
    }
    u64map_close(&waiting);
}

size_t replay_held_bytes(const struct session *s)
{
    return s->replaying ? replays_of(s)->bytes : 0;
}

/* ---- interleaving */

static void look_up(struct replays *r)
{
    if (!r->interleaves || r->lookups_done < r->lookups ||
        list_empty(&r->held)) {
        return;
    }
    struct session *s = r->session;
    struct exchange_replay *x = exchange_replay_create(s->conn, REPLAY_LOOKUP);
    struct bytes previous = {0};
    r->lookups++;
    r->progress_ms = s->host->now_ms;
    LIST_FOREACH_LINK (it, &r->held) {
        struct bytes topic = message_topic(held_of(it)->item.message);
        held_of(it)->lookup = r->lookups;
        if (!bytes_equal(topic, previous)) {
            buf_add_blob(&x->topics, topic);
        }
        previous = topic;
    }
    inbox_post(s->host->cluster, &x->item);
}

static bool nears_limit(const struct replays *r)
{
    const struct session_host *h = r->session->host;
    const struct session_limits *l = &h->limits;
    return r->bytes > REPLAY_HOLD_BYTES || r->stored > REPLAY_HOLD_STORED ||
           r->bytes > l->outbox_bytes_max / 4 || h->pool.ledger.pressure ||
           (l->queued_max != 0 && r->acknowledged > l->queued_max / 4) ||
           (l->queued_bytes_max != 0 && r->bytes > l->queued_bytes_max / 4);
}

/* So much has arrived during a lookup that waiting would cost messages. */
static bool is_overrun(const struct replays *r)
{
    const struct session_host *h = r->session->host;
    return r->bytes > h->limits.outbox_bytes_max / 2 ||
           r->bytes > overflow_queue_bytes(h) / 2 ||
           (h->pool.ledger.pressure && r->bytes > OUTBOX_PRESSURE_BYTES / 2);
}

/* ---- live messages */

static void hold(struct replays *r, const struct window_item *item,
                 bool settled)
{
    struct session_host *h = r->session->host;
    if (is_overrun(r)) {
        release(r, true);
    }
    (void)insert_after(r, r->held.prev, item);
    if (settled && r->unanswered > 0 && r->hurried < r->serial &&
        r->hurry_ms == 0) {
        r->hurry_ms = h->now_ms + REPLAY_HURRY_MS;
        wake_at(h, r->hurry_ms);
    }
    r->interleaves |= nears_limit(r);
    look_up(r);
}

/* A message for an older subscription counts as earlier than the SUBSCRIBE
 * until the client can know otherwise: it has the SUBACK, or has published. */
static bool must_wait(const struct replays *r, uint64_t origin, bool settled)
{
    const struct session *s = r->session;
    if (!list_empty(&r->held)) {
        return true;
    }
    if (s->own_bridge || is_complete(r, r->serial)) {
        return false; /* a bridge compares retained values by itself */
    }
    return !settled || r->status.started || origin == s->id ||
           published_count(s) != r->published;
}

/* Applies the limits of the client's queue now, so that a message that has been
 * held is never dropped. */
static bool is_admitted(struct session *s, const struct message *m, uint8_t qos)
{
    if (qos == 0) {
        return !overflow_drops_qos0(s);
    }
    enum overflow overflow = window_check_limits(s, m);
    if (overflow == OVERFLOW_DROP) {
        overflow_count_drop(s);
    } else if (overflow == OVERFLOW_DISCONNECT) {
        overflow_disconnect(s);
    }
    return overflow != OVERFLOW_DROP;
}

/* NULL if the client's queue has no room for it. */
static struct held *hold_live(struct replays *r, struct publication *p,
                              const struct delivery *d, bool settled)
{
    struct message *m = publication_message(p);
    if (!is_admitted(r->session, m, d->qos)) {
        return NULL;
    }
    struct window_item item = window_live_item(m, d);
    /* On a lagging node, a value from before the SUBSCRIBE comes live. */
    item.initial = d->retain;
    hold(r, &item, settled);
    struct held *h = held_of(r->held.prev);
    if (d->retain && !settled && r->applied < r->serial) {
        mark_value(r, h);
    }
    backpressure_note(r->session);
    return h;
}

bool replay_holds(struct session *s, struct publication *p,
                  const struct delivery *d, bool settled)
{
    assert(s->replaying);
    struct replays *r = replays_of(s);
    if (!must_wait(r, p->origin, settled)) {
        return false;
    }
    (void)hold_live(r, p, d, settled);
    return true;
}

static uint64_t candidate_key(const struct session *s,
                              const struct router_receiver *to,
                              struct bytes topic)
{
    struct bytes filter;
    (void)router_subscription(s->host->router, &s->subscriptions, to->number,
                              &filter);
    return (hash_u64(hash_bytes(filter.p, filter.len)) ^
            hash_bytes(topic.p, topic.len)) |
           1U;
}

bool replay_holds_candidate(struct session *s, struct publication *p,
                            const struct delivery *d,
                            const struct router_receiver *to)
{
    assert(s->replaying);
    struct replays *r = replays_of(s);
    if (s->own_bridge) {
        return false; /* a bridge compares retained values by itself */
    }
    uint64_t key = candidate_key(s, to, p->topic);
    struct held *older = u64map_get(&r->candidates, key);
    if (older != NULL &&
        bytes_equal(message_topic(older->item.message), p->topic)) {
        message_unref(take_item(r, older).message);
    }
    struct held *h = hold_live(r, p, d, false);
    if (h != NULL) {
        h->candidate = key;
        (void)u64map_put(&r->candidates, key, h);
    }
    return true;
}

static bool matches_settled(const struct session *s, struct bytes topic)
{
    for (uint32_t i = 0; i < s->subscriptions.count; i++) {
        struct bytes full;
        const struct router_receiver *options =
            router_subscription(s->host->router, &s->subscriptions, i, &full);
        if (options->settled && topic_matches(full, topic)) {
            return true;
        }
    }
    return false;
}

/* A retained value may be held as a live message of an older subscription. Its
 * copy must then not overtake the earlier messages of its topic. */
static struct held *live_copy(const struct replays *r, const struct message *m)
{
    return r != NULL ? u64map_get(&r->updates, (uintptr_t)m) : NULL;
}

bool replay_holds_stored(struct session *s, struct exchange_delivery *x)
{
    assert(s->replaying);
    struct replays *r = replays_of(s);
    if (x->initial) {
        release_values(r);
        struct held *live = live_copy(r, x->message);
        if (live != NULL) {
            struct window_item item = window_stored_item(x);
            release_together(insert_after(r, &live->link, &item), live);
        }
        return live != NULL;
    }
    /* The session's backlog precedes the replay. */
    if (x->group != 0 || (!x->later && r->stored == 0 && r->replaced == 0)) {
        return false;
    }
    bool settled = r->unanswered == 0 || r->hurry_ms != 0 ||
                   matches_settled(s, message_topic(x->message));
    if (!must_wait(r, x->message->origin, settled)) {
        return false;
    }
    struct window_item item = window_stored_item(x);
    hold(r, &item, settled);
    return true;
}

/* ---- retained messages */

/* Every SUBSCRIBE brings a first slice, so a client that subscribes again and
 * again without reading needs a limit of its own. */
static void enforce_limit(struct session *s)
{
    const struct replays *r = replays_of(s);
    uint64_t bytes = r != NULL ? r->status.bytes : 0;
    if (s->waiting != NULL) {
        bytes += s->waiting->replayed * sizeof(struct window_item);
    }
    if (bytes > overflow_queue_bytes(s->host)) {
        overflow_disconnect(s);
    }
}

/* A persistent session does not store this copy. At QoS 2, the client could
 * keep its packet id over a reconnect, and discard another message for it. */
static struct window_item retained_item(const struct session *s,
                                        struct message *m, uint8_t qos,
                                        uint32_t subscription_id)
{
    return (struct window_item){.message = message_ref(m),
                                .id = subscription_id,
                                .id_count = subscription_id != 0,
                                .kind = INFLIGHT_PLAIN,
                                .qos = s->durable && qos == 2 ? 1 : qos,
                                .retain = true,
                                .replayed = true};
}

void replay_give(struct session *s, struct message *m, uint8_t qos,
                 uint32_t subscription_id)
{
    if (delivery_expired(s->host, m)) {
        return;
    }
    struct window_item item = retained_item(s, m, qos, subscription_id);
    struct replays *r = replays_of(s);
    release_values(r);
    struct held *live = live_copy(r, m);
    if (live != NULL && !is_overrun(r)) {
        release_together(insert_after(r, &live->link, &item), live);
    } else {
        window_take_item(s, &item);
        enforce_limit(s);
    }
}

/* Half a slice is left to send while the next one is on its way. */
static bool is_ready(const struct session *s)
{
    const struct window_queue *q = s->waiting;
    return q == NULL || (q->replayed <= EXCHANGE_REPLAY_MESSAGES / 2 &&
                         q->replay_bytes <= EXCHANGE_REPLAY_BYTES / 2);
}

/* It is held because its SUBACK may be pending. Beyond the limits, the update
 * that follows it is the topic's first value. */
void replay_give_replaced(struct session *s, const struct exchange_delivery *x)
{
    struct replays *r = replays_of(s);
    if (r == NULL || s->own_bridge ||
        (r->interleaves && (!is_ready(s) || nears_limit(r)))) {
        return;
    }
    struct window_item item =
        retained_item(s, x->message, x->qos, x->subscription_id);
    struct held *live = live_copy(r, x->message);
    struct held *h =
        insert_after(r, live != NULL ? &live->link : &r->held, &item);
    if (h->link.next != &r->held) {
        release_together(h, held_of(h->link.next));
    }
    mark_value(r, h);
    r->interleaves |= nears_limit(r);
    look_up(r);
}

void replay_continue(struct session *s)
{
    struct replays *r = replays_of(s);
    if (r != NULL && r->status.has_slice && !r->awaits_slice &&
        s->state == SESSION_CONNECTED && is_ready(s)) {
        r->awaits_slice = true;
        request(s->host, s->conn, REPLAY_SLICE);
    }
}

/* ---- life cycle */

void replay_subscribing(struct session *s, struct exchange_subscribe *x)
{
    if (!x->send_retained) {
        return;
    }
    struct replays *r = replays_of(s);
    if (r == NULL) {
        r = mem_zalloc(1, sizeof(*r));
        r->session = s;
        list_init(&r->link);
        list_init(&r->held);
        (void)u64map_put(&host_state(s->host)->replays, s->conn, r);
        s->replaying = true;
    }
    if (is_complete(r, r->serial)) {
        r->published = published_count(s);
        r->interleaves = false;
    }
    r->unanswered++;
    x->replay_serial = ++r->serial;
}

static void destroy(struct replays *r)
{
    struct session *s = r->session;
    assert(list_empty(&r->held) && r->bytes == 0);
    ledger_subtract(&s->host->pool.ledger, r->status.bytes);
    u64map_close(&r->updates);
    u64map_close(&r->candidates);
    mem_free(r);
    (void)u64map_remove(&host_state(s->host)->replays, s->conn);
    u64map_shrink(&host_state(s->host)->replays);
    s->replaying = false;
}

/* May free `r`. */
static void advance(struct replays *r, uint64_t seen)
{
    r->seen = seen > r->seen ? seen : r->seen;
    release(r, false);
    look_up(r);
    backpressure_relieve(r->session);
    replay_continue(r->session);
    if (r->unanswered == 0 && is_complete(r, r->serial) && !r->awaits_slice &&
        r->lookups_done == r->lookups) {
        destroy(r);
    }
}

void replay_subscribed(struct session *s, const struct exchange_subscribe *x)
{
    if (!x->send_retained) {
        return;
    }
    struct replays *r = replays_of(s);
    assert(r != NULL && r->unanswered > 0);
    r->unanswered--;
    /* A live message can come between the SUBACK and the next status. */
    r->status.started |= !is_complete(r, x->replay_serial);
    advance(r, x->replay_serial);
}

static void mark_applied(struct session *s, struct bytes filters)
{
    struct router *router = s->host->router;
    struct reader list = reader_of(filters);
    while (reader_left(&list) > 0) {
        uint32_t number =
            router_find(router, &s->subscriptions, reader_blob(&list));
        if (number != ROUTER_NONE) {
            struct router_receiver options =
                *router_subscription(router, &s->subscriptions, number, NULL);
            options.applied = true;
            router_change(router, &s->subscriptions, number, &options);
        }
    }
}

void replay_take(struct session_host *h, struct exchange_replay *x)
{
    struct session *s = session_connected(h, x->conn, 0);
    struct replays *r = s != NULL ? replays_of(s) : NULL;
    if (r != NULL) {
        ledger_subtract(&h->pool.ledger, r->status.bytes);
        ledger_add(&h->pool.ledger, x->status.bytes);
        if (x->kind == REPLAY_APPLIED) {
            r->applied++;
            mark_applied(s, buf_bytes(&x->topics));
        }
        r->status = x->status;
        r->awaits_slice &= x->kind != REPLAY_SLICE;
        r->lookups_done += x->kind == REPLAY_LOOKUP;
        enforce_limit(s);
        advance(r, x->seen);
    } else if (x->status.oldest != 0) {
        request(h, x->conn, REPLAY_CLOSE);
    }
    exchange_free(&x->item);
}

static void check_deadlines(struct replays *r)
{
    struct session *s = r->session;
    uint64_t now_ms = s->host->now_ms;
    if (r->hurry_ms != 0 && now_ms >= r->hurry_ms) {
        r->hurry_ms = 0;
        r->hurried = r->serial;
        request(s->host, s->conn, REPLAY_HURRY);
    }
    if (r->interleaves) {
        if (now_ms - r->progress_ms >= REPLAY_STALL_MS) {
            release(r, true); /* the cluster thread does not answer */
        }
        return;
    }
    if (r->progress_sent != s->sent_messages || s->out->postponed_max != 0) {
        r->progress_sent = s->sent_messages;
        r->progress_ms = now_ms;
    }
    r->interleaves = now_ms - r->progress_ms >= REPLAY_STALL_MS ||
                     now_ms - held_of(r->held.next)->since_ms >= REPLAY_HOLD_MS;
    look_up(r);
}

void replay_tick(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->replaying) {
        struct replays *r = container_of(it, struct replays, link);
        check_deadlines(r);
        wake_at(h, r->hurry_ms != 0 ? r->hurry_ms : h->now_ms + TICK_MS);
    }
}

void replay_close(struct session *s)
{
    struct replays *r = replays_of(s);
    if (r == NULL) {
        return;
    }
    if (r->status.oldest != 0) {
        request(s->host, s->conn, REPLAY_CLOSE);
    }
    release(r, true); /* into the queue, which counts what is lost */
    destroy(r);
}
