/* What STEP has in addition to a PUBLISH; see broker/mqtt/step.h. Pure. */
#ifndef BROKER_STATE_GROUND_COMMAND_STEP_H
#define BROKER_STATE_GROUND_COMMAND_STEP_H

#include "base/bytes.h"
#include "broker/mqtt/job_set.h"
#include "broker/state/ground/store/pairs.h"

/* All zeros in a PUBLISH. A STEP has a key, a job or a set, and QoS 1 or 2. */
struct command_step {
    /* Of the key, its user and the topic. `high` is 0 only without a key. */
    struct pair digest;
    uint64_t job;        /* to complete; 0: none */
    struct bytes cancel; /* the name of a delayed message; needs a key */
    struct bytes owner;  /* of that name: with `api`, a struct delayed_owner */
    bool api;
    /* `owner` is logged also without `cancel`, for the keys of its tenant.
     * Needs a key, and machine level 4. */
    bool has_owner;
    /* The proposer knew a connected subscriber of the topic; needs a key or
     * `keeps_job`. Apply cannot tell, because a cluster of one does not log all
     * of them. */
    bool subscribed;
    bool needs_group; /* job-required; needs a key, and machine level 4 */
    bool keeps_job;   /* `job` is only checked; JOB_CONDITION_LEVEL */
    /* Needs JOB_SETS_LEVEL. Of the above, it goes only with the owner. */
    struct job_set_request set;
};

static inline bool command_step_has_key(const struct command_step *step)
{
    return step->digest.high != 0;
}
static inline bool command_step_is_set(const struct command_step *step)
{
    return (step->digest.high | step->job | step->set.action) != 0;
}
static inline bool command_step_completes_job(const struct command_step *step)
{
    return step->job != 0 && !step->keeps_job;
}
/* Its message is all that remains of a job or a time-out, unlike progress. */
static inline bool command_step_is_outcome(const struct command_step *step)
{
    return command_step_completes_job(step) || step->cancel.len > 0;
}
static inline bool command_step_has_condition(const struct command_step *step)
{
    return step->job != 0 || step->cancel.len > 0;
}

void command_step_encode(struct buf *out, const struct command_step *step);
/* `step` arrives zeroed. Errors set r->failed. */
void command_step_decode(struct reader *r, struct command_step *step);
/* Reads the keys of the STEP commands with which `commands` begins, up to one
 * without a key. Returns their number, at most `max`. It validates nothing. */
size_t command_step_peek_digests(struct reader commands, struct pair *digests,
                                 size_t max);

#endif
