/* The leader limits the refills that only move jobs between lanes. */
#include "tests/broker/state/side_world.h"

#include "broker/state/model/moves.h"

#define JOBS      200U
#define JOB_BYTES 1000U
#define HEAD      UINT64_C(4)

TestSuite(moves, .init = side_world_open, .fini = world_close);

static void fill(const char *policy)
{
    set_limit("queue_head_max", "4");
    set_policy(policy);
    publish_range(0, JOBS - 1, "t/a", JOB_BYTES);
    settle();
}

static void allow_jobs(uint64_t count)
{
    moves_allow(f->m[1], count * JOB_BYTES);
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
    moves_hold_letters(f->m[1], 0);
    start_failing_consumer();
    size_t letters = read_letters(GROUP);
    cr_assert(letters > 0 && letters <= 3 * HEAD, "%zu", letters);
    return letters;
}

Test(moves, each_allowance_makes_only_so_many_dead_letters)
{
    fill("declared=true");
    allow_jobs(20);
    start_failing_consumer();
    size_t letters = read_letters(GROUP);
    cr_assert(letters >= 15 && letters <= 20 + 3 * HEAD, "%zu", letters);
    allow_jobs(20);
    cr_assert_geq(read_letters(GROUP), letters + 15);
    cr_assert_leq(read_letters(GROUP), letters + 20);
    allow_jobs(UINT32_MAX);
    cr_assert_eq(read_letters(GROUP), JOBS);
}

Test(moves, a_working_consumer_is_not_limited)
{
    fill("declared=true");
    moves_hold_letters(f->m[1], 0);
    allow_jobs(1);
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
    moves_hold_letters(f->m[1], UINT64_MAX);
    settle();
    cr_assert_eq(read_letters(GROUP), JOBS);
}

Test(moves, a_paced_replay_loses_no_letter)
{
    fill("declared=true");
    start_failing_consumer();
    leave(0);
    moves_hold_letters(f->m[1], 0);
    allow_jobs(20);
    struct machine_result request = request_letters(GROUP, true, 0);
    settle();
    cr_assert(outcome_of(GROUP, request).pending);
    cr_assert_geq(read_letters(GROUP), JOBS - 20);
    set_policy("declared=true dead_letter_max_bytes=1000");
    settle();
    allow_jobs(UINT32_MAX);
    cr_assert_eq(outcome_of(GROUP, request).done, JOBS);
}

Test(moves, a_replay_may_use_what_other_movers_leave)
{
    fill("declared=true");
    start_failing_consumer();
    leave(0);
    allow_jobs(JOBS * 3 / 2);
    moves_note_write(
        f->m[1], groups_named(machine_groups(f->m[1]), bytes_str(GROUP)), 1);
    struct machine_result request = request_letters(GROUP, true, 0);
    settle();
    cr_assert_eq(outcome_of(GROUP, request).done, JOBS);
}

Test(moves, a_deletion_is_not_limited)
{
    fill("declared=true");
    allow_jobs(100);
    start_failing_consumer();
    leave(0);
    cr_assert_gt(read_letters(GROUP), 0);
    (void)request_letters(GROUP, false, 0);
    settle();
    cr_assert_eq(read_letters(GROUP), 0);
}
