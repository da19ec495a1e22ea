#include "broker/state/model/queue.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/prefetch.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/queue_entry.h"
#include "broker/state/model/queue_ring.h"

#include <assert.h>

#define PREFETCH_STEP UINT64_C(3) /* entries */

void queue_init(struct queue *q)
{
    *q = (struct queue){.first = 1, .next = 1};
    list_init(&q->idle);
}

/* A busy queue is worked through in order, long after its entries have left the
 * cache. Each step loads what the next one needs to find its address. */
static void prefetch_behind(const struct queue *q, uint64_t seq)
{
    if (q->next - seq <= PREFETCH_STEP * 3 || seq < q->first) {
        return;
    }
    const struct entry *middle = *slot_of(q, seq + PREFETCH_STEP * 2);
    const struct entry *near = *slot_of(q, seq + PREFETCH_STEP);
    prefetch_memory(*slot_of(q, seq + PREFETCH_STEP * 3));
    if (middle != NULL && near != NULL) {
        prefetch_memory(middle->body);
        prefetch_memory(near->body->message);
    }
}

void queue_close(struct machine *m, struct queue *q)
{
    m->entries -= queue_count(q);
    list_remove(&q->idle);
    held_topics_close(q);
    ring_close(q);
    *q = (struct queue){0};
}

/* ---- removal */

static void entry_remove(struct machine *m, struct entry *e)
{
    struct queue *q = &e->session->durable->queue;
    if (is_handed(q, e)) {
        inflight_sub(q, e);
    } else {
        waiting_sub(q, e);
    }
    ring_remove(q, e);
    if (is_groups(e)) {
        (void)id_index_remove(&m->group_entries, entry_group(e));
    }
    q->taken -= (e->flags & ENTRY_TAKEN) != 0;
    m->entries--;
    rows_remove(m->rows, &e->row);
    body_unref_queued(m->bodies, e->body);
    mem_free(e);
}

/* As entry_remove; a group hears that its entry is done, wherever it is by
 * now. */
static void entry_finish(struct machine *m, struct entry *e, uint64_t consumer)
{
    if ((e->flags & ENTRY_GROUP) != 0) {
        machine_group_finish(m, entry_group(e), consumer,
                             (e->flags & ENTRY_TAKEN) != 0);
    }
    entry_remove(m, e);
}

size_t queue_drop(struct machine *m, struct session *s, size_t max)
{
    struct queue *q = &s->durable->queue;
    size_t n = 0;
    while (n < max && queue_count(q) > 0) {
        /* No group may take it as done. */
        entry_remove(m, entry_at(q, ring_seek(q, 0)));
        n++;
    }
    return n;
}

void queue_discard(struct machine *m, struct session *s, uint64_t seq)
{
    struct entry *e = entry_at(&s->durable->queue, seq);
    assert(e != NULL);
    entry_remove(m, e);
}

enum group_return queue_take_back(struct machine *m, uint64_t group_entry)
{
    struct entry *e = id_index_get(&m->group_entries, group_entry);
    if (e == NULL) {
        return GROUP_RETURN_UNSEEN;
    }
    struct queue *q = &e->session->durable->queue;
    if (!is_handed(q, e)) {
        struct session *s = e->session;
        entry_remove(m, e);
        session_review(m, s); /* retained messages may be next */
        return GROUP_RETURN_UNSEEN;
    }
    if (e->qos == 2 && !PLANTED(double_group)) {
        return GROUP_RETURN_NOT;
    }
    if (e->session->node == 0) {
        entry_remove(m, e);
        return GROUP_RETURN_SEEN;
    }
    rows_touch(m->rows, &e->row);
    (void)id_index_remove(&m->group_entries, group_entry);
    inflight_sub(q, e);
    e->flags |= ENTRY_TAKEN;
    inflight_add(q, e);
    q->taken++;
    return GROUP_RETURN_SEEN;
}

