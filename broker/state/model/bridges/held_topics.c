#include "broker/state/model/held_topics.h"

#include "base/counter.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/backlog_private.h"

#include <assert.h>

#define REST_MS 1000U /* before messages that were set aside return */

uint64_t held_key_of(const struct message *msg)
{
    struct bytes topic = message_topic(msg);
    return hash_stable(0, topic.p, topic.len) | 1;
}

struct held_topic *held_topic_of(const struct session *s,
                                 const struct message *msg)
{
    const struct held_topics *held = s->durable->queue.held;
    return held != NULL ? u64map_get(&held->by_key, held_key_of(msg)) : NULL;
}

struct held_topic *held_topic_at(const struct session *s, uint64_t key)
{
    const struct held_topics *held = s->durable->queue.held;
    return held != NULL ? u64map_get(&held->by_key, key) : NULL;
}

uint64_t held_topics_max(const struct machine *m)
{
    return min_u64(HELD_TOPICS_MAX, backlog_key_lanes_max(m));
}

bool held_topics_have_room(const struct machine *m, const struct session *s)
{
    const struct held_topics *held = s->durable->queue.held;
    return held == NULL || held->by_key.count < held_topics_max(m);
}

static struct held_topic *open_topic(struct queue *q, uint64_t key)
{
    if (q->held == NULL) {
        q->held = mem_zalloc(1, sizeof *q->held);
        list_init(&q->held->turns);
        list_init(&q->held->shared);
    }
    struct held_topic *topic = u64map_get(&q->held->by_key, key);
    if (topic == NULL) {
        topic = mem_zalloc(1, sizeof *topic);
        topic->key = key;
        list_push_back(&q->held->turns, &topic->link);
        if (held_key_is_shared(key)) {
            list_push_back(&q->held->shared, &topic->shared_link);
        }
        (void)u64map_put(&q->held->by_key, key, topic);
    }
    return topic;
}

struct lane **held_topics_slot(struct session *s, uint64_t key)
{
    return &open_topic(&s->durable->queue, key)->lane;
}

struct held_topic *held_topics_open(struct machine *m, struct session *s,
                                    uint64_t key)
{
    struct held_topic *topic = open_topic(&s->durable->queue, key);
    assert(topic->lane == NULL);
    struct lane *lane =
        lanes_open(m->lanes, LANE_SESSION, s->row.key, &topic->lane);
    lane->topic_key = key;
    lane_set_holder(lane, s->charge.holder);
    return topic;
}

void held_topics_update(struct session *s, uint64_t key)
{
    struct held_topics *held = s->durable->queue.held;
    struct held_topic *topic = u64map_get(&held->by_key, key);
    assert(topic != NULL && held->count >= topic->count);
    uint64_t count = topic->lane != NULL ? topic->lane->count : 0;
    uint64_t bytes = topic->lane != NULL ? topic->lane->bytes : 0;
    topic->allowance = count < topic->count ? 0 : topic->allowance;
    held->count += count - topic->count;
    held->bytes += bytes - topic->bytes;
    topic->count = count;
    topic->bytes = bytes;
    if (topic->lane == NULL) {
        list_remove(&topic->link);
        if (held_key_is_shared(key)) {
            list_remove(&topic->shared_link);
        }
        mem_free(u64map_remove(&held->by_key, key));
    }
    if (held->by_key.count == 0) {
        held_topics_close(&s->durable->queue);
    }
}

bool held_topics_take(struct machine *m, struct entry *e)
{
    struct session *s = e->session;
    struct held_topic *topic = held_topic_of(s, e->body->message);
    assert(machine_level(m) >= BRIDGE_LEVEL && (e->flags & ENTRY_GROUP) == 0);
    if (topic == NULL && !held_topics_have_room(m, s)) {
        return false;
    }
    if (topic == NULL) {
        topic = held_topics_open(m, s, held_key_of(e->body->message));
    }
    const struct queue_new n = {.body = e->body,
                                .qos = e->qos,
                                .retain = (e->flags & ENTRY_RETAIN) != 0,
                                .subscription_ids = e->tail,
                                .subscription_id_count = e->id_count};
    const struct lane_record record = backlog_session_record(m, &n);
    lane_prepend(topic->lane, &record);
    queue_discard(m, s, e->seq);
    machine_counted(m, COUNTER_BACKLOG_SHELVED);
    topic->allowance = 0;
    topic->batch = 0;
    topic->due_ms = m->at.stamp_ms + REST_MS;
    held_topics_update(s, topic->key);
    return true;
}

bool held_topics_divert(struct machine *m, struct session *s,
                        const struct queue_new *n)
{
    const struct held_topic *topic = held_topic_of(s, n->body->message);
    if (topic == NULL || n->group_entry != 0) {
        return false;
    }
    const struct lane_record record = backlog_session_record(m, n);
    backlog_append(m, topic->lane, &record);
    held_topics_update(s, topic->key);
    return true;
}

static struct held_topic *topic_at(const struct list *link)
{
    return container_of(link, struct held_topic, link);
}

void held_topics_charge(const struct queue *q, struct holder *holder)
{
    /* They all have the same one. */
    if (q->held == NULL ||
        topic_at(q->held->turns.next)->lane->meter.current.holder == holder) {
        return;
    }
    LIST_FOREACH_LINK (it, &q->held->turns) {
        lane_set_holder(topic_at(it)->lane, holder);
    }
}

void held_topics_discard(struct queue *q)
{
    if (q->held != NULL) {
        LIST_FOREACH_LINK (it, &q->held->turns) {
            lane_orphan(topic_at(it)->lane);
        }
        held_topics_close(q);
    }
}

void held_topics_close(struct queue *q)
{
    if (q->held == NULL) {
        return;
    }
    LIST_FOREACH_SAFE (it, &q->held->turns) {
        mem_free(topic_at(it));
    }
    u64map_close(&q->held->by_key);
    buf_close(&q->held->oldest.topic);
    mem_free(q->held);
    q->held = NULL;
}
