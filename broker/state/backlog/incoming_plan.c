#include "broker/state/backlog/incoming_plan.h"

#include "base/saturating.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/held_topics.h"

/* Topics in one grant. Their number doubles while they pass. */
#define TOPICS_MIN 8U
#define TOPICS_MAX 1024U
#define BATCH_MAX  1024U /* records of one topic in one attempt */

static void grant(struct held_topic *topic, uint32_t records)
{
    topic->batch = records;
    topic->allowance = records;
    lane_wake(topic->lane);
}

/* *full is the last topic that had no room, or NULL. Most are like it. */
static bool has_room(const struct machine *m, const struct held_topic *topic,
                     const struct held_topic **full)
{
    if (*full != NULL && (*full)->refuser == topic->refuser &&
        (*full)->refused_size <= topic->refused_size) {
        return false;
    }
    const struct group *g = groups_get(m->groups, topic->refuser);
    bool fits = g == NULL || g->policy.overflow != SHARE_REJECT ||
                admission_fit(m, g, topic->refused_size) == BACKLOG_FITS;
    *full = fits ? *full : topic;
    return fits;
}

void incoming_plan_grant(struct machine *m, struct bytes local_id,
                         uint64_t now_ms)
{
    const struct session *s = bridge_incoming_session(m, local_id);
    struct held_topics *held = s != NULL ? s->durable->queue.held : NULL;
    if (held == NULL) {
        return;
    }
    uint64_t left = min_u64(TOPICS_MIN + 2 * held->passed, TOPICS_MAX);
    const struct held_topic *full = NULL;
    struct held_topic *probe = NULL;
    LIST_FOREACH_LINK (it, &held->turns) {
        struct held_topic *topic = container_of(it, struct held_topic, link);
        if (topic->allowance > 0) {
            lane_wake(topic->lane); /* it may have been suspended */
        } else if (left > 0 &&
                   (topic->refused_ms == 0 ||
                    (topic->refuser != 0
                         ? has_room(m, topic, &full)
                         : held->passed > 0 && topic->due_ms <= now_ms))) {
            grant(topic, 1);
            left--;
        } else if (probe == NULL || topic->due_ms < probe->due_ms) {
            probe = topic;
        }
    }
    if (probe != NULL && probe->due_ms <= now_ms) {
        grant(probe, 1);
    }
    held->passed = 0;
}

/* Until its record has the new session, a bridge would get its own messages. */
bool incoming_plan_is_suspended(const struct machine *m,
                                const struct session *s)
{
    const struct session *own = session_by_name(m, bridge_of_incoming(s));
    struct bridge_record record;
    (void)bridge_find(m, bridge_of_incoming(s), &record);
    return m->clock.frozen ||
           (own != NULL && own->row.key != record.session &&
            session_online(m, own) && bridge_has_session(own));
}

void incoming_plan_note(const struct session *s, uint64_t key, uint32_t removed)
{
    struct held_topics *held = s->durable->queue.held;
    struct held_topic *topic = held_topic_at(s, key);
    if (held == NULL) {
        return;
    }
    held->passed += removed > 0;
    if (topic != NULL && removed > 0) {
        list_remove(&topic->link);
        list_push_back(&held->turns, &topic->link);
        grant(topic, (uint32_t)min_u64(UINT64_C(2) * removed + 2, BATCH_MAX));
    } else if (topic != NULL) {
        /* A fast consumer empties a small queue before the next grant. */
        grant(topic, topic->batch / 4);
    }
}
