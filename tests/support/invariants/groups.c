/* Recounts what the groups derive from their members and jobs. Where a value
 * follows from a rule, such as a deadline, the rule is applied again, and must
 * change nothing. */
#include "tests/support/invariants/checks.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/internal.h"

/* The expected values of the groups' counters. */
struct recount {
    size_t entries, members, leaving, held;
    size_t timed_members, timed_groups;
    size_t vacant, vacant_bytes, readers;
    uint64_t error_bytes;
    struct u64map suspects; /* by session */
};

/* The same for one group. */
struct group_recount {
    size_t members, online, held, leaving, ready, free, recallable, by_load;
    size_t parked, suspects, expiring;
    uint64_t entries, waiting_bytes, assigned_bytes;
};

static bool is_earlier(const struct group_entry *a, const struct group_entry *b)
{
    return a->assigned_ms != b->assigned_ms ? a->assigned_ms < b->assigned_ms
                                            : a->row.key < b->row.key;
}

/* ---- jobs */

static const char *check_job(const struct group *g, const struct group_entry *e,
                             struct recount *all)
{
    enum job_state state = job_state_of(e);
    bool is_held = job_state_is_held(state);
    EXPECT(e->group == g && groups_entry(g->groups, e->row.key) == e);
    EXPECT(state != JOB_STATE_NEW && is_held == (e->member != NULL));
    EXPECT(e->offered == (state == JOB_STATE_OFFERED));
    EXPECT(e->parked == (state == JOB_STATE_PARKED));
    EXPECT(e->deferred ==
           (state == JOB_STATE_BACKOFF || state == JOB_STATE_IN_DOUBT));
    EXPECT(is_held || state == JOB_STATE_IN_DOUBT || e->handed == 0);
    EXPECT(e->number == 0 || (is_held && !e->offered));
    EXPECT(!e->refilled || state == JOB_STATE_WAITING);
    EXPECT(!e->awaited || !is_held);
    EXPECT(e->qos == e->body->message->qos && e->handed <= e->qos);
    all->entries++;
    all->error_bytes += groups_last_error(e).len;
    return NULL;
}

static const char *check_waiting(const struct group *g, struct recount *all,
                                 struct group_recount *sum)
{
    uint64_t last_id = 0;
    struct ordered_pos suspect = ordered_first();
    ORDERED_FOREACH (pos, &g->waiting) {
        const struct group_entry *e = ordered_at(&g->waiting, pos);
        CHECK(check_job(g, e, all));
        EXPECT(job_state_of(e) == JOB_STATE_WAITING && e->row.key >= last_id);
        last_id = e->row.key + 1;
        sum->waiting_bytes += message_size(e->body->message);
        sum->expiring += e->body->message->expires_ms != 0;
        if (groups_is_suspect(e)) {
            EXPECT(ordered_at(&g->suspects, suspect) == e);
            suspect = ordered_next(&g->suspects, suspect);
            sum->suspects++;
        } else {
            EXPECT(e->row.key >= g->suspects_below);
        }
    }
    EXPECT(g->suspects.count == sum->suspects);
    return NULL;
}

static const char *check_deferred(const struct group *g, struct recount *all,
                                  struct group_recount *sum)
{
    uint64_t bytes = 0;
    const struct group_entry *last = NULL;
    ORDERED_FOREACH (pos, &g->deferred) {
        const struct group_entry *e = ordered_at(&g->deferred, pos);
        CHECK(check_job(g, e, all));
        EXPECT(e->deferred && (last == NULL || is_earlier(last, e)));
        last = e;
        bytes += message_size(e->body->message);
        sum->expiring += e->body->message->expires_ms != 0;
    }
    EXPECT(g->deferred_bytes == bytes);
    sum->waiting_bytes += bytes;
    return NULL;
}

static const char *check_expiring(const struct group *g, size_t count)
{
    uint64_t last_ms = 1;
    EXPECT(g->expiring.count == count);
    ORDERED_FOREACH (pos, &g->expiring) {
        const struct group_entry *e = ordered_at(&g->expiring, pos);
        EXPECT(e->group == g && e->member == NULL);
        EXPECT(e->body->message->expires_ms >= last_ms);
        last_ms = e->body->message->expires_ms;
    }
    return NULL;
}

/* ---- members */