void queue_withdraw(struct machine *m, uint64_t group_entry)
{
    struct entry *e = id_index_get(&m->group_entries, group_entry);
    if (e != NULL) {
        struct session *s = e->session;
        entry_remove(m, e);
        session_review(m, s);
    }
}

void queue_forget_unsent(struct machine *m, struct session *s, uint64_t member,
                         uint64_t number)
{
    const struct queue *q = &s->durable->queue;
    for (uint64_t seq = q->handed < q->next ? q->handed + 1 : q->next;
         seq-- > q->first;) {
        struct entry *e = entry_at(q, seq);
        if (e == NULL || entry_job(e).member != member) {
            continue;
        }
        if (entry_job(e).number <= number) {
            break;
        }
        entry_remove(m, e);
    }
}

void queue_detach(struct machine *m, uint64_t group_entry)
{
    struct entry *e = id_index_remove(&m->group_entries, group_entry);
    if (e != NULL) {
        rows_touch(m->rows, &e->row);
        e->flags &= (uint8_t)~ENTRY_GROUP;
    }
}

uint64_t queue_handed_seq(const struct machine *m, uint64_t group_entry)
{
    const struct entry *e = id_index_get(&m->group_entries, group_entry);
    return e != NULL && is_handed(&e->session->durable->queue, e) ? e->seq : 0;
}

/* The connection is gone: nobody acknowledges them any more. */
static void taken_drop(struct machine *m, struct queue *q)
{
    for (uint64_t seq = ring_seek(q, 0); q->taken > 0;
         seq = ring_seek(q, seq + 1)) {
        struct entry *e = entry_at(q, seq);
        if (e != NULL && (e->flags & ENTRY_TAKEN) != 0) {
            entry_remove(m, e);
        }
    }
}

bool queue_finish(struct machine *m, struct session *s, uint64_t seq)
{
    struct queue *q = &s->durable->queue;
    struct entry *e = entry_at(q, seq);
    if (e == NULL || !is_handed(q, e)) {
        return false;
    }
    prefetch_behind(q, seq);
    entry_finish(m, e, s->row.key);
    return true;
}

void queue_refuse(struct machine *m, struct session *s, uint64_t seq,
                  enum command_ack_kind why)
{
    struct entry *e = entry_at(&s->durable->queue, seq);
    if (e == NULL || !is_handed(&s->durable->queue, e)) {
        return;
    }
    if ((e->flags & ENTRY_GROUP) == 0) {
        entry_remove(m, e);
        return;
    }
    if (why == COMMAND_ACK_GROUP_REFUSED && !is_groups(e) &&
        machine_level(m) >= GROUP_JOBS_LEVEL) {
        entry_remove(m, e); /* the worker has dropped a revoked reservation */
        return;
    }
    if (why == COMMAND_ACK_GROUP_REFUSED && e->qos == 2 &&
        seq <= s->durable->queue.sent && machine_level(m) >= GROUP_JOBS_LEVEL) {
        machine_group_abandon(m, entry_group(e), s->row.key);
    } else {
        machine_group_return(m, entry_group(e), s->row.key, why);
    }
    entry_remove(m, e);
}

/* ---- handing over */

struct group_entry *queue_job(const struct machine *m, const struct entry *e)
{
    struct group_entry *job =
        is_groups(e) ? groups_entry(m->groups, entry_group(e)) : NULL;
    bool held = job != NULL && job->member != NULL &&
                job->member->session == e->session->row.key;
    return held ? job : NULL;
}

static void deliver(struct machine *m, const struct session *s,
                    const struct entry *e, bool dup, bool begun, bool initial)
{
    struct group_entry *job = queue_job(m, e);
    if (job != NULL) {
        groups_unpark(job);
    }
    if (!machine_concern(m, s->node)) {
        return;
    }
    struct machine_delivery d = {
        .node = s->node,
        .conn = s->conn,
        .session = s->row.key,
        .seq = e->seq,
        .qos = e->qos,
        .dup = dup,
        .begun = begun,
        .retain = (e->flags & ENTRY_RETAIN) != 0,
        .initial = initial,
        .message_id = e->body->row.key,
        .message = e->body->message,
        .subscription_ids = e->tail,
        .subscription_id_count = e->id_count,
        .job = job,
    };
    m->opt.events->deliver(m->opt.ctx, &d);
}

