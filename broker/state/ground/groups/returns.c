/* What comes back from members unacknowledged: it is retried, or it ends as a
 * dead letter. verdict.h decides which; this file asks the member's session
 * what it knows, and carries the verdict out. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/groups/job_balance.h"
#include "broker/state/ground/groups/verdict.h"
#include "broker/state/ground/groups/yield.h"

#include <assert.h>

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
        job_balance_add(&e->group->balance,
                        -(int64_t)message_size(e->body->message));
        job_end(e);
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

/* `session` had the entry last. */
static void carry_out(struct groups *gs, struct group_entry *e,
                      uint64_t session, struct verdict v)
{
    rows_touch(gs->rows, &e->row);
    if (v.detaches) {
        gs->events.detach(gs->events.ctx, e);
    }
    if (v.refunds_attempt && e->deliveries > 0) {
        e->deliveries--;
    }
    if (v.is_dead_letter) {
        groups_entry_bury(gs, e, v.reason, session);
        return;
    }
    if (v.state == JOB_STATE_STUCK) {
        struct job_place place = job_place_of(e);
        place.state = JOB_STATE_STUCK;
        job_move(e, &place);
        return;
    }
    if (!v.was_unsent) {
        groups_seen_add(e, session);
    }
    e->group->counts.retried += v.state == JOB_STATE_BACKOFF;
    job_move(e, &(struct job_place){
                    .state = v.state,
                    .time_ms = v.delay_ms != 0 ? gs->now_ms + v.delay_ms : 0,
                    .losses = v.losses});
}

void groups_entry_release(struct groups *gs, struct group_entry *e)
{
    if (job_state_of(e) == JOB_STATE_IN_DOUBT) {
        groups_entry_bury(gs, e, LETTER_UNCONFIRMED, groups_last_seen(e));
    } else {
        job_requeue(e);
    }
}

/* ---- what is taken from a member */

/* Takes the entry out of its member's session queue, unless its QoS 2 delivery
 * has begun. Returns what is known about the delivery. */
