#include "base/hash.h"
#include "base/mem.h"
#include "broker/bridge/sender_private.h"

#include <assert.h>

/* The window grows by one with each acknowledgement up to WINDOW_USUAL. It
 * grows faster and further only while the round trip limits the rate: all that
 * is in flight can be duplicated, or pass a refused message. */
#define WINDOW_INITIAL 100U
#define WINDOW_USUAL   1000U
#define WINDOW_STEP    20U
#define DISTANT_MS     10U
_Static_assert(SENDER_WINDOW_MAX < PEER_PUBLISH_IDS / 2,
               "half the packet ids may belong to lost messages");
/* More in front of a slow link would only delay acknowledgements and pings. */
#define OUTPUT_BYTES (256U << 10)
/* After so long without its acknowledgement, a ping finds out whether the
 * broker has read a message. The time-out runs from the answer. */
#define ACK_DOUBT_MS       1000U
#define ACK_TIMEOUT_MIN_MS 4000U
#define ACK_TIMEOUT_MAX_MS 64000U

struct transfer *transfer_create(struct message *m, struct bytes local_topic)
{
    struct transfer *t = mem_zalloc(1, sizeof *t + local_topic.len);
    t->message = m;
    t->local_topic_len = local_topic.len;
    (void)bytes_put(t->local_topic, local_topic);
    list_init(&t->link);
    return t;
}

void transfer_destroy(struct transfer *t)
{
    assert(t->topic == NULL);
    list_remove(&t->link);
    message_unref(t->message);
    mem_free(t);
}

void sender_init(struct sender *s, struct peer *peer,
                 const struct sender_events *events, void *ctx)
{
    *s = (struct sender){.window_max = SENDER_WINDOW_MAX,
                         .peer = peer,
                         .events = events,
                         .ctx = ctx,
                         .window = WINDOW_INITIAL,
                         .retries_max = 1,
                         .round_trip_ms = UINT32_MAX,
                         .ack_timeout_ms = ACK_TIMEOUT_MIN_MS};
    list_init(&s->ready);
    list_init(&s->flight);
    list_init(&s->blocked);
    list_init(&s->recovering);
}

/* ---- topics */

static struct sender_topic *find_topic(const struct sender *s,
                                       struct bytes name)
{
    return u64map_get(&s->topics, hash_bytes(name.p, name.len));
}

bool sender_flows(const struct sender *s, struct bytes topic)
{
    const struct sender_topic *found = find_topic(s, topic);
    return found == NULL || found->state == TOPIC_FLOWING;
}

const struct message *sender_last_retained(const struct sender *s,
                                           struct bytes topic)
{
    const struct sender_topic *found = find_topic(s, topic);
    if (found == NULL) {
        return NULL;
    }
    for (struct list *it = found->transfers.prev; it != &found->transfers;
         it = it->prev) {
        const struct transfer *t = transfer_at(it);
        if (t->message->retain && !t->superseded) {
            return t->message;
        }
    }
    return NULL;
}

static struct sender_topic *open_topic(struct sender *s, struct bytes name)
{
    struct sender_topic *topic = find_topic(s, name);
    if (topic == NULL) {
        topic = mem_zalloc(1, sizeof *topic);
        topic->key = hash_bytes(name.p, name.len);
        list_init(&topic->link);
        list_init(&topic->transfers);
        (void)u64map_put(&s->topics, topic->key, topic);
    }
    return topic;
}

static void free_if_unused(struct sender *s, struct sender_topic *topic)
{
    if (topic->count == 0 && topic->state == TOPIC_FLOWING) {
        mem_free(u64map_remove(&s->topics, topic->key));
    }
}

void sender_set_state(struct sender *s, struct sender_topic *topic,
                      enum topic_state state)
{
    if (topic->state == TOPIC_FLOWING) {
        s->slow_count += topic->count;
        s->slow_bytes += topic->bytes;
        LIST_FOREACH_LINK (it, &topic->transfers) {
            if (!transfer_at(it)->in_flight) {
                list_remove(&transfer_at(it)->link);
            }
        }
    }
    s->blocked_topics -= topic->state == TOPIC_BLOCKED;
    s->blocked_topics += state == TOPIC_BLOCKED;
    s->solo = s->solo == topic ? NULL : s->solo;
    topic->state = state;
    list_remove(&topic->link);
    if (state != TOPIC_FLOWING) {
        list_push_back(state == TOPIC_BLOCKED ? &s->blocked : &s->recovering,
                       &topic->link);
    }
}