static void pubrel(struct machine *m, const struct session *s, uint64_t seq)
{
    if (machine_concern(m, s->node)) {
        m->opt.events->pubrel(m->opt.ctx, s->node, s->conn, s->row.key, seq);
    }
}

bool queue_received(struct machine *m, struct session *s, uint64_t seq)
{
    struct queue *q = &s->durable->queue;
    struct entry *e = entry_at(q, seq);
    if (e == NULL || !is_handed(q, e) || e->qos != 2) {
        return false;
    }
    if ((e->flags & ENTRY_RECEIVED) == 0) {
        rows_touch(m->rows, &e->row);
        e->flags |= ENTRY_RECEIVED;
    }
    pubrel(m, s, seq);
    return true;
}

/* The number that is handed over next, if there is one. */
static uint64_t next_number(const struct queue *q)
{
    return q->handed + 1 < q->first ? q->first : q->handed + 1;
}

static bool exceeds_span(const struct queue *q)
{
    return next_number(q) - q->first >= QUEUE_SPAN;
}

/* The next packet id may be in use, and renumbering cannot skip it. */
static bool awaits_packet_id(const struct machine *m, const struct queue *q)
{
    return exceeds_span(q) && (machine_level(m) < RENUMBER_LEVEL ||
                               q->inflight > QUEUE_STRAGGLERS_MAX);
}

static bool window_open(const struct machine *m, const struct session *s)
{
    const struct queue *q = &s->durable->queue;
    uint32_t window =
        s->receive_max < QUEUE_WINDOW_MIN ? QUEUE_WINDOW_MIN : s->receive_max;
    window = q->allowance > window ? q->allowance : window;
    bool has_room = machine_level(m) >= WINDOW_BYTES_LEVEL
                        ? q->inflight - q->outside < window &&
                              q->inflight_bytes < QUEUE_WINDOW_BYTES
                        : q->inflight < window;
    return has_room && !awaits_packet_id(m, q);
}

bool queue_takes_any(const struct machine *m, const struct session *s)
{
    bool may_wait =
        s->queue_bytes_max == 0 && machine_level(m) < RETAINED_ORDER_LEVEL;
    return queue_waiting(&s->durable->queue) == 0 &&
           (may_wait || window_open(m, s));
}

bool queue_is_flowing(const struct machine *m, const struct session *s)
{
    return s->durable->queue.waiting == 0 && window_open(m, s) &&
           session_served(m, s);
}

bool queue_stalled(const struct machine *m, const struct session *s)
{
    return s->durable->queue.waiting > 0 && window_open(m, s) &&
           session_served(m, s);
}

static bool is_expired(const struct machine *m, const struct entry *e)
{
    uint64_t expires = e->body->message->expires_ms;
    return expires != 0 && expires <= m->at.stamp_ms &&
           !machine_clock_holds_session(&m->clock, e->session->row.key) &&
           !PLANTED(deliver_expired);
}

/* The next entry that waits, of at least one; numbers without are passed. */
static struct entry *next_waiting(struct queue *q)
{
    q->handed = next_number(q) - 1;
    while (*slot_of(q, q->handed + 1) == NULL) {
        q->handed++;
    }
    return *slot_of(q, q->handed + 1);
}

static void drop_expired(struct machine *m, struct entry *e)
{
    machine_session_dropped(m, e->session, COUNTER_DELIVERY_DROPPED_EXPIRED, 1);
    entry_finish(m, e, 0);
}

/* Packet ids follow from the numbers, so one that the client never acknowledges
 * stops all others in the end, unless it becomes a straggler. Only a new
 * connection frees it. */
