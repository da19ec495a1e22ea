/* One job does not hold up others: neither by being lost with its consumer's
 * connection again and again, nor by being long. The tests change the state
 * through commands only, so that their logs can be replayed. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/waiting.h"
#include "tests/broker/state/job_world.h"

/* Only a job with unlimited attempts can be lost again and again. */
static void open_at_level(uint32_t level)
{
    f = fixture_open();
    f->at.level = level;
    cr_assert_not(
        fixture_setting(f, "shared_group/g", "max_deliveries=0 retry_min_s=0")
            .ignored);
}

static void open_previous(void)
{
    open_at_level(SERVING_LEVEL);
}

static void open_current(void)
{
    open_at_level(MACHINE_LEVEL_MAX);
}

TestSuite(lost_job, .init = open_current, .fini = world_close);
TestSuite(overtaken, .init = open_current, .fini = world_close);

/* ---- a job that keeps being lost */

/* A serial consumer finishes its jobs up to `poison`, and then crashes. It
 * connects again after `away_ms`. */
static void work_until(struct member *m, unsigned poison, uint64_t away_ms)
{
    while (m->count > 0 && job_at(m, 0) != poison) {
        ack(m, 0);
    }
    if (m->count == 0) {
        pass_ms(100);
        return;
    }
    close_member(m, m->count < 2 ? m->count : 2, false);
    pass_ms(away_ms);
    (void)open_member((size_t)(m - members), true);
}

/* The unfinished jobs after ten rounds in which job 1 is poison. */
static uint64_t left_after_crashes(unsigned jobs, uint64_t away_ms)
{
    struct member *m = join(0, 1, true);
    publish(jobs);
    for (unsigned round = 0; round < 10; round++) {
        work_until(m, 1, away_ms);
    }
    cr_assert_eq(dead_letters(), 0);
    return group_unfinished(the_group());
}

Test(held_up, the_others_pass_a_lost_job, .init = open_previous,
     .fini = world_close)
{
    cr_assert_eq(left_after_crashes(10, 1000), 1);
}

Test(held_up, so_does_a_job_that_is_always_lost_with_it, .init = open_previous,
     .fini = world_close)
{
    cr_assert_eq(left_after_crashes(2, 1000), 1);
}

Test(held_up, they_pass_after_a_restart_of_five_minutes, .init = open_previous,
     .fini = world_close)
{
    cr_assert_eq(left_after_crashes(10, 300000), 1);
}

Test(held_up, the_third_loss_delays_only_the_oldest_job, .init = open_previous,
     .fini = world_close)
{
    struct member *m = join(0, 1, true);
    publish(3);
    for (unsigned loss = 1; loss <= 3; loss++) {
        EXPECT_JOBS(m, "1 2 3");
        crash(m);
        cr_assert_eq(group_backoff_count(the_group()), loss == 3);
        (void)open_member(0, true);
    }
    EXPECT_JOBS(m, "2 3");
    pass_ms(100);
    EXPECT_JOBS(m, "2 3 1");
}

Test(lost_job, with_default_attempts_the_others_pass_it_too)
{
    cr_assert_not(fixture_setting(f, "shared_group/g", "").ignored);
    struct member *m = join(0, 1, true);
    publish(10);
    for (unsigned round = 0; group_unfinished(the_group()) > 0; round++) {
        cr_assert_lt(round, 100);
        work_until(m, 1, 1000);
        pass_ms(20000);
    }
    cr_assert_eq(dead_letters(), 1);
}

Test(lost_job, with_clean_sessions_in_a_declared_group)
{
    set_policy("");
    publish(3);
    for (unsigned loss = 1; loss <= 3; loss++) {
        crash(join(0, 1, false));
        pass_ms(60000);
    }
    EXPECT_JOBS(join(0, 1, false), "2 3");
}

Test(lost_job, alone_it_is_not_delayed)
{
    struct member *m = join(0, 1, true);
    publish(1);
    for (unsigned loss = 0; loss < 300; loss++) {
        crash(m);
        EXPECT_JOBS(open_member(0, true), "1");
    }
}

Test(lost_job, the_failure_of_a_node_is_no_strike)
{
    struct member *m = join(0, 1, true);
    publish(3);
    for (unsigned loss = 0; loss < 10; loss++) {
        close_member(m, m->count, true);
        pass_ms(10000);
        EXPECT_JOBS(open_member(0, true), "1 2 3");
    }
    cr_assert_null(lost_job_of(the_group()));
}

Test(lost_job, a_sticky_group_keeps_its_sequence)
{
    set_policy("strategy=sticky");
    cr_assert_eq(left_after_crashes(10, 1000), 10);
}

Test(lost_job, so_does_one_with_one_job_in_flight)
{
    set_policy("max_inflight=1");
    cr_assert_eq(left_after_crashes(10, 1000), 10);
}

