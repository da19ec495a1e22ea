/* Invariants J1 to J6 and J9, from the packets on the wire and the reference
 * machine.
 */
#include "broker/mqtt/job_result.h"
#include "tests/sim/jobs/jobs.h"

#include "broker/state/model/backlog.h"
#include "broker/state/routing/letters.h"

#include <inttypes.h>
#include <stdio.h>

#define PAUSE_TAKES_US JOBS_SECOND

static bool has_node_faults(const struct jobs_scenario *s)
{
    return s->trouble >= TROUBLE_NODES;
}

/* Does anything happen that may use an attempt? */
static bool has_blame(const struct jobs_scenario *s)
{
    return s->trouble > TROUBLE_PAUSES && s->trouble != TROUBLE_NODES;
}

/* A failover can delay PUBREL for longer than the time-out. */
static bool may_time_out(const struct jobs_scenario *s)
{
    return s->ack_timeout_s != 0 &&
           (s->trouble == TROUBLE_ABANDONED || s->trouble == TROUBLE_UPGRADE ||
            ((s->qos == 2 || s->steps) && has_node_faults(s)) ||
            jobs_run_late(s));
}

struct group *jobs_group(const struct jobs *j)
{
    return groups_named(machine_groups(j->reference), bytes_str(JOBS_GROUP));
}

uint32_t jobs_number_of(struct bytes payload)
{
    struct reader r = reader_of(payload);
    uint64_t number = reader_u64(&r);
    if (number == 0 || number > JOBS_MAX) {
        sim_fail("there is no job %" PRIu64, number);
        return 0;
    }
    return (uint32_t)number;
}

/* ---- the wire */

/* Does a job of an ordered group wait until a consumer has finished the one
 * before it? With max_deliveries, the broker can end that one too. */
static bool is_strict(const struct jobs_scenario *s)
{
    return (s->prefetch == 1 || s->max_inflight_per_key == 1) &&
           s->max_deliveries == 0;
}

void jobs_oracle_written(struct jobs *j, uint64_t session,
                         const struct mq_packet *publish)
{
    const struct jobs_scenario *s = &j->scenario;
    if (publish->message > j->published ||
        j->jobs[publish->message].rank == 0) {
        sim_fail("job %" PRIu64 " is not in the log", publish->message);
        return;
    }
    uint32_t number = (uint32_t)publish->message;
    struct job *job = &j->jobs[number];
    sim_trace(j->sim, "job %u goes to session %" PRIu64 ", attempt %u", number,
              session, publish->attempt);
    sim_totals.delivered++;
    job->written++;
    job->session = job->session != 0 ? job->session : session;
    if (publish->attempt > job->written) {
        sim_fail("J2: PUBLISH %u of job %u is attempt %u", job->written, number,
                 publish->attempt);
    } else if (publish->attempt != 1 && !has_blame(s) && !may_time_out(s)) {
        sim_fail("J2: job %u is at attempt %u without a consumer's fault",
                 number, publish->attempt);
    } else if (job->written > 1 && s->trouble <= TROUBLE_PAUSES) {
        sim_fail("J2: job %u is sent twice without a fault", number);
    } else if (job->session != session &&
               (s->qos == 2 || s->max_deliveries == 1)) {
        sim_fail("J3: job %u reaches a second session", number);
    }
    if (!s->ordered || s->qos != 1 || job->written > 1) {
        return;
    }
    uint32_t *newest = &j->newest_sent[job->key];
    const struct job *previous = &j->jobs[*newest];
    if (job->rank < previous->rank) {
        sim_fail("J4: job %u is first sent after a later one of its key",
                 number);
    } else if (*newest != 0 && is_strict(s) && !previous->acknowledged &&
               !previous->given_up) {
        sim_fail("J4: job %u passes the unfinished job %u of its key", number,
                 *newest);
    }
    *newest = number;
}