void sender_release(struct sender *s, struct sender_topic *topic)
{
    assert(topic->state != TOPIC_FLOWING && topic->leaving == 0);
    sender_set_state(s, topic, TOPIC_FLOWING);
    s->slow_count -= topic->count;
    s->slow_bytes -= topic->bytes;
    LIST_FOREACH_LINK (it, &topic->transfers) {
        if (!transfer_at(it)->in_flight) {
            list_push_back(&s->ready, &transfer_at(it)->link);
        }
    }
    free_if_unused(s, topic);
}

/* ---- transfers */

static struct transfer *first_of(const struct list *line)
{
    return container_of(line->next, struct transfer, link);
}

/* Returns whether it was a retry of a blocked topic. */
static bool leave_flight(struct sender *s, struct transfer *t)
{
    assert(t->in_flight);
    if (t == first_of(&s->flight)) {
        s->front_ms = s->peer->now_ms;
        s->read_ms = 0;
    }
    list_remove(&t->link);
    t->in_flight = false;
    t->topic->in_flight--;
    s->in_flight--;
    s->flight_bytes -= message_size(t->message);
    if (t->topic->retry != t) {
        return false;
    }
    t->topic->retry = NULL;
    s->retries--;
    s->solo = s->solo == t->topic ? NULL : s->solo;
    return true;
}

static void free_id(struct sender *s, struct transfer *t)
{
    if (t->id != 0) {
        (void)u64map_remove(&s->by_id, t->id);
        t->id = 0;
    }
}

/* `sign` is 1 or -1. */
static void account(struct sender *s, const struct transfer *t, int sign)
{
    struct sender_topic *topic = t->topic;
    size_t one = (size_t)sign;
    size_t bytes = one * message_size(t->message);
    s->count += one;
    s->bytes += bytes;
    topic->count += one;
    topic->bytes += bytes;
    if (t->source == 0) {
        s->unsourced += one;
        topic->unsourced += (unsigned)sign;
    }
    if (topic->state != TOPIC_FLOWING) {
        s->slow_count += one;
        s->slow_bytes += bytes;
    }
}

static void detach(struct sender *s, struct transfer *t)
{
    struct sender_topic *topic = t->topic;
    if (t->in_flight) {
        (void)leave_flight(s, t);
    }
    free_id(s, t);
    account(s, t, -1);
    topic->leaving -= t->leaving;
    list_remove(&t->link);
    list_remove(&t->in_topic);
    t->topic = NULL;
    free_if_unused(s, topic);
}

void sender_end(struct sender *s, struct transfer *t, enum transfer_end end)
{
    detach(s, t);
    s->events->ended(s->ctx, t, end);
}

void sender_give_up(struct sender *s, struct transfer *t, const char *error)
{
    t->error = error;
    sender_end(s, t, TRANSFER_GIVEN_UP);
}

/* Calls `fn`, which may drop it, for each transfer of the topic. */
static void visit_topic(struct sender *s, const struct sender_topic *topic,
                        void (*fn)(struct sender *s, struct transfer *t))
{
    struct list *it = topic->transfers.next;
    for (size_t left = topic->count; left > 0; left--) {
        it = it->next;
        fn(s, transfer_at(it->prev));
    }
}

static void drop(struct sender *s, struct transfer *t)
{
    detach(s, t);
    transfer_destroy(t);
}

static void drop_if_unsourced(struct sender *s, struct transfer *t)
{
    if (t->source == 0 && !t->in_flight) {
        drop(s, t);
    }
}

/* ---- sending */

