/* Random steps, and the check of those with if-job-unfinished. */
#ifndef TESTS_BROKER_STATE_RANDOM_STEPS_H
#define TESTS_BROKER_STATE_RANDOM_STEPS_H

#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/model/machine_internal.h"
#include "tests/broker/state/random_world.h"

/* No filter matches it, so only its retained message can change. */
#define PROGRESS_TOPIC  "progress"
#define RESULT_PROPERTY "\046\000\020job-result-topic\000\003a/b"

static struct {
    unsigned accepted, too_late, not_delivered;
} progress;

/* Few keys, so that they repeat; often a job that a client was assigned. */
static inline void make_step(struct command *cmd)
{
    static const char *const names[6] = {"a", "b"}; /* others: none */
    struct command_publish *p = &cmd->publish;
    size_t recent = w->job_count < JOBS_KNOWN ? w->job_count : JOBS_KNOWN;
    if (recent > 0 && below(2) == 0) {
        const struct effect *job = &w->jobs[below(recent)];
        p->step.job = job->job;
        p->step.keeps_job =
            w->f->at.level >= JOB_CONDITION_LEVEL && below(3) == 0;
        p->session = p->packet_id == 0 ? job->session : p->session;
    }
    if (p->step.job == 0 || below(2) == 0) {
        p->step.digest = (struct pair){1 + below(60), 0};
        p->step.cancel = bytes_str(names[below(6)]);
        p->step.subscribed = below(2) == 0;
    }
    if (below(2) == 0) { /* some filters match this result topic */
        p->message.properties = (struct bytes){(const uint8_t *)RESULT_PROPERTY,
                                               sizeof RESULT_PROPERTY - 1};
    }
    cmd->type = COMMAND_STEP;
}

static inline struct machine_result apply_progress(const struct effect *job,
                                                   uint64_t session,
                                                   const char *payload,
                                                   bool retain)
{
    const struct command c = {
        .type = COMMAND_STEP,
        .publish = {.session = session,
                    .expiry_s = 60,
                    .client_id = bytes_str("p"),
                    .step = {.job = job->job, .keeps_job = true},
                    .message = {.topic = bytes_str(PROGRESS_TOPIC),
                                .payload = bytes_str(payload),
                                .qos = 1,
                                .retain = retain}}};
    w->f->at.incarnation = w->incarnation[1];
    struct machine_result result = fixture_apply(w->f, 1, &c);
    check_effects();
    return result;
}

static inline bool progress_is(const char *payload)
{
    const struct retained_item *item =
        retained_get(machine_retained(w->f->m[0]), bytes_str(PROGRESS_TOPIC));
    return item != NULL &&
           bytes_equal_str(message_payload(item->body->message), payload);
}

/* Reports on a recent job, mostly from the session that it was assigned to. */
static inline void random_progress(void)
{
    flush();
    size_t recent = w->job_count < JOBS_KNOWN ? w->job_count : JOBS_KNOWN;
    const struct effect job =
        recent > 0 ? w->jobs[below(recent)] : (struct effect){0};
    if (job.job == 0 || w->incarnation[1] == 0) {
        return;
    }
    const struct machine *m = w->f->m[0];
    uint64_t session = below(4) == 0 ? w->jobs[0].session : job.session;
    const struct group_entry *e = groups_entry(m->groups, job.job);
    const struct lane_stub *stub = lane_stub_find(m->lanes, job.job);
    bool has_entry = e != NULL;
    bool has_stub = stub != NULL && stub->finished_by == 0;
    bool is_allowed = has_entry
                          ? groups_was_delivered(e, session)
                          : has_stub && lane_stub_has_session(stub, session);
    if (machine_level(m) >= CURRENT_ATTEMPT_LEVEL) {
        is_allowed &=
            has_entry && e->member != NULL && e->member->session == session;
    }
    uint64_t disk_bytes = lanes_totals(m->lanes)->disk_bytes;
    bool retain = below(4) != 0;
    char *payload = mem_printf("%llu", (unsigned long long)w->f->at.index);
    struct machine_result result =
        apply_progress(&job, session, payload, retain);
    bool is_accepted = !result.ignored && result.reason < REASON_UNSPECIFIED;

    cr_assert(is_allowed || !is_accepted, "only for an unfinished job");
    cr_assert(!is_allowed || is_accepted || result.ignored ||
              result.reason == REASON_QUOTA_EXCEEDED);
    cr_assert_eq(progress_is(payload), is_accepted && retain);
    cr_assert_eq(groups_entry(m->groups, job.job) != NULL, has_entry);
    cr_assert(!has_stub || lane_stub_find(m->lanes, job.job)->finished_by == 0);
    cr_assert_eq(lanes_totals(m->lanes)->disk_bytes, disk_bytes,
                 "progress without a subscriber is no dead letter");
    progress.accepted += is_accepted;
    progress.too_late += result.refusal == STEP_JOB_FINISHED;
    progress.not_delivered += result.refusal == STEP_JOB_NOT_DELIVERED;
    mem_free(payload);
}

#endif
