#include "broker/state/routing/leftovers.h"

#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/backlog_private.h"

#include <stdlib.h>

#define ABSENCE_SCALE 1000000U
#define RESTART_MS    1000U

struct candidate {
    struct group *group;
    uint64_t absence;
};

/* The part of its life for which it has had no consumer. That is small both for
 * a service that has run for long, and for one that has only just left. Every
 * group is away for a restart at least, or one that left now would be first. */
static uint64_t absence_of(const struct group *g, uint64_t now_ms)
{
    uint64_t absent_ms = saturating_sub(now_ms, g->left_ms);
    uint64_t life_ms = saturating_sub(now_ms, g->life.first_worker_ms);
    return (absent_ms + RESTART_MS) * ABSENCE_SCALE / (life_ms + RESTART_MS);
}

static int compare_need(const void *a, const void *b)
{
    const struct candidate *x = a;
    const struct candidate *y = b;
    if (x->absence != y->absence) {
        return x->absence < y->absence ? -1 : 1;
    }
    uint64_t x_id = x->group->row.key;
    uint64_t y_id = y->group->row.key;
    return (x_id > y_id) - (x_id < y_id);
}

/* Returns their number. `out` may be NULL. */
static size_t list_storing(const struct machine *m, size_t groups,
                           struct candidate *out)
{
    size_t count = 0;
    for (size_t i = 0; i < groups; i++) {
        struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g == NULL || !g->durable || !group_is_leftover(g)) {
            continue;
        }
        if (out != NULL) {
            out[count] = (struct candidate){g, absence_of(g, m->at.stamp_ms)};
        }
        count++;
    }
    return count;
}

bool leftovers_shed(struct machine *m, size_t groups, uint64_t receivers)
{
    size_t count = list_storing(m, groups, NULL);
    uint64_t kept = backlog_fanouts_are_full(m, FANOUT_OF_PUBLISHER)
                        ? MACHINE_RECEIVERS_FREE / 2
                        : LEFTOVERS_PER_TOPIC;
    kept = max_u64(kept, saturating_sub(receivers, count));
    if (count <= kept) {
        return false;
    }
    struct candidate *candidates = mem_zalloc(count, sizeof *candidates);
    (void)list_storing(m, groups, candidates);
    qsort(candidates, count, sizeof *candidates, compare_need);
    for (size_t i = kept; i < count; i++) {
        groups_linger_shed(m->groups, candidates[i].group);
    }
    mem_free(candidates);
    return true;
}
