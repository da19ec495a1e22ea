#include "broker/state/ground/groups/yield.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/key.h"
#include "broker/state/ground/groups/waiting.h"

/* A job yields once it has had this many attempts more than another. */
#define YIELD_LEAD   3U
#define YIELD_MIN_MS 100U
#define YIELD_MAX_MS 60000U

/* The job that competes with this one and would be served last, or NULL. */
static const struct group_entry *last_rival(const struct group_entry *e)
{
    const struct group *g = e->group;
    if (!g->policy.ordered || e->key == NULL) {
        const struct group_entry *last = ordered_last(&g->waiting);
        if (last != e) {
            return last;
        }
        return g->waiting.count > 1
                   ? ordered_nth(&g->waiting, g->waiting.count - 2)
                   : NULL;
    }
    const struct group_member *home = e->key->home;
    const struct ordered *keys = home != NULL ? &home->keys : &g->keys->pool;
    const struct group_key *k = ordered_last(keys);
    if (k == e->key) {
        k = keys->count > 1 ? ordered_nth(keys, keys->count - 2) : NULL;
    }
    return k != NULL ? key_first(k) : NULL;
}

static unsigned attempts_of(const struct group_entry *e, enum group_cause cause)
{
    return cause == GROUP_CAUSE_LOST ? e->strikes : e->deliveries;
}

static unsigned lead_over(const struct group_entry *e,
                          const struct group_entry *rival,
                          enum group_cause cause)
{
    unsigned attempts = attempts_of(e, cause);
    return rival != NULL && attempts_of(rival, cause) < attempts
               ? attempts - attempts_of(rival, cause)
               : 0;
}

/* Apply cannot read the jobs on disk, so they count as untried. */
static unsigned lead_of(const struct group_entry *e, enum group_cause cause)
{
    if (group_next_lane(e->group, NULL) != NULL || group_unread(e->group) > 0) {
        return attempts_of(e, cause);
    }
    return lead_over(e, last_rival(e), cause);
}

/* Such a group is read as one sequence, which a delay would break. */
static bool is_sequential(const struct share_policy *p)
{
    return !p->ordered && (p->private_reader || p->strategy == SHARE_STICKY ||
                           p->max_inflight == 1);
}

static bool is_exempt(const struct group *g)
{
    return groups_max_deliveries(g) != 0 || is_sequential(&g->policy);
}

static uint64_t yield_ms(const struct group_entry *e, unsigned lead)
{
    const struct group *g = e->group;
    if (g->groups->level < JOB_YIELD_LEVEL || lead < YIELD_LEAD ||
        is_exempt(g)) {
        return 0;
    }
    /* A job that fails alone collects attempts quickly, so its age bounds the
     * delay too. */
    uint64_t ms = YIELD_MIN_MS;
    for (; lead > YIELD_LEAD && 2 * ms < YIELD_MAX_MS &&
           e->body->message->published_ms + 2 * ms <= g->groups->now_ms;
         lead--) {
        ms *= 2;
    }
    return ms;
}

uint64_t groups_yield_ms(const struct group_entry *e)
{
    return yield_ms(e, lead_of(e, GROUP_CAUSE_FAILED));
}

/* ---- lost connections */

/* A serial consumer has crashed in its oldest job. In a pool, the older jobs
 * yield in turn until the cause is the oldest, or is lost alone. */
static bool is_likelier(const struct group_entry *a,
                        const struct group_entry *b)
{
    return a->lost_alone != b->lost_alone ? a->lost_alone
                                          : a->row.key < b->row.key;
}

uint64_t groups_job_to_strike(const struct group_member *m)
{
    const struct group_entry *best = NULL;
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e =
            container_of(it, const struct group_entry, link);
        if (job_state_of(e) == JOB_STATE_ASSIGNED &&
            (best == NULL || is_likelier(e, best))) {
            best = e;
        }
    }
    return best != NULL ? best->row.key : 0;
}