bool sender_may_send(struct sender *s)
{
    const struct peer *p = s->peer;
    /* A flood at QoS 0 keeps the output full, and must not stop the sender. */
    return p->state == PEER_UP && s->in_flight < s->window &&
           s->in_flight < s->window_max &&
           s->in_flight < p->terms.receive_max && /* [MQTT-3.3.4-7] */
           (p->out.len < OUTPUT_BYTES || s->flight_bytes < OUTPUT_BYTES) &&
           throttle_admit(&s->throttle, p->now_ms);
}

static void assign_id(struct sender *s, struct transfer *t)
{
    assert(s->by_id.count < PEER_PUBLISH_IDS);
    do {
        s->last_id = (uint16_t)(s->last_id % PEER_PUBLISH_IDS + 1);
    } while (u64map_get(&s->by_id, s->last_id) != NULL);
    t->id = s->last_id;
    (void)u64map_put(&s->by_id, t->id, t);
}

bool sender_send(struct sender *s, struct transfer *t)
{
    struct peer *p = s->peer;
    const struct message *m = t->message;
    struct message_delivery d = {.version = p->hello.version,
                                 .qos = p->terms.qos1,
                                 .dup = t->id != 0,
                                 .retain = m->retain && p->terms.retain &&
                                           !t->superseded,
                                 .now_ms = p->now_ms};
    assert(!t->in_flight && !t->leaving);
    if (m->expires_ms != 0 && m->expires_ms <= p->now_ms) {
        sender_end(s, t, TRANSFER_EXPIRED); /* [MQTT-3.3.2-5] */
        return false;
    }
    if (message_publish_size(m, &d) > p->terms.packet_max) {
        sender_give_up(s, t, SENDER_TOO_LARGE); /* [MQTT-3.2.2-15] */
        return false;
    }
    if (t->id == 0) {
        assign_id(s, t);
    }
    d.id = t->id;
    message_publish_encode(&p->out, m, &d);
    s->front_ms = s->in_flight == 0 ? p->now_ms : s->front_ms;
    list_remove(&t->link);
    list_push_back(&s->flight, &t->link);
    t->in_flight = true;
    t->sent_ms = p->now_ms;
    t->ping = p->pings;
    t->topic->in_flight++;
    s->in_flight++;
    s->flight_bytes += message_size(m);
    return true;
}

static void send_ready(struct sender *s)
{
    while (!list_empty(&s->ready) && s->solo == NULL && sender_may_send(s)) {
        struct transfer *t = first_of(&s->ready);
        if (!retry_anticipate(s, t)) {
            (void)sender_send(s, t);
        }
    }
}

void sender_add(struct sender *s, struct transfer *t)
{
    struct bytes name = message_topic(t->message);
    const struct sender_topic *old =
        t->source == 0 ? find_topic(s, name) : NULL;
    if (old != NULL && old->unsourced > 0) {
        visit_topic(s, old, drop_if_unsourced);
    }
    t->topic = open_topic(s, name);
    list_push_back(&t->topic->transfers, &t->in_topic);
    account(s, t, 1);
    if (t->topic->state != TOPIC_FLOWING) {
        return;
    }
    /* At once, so that a message at QoS 0 does not pass it. */
    bool is_next = list_empty(&s->ready);
    list_push_back(&s->ready, &t->link);
    if (is_next) {
        send_ready(s);
    }
}

/* ---- answers */

static void adapt_window(struct sender *s, uint64_t delay_ms)
{
    s->round_trip_ms =
        delay_ms < s->round_trip_ms ? delay_ms : s->round_trip_ms;
    bool is_prompt = delay_ms <= 2 * s->round_trip_ms;
    if (is_prompt && s->round_trip_ms >= DISTANT_MS &&
        s->window >= WINDOW_INITIAL && !list_empty(&s->ready)) {
        s->window +=
            s->window + WINDOW_STEP <= SENDER_WINDOW_MAX ? WINDOW_STEP : 0;
    } else if (s->window <= WINDOW_USUAL) {
        s->window += s->window < WINDOW_USUAL;
    } else if (!is_prompt) {
        s->window -= s->accepted % 4 == 0; /* by a quarter in each round trip */
    }
}

