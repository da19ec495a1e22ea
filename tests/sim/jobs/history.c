/* Invariant J10: the history agrees with what the consumers did. */
#include "tests/sim/jobs/jobs.h"

#include "broker/state/ground/store/lane_read.h"
#include "broker/state/history/history_json.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/history.h"

#include <ctype.h>

struct tally {
    const struct jobs *jobs;
    uint32_t ends[JOBS_MAX + 1], failures[JOBS_MAX + 1];
    bool is_paid[SHOP_ORDERS];
};

/* Returns 0 for an unknown id. */
static uint32_t job_of(const struct jobs *j, uint64_t id)
{
    for (uint32_t number = 1; id != 0 && number <= j->published; number++) {
        if (j->jobs[number].id == id) {
            return number;
        }
    }
    return 0;
}

/* The bit of worker-N, as in struct job; 0: none. */
static uint32_t bit_of(struct bytes consumer)
{
    return consumer.len == 0
               ? 0
               : 1U << (unsigned)(consumer.p[consumer.len - 1] - '0');
}

static bool check_record(void *ctx, const struct lane_item *item)
{
    struct tally *tally = ctx;
    struct history_record record;
    uint64_t ts = 0;
    if (!history_read(&item->record, &ts, &record)) {
        sim_fail("J10: a record is malformed");
        return false;
    }
    if (record.name.len > 0) {
        return true; /* a time-out of the shop */
    }
    uint32_t number = job_of(tally->jobs, record.message_id);
    uint32_t consumer = bit_of(record.consumer);
    const struct job *job = &tally->jobs->jobs[number];
    bool agrees = number != 0 && tally->ends[number] == 0;
    if (record.outcome == HISTORY_ACKNOWLEDGED) {
        /* The sessions of a node that was declared down can end before its
         * last acknowledgements are applied. Their names are then unknown. */
        if (consumer == 0 && bytes_equal(record.reason, bytes_str("late")) &&
            tally->jobs->scenario.trouble >= TROUBLE_NODES) {
            consumer = UINT32_MAX;
        }
        agrees &= job->letters == 0 && (job->acknowledged_by & consumer) != 0;
        tally->ends[number]++;
    } else if (record.outcome == HISTORY_DEAD_LETTER) {
        agrees &= job->letters == 1;
        tally->ends[number]++;
    } else {
        /* A failed node cannot report what it has not sent. */
        agrees &= consumer != 0 && record.outcome != HISTORY_DROPPED &&
                  (++tally->failures[number] <= job->written ||
                   tally->jobs->scenario.trouble >= TROUBLE_NODES);
    }
    if (!agrees) {
        struct buf json = {0};
        history_json_render(&json, &record);
        sim_fail("J10: job %u has the wrong record %.*s", number, (int)json.len,
                 (const char *)json.data);
        buf_close(&json);
    }
    return agrees;
}

/* No queue takes the shop's payments, so each becomes one dead letter. */
static bool check_step(void *ctx, const struct lane_item *item)
{
    struct tally *tally = ctx;
    struct history_record record;
    uint64_t ts = 0;
    bool agrees = history_read(&item->record, &ts, &record) && record.of_step &&
                  record.outcome == HISTORY_DEAD_LETTER && record.owner.len > 0;
    /* Orders have numbers, and renewals letters. */
    if (agrees && record.name.len > 0 && isdigit(record.name.p[0])) {
        size_t order = 0;
        for (size_t i = 0; i < record.name.len; i++) {
            order = order * 10 + record.name.p[i] - '0';
        }
        agrees = order < SHOP_ORDERS && !tally->is_paid[order] &&
                 tally->jobs->shop.orders[order].end == TIMEOUT_SETTLED;
        tally->is_paid[order % SHOP_ORDERS] = true;
    }
    if (!agrees) {
        sim_fail("J10: the record of a step is wrong");
    }
    return agrees;
}

/* The reference has all its records in memory. */
static void read_lane(struct tally *tally, const struct lane *lane,
                      lane_item_fn *check)
{
    struct machine *reference = tally->jobs->reference;
    if (lane == NULL) {
        return;
    }
    struct lane_read *read = lane_read_begin(machine_lanes(reference));
    const struct lane_range all = {.lane = (uint32_t)lane->row.key,
                                   .from = lane->front,
                                   .span = lane_span(lane)};
    uint32_t covered = 0;
    lane_read_add(read, &all);
    if ((lane_read_walk(read, &all, check, tally, &covered) != 0 ||
         covered != all.span) &&
        !tally->jobs->sim->failed) {
        sim_fail("the history cannot be read");
    }
    lane_read_end(read);
}

void jobs_oracle_history(const struct jobs *j)
{
    struct tally tally = {.jobs = j};
    read_lane(&tally, history_lane(j->reference), check_record);
    read_lane(&tally, history_steps_lane(j->reference), check_step);
    bool has_steps =
        j->scenario.trouble != TROUBLE_UPGRADE && j->full.fillers == 0;
    for (uint32_t n = 0; has_steps && n < SHOP_ORDERS && !j->sim->failed; n++) {
        if (j->shop.orders[n].end == TIMEOUT_SETTLED && !tally.is_paid[n]) {
            sim_fail("J10: the payment of order %u has no record", n);
        }
    }
    bool recorded = jobs_group(j)->policy.history;
    for (uint32_t n = 1; n <= j->published && !j->sim->failed; n++) {
        if (tally.ends[n] != (recorded && j->jobs[n].rank != 0)) {
            sim_fail("J10: job %u has %u final records", n, tally.ends[n]);
        }
    }
}
