#include "broker/state/backlog/held_plan.h"

#include "broker/state/backlog/incoming_plan.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/queue_ring.h"

#define BATCH_MIN   2U
#define BATCH_MAX   2048U
#define BATCH_BYTES (2U << 20)
#define FLOWING_MS  3000U /* after its last batch */
#define LOOKS_MAX   1024U /* topics in one call */

static void count_head(const struct session *s)
{
    const struct queue *q = &s->durable->queue;
    uint64_t round = ++q->held->round;
    for (uint64_t seq = ring_seek(q, 0); seq < q->next;
         seq = ring_seek(q, seq + 1)) {
        const struct entry *e = entry_at(q, seq);
        struct held_topic *topic =
            e != NULL ? held_topic_of(s, e->body->message) : NULL;
        if (topic != NULL) {
            topic->in_head = topic->round == round ? topic->in_head + 1 : 1;
            topic->round = round;
        }
    }
}

static void grant(struct held_topic *topic, struct head_size *head)
{
    uint64_t each = topic->bytes / topic->count;
    uint64_t max = BATCH_BYTES / each + 1;
    uint64_t batch = topic->batch > 0 ? UINT64_C(2) * topic->batch : BATCH_MIN;
    max = max < BATCH_MAX ? max : BATCH_MAX;
    topic->batch = (uint32_t)(batch < max ? batch : max);
    topic->allowance = topic->batch;
    head->count += topic->batch;
    head->bytes += topic->batch * each;
    lane_wake(topic->lane);
}

void held_plan_grant(struct machine *m, uint64_t session, uint64_t now_ms,
                     unsigned first_batches)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->durable == NULL || s->durable->queue.held == NULL) {
        return;
    }
    struct held_topics *held = s->durable->queue.held;
    /* The main lane fills the head to its size, so they get as much again. */
    const struct head_size size = backlog_refill_size(m);
    struct head_size head = {s->durable->queue.waiting,
                             s->durable->queue.waiting_bytes};
    struct list *it = held->turns.next;
    for (size_t i = 0;
         i < LOOKS_MAX && i < held->by_key.count &&
         head.count / 2 < size.count && head.bytes / 2 < size.bytes;
         i++) {
        if (i == 0) {
            count_head(s);
        }
        struct held_topic *topic = container_of(it, struct held_topic, link);
        it = it->next;
        uint32_t in_head = topic->round == held->round ? topic->in_head : 0;
        bool is_due = topic->allowance == 0 && topic->due_ms <= now_ms &&
                      in_head <= topic->batch / 2;
        if (is_due && topic->batch == 0 && first_batches == 0) {
            continue; /* it keeps its turn */
        }
        if (is_due) {
            first_batches -= topic->batch == 0;
            topic->due_ms = now_ms;
            grant(topic, &head);
        }
        list_remove(&topic->link);
        /* One that has begun to flow must not wait for all the others. */
        if (topic->batch > 0 && topic->due_ms + FLOWING_MS > now_ms) {
            list_push_front(&held->turns, &topic->link);
        } else {
            list_push_back(&held->turns, &topic->link);
        }
    }
}

struct head_size held_plan_room(const struct machine *m,
                                const struct lane *lane)
{
    const struct session *s = session_by_id(m, lane->owner);
    if (held_key_is_incoming(lane->topic_key) &&
        incoming_plan_is_suspended(m, s)) {
        return (struct head_size){0};
    }
    return (struct head_size){held_topic_at(s, lane->topic_key)->allowance,
                              BATCH_BYTES};
}
