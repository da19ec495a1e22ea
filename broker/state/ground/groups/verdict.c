#include "broker/state/ground/groups/verdict.h"

#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/groups/yield.h"

#include <assert.h>

/* ---- delays */

/* `min` after the first delivery, doubled after each further one. */
static uint64_t backoff_s(const struct share_policy *p, uint64_t min,
                          unsigned deliveries)
{
    uint64_t max = p->retry_max_s != 0 ? p->retry_max_s : SHARE_RETRY_MAX_S;
    unsigned doublings = deliveries > 1 ? deliveries - 1U : 0;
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

/* ---- verdicts */

static struct verdict retry_after(uint64_t delay_ms)
{
    return (struct verdict){.state = delay_ms != 0 ? JOB_STATE_BACKOFF
                                                   : JOB_STATE_WAITING,
                            .delay_ms = delay_ms};
}

static bool has_attempt_left(const struct group_entry *e)
{
    uint32_t max = groups_max_deliveries(e->group);
    return max == 0 || e->deliveries < max;
}

static uint64_t retry_delay_ms(const struct group_entry *e,
                               enum group_cause cause)
{
    if (groups_retry_min_s(e->group) != 0 && !skips_backoff(e, cause)) {
        return backoff_ms(e);
    }
    return cause == GROUP_CAUSE_FAILED ? groups_yield_ms(e) : 0;
}

/* With max_deliveries=1, a job that may have been sent is never sent again,
 * whatever the cause. */
struct verdict verdict_of_attempt(const struct group_entry *e,
                                  enum group_cause cause)
{
    assert(cause != GROUP_CAUSE_UNSENT);
    if (cause == GROUP_CAUSE_EXCUSED && groups_max_deliveries(e->group) != 1) {
        return (struct verdict){.state = JOB_STATE_WAITING,
                                .refunds_attempt = true};
    }
    const struct group_loss loss =
        cause == GROUP_CAUSE_LOST
            ? groups_loss_of(e, (enum group_end)e->member->end)
            : (struct group_loss){0};
    if (!loss.is_spared && !has_attempt_left(e)) {
        return verdict_dead_letter(LETTER_MAX_DELIVERIES);
    }
    struct verdict v =
        retry_after(loss.is_refunded ? 0 : retry_delay_ms(e, cause));
    v.losses = loss.losses;
    v.refunds_attempt = loss.is_refunded;
    return v;
}

/* The job's QoS 2 delivery has begun. No other member may get it
 * [MQTT-4.8.2-5], unless the operator says so. A client that has only
 * unsubscribed may yet complete it, and the node of a closed connection may yet
 * report that it never sent it: so it is in doubt first. */
static struct verdict of_unconfirmed(const struct group_entry *e,
                                     const struct take_back *why)
{
    bool has_retries = e->group->groups->level >= RETRY_LEVEL;
    if (!why->is_final) {
        return (struct verdict){.state = JOB_STATE_STUCK};
    }
    if (!has_retries && e->member->durable) {
        return (struct verdict){.state = JOB_STATE_ENDED};
    }
    if (e->group->policy.redeliver_qos2) {
        struct verdict v = verdict_of_attempt(e, why->cause);
        v.detaches = true;
        return v;
    }
    if (has_retries && why->member_left) {
        return (struct verdict){.state = JOB_STATE_IN_DOUBT,
                                .delay_ms = GROUP_DOUBT_MS};
    }
    return verdict_dead_letter(LETTER_UNCONFIRMED);
}

struct verdict verdict_of_take_back(const struct group_entry *e,
                                    const struct take_back *why)
{
    if (why->delivery == GROUP_RETURN_UNSEEN) {
        return verdict_unsent();
    }
    return why->delivery == GROUP_RETURN_SEEN
               ? verdict_of_attempt(e, why->cause)
               : of_unconfirmed(e, why);
}

static struct verdict of_failure(const struct group_entry *e,
                                 const struct job_failure *failure,
                                 bool is_qos2)
{
    if (failure->action == JOB_FAIL ||
        (is_qos2 && !e->group->policy.redeliver_qos2)) {
        return verdict_dead_letter(LETTER_REJECTED);
    }
    if (failure->action != JOB_RETRY_AFTER || !has_attempt_left(e)) {
        return verdict_of_attempt(e, GROUP_CAUSE_FAILED);
    }
    return retry_after(
        failure->delay_ms != 0 ? fit_delay_ms(e->group, failure->delay_ms) : 0);
}

struct verdict verdict_of_report(const struct group_entry *e,
                                 const struct job_failure *failure,
                                 enum group_return delivery)
{
    bool is_qos2 = delivery == GROUP_RETURN_NOT;
    if (failure->action == JOB_RELEASE && !is_qos2 &&
        e->group->groups->level >= JOB_RELEASE_LEVEL) {
        return verdict_unsent();
    }
    struct verdict v = of_failure(e, failure, is_qos2);
    v.detaches = is_qos2;
    return v;
}