static void free_packet_ids(struct machine *m, const struct session *s)
{
    const struct queue *q = &s->durable->queue;
    if (q->taken > 0 && q->waiting > 0 && awaits_packet_id(m, q) &&
        machine_level(m) >= RETRY_LEVEL && session_served(m, s) &&
        machine_concern(m, s->node)) {
        m->opt.events->close_connection(m->opt.ctx, s->node, s->conn,
                                        s->row.key, REASON_QUOTA_EXCEEDED);
    }
}

static inline void hand_over_entry(struct machine *m, struct session *s,
                                   const struct entry *e, bool initial)
{
    struct queue *q = &s->durable->queue;
    waiting_sub(q, e);
    inflight_add(q, e);
    q->handed = e->seq;
    deliver(m, s, e, (e->flags & ENTRY_AGAIN) != 0, false, initial);
}

/* For `initial`, see struct machine_delivery. */
static void hand_over(struct machine *m, struct session *s, bool initial)
{
    struct queue *q = &s->durable->queue;
    if (queue_stalled(m, s)) {
        session_touch(m, s);
    }
    while (queue_stalled(m, s)) {
        struct entry *e = next_waiting(q);
        prefetch_behind(q, e->seq);
        if (is_expired(m, e)) {
            if (m->expire_budget == 0) {
                break;
            }
            m->expire_budget--;
            drop_expired(m, e);
            continue;
        }
        if (!window_open(m, s)) {
            break; /* numbers were passed */
        }
        if (exceeds_span(q)) {
            ring_renumber_waiting(q, m->rows);
            continue;
        }
        hand_over_entry(m, s, e, initial);
    }
    free_packet_ids(m, s);
    if (q->lane != NULL) {
        lane_wake(q->lane);
    }
    session_review(m, s);
}

void queue_hand_over(struct machine *m, struct session *s)
{
    hand_over(m, s, false);
}

void queue_hand_over_retained(struct machine *m, struct session *s)
{
    struct queue *q = &s->durable->queue;
    if (machine_level(m) < RETAINED_ORDER_LEVEL || !session_served(m, s)) {
        return;
    }
    if (q->waiting > 0) {
        session_touch(m, s);
    }
    while (q->waiting > 0) {
        const struct entry *e = next_waiting(q);
        if (exceeds_span(q)) {
            break;
        }
        hand_over_entry(m, s, e, true);
    }
}

void queue_return(struct machine *m, struct session *s, uint64_t unsent_from)
{
    struct queue *q = &s->durable->queue;
    session_touch(m, s);
    taken_drop(m, q);
    q->pace_serial = 0;
    q->allowance = 0;
    uint64_t sent = unsent_from == 0 ? q->handed : unsent_from - 1;
    sent = sent < q->handed ? sent : q->handed;
    sent = sent > ring_last_straggler(q) ? sent : ring_last_straggler(q);
    q->sent = sent > q->sent ? sent : q->sent;
    for (; q->handed > q->sent; q->handed--) {
        const struct entry *e = entry_at(q, q->handed);
        if (e != NULL) {
            inflight_sub(q, e);
            q->waiting++;
            q->waiting_bytes += message_size(e->body->message);
        }
    }
}

void queue_resume(struct machine *m, struct session *s, bool same_user)
{
    struct queue *q = &s->durable->queue;
    if (machine_clock_holds_session(&m->clock, s->row.key)) {
        return;
    }
    for (uint64_t seq = ring_seek(q, 0); seq <= q->handed;
         seq = ring_seek(q, seq + 1)) {
        struct entry *e = entry_at(q, seq);
        if (e == NULL) {
            continue;
        }
        if ((e->flags & ENTRY_RECEIVED) != 0) {
            pubrel(m, s, seq);
        } else {
            deliver(m, s, e, true, same_user, false);
        }
    }
}

/* ---- appending */

