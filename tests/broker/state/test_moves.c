/* The leader limits the refills by the disk budget. */
#include "tests/broker/state/side_world.h"

#include "broker/state/model/moves.h"

#define JOBS      200U
#define JOB_BYTES 1000U
#define HEAD      UINT64_C(4)
#define FULL      ((struct moves){.round_bytes = 1, .failures_wait = true})

TestSuite(moves, .init = side_world_open, .fini = world_close);

static void fill(const char *policy)
{
    set_limit("queue_head_max", "4");
    set_policy(policy);
    publish_range(0, JOBS - 1, "t/a", JOB_BYTES);
    settle();
}

static void limit(struct moves limits)
{
    moves_limit(f->m[1], limits);
    settle();
}

static void start_failing_consumer(void)
{
    consumers[0].answer = reject_all;
    join(0, 1, false);
    settle();
}

/* Returns the number of its dead letters. */
static size_t hold_failing_queue(void)
{
    fill("declared=true");
    limit(FULL);
    start_failing_consumer();
    size_t letters = read_letters(GROUP);
    cr_assert(letters > 0 && letters <= 3 * HEAD, "%zu", letters);
    return letters;
}

Test(moves, deliveries_wait_for_the_budget)
{
    fill("declared=true");
    limit((struct moves){.deliveries_wait = true});
    join(0, 1, false);
    settle();
    cr_assert_geq(group_waiting(the_group()), JOBS - HEAD);
    limit((struct moves){0});
    expect_acknowledged(0, JOBS - 1);
}

static enum answer reject_every_third(unsigned job)
{
    return job % 3 == 2 ? ANSWER_REJECT : ANSWER_ACK;
}

Test(moves, a_queue_that_frees_space_is_not_held_for_some_failures)
{
    fill("declared=true");
    limit(FULL);
    consumers[0].answer = reject_every_third;
    join(0, 1, false);
    settle();
    cr_assert_eq(group_waiting(the_group()), 0);
    cr_assert_eq(read_letters(GROUP), JOBS / 3);
}

Test(moves, a_working_consumer_is_not_limited)
{
    fill("declared=true");
    limit(FULL);
    join(0, 1, false);
    settle();
    expect_acknowledged(0, JOBS - 1);
}

Test(moves, a_held_queue_waits_for_disk_space)
{
    (void)hold_failing_queue();
    groups_set_disks_full(the_group()->groups, true);
    cr_assert_eq(group_wait_reason(the_group()), WAIT_DISK_SPACE);
}

Test(moves, a_consumer_that_reconnects_does_not_pass_the_hold)
{
    size_t letters = hold_failing_queue();
    leave(0);
    start_failing_consumer();
    cr_assert_eq(read_letters(GROUP), letters);
}

Test(moves, a_held_queue_goes_on_when_its_letters_are_replayed)
{
    (void)hold_failing_queue();
    consumers[0].answer = NULL;
    (void)request_letters(GROUP, true, 0);
    settle();
    expect_acknowledged(0, JOBS - 1);
}

Test(moves, a_held_queue_goes_on_when_its_letters_are_deleted)
{
    (void)hold_failing_queue();
    consumers[0].answer = NULL;
    (void)request_letters(GROUP, false, 0);
    settle();
    cr_assert_eq(group_waiting(the_group()), 0);
}

Test(moves, a_held_queue_goes_on_when_the_hold_ends)
{
    (void)hold_failing_queue();
    limit((struct moves){0});
    cr_assert_eq(read_letters(GROUP), JOBS);
}

Test(moves, retries_take_little_space_while_failures_wait)
{
    fill("declared=true on_reject=retry retry_min_s=600");
    set_limit("queue_head_max", "100");
    limit((struct moves){
        .round_bytes = 1, .failures_wait = true, .asides_wait = true});
    start_failing_consumer();
    cr_assert_leq(consumers[0].received, 20);
    cr_assert_null(the_group()->sides);
    limit((struct moves){0});
    cr_assert_geq(consumers[0].received, 100);
}