static void accept_transfer(struct sender *s, struct transfer *t)
{
    uint64_t now_ms = s->peer->now_ms;
    if (t == first_of(&s->flight)) {
        uint64_t twice_ms = s->read_ms != 0 ? 2 * (now_ms - s->read_ms) : 0;
        s->ack_timeout_ms =
            twice_ms > ACK_TIMEOUT_MIN_MS ? twice_ms : ACK_TIMEOUT_MIN_MS;
    }
    bool was_retry = leave_flight(s, t);
    adapt_window(s, now_ms - t->sent_ms);
    throttle_note_ack(&s->throttle, now_ms);
    if (!t->is_letter) { /* a stored letter says nothing about other topics */
        s->accepted++;
        s->accepted_ms = now_ms;
    }
    for (struct list *it = t->in_topic.prev;
         t->message->retain && it != &t->topic->transfers &&
         !transfer_at(it)->superseded;
         it = it->prev) {
        transfer_at(it)->superseded = true;
    }
    retry_note_accepted(s, t, was_retry);
    sender_end(s, t, TRANSFER_ACCEPTED);
}

/* The permissions of a remote broker can change. Those of this node's own
 * bridges cannot. */
static bool is_final(const struct sender *s, uint8_t reason)
{
    return s->peer->side == SIDE_LOCAL
               ? reason != REASON_QUOTA_EXCEEDED
               : reason == REASON_PAYLOAD_FORMAT_INVALID ||
                     reason == REASON_PACKET_TOO_LARGE;
}

static const char *final_error(const struct sender *s, uint8_t reason)
{
    return s->peer->side == SIDE_LOCAL &&
                   reason == REASON_IMPLEMENTATION_SPECIFIC
               ? "it exceeds message_size_limit, or the node cannot process it"
               : reason_text(reason);
}

void sender_on_puback(struct sender *s, uint16_t id, uint8_t reason)
{
    struct transfer *t = u64map_get(&s->by_id, id);
    if (t == NULL || !t->in_flight) {
        return;
    }
    if (reason < REASON_UNSPECIFIED) {
        accept_transfer(s, t);
    } else if (t->is_forgotten) {
        drop(s, t);
    } else if (is_final(s, reason)) {
        sender_give_up(s, t, final_error(s, reason));
    } else {
        bool full = reason == REASON_QUOTA_EXCEEDED;
        free_id(s, t); /* [MQTT-4.4.0-2]: a retry is a new message */
        retry_note_refused(s, t, leave_flight(s, t),
                           full ? REFUSAL_NO_ROOM : REFUSAL_REJECTED,
                           full ? SENDER_NO_ROOM : reason_text(reason));
    }
}

static bool first_was_read(const struct sender *s)
{
    return s->in_flight > 0 && s->peer->pongs > first_of(&s->flight)->ping;
}

static bool is_overdue(struct sender *s)
{
    struct peer *p = s->peer;
    if (s->in_flight == 0 || p->side == SIDE_LOCAL || p->is_unread) {
        s->read_ms = 0;
        return false;
    }
    if (!first_was_read(s)) {
        if (!p->terms.qos1 || p->now_ms - s->front_ms >= ACK_DOUBT_MS) {
            peer_ping(p);
        }
        return false;
    }
    s->read_ms = s->read_ms != 0 ? s->read_ms : p->now_ms;
    return p->now_ms - s->read_ms >= s->ack_timeout_ms;
}

bool sender_step(struct sender *s)
{
    if (s->peer->state != PEER_UP) {
        return true;
    }
    /* With Maximum QoS 0, a PINGRESP is the only confirmation. */
    while (!s->peer->terms.qos1 && first_was_read(s)) {
        accept_transfer(s, first_of(&s->flight));
    }
    retry_step(s);
    send_ready(s);
    if (!is_overdue(s)) {
        return true;
    }
    if (s->in_flight > 1) {
        throttle_note_loss(&s->throttle, s->peer->now_ms);
    } else if (first_of(&s->flight)->was_lost) {
        s->throttle = (struct throttle){0}; /* the message is the cause */
    }
    s->ack_timeout_ms *= s->ack_timeout_ms < ACK_TIMEOUT_MAX_MS ? 2 : 1;
    return false;
}