Test(lost_job, an_ordered_group_holds_back_only_its_key)
{
    set_policy("ordered=true");
    struct member *m = join(0, 1, true);
    publish_to("t/a", 3, 1);
    publish_to("t/b", 3, 1);
    for (unsigned round = 0; round < 10; round++) {
        work_until(m, 1, 1000);
    }
    cr_assert_eq(group_unfinished(the_group()), 3);
    pass_ms(60000);
    cr_assert_eq(job_at(m, 0), 1);
}

static bool holds(const struct member *m, unsigned job)
{
    for (size_t i = 0; i < m->count; i++) {
        if (job_at(m, i) == job) {
            return true;
        }
    }
    return false;
}

/* Job 1 takes 5 s. Job 2 ends the whole pool at once. */
Test(lost_job, an_older_long_job_gets_its_time_in_a_pool)
{
    struct member *m = join(0, 1, true);
    publish(2);
    unsigned running_ms = 0;
    for (unsigned n = 0; running_ms < 5000; n++) {
        cr_assert_lt(n, 500);
        if (holds(m, 2)) {
            running_ms = 0;
            crash(m);
            pass_ms(1000);
            (void)open_member(0, true);
        } else {
            running_ms += holds(m, 1) ? 100 : 0;
            pass_ms(100);
        }
    }
}

/* Job 1 has ten strikes, and its consumer is away. */
static struct member *strike_ten_times(void)
{
    struct member *m = join(0, 1, true);
    publish(1);
    for (unsigned loss = 1; loss < 10; loss++) {
        work_until(m, 1, 60000);
    }
    crash(m);
    return m;
}

Test(lost_job, a_consumer_that_runs_briefly_gets_it_again)
{
    struct member *m = strike_ten_times();
    publish(1);
    EXPECT_JOBS(open_member(0, true), "2");
    ack(m, 0);
    close_member(m, 0, false);
    pass_ms(60000);
    publish(1);
    EXPECT_JOBS(open_member(0, true), "1 3");
}

Test(lost_job, so_does_one_that_leaves_with_another_job)
{
    struct member *m = strike_ten_times();
    publish(2);
    EXPECT_JOBS(open_member(0, true), "2 3");
    ack(m, 0);
    crash(m);
    pass_ms(60000);
    EXPECT_JOBS(open_member(0, true), "1 3");
}

Test(lost_job, so_does_one_that_unsubscribes)
{
    struct member *m = strike_ten_times();
    publish(1);
    EXPECT_JOBS(open_member(0, true), "2");
    ack(m, 0);
    (void)unsubscribe(m);
    pass_ms(60000);
    publish(1);
    subscribe(m, GROUP, 1);
    EXPECT_JOBS(m, "1 3");
}

Test(lost_job, so_does_one_that_unsubscribes_with_another_job)
{
    struct member *m = strike_ten_times();
    publish(2);
    EXPECT_JOBS(open_member(0, true), "2 3");
    ack(m, 0);
    (void)unsubscribe(m);
    crash(m);
    pass_ms(60000);
    publish(1);
    m = join(1, 1, true);
    cr_assert(m->count > 0 && job_at(m, 0) == 1);
}

Test(lost_job, so_does_one_that_leaves_before_another_job_is_sent)
{
    struct member *m = strike_ten_times();
    publish(2);
    EXPECT_JOBS(open_member(0, true), "2 3");
    ack(m, 0);
    close_member(m, 0, false);
    pass_ms(60000);
    EXPECT_JOBS(open_member(0, true), "1 3");
}

Test(lost_job, the_others_pass_two_such_jobs_between_long_restarts)
{
    struct member *m = join(0, 1, true);
    publish(10);
    for (unsigned round = 0; round < 20; round++) {
        work_until(m, m->count > 0 && job_at(m, 0) == 2 ? 2 : 1, 300000);
    }
    cr_assert_eq(group_unfinished(the_group()), 2);
}

/* The unfinished jobs after a minute in which job 1 is poison. */
static uint64_t left_after_backoffs(const char *policy, uint64_t away_ms)
{
    set_policy(policy);
    struct member *m = join(0, 1, true);
    publish_to("t/a", 1, 1);
    publish_to("t/b", 1, 1);
    for (uint64_t end_ms = f->at.stamp_ms + 60000; f->at.stamp_ms < end_ms;) {
        work_until(m, 1, away_ms);
    }
    cr_assert_eq(dead_letters(), 0);
    return group_unfinished(the_group());
}

Test(held_up, a_job_with_the_same_backoff_passes, .init = open_previous,
     .fini = world_close)
{
    cr_assert_eq(left_after_backoffs("retry_min_s=1", 100), 1);
}

Test(lost_job, it_passes_if_the_backoff_ends_before_the_restart)
{
    cr_assert_eq(left_after_backoffs("retry_min_s=1", 10000), 1);
}

Test(lost_job, another_key_with_the_same_backoff_passes)
{
    cr_assert_eq(left_after_backoffs("retry_min_s=1 ordered=true", 100), 1);
}

