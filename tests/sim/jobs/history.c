/* Invariant J10: the history agrees with what the consumers did. */
#include "tests/sim/jobs/jobs.h"

#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/history.h"

#include <inttypes.h>
#include <stdio.h>

struct record {
    uint32_t job;
    struct bytes outcome;
    uint32_t consumer; /* a bit as in struct job; 0: none */
};

struct tally {
    const struct jobs *jobs;
    uint32_t ends[JOBS_MAX + 1], failures[JOBS_MAX + 1];
};

static uint32_t job_of(const struct jobs *j, struct bytes digits)
{
    char text[HISTORY_ID_DIGITS + 1];
    for (uint32_t number = 1; number <= j->published; number++) {
        (void)snprintf(text, sizeof text, "%016" PRIx64, j->jobs[number].id);
        if (bytes_equal_str(digits, text)) {
            return number;
        }
    }
    return 0;
}

static struct record decode(const struct jobs *j, struct bytes json)
{
    struct record record = {0};
    struct reader r = reader_of(json);
    struct history_field field;
    while (history_field_next(&r, &field)) {
        struct bytes value = field.value;
        if (bytes_equal_str(field.name, "msgid")) {
            record.job = job_of(j, history_field_key(&field));
        } else if (bytes_equal_str(field.name, "outcome")) {
            record.outcome = value;
        } else if (bytes_equal_str(field.name, "consumer")) { /* worker-N */
            record.consumer = 1U << (unsigned)(value.p[value.len - 1] - '0');
        }
    }
    return record;
}

static bool check_record(void *ctx, const struct lane_item *item)
{
    struct tally *tally = ctx;
    struct bytes json = item->record.message.payload;
    const struct record record = decode(tally->jobs, json);
    const struct job *job = &tally->jobs->jobs[record.job];
    bool agrees = record.job != 0 && tally->ends[record.job] == 0;
    if (bytes_equal_str(record.outcome, "acknowledged")) {
        agrees &=
            job->letters == 0 && (job->acknowledged_by & record.consumer) != 0;
        tally->ends[record.job]++;
    } else if (bytes_equal_str(record.outcome, "dead_letter")) {
        agrees &= job->letters == 1;
        tally->ends[record.job]++;
    } else {
        /* A failed node cannot report what it has not sent. */
        agrees &= record.consumer != 0 &&
                  !bytes_equal_str(record.outcome, "dropped") &&
                  (++tally->failures[record.job] <= job->written ||
                   tally->jobs->scenario.trouble >= TROUBLE_NODES);
    }
    if (!agrees) {
        sim_fail("J10: job %u has the wrong record %.*s", record.job,
                 (int)json.len, (const char *)json.p);
    }
    return agrees;
}

/* The reference has all its records in memory. */
static void read_history(struct tally *tally)
{
    struct machine *reference = tally->jobs->reference;
    const struct lane *lane = history_lane(reference);
    if (lane == NULL) {
        return;
    }
    struct lane_read *read = lane_read_begin(machine_lanes(reference));
    const struct lane_range all = {.lane = (uint32_t)lane->row.key,
                                   .from = lane->front,
                                   .span = lane_span(lane)};
    uint32_t covered = 0;
    lane_read_add(read, &all);
    if ((lane_read_walk(read, &all, check_record, tally, &covered) != 0 ||
         covered != all.span) &&
        !tally->jobs->sim->failed) {
        sim_fail("the history cannot be read");
    }
    lane_read_end(read);
}

void jobs_oracle_history(const struct jobs *j)
{
    struct tally tally = {.jobs = j};
    read_history(&tally);
    bool recorded = jobs_group(j)->policy.history;
    for (uint32_t n = 1; n <= j->published && !j->sim->failed; n++) {
        if (tally.ends[n] != (recorded && j->jobs[n].rank != 0)) {
            sim_fail("J10: job %u has %u final records", n, tally.ends[n]);
        }
    }
}