static const char *check_held_jobs(const struct group_member *m,
                                   struct recount *all)
{
    struct group_member sum = {0};
    const struct group_entry *last = NULL;
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e =
            container_of(it, struct group_entry, link);
        CHECK(check_job(m->group, e, all));
        EXPECT(e->member == m && (last == NULL || is_earlier(last, e)));
        last = e;
        sum.assigned++;
        sum.assigned_bytes += message_size(e->body->message);
        sum.assigned_qos2 += e->handed == 2;
        sum.assigned_qos0 += e->qos == 0;
        sum.offers += e->offered;
        sum.parked += e->parked;
        if (groups_is_suspect(e)) {
            uintptr_t n = (uintptr_t)u64map_get(&all->suspects, m->session);
            (void)u64map_put(&all->suspects, m->session, (void *)(n + 1));
        }
    }
    EXPECT(m->assigned == sum.assigned);
    EXPECT(m->assigned_bytes == sum.assigned_bytes);
    EXPECT(m->assigned_qos2 == sum.assigned_qos2);
    EXPECT(m->assigned_qos0 == sum.assigned_qos0);
    EXPECT(m->offers == sum.offers);
    EXPECT(m->parked == sum.parked);
    return NULL;
}

/* A timer may be early, but never late. */
static bool is_same_timer(bool was_timed, uint64_t was_due_ms,
                          const struct wheel_item *timer, bool timed)
{
    return timed == was_timed && (!timed || timer->due == was_due_ms);
}

/* Earlier levels could leave the timer of such a job unset. */
static bool may_lack_timer(const struct group_member *m)
{
    if (m->group->groups->level >= CLAIM_TIMER_LEVEL) {
        return false;
    }
    LIST_FOREACH_LINK (it, &m->entries) {
        if (container_of(it, struct group_entry, link)->handed == 0) {
            return true;
        }
    }
    return false;
}

static const char *check_rules_of_member(struct group_member *m)
{
    const struct group_member was = *m;
    groups_member_review(m);
    if (!may_lack_timer(m)) {
        groups_member_arm(m->group->groups, m);
    }
    EXPECT(was.has_room == m->has_room);
    EXPECT(was.is_free == m->is_free);
    EXPECT(was.recallable == m->recallable);
    EXPECT(was.load_is_listed == m->load_is_listed);
    EXPECT(!was.load_is_listed || was.listed_load == m->assigned);
    EXPECT(is_same_timer(was.timed, was.timer.due, &m->timer, m->timed));
    return NULL;
}

static const char *check_member(struct group_member *m, struct recount *all,
                                struct group_recount *sum)
{
    const struct groups *gs = m->group->groups;
    EXPECT(groups_member(gs, m->row.key) == m);
    EXPECT(groups_member_find(gs, m->group, m->session) == m);
    EXPECT(m->online == (m->node != 0));
    CHECK(check_held_jobs(m, all));
    EXPECT(!m->recallable ||
           m->group->reserved_from_ms <=
               container_of(m->entries.prev, struct group_entry, link)
                   ->assigned_ms);
    CHECK(check_rules_of_member(m));
    sum->members++;
    sum->online += m->online;
    sum->held += m->held;
    sum->leaving += m->leaving;
    sum->ready += m->has_room;
    sum->free += m->is_free;
    sum->recallable += m->recallable;
    sum->by_load += m->load_is_listed;
    sum->parked += m->parked;
    sum->entries += m->assigned;
    sum->assigned_bytes += m->assigned_bytes;
    all->timed_members += m->timed;
    return NULL;
}

static const char *check_members(const struct group *g, struct recount *all,
                                 struct group_recount *sum)
{
    uint64_t last_id = 0;
    struct ordered_pos ready = ordered_first();
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        EXPECT(m->group == g && m->row.key >= last_id);
        last_id = m->row.key + 1;
        CHECK(check_member(m, all, sum));
        if (m->has_room) {
            EXPECT(ordered_at(&g->ready, ready) == m);
            ready = ordered_next(&g->ready, ready);
        }
    }
    uint32_t last_load = 0;
    ORDERED_FOREACH (pos, &g->by_load) {
        const struct group_member *m = ordered_at(&g->by_load, pos);
        EXPECT(m->load_is_listed && m->assigned >= last_load);
        last_load = m->assigned;
    }
    return NULL;
}

/* ---- groups */

static const char *check_sums(const struct group *g,
                              const struct group_recount *sum)
{
    EXPECT(g->member_count == sum->members);
    EXPECT(g->online == sum->online);
    EXPECT(g->held == sum->held);
    EXPECT(g->leaving == sum->leaving);
    EXPECT(g->ready.count == sum->ready);
    EXPECT(g->free_count == sum->free);
    EXPECT(g->recallable_count == sum->recallable);
    EXPECT(g->by_load.count == sum->by_load);
    EXPECT(g->parked == sum->parked);
    EXPECT(g->entry_count == sum->entries + group_head_count(g));
    EXPECT(g->waiting_bytes == sum->waiting_bytes);
    EXPECT(g->assigned_bytes == sum->assigned_bytes);
    EXPECT(g->window_bytes == (g->groups->level >= WINDOW_BYTES_LEVEL
                                   ? GROUP_MEMBER_WINDOW_BYTES
                                   : UINT64_MAX));
    return NULL;
}

