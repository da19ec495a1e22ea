/* A member's window and allowance, and the reservations between the two.
 *
 * A member below its window is free, and is served first. Up to its allowance
 * it gets reservations, which wait at its node so that an acknowledgement
 * releases the next job without a commit. */
#include "broker/state/ground/groups/internal.h"

#include "base/planted.h"
#include "broker/mqtt/levels.h"

#include <assert.h>

static uint32_t lower(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

static uint32_t higher(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* A member at QoS 0 acknowledges nothing, so its worker reports nothing. */
static bool is_paced(const struct group_member *m)
{
    return m->group->groups->level >= GROUP_JOBS_LEVEL && m->qos > 0;
}

static bool is_gated(const struct share_policy *p)
{
    return p->rate_messages != 0 || p->max_inflight != 0;
}

/* Do jobs wait for their member, however long it takes? */
static bool is_pinned(const struct group *g)
{
    return g->policy.strategy == SHARE_STICKY ||
           (group_hashes(g) && g->keys != NULL);
}

/* How many jobs a member may hold although others are free. */
static uint32_t affinity_jobs(const struct group_member *m)
{
    const struct group *g = m->group;
    return group_has_affinity(g) &&
                   !(group_hashes(g) && group_has_exact_keys(g))
               ? lower(GROUP_AFFINITY_JOBS, m->receive_max)
               : 0;
}

/* The member's fixed window; 0 if it adapts. */
static uint32_t prefetch_of(const struct group_member *m)
{
    uint32_t limit = m->group->policy.prefetch;
    uint32_t stated = m->jobs.concurrency;
    return stated != 0 && (limit == 0 || stated < limit) ? stated : limit;
}

uint32_t group_member_window(const struct group_member *m)
{
    if (!is_paced(m)) {
        return lower(m->receive_max, GROUP_MEMBER_WINDOW);
    }
    uint32_t prefetch = prefetch_of(m);
    if (m->pace.serial == 0) {
        return lower(prefetch != 0 ? prefetch : SHARE_JOB_WINDOW,
                     m->receive_max);
    }
    return prefetch != 0 ? lower(m->pace.window, prefetch) : m->pace.window;
}

/* The worker does not count assignments from below level 3 or from
 * groups_adopt_sent(), and so would not raise the allowance for a consumer that
 * keeps them. They come first in the member's list. */
static bool holds_unnumbered(const struct group_member *m)
{
    if (list_empty(&m->entries)) {
        return false;
    }
    const struct group_entry *first =
        container_of(m->entries.next, const struct group_entry, link);
    return first->number == 0 && !first->offered && first->handed > 0;
}

static uint32_t allowance(const struct group_member *m)
{
    const struct share_policy *p = &m->group->policy;
    uint32_t window = group_member_window(m);
    uint32_t jobs = 0;
    if (is_gated(p)) {
        jobs = prefetch_of(m) != 0 ? window : higher(window, m->pace.limit);
    } else {
        jobs = m->pace.serial != 0 ? m->pace.allowance : window + 1;
        jobs = higher(higher(jobs, window), affinity_jobs(m));
    }
    if (prefetch_of(m) == 0 && holds_unnumbered(m)) {
        jobs = higher(jobs, lower(m->receive_max, GROUP_MEMBER_WINDOW));
    }
    if (p->max_deliveries == 1 && prefetch_of(m) == 0) {
        jobs = lower(jobs, GROUP_FRAGILE_JOBS);
    }
    if (m->pace.stalled && !is_pinned(m->group)) {
        jobs = lower(jobs, affinity_jobs(m));
    }
    return jobs;
}

/* Whether speed gives way to keeping the dead letters of a failure few. A group
 * that neither a policy nor a session has asked to store must be about as fast
 * as one in memory, which keeps no dead letters at all. */
static bool limits_qos2(const struct group *g)
{
    return !g->policy.redeliver_qos2 &&
           (!g->policy.durable_by_default || g->durable_members > 0);
}

/* A persistent session without a time-out completes QoS 2 when it resumes. */
static bool is_at_qos2_limit(const struct group_member *m)
{
    const struct share_policy *p = &m->group->policy;
    return m->assigned_qos2 >= GROUP_FRAGILE_JOBS && prefetch_of(m) == 0 &&
           limits_qos2(m->group) && (!m->durable || p->ack_timeout_s != 0);
}

bool groups_member_window_is_open(const struct group_member *m)
{
    if (m->leaving || m->assigned_bytes >= m->group->window_bytes ||
        slow_start_is_pausing(m)) {
        return false;
    }
    if (!is_paced(m)) {
        return m->assigned < group_member_window(m);
    }
    /* The worker raises no allowance for time-outs at QoS 0. */
    uint32_t jobs = m->assigned - lower(m->assigned_qos0, GROUP_MEMBER_WINDOW);
    /* The answer to a recall would return a new job too. */
    return m->receive_max > 0 && !m->recalled && jobs < allowance(m) &&
           !is_at_qos2_limit(m);
}

bool groups_member_takes_burst(const struct group_member *m)
{
    bool is_new = m->returns == 0 && m->last_number < SHARE_BURST_JOBS;
    bool is_slow =
        (is_new ? m->receive_max : group_member_window(m)) < SHARE_BURST_WINDOW;
    if (!groups_member_serves(m) || !is_paced(m) || is_slow ||
        prefetch_of(m) != 0 || m->pace.stalled || m->recalled ||
        m->parked > 0 || m->assigned == 0) {
        return false;
    }
    const struct group_entry *oldest =
        container_of(m->entries.next, const struct group_entry, link);
    return m->assigned < SHARE_BURST_JOBS &&
           m->assigned_bytes < m->group->window_bytes &&
           oldest->assigned_ms + SHARE_BURST_MS > m->group->groups->now_ms;
}

static void set_counted(bool *flag, size_t *count, bool value)
{
    *count -= *flag;
    *flag = value;
    *count += *flag;
}

void groups_pace_review(struct group_member *m)
{
    struct group *g = m->group;
    if (g->groups->level < GROUP_JOBS_LEVEL) {
        return;
    }
    set_counted(&m->is_free, &g->free_count,
                m->has_room && !m->pace.stalled && m->parked == 0 &&
                    m->assigned < group_member_window(m));
    set_counted(&m->recallable, &g->recallable_count,
                m->pace.stalled && m->has_reserved && !m->recalled &&
                    !is_pinned(g) && m->assigned > affinity_jobs(m));
    groups_overtaken_review(m);
    if (m->parked > 0 && m->parked == m->assigned) {
        groups_member_arm(g->groups, m); /* see entry_deadline() */
    }
}

/* ---- assignments */

/* An offer gets its number with its claim. Claims can be applied in any order,
 * and the numbers must rise in the order in which the worker gets the jobs. */
void groups_number(struct groups *gs, struct job_place *place)
{
    struct group_member *m = place->member;
    if (gs->level < GROUP_JOBS_LEVEL || place->handed == 0) {
        return;
    }
    rows_touch(gs->rows, &m->row);
    if (place->state != JOB_STATE_OFFERED) {
        place->number = ++m->last_number;
    }
    m->has_reserved = true;
}

struct share_job groups_job_terms(const struct group_member *m)
{
    const struct share_policy *p = &m->group->policy;
    return (struct share_job){.member = m->row.key,
                              .epoch = m->returns + 1,
                              .ack_timeout_s = p->ack_timeout_s,
                              .default_ack_timeout = p->default_ack_timeout,
                              .prefetch = (uint16_t)prefetch_of(m),
                              .priority = (uint8_t)p->priority,
                              .redeliver_qos2 = p->redeliver_qos2,
                              .single_attempt = p->max_deliveries == 1,
                              .ordered = p->ordered,
                              .gated = is_gated(p)};
}

struct share_job groups_job_of(const struct group_entry *e)
{
    if (e->number == 0) {
        return (struct share_job){0};
    }
    struct share_job job = groups_job_terms(e->member);
    const struct share_policy *p = &e->group->policy;
    job.fragile = p->has_defaults && e->handed == 2 && !e->member->durable &&
                  limits_qos2(e->group);
    job.id = e->row.key;
    job.number = e->number;
    job.attempt = e->deliveries;
    job.overdue = e->overdue;
    job.interval_ms = groups_gate_interval_ms(e->group);
    job.resent = e->number <= e->member->resent_upto;
    return job;
}

void groups_note_unreached(struct groups *gs, struct group_entry *e)
{
    struct job_place place = job_place_of(e);
    assert(place.state == JOB_STATE_ASSIGNED);
    if (gs->level >= GROUP_JOBS_LEVEL) {
        place.state = JOB_STATE_PARKED;
    } else {
        rows_touch(gs->rows, &e->row);
        e->deliveries--;
        place.handed = 0;
    }
    job_move(e, &place);
}

void groups_unpark(struct group_entry *e)
{
    if (job_state_of(e) == JOB_STATE_PARKED) {
        struct job_place place = job_place_of(e);
        place.state = JOB_STATE_ASSIGNED;
        job_move(e, &place);
    }
}

/* ---- reports */

void groups_pace(struct groups *gs, struct group_member *m,
                 const struct group_pace *pace)
{
    if (pace->serial > m->pace.serial) {
        rows_touch(gs->rows, &m->row);
        m->pace = *pace;
        m->pace.window = higher(pace->window, 1);
        groups_member_review(m);
        if (gs->level >= JOB_BURST_LEVEL && m->recallable &&
            m->assigned > pace->allowance) {
            groups_recall(gs, m); /* it is too slow for its part of a burst */
        }
    }
}

void groups_pace_reset(struct group_member *m)
{
    m->pace = (struct group_pace){0};
    m->resent_upto = m->last_number;
    m->has_reserved = false;
    m->recalled = false;
}

uint64_t groups_return_unsent(struct groups *gs, struct group_member *m,
                              uint64_t sent)
{
    uint64_t kept = sent > m->resent_upto ? sent : m->resent_upto;
    LIST_FOREACH_SAFE (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (e->offered || e->number > kept) {
            groups_gate_refund(gs, m->group);
            groups_entry_return(gs, e, false, GROUP_CAUSE_UNSENT);
        }
    }
    return kept;
}

bool groups_end_epoch(struct groups *gs, struct group_member *m, uint32_t epoch)
{
    if (epoch != m->returns + 1) {
        return false;
    }
    rows_touch(gs->rows, &m->row);
    m->returns++;
    m->has_reserved = false;
    m->recalled = false;
    groups_member_review(m);
    return true;
}

/* ---- recalls */

void groups_notify(struct groups *gs, const struct group_member *m,
                   enum group_notice notice)
{
    /* The worker keeps a list from a member's first job or notice to LEFT. */
    bool known = m->last_number != 0 || m->has_reserved || m->returns != 0;
    if (known && m->node != 0 && gs->events.notify != NULL) {
        gs->events.notify(gs->events.ctx, m, notice);
    }
}

void groups_recall(struct groups *gs, struct group_member *m)
{
    if (m->has_reserved && !m->recalled) {
        rows_touch(gs->rows, &m->row);
        m->recalled = true;
        groups_member_review(m);
        groups_notify(gs, m, GROUP_NOTICE_RECALL);
    }
}

void groups_announce_policy(struct groups *gs, struct group *g)
{
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        groups_notify(gs, m, GROUP_NOTICE_POLICY);
        if (g->policy.paused && m->assigned > 0) {
            groups_recall(gs, m);
        }
    }
}

static void recall_one_stalled(struct groups *gs, const struct group *g)
{
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (m->recallable) {
            groups_recall(gs, m);
            return;
        }
    }
}