static bool is_full(const struct machine *m, const struct session *s,
                    const struct queue_new *n)
{
    const struct queue *q = &s->durable->queue;
    if (n->group_entry != 0 || n->accepted) {
        return false;
    }
    /* Held topics count only against their own messages. */
    bool is_held =
        q->held != NULL && held_topic_of(s, n->body->message) != NULL;
    uint64_t count = queue_waiting(q) + (is_held ? held_count(q) : 0);
    if (count == 0 && window_open(m, s) && session_served(m, s)) {
        return false;
    }
    uint64_t bytes = q->waiting_bytes + message_size(n->body->message) +
                     (q->lane != NULL ? q->lane->bytes : 0) +
                     (is_held ? held_bytes(q) : 0);
    return (backlog_count_limit_applies(m, s) && count >= s->queue_max) ||
           (s->queue_bytes_max != 0 && bytes > s->queue_bytes_max);
}

/* Of what waits the oldest that have expired give way to what comes. */
bool queue_make_room(struct machine *m, struct session *s,
                     const struct queue_new *n)
{
    struct queue *q = &s->durable->queue;
    while (is_full(m, s, n)) {
        session_touch(m, s);
        struct entry *e = q->waiting == 0 ? NULL : next_waiting(q);
        if (e == NULL || !is_expired(m, e)) {
            return false;
        }
        if (m->expire_budget == 0) {
            return true; /* later ones go on */
        }
        m->expire_budget--;
        drop_expired(m, e);
    }
    return true;
}

void queue_add(struct machine *m, struct session *s, const struct queue_new *n)
{
    struct queue *q = &s->durable->queue;
    session_touch(m, s);
    struct entry *e = entry_new(m, s, n);
    if (machine_level(m) >= PACKET_ID_SKIP_LEVEL &&
        (q->stragglers != NULL || q->next - q->first >= QUEUE_SPAN)) {
        ring_pass_stragglers(q, m->rows);
    }
    ring_grow(q);
    e->seq = q->next++;
    rows_add(m->rows, &e->row, ROW_ENTRY, machine_new_id(m));
    entry_enter(m, e);
}

static bool refuse(struct machine *m, struct session *s, int counter)
{
    machine_session_dropped(m, s, counter, 1);
    session_review(m, s);
    return false;
}

bool queue_append(struct machine *m, struct session *s,
                  const struct queue_new *n)
{
    if (is_full(m, s, n) && !queue_make_room(m, s, n)) {
        return refuse(m, s, COUNTER_DELIVERY_DROPPED_QUEUE_FULL);
    }
    switch (admission_place_session(m, s, n)) {
    case BACKLOG_DROP:
        return refuse(m, s, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL);
    case BACKLOG_TO_LANE:
        if (s->durable->queue.lane != NULL || !held_topics_divert(m, s, n)) {
            backlog_append_session(m, s, n);
        }
        session_review(m, s);
        break;
    case BACKLOG_TO_HEAD:
        queue_add(m, s, n);
        hand_over(m, s, n->replayed);
        backlog_note_idle(m, s);
        break;
    }
    return true;
}

/* ---- shelving */

struct entry *queue_shelvable(const struct session *s)
{
    if (s->durable == NULL || s->node != 0 || s->ended ||
        s->durable->queue.waiting == 0) {
        return NULL;
    }
    const struct queue *q = &s->durable->queue;
    uint64_t seq = q->next - 1;
    while (*slot_of(q, seq) == NULL) {
        seq--;
    }
    struct entry *e = *slot_of(q, seq);
    bool seen = seq <= q->handed || seq <= q->sent ||
                (e->flags & (ENTRY_GROUP | ENTRY_AGAIN)) != 0;
    /* From the main lane it would follow the newer ones in its topic's lane. */
    return seen || held_topic_of(s, e->body->message) != NULL ? NULL : e;
}

void queue_remove_shelvable(struct machine *m, struct session *s)
{
    struct queue *q = &s->durable->queue;
    struct entry *e = queue_shelvable(s);
    uint64_t seq = e->seq;
    session_touch(m, s);
    entry_remove(m, e);
    q->next = seq;
    if (q->first >= seq) {
        q->first = seq;
        mem_free(q->ring);
        q->ring = NULL;
        q->cap = 0;
    }
}
