/* What comes back from members unacknowledged: it is retried, or it ends as a
 * dead letter. */
#include "broker/mqtt/job_request.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/groups/yield.h"

static void bury(struct groups *gs, struct group_entry *e,
                 const struct letter_cause *cause)
{
    static const enum group_drop drops[LETTER_REASONS] = {
        [LETTER_MAX_DELIVERIES] = GROUP_DROP_DELIVERIES,
        [LETTER_REJECTED] = GROUP_DROP_DELIVERIES,
        [LETTER_UNCONFIRMED] = GROUP_DROP_MEMBER,
        [LETTER_DENIED] = GROUP_DROP_DENIED,
        [LETTER_NO_CONSUMER] = GROUP_DROP_MEMBER,
        [LETTER_MAX_AGE] = GROUP_DROP_AGE,
    };
    const struct groups_events *events = &gs->events;
    bool kept = gs->level >= LETTERS_LEVEL
                    ? events->bury(events->ctx, e, cause)
                    : cause->reason == LETTER_MAX_DELIVERIES &&
                          events->dead != NULL && events->dead(events->ctx, e);
    if (kept) {
        e->group->counts.dead_letters++;
        groups_entry_free(gs, e);
    } else {
        groups_entry_drop(gs, e, drops[cause->reason]);
    }
}

void groups_entry_bury(struct groups *gs, struct group_entry *e,
                       enum letter_reason reason, uint64_t session)
{
    /* The stream still has the message. Otherwise a client that may read none
     * of it could displace the dead letters of other groups with copies. */
    if (reason == LETTER_DENIED && e->group->stream.reads &&
        !e->group->policy.declared) {
        groups_entry_drop(gs, e, GROUP_DROP_DENIED);
        return;
    }
    bury(gs, e, &(struct letter_cause){reason, session, groups_last_error(e)});
}

void groups_entry_defer(struct groups *gs, struct group_entry *e,
                        uint64_t delay_ms)
{
    e->deferred = true;
    e->assigned_ms = gs->now_ms + delay_ms;
    groups_entry_wait(gs, e);
}

/* `min` after the first delivery, doubled after each further one. */
static uint64_t backoff_s(const struct share_policy *p, uint64_t min,
                          unsigned deliveries)
{
    uint64_t max = p->retry_max_s != 0 ? p->retry_max_s : SHARE_RETRY_MAX_S;
    unsigned doublings = deliveries > 1 ? deliveries - 1u : 0;
    uint64_t s = min << (doublings < 31 ? doublings : 31);
    s = s < max ? s : max;
    return s > min ? s : min;
}

static uint64_t backoff_ms(const struct group_entry *e)
{
    const struct group *g = e->group;
    return backoff_s(&g->policy, groups_retry_min_s(g), e->deliveries) * 1000;
}

uint32_t groups_default_deliveries(const struct group *g)
{
    uint32_t min = groups_retry_min_s(g);
    if (g->groups->level < RETRY_SPAN_LEVEL || min == 0) {
        return SHARE_DEFAULT_DELIVERIES;
    }
    uint64_t left_s = SHARE_DEFAULT_RETRY_SPAN_S;
    for (unsigned n = 1; n < SHARE_DEFAULT_DELIVERIES; n++) {
        uint64_t s = backoff_s(&g->policy, min, n);
        left_s -= s < left_s ? s : left_s;
    }
    /* A back-off that still doubles here is longer than what is left. */
    return SHARE_DEFAULT_DELIVERIES +
           (uint32_t)(left_s /
                      backoff_s(&g->policy, min, SHARE_DEFAULT_DELIVERIES));
}

/* A worker that restarts has not failed at its jobs, so by default they keep
 * their place. Losses are counted only under a limit of attempts. */
static bool skips_backoff(const struct group_entry *e, enum group_cause cause)
{
    const struct group *g = e->group;
    return g->groups->level >= RETRY_SPAN_LEVEL && cause == GROUP_CAUSE_LOST &&
           share_is_default(&g->policy, SHARE_RETRY_MIN) && e->losses == 0 &&
           (groups_max_deliveries(g) > 1 || e->deliveries <= 1);
}

static void uncount_delivery(struct group_entry *e)
{
    if (e->deliveries > 0) {
        e->deliveries--;
    }
}

/* To the others, unless enough have tried. `m` is the member that had it, and
 * is needed for GROUP_CAUSE_LOST only. With max_deliveries=1, an entry that may
 * have been sent is never sent again, whatever the cause. */