static bool counts_strikes(const struct group *g)
{
    return g->groups->level >= LOSS_YIELD_LEVEL && !is_exempt(g);
}

/* Returns whether the waiting job has begun a delay. */
static bool yield_for_strikes(struct group_entry *e)
{
    uint64_t ms = yield_ms(e, lead_of(e, GROUP_CAUSE_LOST));
    if (ms != 0) {
        job_move(e,
                 &(struct job_place){.state = JOB_STATE_BACKOFF,
                                     .time_ms = e->group->groups->now_ms + ms});
    }
    return ms != 0;
}

static bool is_due_before(const void *element, const void *ms)
{
    const struct group_entry *e = element;
    return e->assigned_ms < *(const uint64_t *)ms;
}

/* A back-off lets all jobs pass, except those whose own ends with it. */
static unsigned lead_in_backoff(const struct group_entry *e)
{
    const struct group *g = e->group;
    unsigned lead = 0;
    struct ordered_pos pos =
        ordered_seek(&g->deferred, is_due_before, &e->assigned_ms);
    for (size_t n = 0; n < GROUP_PASSED_MAX;
         n++, pos = ordered_next(&g->deferred, pos)) {
        const struct group_entry *other = ordered_at(&g->deferred, pos);
        if (other == NULL || other->assigned_ms != e->assigned_ms) {
            break;
        }
        bool is_rival = groups_is_in_backoff(other) &&
                        (!g->policy.ordered || other->key != e->key);
        unsigned over = is_rival ? lead_over(e, other, GROUP_CAUSE_LOST) : 0;
        lead = over > lead ? over : lead;
    }
    return lead;
}

static void extend_backoff(struct group_entry *e)
{
    uint64_t ms = yield_ms(e, lead_in_backoff(e));
    if (ms != 0) {
        const struct job_place place = {.state = JOB_STATE_BACKOFF,
                                        .time_ms = e->assigned_ms + ms};
        job_requeue(e);
        job_move(e, &place);
    }
}

static void set_crash_loop(struct group *g, bool is_in_crash_loop)
{
    if (g->is_in_crash_loop != is_in_crash_loop) {
        rows_touch(g->groups->rows, &g->row);
        g->is_in_crash_loop = is_in_crash_loop;
    }
}

void groups_strike(const struct group_member *m, uint64_t id)
{
    struct group *g = m->group;
    struct group_entry *e = id != 0 ? groups_entry(g->groups, id) : NULL;
    if (e == NULL || !counts_strikes(g) ||
        (job_state_of(e) != JOB_STATE_WAITING && !groups_is_in_backoff(e))) {
        return;
    }
    rows_touch(g->groups->rows, &e->row);
    if (e->strikes < UINT8_MAX) {
        e->strikes++;
    }
    e->lost_alone |= m->end == GROUP_END_ONE_JOB;
    set_crash_loop(g, e->strikes >= YIELD_LEAD);
    if (groups_is_in_backoff(e)) {
        extend_backoff(e);
    } else {
        g->counts.retried += yield_for_strikes(e);
    }
}

void groups_yield_note_end(const struct group_member *m)
{
    if (m->node != 0 && m->assigned == 0) {
        set_crash_loop(m->group, false);
    }
}

void groups_yield_again(struct group *g)
{
    if (!g->is_in_crash_loop || g->online != 1 || !counts_strikes(g)) {
        return;
    }
    struct group_entry *struck[GROUP_PASSED_MAX];
    size_t count = 0;
    struct group_entry *e = NULL;
    struct ordered_pos pos = ordered_first();
    for (size_t n = 0;
         n < GROUP_PASSED_MAX && (e = ordered_at(&g->waiting, pos)) != NULL;
         n++, pos = ordered_next(&g->waiting, pos)) {
        if (e->strikes >= YIELD_LEAD) {
            struck[count++] = e;
        }
    }
    for (size_t i = 0; i < count; i++) {
        (void)yield_for_strikes(struck[i]);
    }
}