/* A parked entry that this member could have. */
static struct group_entry *parked_for(const struct group_member *to)
{
    LIST_FOREACH_LINK (it, &to->group->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        uint32_t left = m->parked;
        for (struct list *at = m->entries.prev; left > 0; at = at->prev) {
            struct group_entry *e = container_of(at, struct group_entry, link);
            left -= e->parked;
            if (e->parked && !groups_refused_by(e, to->session) &&
                !groups_suspect_bars(e, to)) {
                return e;
            }
        }
    }
    return NULL;
}

/* The worker does not know of a parked job, so it cannot report a stall. The
 * job moves only to a member that gets it at once, and so moves only once. */
static struct group_entry *move_parked(struct groups *gs, const struct group *g,
                                       struct group_member **to)
{
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        bool ready = m->is_free && m->offers == 0 &&
                     gs->events.is_reachable(gs->events.ctx, m);
        struct group_entry *e = ready ? parked_for(m) : NULL;
        if (e != NULL) {
            groups_entry_return(gs, e, false, GROUP_CAUSE_UNSENT);
            *to = m;
            return e;
        }
    }
    return NULL;
}

struct group_entry *groups_rebalance(struct groups *gs, struct group *g,
                                     struct group_member **to)
{
    if (g->free_count == 0) {
        return NULL;
    }
    if (g->recallable_count > 0 && !PLANTED(never_recall)) {
        recall_one_stalled(gs, g);
    }
    bool may_move = g->parked > 0 && !group_has_affinity(g) &&
                    !g->policy.ordered && !groups_gate_delays(g) &&
                    gs->events.is_reachable != NULL;
    return may_move ? move_parked(gs, g, to) : NULL;
}