Test(moves, retries_count_towards_a_short_head)
{
    fill("declared=true on_reject=retry retry_min_s=1");
    set_limit("queue_head_max", "100");
    limit(FULL);
    start_failing_consumer();
    cr_assert_leq(the_group()->entry_count, 8);
}

static enum answer reject_first_half(unsigned job)
{
    return job < JOBS / 2 ? ANSWER_REJECT : ANSWER_ACK;
}

Test(moves, retries_leave_a_short_head_to_the_healthy_jobs)
{
    fill("declared=true on_reject=retry retry_min_s=600");
    set_limit("queue_head_max", "1000");
    limit(FULL);
    consumers[0].answer = reject_first_half;
    join(0, 1, false);
    pass_ms(1000);
    cr_assert_eq(consumers[0].received, JOBS);
    cr_assert_leq(the_group()->entry_count, 8);
}

Test(moves, a_blocked_key_leaves_a_short_head_to_the_other_keys)
{
    f->at.level = MACHINE_LEVEL_MAX;
    set_limit("queue_head_max", "4");
    set_policy("declared=true ordered=true on_reject=retry retry_min_s=600");
    publish_range(0, JOBS / 2 - 1, "t/a", JOB_BYTES);
    publish_range(JOBS / 2, JOBS - 1, "t/b", JOB_BYTES);
    limit(FULL);
    set_limit("queue_head_max", "1000");
    consumers[0].answer = reject_first_half;
    join(0, 1, false);
    for (unsigned n = 0; n < 60; n++) {
        pass_ms(1000);
    }
    expect_acknowledged(JOBS / 2, JOBS - 1);
}

static void start_hanging_consumer(void)
{
    fill("declared=true prefetch=50");
    limit(FULL);
    consumers[0].answer = hold_all;
    join(0, 1, false);
    settle();
}

Test(moves, jobs_in_flight_count_towards_a_short_head)
{
    start_hanging_consumer();
    cr_assert_leq(the_group()->entry_count, 8);
    limit((struct moves){0});
    cr_assert_gt(the_group()->entry_count, 8);
}

Test(moves, a_consumer_that_hangs_does_not_stop_an_idle_one)
{
    start_hanging_consumer();
    join(1, 1, false);
    settle();
    cr_assert_eq(group_waiting(the_group()), 0);
}

Test(moves, a_replay_keeps_pace_with_its_consumer)
{
    fill("declared=true prefetch=50");
    start_failing_consumer();
    set_limit("queue_head_max", "100");
    limit(FULL);
    consumers[0].answer = hold_all;
    (void)request_letters(GROUP, true, 0);
    settle();
    cr_assert_eq(the_group()->entry_count, 8);
    limit((struct moves){0});
    cr_assert_eq(read_letters(GROUP), 0);
}

Test(moves, a_waiting_replay_loses_no_letter)
{
    fill("declared=true");
    start_failing_consumer();
    leave(0);
    limit((struct moves){.replays_wait = true});
    struct machine_result request = request_letters(GROUP, true, 0);
    settle();
    cr_assert(outcome_of(GROUP, request).pending);
    cr_assert_eq(read_letters(GROUP), JOBS);
    set_policy("declared=true dead_letter_max_bytes=1000");
    settle();
    limit((struct moves){0});
    cr_assert_eq(outcome_of(GROUP, request).done, JOBS);
}

Test(moves, a_deletion_is_not_limited)
{
    fill("declared=true");
    start_failing_consumer();
    leave(0);
    limit((struct moves){.replays_wait = true, .deliveries_wait = true});
    cr_assert_gt(read_letters(GROUP), 0);
    (void)request_letters(GROUP, false, 0);
    settle();
    cr_assert_eq(read_letters(GROUP), 0);
}