static void entry_return(struct groups *gs, struct group_entry *e,
                         uint64_t session, enum group_cause cause,
                         const struct group_member *m)
{
    uint32_t max_deliveries = groups_max_deliveries(e->group);
    if (cause != GROUP_CAUSE_UNSENT) {
        groups_seen_add(e, session);
    }
    if (cause == GROUP_CAUSE_UNSENT ||
        (cause == GROUP_CAUSE_EXCUSED && max_deliveries != 1)) {
        uncount_delivery(e);
        groups_entry_wait(gs, e);
        return;
    }
    bool backs_off =
        groups_retry_min_s(e->group) != 0 && !skips_backoff(e, cause);
    bool may_bury = cause != GROUP_CAUSE_LOST ||
                    groups_count_loss(e, (enum group_end)m->end);
    if (may_bury && max_deliveries != 0 && e->deliveries >= max_deliveries) {
        groups_entry_bury(gs, e, LETTER_MAX_DELIVERIES, session);
    } else if (backs_off) {
        e->group->counts.retried++;
        groups_entry_defer(gs, e, backoff_ms(e));
    } else if (cause == GROUP_CAUSE_FAILED && groups_yield_ms(e) != 0) {
        e->group->counts.retried++;
        groups_entry_defer(gs, e, groups_yield_ms(e));
    } else {
        groups_entry_wait(gs, e);
    }
}

static enum group_return may_return(struct groups *gs, struct group_entry *e,
                                    enum group_cause cause)
{
    if (e->offered) {
        return GROUP_RETURN_UNSEEN;
    }
    if (cause == GROUP_CAUSE_UNSENT || e->parked) {
        if (e->member->durable && gs->events.withdraw != NULL) {
            gs->events.withdraw(gs->events.ctx, e);
        }
        return GROUP_RETURN_UNSEEN;
    }
    if (e->member->durable) {
        return gs->events.unassign(gs->events.ctx, e, e->member);
    }
    return e->handed == 2 ? GROUP_RETURN_NOT : GROUP_RETURN_SEEN;
}

/* Its QoS 2 delivery has begun, and its member has left or is late. No other
 * member may get it [MQTT-4.8.2-5], unless the operator says so. A client that
 * has only unsubscribed may yet complete it, and the node of a closed
 * connection may yet report that it never sent it: so it is in doubt first. */
static void entry_unconfirmed(struct groups *gs, struct group_entry *e,
                              const struct group_member *m, bool left,
                              enum group_cause cause)
{
    if (gs->level < RETRY_LEVEL && m->durable) {
        groups_entry_free(gs, e); /* it is the session's alone */
        return;
    }
    if (e->group->policy.redeliver_qos2) {
        gs->events.detach(gs->events.ctx, e);
        entry_return(gs, e, m->session, cause, m);
    } else if (gs->level >= RETRY_LEVEL && left) {
        groups_seen_add(e, m->session);
        e->deferred = true;
        e->assigned_ms = gs->now_ms + GROUP_DOUBT_MS;
        groups_entry_wait(gs, e);
        e->handed = 2;
    } else {
        groups_entry_bury(gs, e, LETTER_UNCONFIRMED, m->session);
    }
}

void groups_entry_release(struct groups *gs, struct group_entry *e)
{
    bool in_doubt = groups_is_in_doubt(e);
    groups_entry_unwait(gs, e);
    if (in_doubt) {
        groups_entry_bury(gs, e, LETTER_UNCONFIRMED, groups_last_seen(e));
    } else {
        groups_entry_wait(gs, e);
    }
}

static void report_failure(const struct groups *gs, const struct group_entry *e,
                           uint64_t session, enum group_failure how)
{
    if (gs->events.failed != NULL) {
        gs->events.failed(gs->events.ctx, e, session, how);
    }
}

static enum group_failure failure_of(const struct group_member *m, bool late)
{
    return late           ? GROUP_FAILURE_TIMED_OUT
           : m->node == 0 ? GROUP_FAILURE_LOST
                          : GROUP_FAILURE_WITHDRAWN;
}

static void take_back(struct groups *gs, struct group_entry *e, bool gone,
                      bool left, enum group_cause cause)
{
    struct group_member *m = e->member;
    rows_touch(gs->rows, &e->row);
    enum group_return how = may_return(gs, e, cause);
    if (how == GROUP_RETURN_NOT && !gone) {
        e->state = GROUP_ENTRY_STUCK;
        if (e->key != NULL) {
            groups_key_ungive(e);
            groups_key_settle(e);
        }
        return;
    }
    groups_entry_ungive(e);
    if (how != GROUP_RETURN_UNSEEN) {
        e->answered = false;
        report_failure(gs, e, m->session, failure_of(m, gone && !left));
    }
    if (how == GROUP_RETURN_NOT) {
        entry_unconfirmed(gs, e, m, left, cause);
    } else {
        entry_return(gs, e, m->session,
                     how == GROUP_RETURN_SEEN ? cause : GROUP_CAUSE_UNSENT, m);
    }
}