static enum group_return withdraw(struct groups *gs, struct group_entry *e,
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

static void report_failure(const struct groups *gs, const struct group_entry *e,
                           uint64_t session, enum group_failure how)
{
    if (gs->events.failed != NULL) {
        gs->events.failed(gs->events.ctx, e, session, how);
    }
}

static enum group_failure failure_of(const struct group_member *m,
                                     const struct take_back *why)
{
    if (why->is_final && !why->member_left) {
        return GROUP_FAILURE_TIMED_OUT;
    }
    return m->node == 0 ? GROUP_FAILURE_LOST : GROUP_FAILURE_WITHDRAWN;
}

static void take_back(struct groups *gs, struct group_entry *e, bool gone,
                      bool left, enum group_cause cause)
{
    const struct group_member *m = e->member;
    const struct take_back why = {.cause = cause,
                                  .delivery = withdraw(gs, e, cause),
                                  .is_final = gone,
                                  .member_left = left};
    const struct verdict v = verdict_of_take_back(e, &why);
    if (!v.was_unsent && v.state != JOB_STATE_STUCK) {
        rows_touch(gs->rows, &e->row);
        e->answered = false;
        report_failure(gs, e, m->session, failure_of(m, &why));
    }
    carry_out(gs, e, m->session, v);
}

static enum group_cause cause_of(const struct groups *gs,
                                 const struct group_member *m)
{
    if (gs->level < SUSPECTS_LEVEL || m->node != 0) {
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
    enum group_cause cause = cause_of(gs, m);
    uint64_t struck = cause == GROUP_CAUSE_LOST ? groups_job_to_strike(m) : 0;
    lost_job_note_unclaimed(m);
    groups_yield_note_end(m);
    LIST_FOREACH_SAFE (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (gone || e->state == GROUP_ENTRY_ASSIGNED) {
            take_back(gs, e, gone, gone, cause);
        }
    }
    groups_strike(m, struck);
}

void groups_adopt_sent(struct groups *gs, struct group_entry *e,
                       struct group_member *m, uint64_t session, uint8_t qos)
{
    e->deliveries = 1;
    e->group->counts.delivered++;
    if (m != NULL) {
        m->delivered++;
        job_move(e, &(struct job_place){.state = JOB_STATE_ASSIGNED,
                                        .member = m,
                                        .time_ms = gs->now_ms,
                                        .handed = qos});
        groups_member_arm(gs, m);
        return;
    }
    carry_out(gs, e, session,
              qos == 2 && !e->group->policy.redeliver_qos2
                  ? verdict_dead_letter(LETTER_UNCONFIRMED)
                  : verdict_of_attempt(e, GROUP_CAUSE_EXCUSED));
}

/* ---- what a member says */

static bool is_held_by(const struct group_entry *e, uint64_t session)
{
    return e->member != NULL && e->member->session == session;
}

static void carry_out_and_serve(struct groups *gs, struct group_entry *e,
                                uint64_t session, struct verdict v)
{
    struct group *g = e->group;
    carry_out(gs, e, session, v);
    groups_serve(gs, g);
}

void groups_refuse(struct groups *gs, struct group_entry *e, uint64_t session)
{
    rows_touch(gs->rows, &e->row);
    groups_refusal_note(gs, e, session);
    if (!is_held_by(e, session)) { /* it was already requeued */
        if (e->key != NULL) {
            groups_key_settle(e);
        }
        struct group *g = e->group;
        if (groups_keys_unblock(g)) {
            groups_serve(gs, g);
            groups_group_review(gs, g);
        }
        return;
    }
    struct verdict v = e->key != NULL && !group_has_exact_keys(e->group)
                           ? verdict_dead_letter(LETTER_DENIED)
                           : verdict_unsent();
    v.refunds_attempt = true;
    carry_out_and_serve(gs, e, session, v);
}

void groups_abandon(struct groups *gs, struct group_entry *e, uint64_t session)
{
    if (e->group->policy.redeliver_qos2 || !is_held_by(e, session)) {
        groups_refuse(gs, e, session);
    } else {
        carry_out_and_serve(gs, e, session,
                            verdict_dead_letter(LETTER_UNCONFIRMED));
    }
}

void groups_nack(struct groups *gs, struct group_entry *e, uint64_t session)
{
    if (!is_held_by(e, session)) {
        return;
    }
    const struct verdict v = e->group->policy.on_reject == SHARE_ON_REJECT_RETRY
                                 ? verdict_of_attempt(e, GROUP_CAUSE_FAILED)
                                 : verdict_dead_letter(LETTER_REJECTED);
    rows_touch(gs->rows, &e->row);
    report_failure(gs, e, session, GROUP_FAILURE_REJECTED);
    e->answered |= e->seen == NULL && gs->level >= JOB_STUBS_LEVEL;
    carry_out_and_serve(gs, e, session, v);
}

void groups_fail(struct groups *gs, struct group_entry *e,
                 const struct job_failure *failure)
{
    uint64_t session = e->member->session;
    enum group_return delivery = withdraw(gs, e, GROUP_CAUSE_FAILED);
    const struct verdict v = verdict_of_report(e, failure, delivery);
    if (!v.was_unsent) {
        rows_touch(gs->rows, &e->row);
        groups_set_error(gs, e, failure->error);
        report_failure(gs, e, session, GROUP_FAILURE_REPORTED);
        e->answered |= e->seen == NULL;
    }
    carry_out(gs, e, session, v);
}

void groups_unsent(struct groups *gs, struct group_entry *e, uint64_t session)
{
    struct group *g = e->group;
    if (job_state_of(e) == JOB_STATE_IN_DOUBT &&
        groups_last_seen(e) == session) {
        carry_out_and_serve(gs, e, session, verdict_unsent());
        groups_group_review(gs, g);
    } else if (is_held_by(e, session)) {
        /* Its CLOSED is on the way; it must not get the entry again meanwhile.
         */
        rows_touch(gs->rows, &e->member->row);
        e->member->receive_max = 0;
        carry_out_and_serve(gs, e, session, verdict_unsent());
    }
}

/* ---- results from sinks */

void groups_consume(struct groups *gs, struct group_entry *e,
                    const struct bytes *error)
{
    struct group *g = e->group;
    assert(e->member == NULL);
    if (error != NULL) {
        rows_touch(gs->rows, &e->row);
        e->deliveries = 1;
        bury(gs, e, &(struct letter_cause){LETTER_REJECTED, 0, *error});
    } else {
        g->counts.delivered++;
        job_balance_add(&g->balance, (int64_t)message_size(e->body->message));
        job_end(e);
    }
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

void groups_skip(struct groups *gs, struct group_entry *e)
{
    struct group *g = e->group;
    g->counts.filtered++;
    groups_remove(gs, e);
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

/* ---- claims of offers */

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
        struct job_place place = job_place_of(next);
        place.state = JOB_STATE_ASSIGNED;
        groups_number(gs, &place);
        job_move(next, &place);
        /* No worker times a job at QoS 0. */
        if (place.handed == 0 && gs->level >= CLAIM_TIMER_LEVEL) {
            groups_member_arm(gs, m);
        }
        gs->events.assign(gs->events.ctx, next, m,
                          groups_seen_by(next, session));
    }
}
