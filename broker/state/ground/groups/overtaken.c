/* While a group has a backlog, every member has reservations and none is free,
 * so pace.c recalls nothing. A reservation behind a long job is therefore also
 * recalled once another member has finished a job that was assigned later. That
 * never happens while all jobs take equally long. */
#include "broker/state/ground/groups/internal.h"

#include "base/planted.h"
#include "broker/mqtt/levels.h"

/* A member without a reservation idles for a commit after its job. That is
 * little beside a job of this length. */
#define RESERVED_MIN_MS 1500U

/* A stalled member's newest job is a reservation. */
static uint64_t reserved_ms(const struct group_member *m)
{
    return container_of(m->entries.prev, const struct group_entry, link)
        ->assigned_ms;
}

void groups_overtaken_review(const struct group_member *m)
{
    if (m->recallable && !list_empty(&m->entries) &&
        reserved_ms(m) < m->group->reserved_from_ms) {
        m->group->reserved_from_ms = reserved_ms(m);
    }
}

static bool overtakes(const struct group_entry *e, uint64_t since_ms)
{
    return since_ms < e->assigned_ms &&
           since_ms + RESERVED_MIN_MS <= e->group->groups->now_ms;
}

void groups_recall_overtaken(struct groups *gs, const struct group_entry *e)
{
    struct group *g = e->group;
    if (g->recallable_count == 0 || e->member == NULL ||
        gs->level < OVERTAKEN_RECALL_LEVEL ||
        !overtakes(e, g->reserved_from_ms) || PLANTED(never_recall)) {
        return;
    }
    g->reserved_from_ms = GROUP_NEVER;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (m->recallable && overtakes(e, reserved_ms(m))) {
            groups_recall(gs, m);
        }
        groups_overtaken_review(m);
    }
}