static void check_one_holder(const struct jobs *j, const struct job_consumer *c,
                             uint32_t job)
{
    for (size_t i = 0; i < j->consumer_count; i++) {
        const struct job_consumer *other = &j->consumers[i];
        for (size_t k = 0; other != c && k < other->task_count; k++) {
            const struct task *t = &other->tasks[k];
            /* A step ends its job at the commit, before the consumer knows. */
            bool holds = !t->acknowledged && j->jobs[t->job].results == 0;
            if (holds && j->jobs[t->job].key == j->jobs[job].key) {
                sim_fail("J4: jobs %u and %u of one key have two holders",
                         t->job, job);
            }
        }
    }
}

void jobs_oracle_received(struct jobs *j, const struct job_consumer *c,
                          uint32_t job)
{
    const struct jobs_scenario *s = &j->scenario;
    bool disconnects = s->trouble >= TROUBLE_POISON;
    /* A QoS 2 job stays with its offline member, and its key goes on. */
    if (s->ordered && !may_time_out(s) && (s->qos == 1 || !disconnects)) {
        check_one_holder(j, c, job);
    }
    if (c->state == CONSUMER_UNSUBSCRIBED && j->jobs[job].written == 1 &&
        !has_node_faults(s)) {
        sim_fail("job %u is sent after UNSUBACK", job);
    }
    if (s->trouble == TROUBLE_PAUSES && j->paused_at != 0 &&
        j->sim->now > j->paused_at + PAUSE_TAKES_US) {
        sim_fail("job %u is sent during a pause", job);
    }
}

/* ---- the log */

static void note_report(struct jobs *j, uint64_t node, struct bytes encoded)
{
    struct reader r = reader_of(encoded);
    struct logged_report *slot =
        &j->reports[j->report_count++ % JOBS_REPORTS_MAX];
    const struct command_report *report = &slot->report;
    slot->node = node;
    command_report_take(&r, &slot->report);
    slot->report.failure.error = bytes_str(JOBS_ERROR); /* outlives `encoded` */
    sim_trace(j->sim,
              "report %d of member %" PRIx64 ": number %" PRIu64 ", window %u, "
              "allowance %u, stalled %d, excused %d",
              (int)report->kind, report->member, report->number, report->window,
              report->allowance, report->stalled, report->excused);
    sim_totals.returns += report->kind == REPORT_RETURN;
    sim_totals.time_outs += report->kind == REPORT_TIMED_OUT;
    if (report->kind == REPORT_TIMED_OUT && !may_time_out(&j->scenario)) {
        sim_fail("J5: a job times out although each one meets the time-out");
    }
}

static void note_step(struct jobs *j, const struct command_publish *p,
                      const struct machine_result *result)
{
    uint32_t number = jobs_number_of(p->message.payload);
    struct job *job = &j->jobs[number];
    if (p->step.job != 0) {
        sim_totals.steps += result->routed;
        sim_totals.late_steps += result->reason == REASON_UNSPECIFIED;
        job->acknowledged |= result->routed;
        job->results += result->routed;
        if (job->results > 1) {
            sim_fail("J9: job %u has two results", number);
        }
    } else if (result->duplicate != (job->rank != 0) ||
               result->duplicate == result->routed) {
        sim_fail("J9: the key of job %u is lost, or known too early", number);
    } else if (result->duplicate) {
        sim_totals.duplicates++;
    } else {
        job->rank = ++j->ranks;
        job->id = result->id;
        sim_totals.jobs++;
    }
}

void jobs_oracle_command(struct jobs *j, uint64_t node, const struct command *c,
                         const struct machine_result *result)
{
    if (c->type == COMMAND_STEP) {
        note_step(j, &c->publish, result);
    } else if (c->type == COMMAND_PUBLISH) {
        struct job *job = &j->jobs[jobs_number_of(c->publish.message.payload)];
        job->rank = ++j->ranks;
        job->id = result->id;
        sim_totals.jobs++;
    } else if (c->type == COMMAND_ACK) {
        struct reader r = reader_of(c->ack.ranges);
        struct command_ack_range range;
        while (command_ack_next(&r, &range)) {
            if (range.kind == COMMAND_ACK_REPORT) {
                note_report(j, node, range.report);
            }
        }
    }
}

