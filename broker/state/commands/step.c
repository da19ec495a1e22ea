#include "broker/state/commands/step.h"

#include "base/counter.h"
#include "base/planted.h"
#include "broker/mqtt/decimal.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/step.h"
#include "broker/state/commands/fire.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/commands/sets.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/history.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/answers.h"
#include "broker/state/routing/route.h"
#include "broker/state/timeouts/repeats.h"
#include "broker/state/timeouts/step_keys.h"
#include "broker/state/timeouts/timeout_names.h"

/* The message that delayed-cancel names: `out`, or NULL. */
static const struct delayed_view *find_pending(const struct machine *m,
                                               const struct command_publish *p,
                                               struct delayed_view *out)
{
    if (p->step.cancel.len == 0) {
        return NULL;
    }
    const struct timeout_name name = timeout_name_of_step(p);
    return timeout_name_find(m, &name, out) ? out : NULL;
}

bool machine_is_duplicate(const struct machine *m,
                          const struct command_publish *p, uint64_t now_ms)
{
    struct delayed_view v;
    if (step_is_duplicate(m, p, find_pending(m, p, &v), now_ms)) {
        return true;
    }
    return p->delayed_id.len > 0 && p->message.payload.len > 0 &&
           !command_step_has_condition(&p->step) &&
           timeout_schedule_is_duplicate(
               m, p, machine_find_delayed(m, p, &v) ? &v : NULL, now_ms);
}

bool machine_is_subscribed(struct machine *m, const struct command_publish *p)
{
    return machine_route_is_subscribed(m, p->message.topic);
}

static struct holder_id user_of(const struct command_step *step)
{
    return step->has_owner ? holder_login(step->api, step->owner)
                           : (struct holder_id){0};
}

static bool keys_are_full(const struct machine *m,
                          const struct command_step *step)
{
    return dedup_count(m->dedup) >= machine_dedup_max(m) ||
           quota_exceeds(m->quotas, user_of(step), QUOTA_KEYS, 1, NULL);
}

/* ---- the conditions */

/* Kept among the keys for a job that a step has completed, if another step for
 * it may follow. No key has such a digest. */
static struct pair tombstone_of(uint64_t job)
{
    return (struct pair){.low = job};
}

/* From level 4 on, lanes seldom hold a job that lacks its stub. */
static size_t lanes_to_guess(const struct machine *m)
{
    return machine_level(m) >= JOB_STUBS_LEVEL ? lanes_ranged_count(m->lanes)
                                               : lanes_side_count(m->lanes);
}

/* Apply cannot read a side lane. If it called a job there finished, the
 * consumer's PUBACK could complete it later, without any result. */
static bool may_be_on_disk(struct machine *m, uint64_t job)
{
    if (dedup_contains(m->dedup, tombstone_of(job))) {
        return false;
    }
    uint64_t cost = lanes_to_guess(m);
    if (cost > m->receiver_budget) {
        return true;
    }
    m->receiver_budget -= cost;
    return lanes_side_may_hold(m->lanes, job);
}

static enum step_refusal check_job(struct machine *m,
                                   const struct command_publish *p,
                                   struct step_plan *plan)
{
    const struct group_entry *e = groups_entry(m->groups, p->step.job);
    if (e != NULL) {
        plan->job_is_shared = e->seen != NULL;
        return groups_was_delivered(e, p->session) ? STEP_OK
                                                   : STEP_JOB_NOT_DELIVERED;
    }
    const struct lane_stub *stub = lane_stub_find(m->lanes, p->step.job);
    if (stub != NULL && stub->finished_by != 0) {
        return STEP_JOB_FINISHED;
    }
    if (stub != NULL) {
        plan->job_is_shared = true;
        return lane_stub_has_session(stub, p->session) ? STEP_OK
                                                       : STEP_JOB_NOT_DELIVERED;
    }
    if (p->step.job > m->last_id) {
        return STEP_JOB_NOT_DELIVERED;
    }
    if (may_be_on_disk(m, p->step.job)) {
        return STEP_JOB_ON_DISK;
    }
    return PLANTED(finished_job_accepted) ? STEP_OK : STEP_JOB_FINISHED;
}