static enum group_cause cause_of(const struct groups *gs,
                                 const struct group_member *m)
{
    if (gs->level < GROUP_JOBS_LEVEL || m->node != 0) {
        return GROUP_CAUSE_FAILED;
    }
    return m->end == GROUP_END_EXCUSED ? GROUP_CAUSE_EXCUSED : GROUP_CAUSE_LOST;
}

void groups_entry_return(struct groups *gs, struct group_entry *e, bool gone,
                         enum group_cause cause)
{
    take_back(gs, e, gone, false, cause);
}

void groups_entry_take_back(struct groups *gs, struct group_entry *e, bool gone)
{
    take_back(gs, e, gone, false, cause_of(gs, e->member));
}

void groups_member_take_back(struct groups *gs, struct group_member *m,
                             bool gone)
{
    LIST_FOREACH_SAFE (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (gone || e->state == GROUP_ENTRY_ASSIGNED) {
            take_back(gs, e, gone, gone, cause_of(gs, m));
        }
    }
}

void groups_adopt_sent(struct groups *gs, struct group_entry *e,
                       struct group_member *m, uint64_t session, uint8_t qos)
{
    groups_entry_unwait(gs, e);
    e->deliveries = 1;
    e->group->counts.delivered++;
    if (m != NULL) {
        e->state = GROUP_ENTRY_ASSIGNED;
        e->handed = qos & 3U;
        e->assigned_ms = gs->now_ms;
        m->delivered++;
        groups_entry_give(e, m);
        if (e->key != NULL) {
            groups_key_give(e);
            groups_key_settle(e);
        }
        groups_member_arm(gs, m);
    } else if (qos == 2 && !e->group->policy.redeliver_qos2) {
        groups_entry_bury(gs, e, LETTER_UNCONFIRMED, session);
    } else {
        entry_return(gs, e, session, GROUP_CAUSE_EXCUSED, NULL);
    }
}

/* ---- what a member says */

/* Takes the entry from the member of this session; NULL if that has it not. */
static struct group_member *take_from(struct groups *gs, struct group_entry *e,
                                      uint64_t session)
{
    struct group_member *m = e->member;
    if (m == NULL || m->session != session) {
        return NULL;
    }
    rows_touch(gs->rows, &e->row);
    groups_entry_ungive(e);
    return m;
}

static void go_on(struct groups *gs, struct group_member *m)
{
    groups_member_review(m);
    groups_serve(gs, m->group);
}

void groups_refuse(struct groups *gs, struct group_entry *e, uint64_t session)
{
    rows_touch(gs->rows, &e->row);
    groups_refusal_note(gs, e, session);
    bool buries = e->key != NULL && !group_has_exact_keys(e->group);
    struct group_member *m = take_from(gs, e, session);
    if (m == NULL) {
        if (e->key != NULL) {
            groups_key_settle(e);
        }
        return; /* it was taken back before */
    }
    if (buries) {
        uncount_delivery(e);
        groups_entry_bury(gs, e, LETTER_DENIED, session);
    } else {
        entry_return(gs, e, session, GROUP_CAUSE_UNSENT, NULL);
    }
    go_on(gs, m);
}

void groups_abandon(struct groups *gs, struct group_entry *e, uint64_t session)
{
    struct group_member *m =
        e->group->policy.redeliver_qos2 ? NULL : take_from(gs, e, session);
    if (m == NULL) {
        groups_refuse(gs, e, session);
        return;
    }
    groups_entry_bury(gs, e, LETTER_UNCONFIRMED, session);
    go_on(gs, m);
}

void groups_nack(struct groups *gs, struct group_entry *e, uint64_t session)
{
    struct group_member *m = take_from(gs, e, session);
    if (m == NULL) {
        return;
    }
    report_failure(gs, e, session, GROUP_FAILURE_REJECTED);
    e->answered |= e->seen == NULL && gs->level >= GROUP_KEYS_LEVEL;
    if (e->group->policy.on_reject == SHARE_ON_REJECT_RETRY) {
        entry_return(gs, e, session, GROUP_CAUSE_FAILED, NULL);
    } else {
        groups_entry_bury(gs, e, LETTER_REJECTED, session);
    }
    go_on(gs, m);
}

/* Each length of delay may need a retry lane, and a group has few. The jobs
 * that wait when its first one opens move in order, so their delays can be
 * exact. */
static uint64_t fit_delay_ms(const struct group *g, uint32_t delay_ms)
{
    static const uint32_t steps_s[] = {
        1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 10800, 21600, 43200};
    if (g->sides == NULL || g->sides->retries.count == 0) {
        return delay_ms;
    }
    for (size_t i = 0; i < sizeof steps_s / sizeof *steps_s; i++) {
        if (delay_ms <= steps_s[i] * 1000) {
            return steps_s[i] * UINT64_C(1000);
        }
    }
    return JOB_DELAY_MAX_MS;
}