/* ---- the end */

static bool may_be_a_letter(const struct jobs_scenario *s, uint32_t number)
{
    if (s->bad_job != 0) {
        return number == s->bad_job && !s->endless;
    }
    bool fragile = s->qos == 2 || s->max_deliveries == 1;
    return has_blame(s) || (has_node_faults(s) && fragile);
}

struct letter_walk {
    struct jobs *jobs;
    uint32_t lane;
};

static bool note_letter(void *ctx, const struct lane_item *item)
{
    const struct letter_walk *walk = ctx;
    const struct jobs_scenario *s = &walk->jobs->scenario;
    struct letter letter;
    if (!letter_decode(&letter, walk->lane, item)) {
        sim_fail("a dead letter is malformed");
        return false;
    }
    uint32_t number = jobs_number_of(letter.message.payload);
    struct job *job = &walk->jobs->jobs[number];
    /* A failed node cannot report what it has not sent. */
    bool unknown = has_node_faults(s) && (s->max_deliveries == 1 ||
                                          letter.reason == LETTER_UNCONFIRMED);
    sim_totals.dead_letters++;
    if (++job->letters > 1) {
        sim_fail("J1: job %u is a dead letter twice", number);
    } else if (!may_be_a_letter(s, number)) {
        sim_fail("J6: job %u is a dead letter (%s)", number,
                 letter_reason_name(letter.reason));
    } else if (letter.reason == LETTER_REJECTED &&
               !bytes_equal_str(letter.error, JOBS_ERROR)) {
        sim_fail("J6: the dead letter of job %u lacks its error", number);
    } else if (letter.deliveries > job->written && !unknown &&
               s->trouble != TROUBLE_UPGRADE) {
        sim_fail("J2: job %u is buried after %u attempts and %u packets",
                 number, letter.deliveries, job->written);
    }
    return true;
}

/* The reference has all its records in memory. */
static void read_letters(struct jobs *j)
{
    struct lanes *lanes = machine_lanes(j->reference);
    const struct lane *lane = lanes_find(lanes, bytes_str(JOBS_GROUP));
    if (lane == NULL) {
        return;
    }
    struct letter_walk walk = {j, (uint32_t)lane->row.key};
    struct lane_read *read = lane_read_begin(lanes);
    const struct lane_range all = {
        .lane = walk.lane, .from = lane->front, .span = lane_span(lane)};
    uint32_t covered = 0;
    if (lane_read_walk(read, &all, note_letter, &walk, &covered) != 0 ||
        covered != all.span) {
        sim_fail("the dead letters cannot be read");
    }
    lane_read_end(read);
}

static void check_answer(const struct jobs *j, uint32_t number)
{
    char topic[32];
    (void)snprintf(topic, sizeof topic, JOBS_ANSWER, number);
    const struct retained_item *item =
        retained_get(machine_retained(j->reference), bytes_str(topic));
    if (item == NULL) {
        sim_fail("J9: job %u has no answer", number);
        return;
    }
    bool failed =
        job_failure_of(message_properties(item->body->message)).len > 0;
    if (failed != (j->jobs[number].letters > 0)) {
        sim_fail("J9: the answer of job %u contradicts its end", number);
    }
}

void jobs_oracle_finish(struct jobs *j)
{
    jobs_oracle_step(j);
    read_letters(j);
    for (uint32_t number = 1; number <= j->published; number++) {
        const struct job *job = &j->jobs[number];
        if (job->vanished && job->letters == 0) {
            sim_fail("J1: job %u has left the group without an end", number);
        }
        if (j->scenario.steps && job->rank != 0 &&
            job->results + job->letters != 1) {
            sim_fail("J9: job %u has %u results and %u dead letters", number,
                     job->results, job->letters);
        }
        if (jobs_have_answers(&j->scenario) && job->rank != 0) {
            check_answer(j, number);
        }
    }
}