static const char *check_side_lanes(const struct group *g)
{
    struct lane_sums sum = {0};
    size_t lanes = 0;
    size_t retries = 0;
    const struct lane *lane = NULL;
    while ((lane = lane_sides_next(g->sides, lane)) != NULL) {
        const struct lane_side *side = lane->side;
        EXPECT(lane->owner == g->row.key && side->sides == g->sides);
        EXPECT(!side->has_key || lane_sides_find(g->sides, side->key) == lane);
        lanes++;
        retries += !side->has_key;
        sum.count += lane->count;
        sum.bytes += lane->bytes;
        sum.span += lane_span(lane);
        sum.backoffs += side->has_key ? side->backoffs : lane->count;
    }
    EXPECT(g->sides->all.count == lanes && g->sides->by_age.count == lanes);
    EXPECT(g->sides->retries.count == retries);
    EXPECT(g->sides->by_key.count == lanes - retries);
    EXPECT(g->sides->sums.count == sum.count);
    EXPECT(g->sides->sums.bytes == sum.bytes);
    EXPECT(g->sides->sums.span == sum.span);
    EXPECT(g->sides->sums.backoffs == sum.backoffs);
    return NULL;
}

static const char *check_readers(const struct group *g)
{
    ORDERED_FOREACH (pos, &g->stream.readers) {
        const struct group *reader = ordered_at(&g->stream.readers, pos);
        EXPECT(reader->stream.reads && reader->stream.source == g);
    }
    if (g->stream.source != NULL) {
        const struct ordered *set = &g->stream.source->stream.readers;
        EXPECT(ordered_at(set, groups_reader_seek(set, g->row.key)) == g);
    }
    return NULL;
}

static const char *check_timer(struct group *g)
{
    bool was_timed = g->timed;
    uint64_t was_due_ms = g->timer.due;
    groups_group_arm(g->groups, g);
    EXPECT(is_same_timer(was_timed, was_due_ms, &g->timer, g->timed));
    return NULL;
}

static const char *check_group(struct group *g, struct recount *all)
{
    struct group_recount sum = {0};
    EXPECT(!g->busy && groups_find(g->groups, g->name, g->filter) == g);
    CHECK(check_waiting(g, all, &sum));
    CHECK(check_deferred(g, all, &sum));
    CHECK(check_expiring(g, sum.expiring));
    CHECK(check_members(g, all, &sum));
    CHECK(check_sums(g, &sum));
    CHECK(keys_violation(g));
    CHECK(g->sides != NULL ? check_side_lanes(g) : NULL);
    CHECK(check_readers(g));
    CHECK(check_timer(g));
    EXPECT(g->vacant_ms ==
           (share_is_default(&g->policy, SHARE_LINGER) ? g->left_ms : 0));
    all->members += sum.members;
    all->held += sum.held;
    all->leaving += sum.leaving;
    all->timed_groups += g->timed;
    all->readers += g->stream.reads;
    all->vacant += group_is_vacant(g);
    all->vacant_bytes += group_is_vacant(g) ? g->name.len + g->filter.len : 0;
    return NULL;
}

static const char *check_all(struct groups *gs, struct recount *all)
{
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        CHECK(check_group(g, all));
    }
    EXPECT(gs->sorted.count == groups_count(gs));
    EXPECT(gs->entries.count == all->entries);
    EXPECT(gs->members.count == all->members);
    EXPECT(gs->leaving == all->leaving);
    EXPECT(gs->held == all->held);
    EXPECT(wheel_count(gs->members_due) == all->timed_members);
    EXPECT(wheel_count(gs->groups_due) == all->timed_groups);
    EXPECT(gs->vacant.count == all->vacant);
    EXPECT(gs->vacant_bytes == all->vacant_bytes);
    EXPECT(gs->readers.count == all->readers);
    EXPECT(gs->error_bytes == all->error_bytes);
    EXPECT(gs->suspects.count == all->suspects.count);
    cursor = 0;
    uint64_t session = 0;
    const void *count = NULL;
    while ((count = u64map_next(&all->suspects, &cursor, &session)) != NULL) {
        EXPECT(u64map_get(&gs->suspects, session) == count);
    }
    return NULL;
}

const char *groups_recount_violation(struct groups *gs)
{
    struct recount all = {0};
    const char *violation = check_all(gs, &all);
    u64map_close(&all.suspects);
    return violation;
}