void sender_on_down(struct sender *s, const char *why)
{
    bool is_alone = why != NULL && s->in_flight == 1;
    s->round_trip_ms = UINT32_MAX;
    if (why != NULL && s->in_flight > 0) {
        s->window = 1;
    }
    while (s->in_flight > 0) {
        struct transfer *t =
            container_of(s->flight.prev, struct transfer, link);
        bool was_retry = leave_flight(s, t);
        bool is_cause = is_alone && (t->was_lost || was_retry);
        t->was_lost = why != NULL;
        if (t->topic->state == TOPIC_FLOWING) {
            list_push_front(&s->ready, &t->link);
        }
        if (s->by_id.count > PEER_PUBLISH_IDS / 2) {
            free_id(s, t);
        }
        if (t->is_forgotten) {
            drop(s, t);
        } else if (is_cause) {
            retry_note_refused(s, t, was_retry, REFUSAL_CLOSED, why);
        }
    }
    s->solo = NULL;
}

/* ---- QoS 0 */

bool sender_blocks(const struct sender *s, struct bytes topic, bool *closes)
{
    const struct sender_topic *found =
        s->blocked_topics > 0 ? find_topic(s, topic) : NULL;
    bool blocks = found != NULL && found->state == TOPIC_BLOCKED;
    *closes = blocks && found->refusal == REFUSAL_CLOSED;
    return blocks;
}

bool sender_is_at_risk(const struct sender *s)
{
    return s->in_flight == 1 && ((s->solo != NULL && s->solo->retry != NULL) ||
                                 first_of(&s->flight)->was_lost);
}

static void supersede(struct sender *s, struct transfer *t)
{
    t->superseded = true;
    drop_if_unsourced(s, t);
}

void sender_supersede(struct sender *s, struct bytes topic)
{
    const struct sender_topic *found = find_topic(s, topic);
    if (found != NULL) {
        visit_topic(s, found, supersede);
    }
}

/* ---- the end */

/* Returns the s->count transfers in an array, which the caller frees. */
static struct transfer **list_transfers(const struct sender *s)
{
    struct transfer **all = mem_zalloc(s->count + 1, sizeof(struct transfer *));
    size_t count = 0;
    size_t cursor = 0;
    uint64_t key = 0;
    const struct sender_topic *topic = NULL;
    while ((topic = u64map_next(&s->topics, &cursor, &key)) != NULL) {
        LIST_FOREACH_LINK (it, &topic->transfers) {
            all[count++] = transfer_at(it);
        }
    }
    assert(count == s->count);
    return all;
}

void sender_drop_repairs(struct sender *s)
{
    assert(s->in_flight == 0);
    size_t count = s->count;
    struct transfer **all = list_transfers(s);
    for (size_t i = 0; i < count; i++) {
        if (all[i]->repair_ms != 0) {
            drop(s, all[i]);
        }
    }
    mem_free(all);
}

/* NULL: all transfers. */
static void drop_from(struct sender *s, const enum side *origin)
{
    size_t count = s->count;
    struct transfer **all = list_transfers(s);
    for (size_t i = 0; i < count; i++) {
        struct transfer *t = all[i];
        if (origin != NULL && (t->origin != *origin || t->source == 0)) {
            continue;
        }
        if (origin != NULL && t->in_flight) {
            /* It counts towards the broker's Receive Maximum until its answer.
             */
            account(s, t, -1);
            t->source = 0;
            t->is_forgotten = true;
            account(s, t, 1);
        } else {
            drop(s, t);
        }
    }
    mem_free(all);
}

void sender_forget(struct sender *s, enum side origin)
{
    drop_from(s, &origin);
}

void sender_close(struct sender *s)
{
    drop_from(s, NULL);
    size_t cursor = 0;
    uint64_t key = 0;
    void *topic = NULL;
    while ((topic = u64map_next(&s->topics, &cursor, &key)) != NULL) {
        mem_free(topic);
    }
    u64map_close(&s->topics);
    u64map_close(&s->by_id);
    pattern_close(&s->closers);
}