/* Without job-attempt, two attempts of one session look alike. */
static bool is_current_attempt(const struct machine *m,
                               const struct command_publish *p)
{
    const struct group_entry *e = groups_entry(m->groups, p->step.job);
    struct bytes attempt =
        property_find_pair(p->message.properties, JOB_ATTEMPT_PROPERTY);
    return e != NULL && e->member != NULL && e->member->session == p->session &&
           (attempt.len == 0 || decimal_parse(attempt) == e->deliveries);
}

/* A time-out must not fire for lack of keys. The end of its name recognizes a
 * repeat of the step instead. */
static bool needs_key_stored(const struct machine *m,
                             const struct command_publish *p)
{
    return command_step_has_key(&p->step) &&
           (machine_level(m) < TIMEOUT_STATE_LEVEL || !step_ends_timeout(p));
}

static enum step_refusal check(struct machine *m,
                               const struct command_publish *p,
                               struct step_plan *plan)
{
    const struct command_step *step = &p->step;
    enum step_refusal refusal =
        step->job != 0 ? check_job(m, p, plan) : STEP_OK;
    if (refusal == STEP_OK && step->keeps_job &&
        machine_level(m) >= CURRENT_ATTEMPT_LEVEL &&
        !is_current_attempt(m, p)) {
        refusal = STEP_ATTEMPT_OVER;
    }
    if (refusal == STEP_OK && step->cancel.len > 0 && plan->delayed == 0 &&
        !PLANTED(fired_timeout_accepted)) {
        /* A repeat on another topic is no duplicate, because that topic may
         * mean something else. Nor is it reported as `settled`, on which the
         * caller would refund a payment that was accepted. */
        refusal =
            timeout_settlement(m, p, m->at.stamp_ms) == SETTLEMENT_READDRESSED
                ? STEP_READDRESSED
                : STEP_NOT_PENDING;
    }
    if (refusal != STEP_OK) {
        machine_counted(m, COUNTER_STEPS_CONDITION_FAILED);
        return refusal;
    }
    if (plan->delayed != 0 && job_sets_get(&m->sets, plan->delayed) != NULL) {
        return STEP_SET_NAME_IN_USE;
    }
    if (keys_are_full(m, step) && needs_key_stored(m, p)) {
        (void)quota_refuses(m->quotas, user_of(step), QUOTA_KEYS, 1, NULL);
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
        machine_counted(m, COUNTER_DEDUP_REFUSED);
        return STEP_KEYS_FULL;
    }
    return STEP_OK;
}

void step_refuse(struct machine_result *result, enum step_refusal refusal)
{
    result->refusal = (uint8_t)refusal;
    result->reason = step_refusal_code(refusal);
}

bool step_begin(struct machine *m, const struct command_publish *p,
                struct step_plan *plan, struct machine_result *result)
{
    if (p->step.set.action != JOB_SET_NONE) {
        *plan = (struct step_plan){0};
        return sets_begin_step(m, p, &plan->set, result);
    }
    struct delayed_view v;
    step_prefetch(m, p);
    const struct delayed_view *pending = find_pending(m, p, &v);
    *plan = (struct step_plan){0};
    if (pending != NULL) {
        plan->delayed = pending->id;
        delayed_prefetch_removal(m->delayed, pending);
        /* A step that schedules its message publishes no job. */
        if (!p->delayed) {
            plan->tag = history_step_tag(m, pending);
        }
    }
    if (step_is_duplicate(m, p, pending, 0)) {
        machine_counted(m, COUNTER_DEDUP_DUPLICATES);
        result->duplicate = true;
        result->timeout_state =
            (uint8_t)timeout_repeat_note(m, p, m->at.stamp_ms);
        return false;
    }
    enum step_refusal refusal = check(m, p, plan);
    if (refusal != STEP_OK) {
        step_refuse(result, refusal);
    }
    if (refusal == STEP_NOT_PENDING) {
        const struct timeout_name name = timeout_name_of_step(p);
        result->timeout_state = (uint8_t)timeout_name_missed(m, &name, true);
        machine_note_late_payment(m, p);
    } else if (refusal == STEP_READDRESSED) {
        /* "settled" would have the payment refunded. It is no duplicate either:
         * the topic may be all that tells a payment from a withdrawal. */
        result->timeout_state = TIMEOUT_UNKNOWN;
    }
    return refusal == STEP_OK;
}

