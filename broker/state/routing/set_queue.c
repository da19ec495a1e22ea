#include "broker/state/routing/set_queue.h"

#include "base/counter.h"
#include "broker/state/model/latest_only.h"

bool set_queue_promise(struct routing *r, uint64_t set, size_t groups,
                       struct route_result *refusal)
{
    struct machine *m = r->m;
    const struct group *chosen = NULL;
    size_t queues = 0;
    for (size_t i = 0; i < groups; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g == NULL || g->policy.sink || g->policy.stream ||
            deliver_group_outlook(r, g) == DELIVER_NOT_QUEUED) {
            continue;
        }
        /* Any look at the topic makes a group that is durable by default. So
         * only the oldest one counts, and only if there is no other queue. */
        if (!g->policy.durable_by_default) {
            chosen = g;
            queues++;
        } else if (chosen == NULL) {
            chosen = g;
        }
    }
    refusal->lacks_group = chosen == NULL;
    refusal->is_ambiguous = queues > 1;
    if (chosen == NULL || queues > 1) {
        return false;
    }
    refusal->is_too_old =
        latest_only_applies(chosen) && job_sets_get(&m->sets, set)->is_too_old;
    if (refusal->is_too_old) {
        return false;
    }
    if (deliver_group_outlook(r, chosen) != DELIVER_QUEUED) {
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
        return false;
    }
    r->promised = chosen->row.key;
    return true;
}