static void retry_after(struct groups *gs, struct group_entry *e,
                        uint64_t session, uint32_t delay_ms)
{
    groups_seen_add(e, session);
    if (delay_ms == 0) {
        groups_entry_wait(gs, e);
        return;
    }
    e->group->counts.retried++;
    groups_entry_defer(gs, e, fit_delay_ms(e->group, delay_ms));
}

void groups_fail(struct groups *gs, struct group_entry *e,
                 const struct job_failure *failure)
{
    struct group_member *m = e->member;
    uint32_t max = groups_max_deliveries(e->group);
    rows_touch(gs->rows, &e->row);
    bool is_qos2 = may_return(gs, e, GROUP_CAUSE_FAILED) == GROUP_RETURN_NOT;
    if (failure->action == JOB_RELEASE && gs->level >= JOB_RELEASE_LEVEL &&
        !is_qos2) {
        groups_entry_ungive(e);
        entry_return(gs, e, m->session, GROUP_CAUSE_UNSENT, NULL);
        groups_member_review(m);
        return;
    }
    groups_set_error(gs, e, failure->error);
    if (is_qos2) {
        gs->events.detach(gs->events.ctx, e);
    }
    groups_entry_ungive(e);
    report_failure(gs, e, m->session, GROUP_FAILURE_REPORTED);
    e->answered |= e->seen == NULL;
    if (failure->action == JOB_FAIL ||
        (is_qos2 && !e->group->policy.redeliver_qos2)) {
        groups_entry_bury(gs, e, LETTER_REJECTED, m->session);
    } else if (failure->action == JOB_RETRY_AFTER &&
               (max == 0 || e->deliveries < max)) {
        retry_after(gs, e, m->session, failure->delay_ms);
    } else {
        entry_return(gs, e, m->session, GROUP_CAUSE_FAILED, NULL);
    }
    groups_member_review(m);
}

void groups_unsent(struct groups *gs, struct group_entry *e, uint64_t session)
{
    if (groups_is_in_doubt(e) && groups_last_seen(e) == session) {
        groups_entry_unwait(gs, e);
        entry_return(gs, e, session, GROUP_CAUSE_UNSENT, NULL);
        struct group *g = e->group;
        groups_serve(gs, g);
        groups_group_review(gs, g);
        return;
    }
    struct group_member *m = take_from(gs, e, session);
    if (m == NULL) {
        return;
    }
    /* Its CLOSED is on the way; it must not get the entry again meanwhile. */
    rows_touch(gs->rows, &m->row);
    m->receive_max = 0;
    groups_member_review(m);
    entry_return(gs, e, session, GROUP_CAUSE_UNSENT, NULL);
    go_on(gs, m);
}

void groups_consume(struct groups *gs, struct group_entry *e,
                    const struct bytes *error)
{
    struct group *g = e->group;
    rows_touch(gs->rows, &e->row);
    groups_entry_unwait(gs, e);
    if (error != NULL) {
        e->deliveries = 1;
        bury(gs, e, &(struct letter_cause){LETTER_REJECTED, 0, *error});
    } else {
        g->counts.delivered++;
        groups_entry_free(gs, e);
    }
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

void groups_skip(struct groups *gs, struct group_entry *e)
{
    struct group *g = e->group;
    rows_touch(gs->rows, &e->row);
    groups_entry_unwait(gs, e);
    g->counts.filtered++;
    groups_entry_free(gs, e);
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

/* The first of the offers that directly precede this one, or itself. */
static struct group_entry *first_offer(struct group_entry *e)
{
    const struct list *entries = &e->member->entries;
    while (e->link.prev != entries &&
           container_of(e->link.prev, struct group_entry, link)->offered) {
        e = container_of(e->link.prev, struct group_entry, link);
    }
    return e;
}

/* A claim may be left over from the member's previous connection, and arrive
 * before the claims of earlier offers. It must not overtake those. */
void groups_claim(struct groups *gs, struct group_entry *e, uint64_t session)
{
    struct group_member *m = e->member;
    if (!e->offered || m->session != session) {
        return;
    }
    for (bool is_last = false; !is_last;) {
        struct group_entry *next =
            gs->level >= GROUP_JOBS_LEVEL ? first_offer(e) : e;
        is_last = next == e;
        rows_touch(gs->rows, &next->row);
        next->offered = false;
        m->offers--;
        groups_number(gs, next, m);
        gs->events.assign(gs->events.ctx, next, m,
                          groups_seen_by(next, session));
    }
}
