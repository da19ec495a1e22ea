/* The machine fixture at level 2, with a leader that reads lanes. The first
 * machine keeps all records in memory; the second reads those that it has
 * stored from its disk. */
#ifndef TESTS_BROKER_STATE_BACKLOG_FIXTURE_H
#define TESTS_BROKER_STATE_BACKLOG_FIXTURE_H

#include "broker/state/backlog/backlog_plan.h"
#include "tests/broker/state/machine_fixture.h"

/* `head` is the value of queue_head_max; "" for the default. */
static inline void fixture_level_2(struct fixture *f, const char *head)
{
    f->at.level = 2;
    (void)fixture_setting(f, "queue_head_max", head);
}

static inline void fixture_fetch(const struct fixture *f, size_t number,
                                 struct lane_read *read)
{
    struct tables_view *view = NULL;
    if (f->tables[number] != NULL) {
        cr_assert_eq(tables_view_open(f->tables[number], &view), 0);
        lane_read_fetch(read, view);
        tables_view_close(view);
    }
}

/* Appends what this machine would propose as the leader. False if it has
 * nothing to read or propose. */
static inline bool fixture_round(struct fixture *f, size_t number,
                                 struct buf *out)
{
    struct machine *m = f->m[number];
    struct lane_read *read = backlog_plan(m, f->at.stamp_ms);
    if (read != NULL) {
        fixture_fetch(f, number, read);
        cr_assert_eq(backlog_propose(m, read, f->at.stamp_ms, NULL, out), 0);
        lane_read_end(read);
    }
    backlog_propose_shelve(m, f->at.stamp_ms, out);
    return read != NULL || out->len > 0;
}

/* One round of the second machine, applied. */
static inline bool fixture_refill_once(struct fixture *f)
{
    struct buf batch = {0};
    bool busy = fixture_round(f, 1, &batch);
    f->count = 0;
    if (batch.len > 0) {
        cr_assert_not(fixture_batch(f, 1, buf_bytes(&batch)).ignored);
    }
    buf_close(&batch);
    return busy;
}

/* Rounds until nothing is left to do; returns their number. */
static inline size_t fixture_refill(struct fixture *f)
{
    size_t rounds = 0;
    while (fixture_refill_once(f)) {
        cr_assert_lt(++rounds, 10000u, "the rounds come to an end");
    }
    return rounds;
}

static inline struct backlog_status fixture_backlog(const struct fixture *f)
{
    struct backlog_status status;
    backlog_status(f->m[0], &status);
    return status;
}

/* Members at QoS 0 get the jobs of the groups named "g" at every level. */
static inline void fixture_allow_qos0(struct fixture *f)
{
    if (machine_level(f->m[0]) >= QOS0_MEMBERS_LEVEL) {
        (void)fixture_setting(f, "shared_group/g", "allow_qos0=true");
    }
}

#endif