Test(lost_job, alone_it_keeps_its_backoff)
{
    set_policy("retry_min_s=1 retry_max_s=1");
    struct member *m = join(0, 1, true);
    publish(1);
    for (unsigned loss = 0; loss < 10; loss++) {
        crash(m);
        EXPECT_JOBS(open_member(0, true), "");
        pass_ms(1000);
        EXPECT_JOBS(m, "1");
    }
}

/* ---- the report of such a job */

static uint64_t reported_job(void)
{
    const struct lost_job *job = lost_job_of(the_group());
    return job != NULL && lost_job_is_recent(job, f->at.stamp_ms) ? job->id : 0;
}

Test(lost_job, it_is_reported_after_a_minute_until_it_is_finished)
{
    struct member *m = join(0, 1, true);
    publish(1);
    uint64_t id = m->held[0].job;
    for (uint64_t ms = 0; ms <= LOST_JOB_SPAN_MS; ms += 10000) {
        cr_assert_eq(reported_job(), 0);
        work_until(m, 1, 10000);
    }
    cr_assert_eq(reported_job(), id);
    cr_assert_eq(lost_job_of(the_group())->losses, 7);
    ack(m, 0);
    cr_assert_eq(reported_job(), 0);
}

Test(lost_job, the_report_ends_ten_minutes_after_the_last_loss)
{
    struct member *m = join(0, 1, true);
    publish(1);
    for (unsigned loss = 0; loss < 5; loss++) {
        work_until(m, 1, 20000);
    }
    pass_ms(LOST_JOB_MEMORY_MS - 21000);
    cr_assert_neq(reported_job(), 0);
    pass_ms(1000);
    cr_assert_eq(reported_job(), 0);
    work_until(m, 1, 1000);
    cr_assert_eq(reported_job(), 0);
}

Test(lost_job, it_is_reported_although_grace_keeps_it_at_its_consumer)
{
    set_policy("grace_s=600");
    struct member *m = join(0, 1, true);
    publish(1);
    uint64_t id = m->held[0].job;
    for (unsigned loss = 0; loss < 8; loss++) {
        work_until(m, 1, 10000);
    }
    cr_assert_eq(reported_job(), id);
}

/* Each of four consumers is restarted just when it has had the job for 30 s. */
Test(lost_job, a_long_job_in_a_rolling_restart_is_not_reported)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        (void)join(i, 1, true);
    }
    publish(1);
    for (size_t i = 0; i < MEMBERS; i++) {
        pass_ms(30000);
        EXPECT_JOBS(&members[i], "1");
        crash(&members[i]);
        (void)open_member(i, true);
    }
    cr_assert_eq(the_group()->lost_job.losses, MEMBERS);
    cr_assert_eq(the_group()->lost_job.unexplained, 0);
    cr_assert_eq(reported_job(), 0);
}

/* ---- a reservation behind a long job */

/* Two consumers of one job at a time have a backlog. The first one runs job 1,
 * and has stalled with job 2. */
static void stall_the_first(void)
{
    set_policy("prefetch=1");
    struct member *slow = join(0, 1, false);
    publish(20);
    struct member *other = join(1, 1, false);
    EXPECT_JOBS(slow, "1 2");
    EXPECT_JOBS(other, "3 4");
    pass_ms(500);
    pace(slow, 1, 2, true);
}

static unsigned recalls(void)
{
    return members[0].notices[GROUP_NOTICE_RECALL];
}

/* The other consumer finishes a job after this time. */
static void finish_after(uint64_t ms)
{
    pass_ms(ms);
    ack(&members[1], 0);
}

Test(held_up, an_overtaken_reservation_moves, .init = open_previous,
     .fini = world_close)
{
    stall_the_first();
    for (unsigned n = 0; n < 4; n++) {
        finish_after(200);
    }
    cr_assert_eq(recalls(), 0, "it has not waited long");
    finish_after(200);
    cr_assert_eq(recalls(), 1);
    report(&members[0], return_of(&members[0], 1));
    finish_after(200);
    EXPECT_JOBS(&members[1], "9 2");
    cr_assert_eq(members[1].held[1].attempt, 1);
    finish_after(2000);
    cr_assert_eq(recalls(), 1);
}

Test(overtaken, a_job_that_was_sent_meanwhile_stays)
{
    stall_the_first();
    for (unsigned n = 0; n < 5; n++) {
        finish_after(200);
    }
    cr_assert_eq(recalls(), 1);
    report(&members[0], return_of(&members[0], 2));
    finish_after(200);
    EXPECT_JOBS(&members[1], "9 10");
}

Test(overtaken, equally_long_jobs_keep_their_reservations)
{
    stall_the_first();
    pace(&members[1], 1, 2, true);
    for (unsigned n = 0; n < 12; n++) {
        struct member *m = &members[n % 2];
        pass_ms(4500);
        ack(m, 0);
        pace(m, 1, 2, false);
        cr_assert_eq(m->count, 2);
        pass_ms(500);
        pace(m, 1, 2, true);
    }
    cr_assert_eq(recalls() + members[1].notices[GROUP_NOTICE_RECALL], 0);
}
