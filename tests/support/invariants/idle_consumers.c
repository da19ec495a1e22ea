/* No job waits while a consumer could take it and nothing is due to wake its
 * group. The rules here do not use the code that assigns jobs. They leave out
 * the cases in which a strategy may prefer to wait. */
#include "tests/support/invariants/checks.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/key.h"

#include <inttypes.h>
#include <stdio.h>

static bool may_have(const struct group_member *m, const struct group_entry *e)
{
    return !groups_refused_by(e, m->session) && !groups_suspect_bars(e, m);
}

static bool is_sticky_choice(const struct group_member *m)
{
    LIST_FOREACH_LINK (it, &m->group->members) {
        const struct group_member *other =
            container_of(it, struct group_member, link);
        if (other != m && groups_member_serves(other) &&
            other->since <= m->since) {
            return false;
        }
    }
    return true;
}

/* For a member with room. */
static bool could_take(const struct group_member *m,
                       const struct group_entry *e)
{
    const struct group_key *k = e->key;
    if (!may_have(m, e) ||
        (k != NULL && (k->set == NULL || key_first(k) != e))) {
        return false;
    }
    if (k != NULL && k->owner != NULL) {
        return k->owner == m &&
               (m->assigned == 0 || !groups_prefers_idle(m->group));
    }
    return m->group->policy.strategy != SHARE_STICKY ||
           (e->refused == NULL && is_sticky_choice(m));
}

/* A member that has let a job time out gets another whenever it has none.
 * The upgrade to level 2, which began that, did not serve the groups. */
static bool could_take_probe(const struct group_member *m,
                             const struct group_entry *e)
{
    const struct group *g = m->group;
    return g->groups->level >= GROUP_JOBS_LEVEL && m->held && m->online &&
           (m->qos > 0 || !g->policy.bars_qos0) && m->assigned == 0 &&
           groups_member_window_is_open(m) &&
           g->policy.strategy != SHARE_STICKY && e->seen == NULL &&
           may_have(m, e) && (e->key == NULL || groups_key_is_free(e));
}

static const char *describe(const struct group_entry *e,
                            const struct group_member *m)
{
    static _Thread_local char text[256];
    const struct group *g = e->group;
    (void)snprintf(text, sizeof text,
                   "job %" PRIu64
                   " of the group on %.*s waits, although member %" PRIu64
                   " could take it%s",
                   e->row.key, (int)g->filter.len, (const char *)g->filter.p,
                   m->row.key, m->has_room ? "" : " as a probe");
    return text;
}

static const char *check_job(const struct group_entry *e)
{
    LIST_FOREACH_LINK (it, &e->group->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        if (m->has_room ? could_take(m, e) : could_take_probe(m, e)) {
            return describe(e, m);
        }
    }
    return NULL;
}

/* The group looks no further than this for a job that can be assigned. */
static const char *check_jobs(const struct group *g)
{
    struct ordered_pos pos = ordered_first();
    for (size_t n = 0; n < GROUP_PASSED_MAX && n < g->waiting.count; n++) {
        CHECK(check_job(ordered_at(&g->waiting, pos)));
        pos = ordered_next(&g->waiting, pos);
    }
    return NULL;
}

static bool is_woken_by_timer(const struct group *g)
{
    return g->timed &&
           (g->timer.due <= g->groups->now_ms || g->gate.wake_ms != 0);
}

const char *idle_consumer_violation(const struct group *g)
{
    enum wait_reason gate = groups_gate_reason(g->groups, g);
    if (g->policy.sink || is_woken_by_timer(g) ||
        (gate != WAIT_NONE && gate != WAIT_RATE_LIMIT)) {
        return NULL;
    }
    /* Below that level, a key could stay blocked after its cause had gone. */
    if (g->keys == NULL || g->groups->level >= KEY_UNBLOCKS_LEVEL) {
        CHECK(check_jobs(g));
    }
    /* The leader refills an empty head only from a lane that is awake. */
    if (g->lane != NULL && g->sides == NULL && group_head_count(g) == 0 &&
        g->ready.count > 0) {
        EXPECT(!list_empty(&g->lane->work));
    }
    return NULL;
}