/* ---- the effects */

static void remember(struct machine *m, const struct command_step *step,
                     struct pair digest)
{
    dedup_add(m->dedup, digest, machine_new_id(m), m->at.stamp_ms,
              user_of(step));
}

static void remember_key(struct machine *m, const struct command_publish *p)
{
    const struct pair digest = step_key_digest(m, p);
    if (needs_key_stored(m, p) ||
        (!keys_are_full(m, &p->step) && !dedup_contains(m->dedup, digest))) {
        remember(m, &p->step, digest);
    }
}

/* A step without a key may be repeated after a reconnect, and the ranges of any
 * group's side lanes may then cover its job. Such tombstones are many, so they
 * leave half of the limit to the keys. */
static bool wants_tombstone(const struct machine *m,
                            const struct command_step *step, bool is_shared)
{
    if (is_shared) {
        return !keys_are_full(m, step);
    }
    return !command_step_has_key(step) && lanes_to_guess(m) > 0 &&
           dedup_count(m->dedup) < machine_dedup_max(m) / 2;
}

static void complete_job(struct machine *m, const struct command_publish *p,
                         bool is_shared)
{
    const struct command_step *step = &p->step;
    uint64_t job = step->job;
    job_ends_note_result(m, &p->message);
    machine_group_finish(m, job, p->session, true);
    machine_counted(m, COUNTER_STEPS_JOBS_COMPLETED);
    if (wants_tombstone(m, step, is_shared) &&
        !dedup_contains(m->dedup, tombstone_of(job))) {
        remember(m, step, tombstone_of(job));
    }
}

/* A delayed message of the same name has replaced it, or is identical to it. */
static void cancel(struct machine *m, const struct command_publish *p,
                   uint64_t id, uint64_t published_id)
{
    struct delayed_view v;
    if (id != published_id && delayed_get(m->delayed, id, &v)) {
        machine_settle_delayed(m, &v, p);
    }
}

void step_end(struct machine *m, const struct command_publish *p,
              const struct step_plan *plan, struct machine_result *result)
{
    /* Unless the message was routed, its reason is the same on all nodes. */
    bool accepted = result->routed || result->reason < REASON_UNSPECIFIED;
    if (command_step_has_key(&p->step) &&
        (accepted || PLANTED(key_stored_first))) {
        remember_key(m, p);
    }
    if (!accepted) {
        if (PLANTED(refused_payment_cancels) && plan->delayed != 0) {
            cancel(m, p, plan->delayed, 0);
        }
        if (result->reason == REASON_IMPLEMENTATION_SPECIFIC) {
            step_refuse(result, STEP_SCHEDULE_OVER);
        }
        return;
    }
    if (result->reason >= REASON_UNSPECIFIED) {
        result->reason = REASON_SUCCESS;
    }
    answers_remove_old(m, p->message.properties);
    if (p->step.set.action != JOB_SET_NONE) {
        sets_end_step(m, p, plan->set, result);
    }
    if (command_step_completes_job(&p->step)) {
        complete_job(m, p, plan->job_is_shared);
    }
    if (plan->delayed != 0) {
        cancel(m, p, plan->delayed, result->id);
    }
}
