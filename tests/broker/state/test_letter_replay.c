/* A replay of dead letters destroys nothing, and aged jobs can become dead
 * letters. */
#include "tests/broker/state/side_world.h"

#include "broker/mqtt/levels.h"
#include "broker/state/backlog/backlog_refill.h"

TestSuite(letter_replay, .init = side_world_open, .fini = world_close);

static void make_letters(unsigned from, unsigned to, unsigned size)
{
    set_policy("declared=true");
    consumers[0].answer = reject_all;
    join(0, 1, false);
    publish_range(from, to, "t/a", size);
    settle();
    leave(0);
    consumers[0].answer = NULL;
}

static struct ticket_outcome replay(const char *name, uint64_t id)
{
    struct machine_result result = request_letters(name, true, id);
    cr_assert(outcome_of(name, result).pending);
    settle();
    struct ticket_outcome outcome = outcome_of(name, result);
    cr_assert(outcome.known && !outcome.pending);
    return outcome;
}

/* 500 letters meet a group that has 50 jobs, and room for 50 more. */
static void expect_partial_replay(const char *policy)
{
    make_letters(0, 499, 8);
    cr_assert_eq(read_letters(GROUP), 500);
    uint64_t last_id = jobs[499].letter_id;
    set_policy(policy);
    publish_range(500, 549, "t/a", 8);
    fixture_forget(f);
    struct ticket_outcome outcome = replay(GROUP, 0);
    cr_assert(outcome.done == 50 && outcome.full, "%s", policy);
    cr_assert_eq(group_waiting(the_group()), 100);
    cr_assert_eq(read_letters(GROUP), 450);
    cr_assert(jobs[49].letters == 0 && jobs[50].letters == 1);
    cr_assert_eq(jobs[499].letter_id, last_id);
    cr_assert_eq(replay(GROUP, last_id).done, 0);
    fixture_check(f);

    join(0, 1, false);
    for (unsigned round = 0; read_letters(GROUP) > 0; round++) {
        cr_assert_lt(round, 10);
        settle();
        cr_assert_gt(replay(GROUP, 0).done, 0);
    }
    expect_acknowledged(0, 549);
    cr_assert_eq(dropped_in_all(), 0);
}

Test(letter_replay, a_replay_of_several_rounds_leaves_later_letters_alone)
{
    make_letters(1, ROUND_RECORDS / 2, 8); /* the world has too few numbers */
    make_letters(0, ROUND_RECORDS / 2, 8);
    consumers[0].answer = reject_all;
    join(0, 1, false);
    cr_assert_eq(replay(GROUP, 0).done, ROUND_RECORDS + 1);
    cr_assert_eq(jobs[0].deliveries, 2);
}

/* Requests the letters of the jobs from `from` on, in steps of `step`. */
static struct machine_result request_each(bool replays, int from, int step,
                                          int count)
{
    struct buf ids = {0};
    for (int i = 0; i < count; i++) {
        buf_add_u64(&ids, jobs[from + (i * step)].letter_id);
    }
    const struct command c = {
        .type = COMMAND_LETTERS,
        .letters = {bytes_str(GROUP), replays, false, buf_bytes(&ids)}};
    note_effects();
    struct machine_result result = fixture_apply(f, 1, &c);
    buf_close(&ids);
    return result;
}

Test(letter_replay, selected_letters_share_their_rounds)
{
    make_letters(0, 899, 8);
    cr_assert_eq(read_letters(GROUP), 900);
    struct machine_result rising = request_each(true, 0, 3, 300);
    (void)request_each(false, 1, 3, 100);
    struct machine_result falling = request_each(true, 899, -3, 300);
    struct machine_result repeated = request_each(true, 2, 0, 2);
    cr_assert_leq(fixture_refill(f), 12);
    cr_assert_eq(outcome_of(GROUP, rising).done, 300);
    cr_assert_eq(outcome_of(GROUP, falling).done, 300);
    cr_assert_eq(outcome_of(GROUP, repeated).done, 0);
    cr_assert_eq(read_letters(GROUP), 200);
    fixture_check(f);
    join(0, 1, false);
    settle();
    for (unsigned i = 0; i < 900; i++) {
        cr_assert_eq(jobs[i].acknowledged, i % 3 != 1, "job %u", i);
        cr_assert_eq(jobs[i].letters, i % 3 == 1 && i > 300, "job %u", i);
    }
}

/* The small letter after a large one would still fit into the round. */
Test(letter_replay, a_full_round_passes_over_no_selected_letter)
{
    for (unsigned i = 0; i < 120; i++) {
        make_letters(i, i, i % 2 == 0 ? 60000 : 8);
    }
    cr_assert_eq(read_letters(GROUP), 120);
    struct machine_result result = request_each(true, 0, 1, 120);
    cr_assert_geq(fixture_refill(f), 2);
    cr_assert_eq(outcome_of(GROUP, result).done, 120);
    cr_assert_eq(read_letters(GROUP), 0);
    fixture_check(f);
}

Test(letter_replay, drop_newest_destroys_no_letter)
{
    expect_partial_replay(
        "declared=true max_messages=100 overflow=drop_newest");
}

Test(letter_replay, drop_oldest_displaces_no_job)
{
    expect_partial_replay(
        "declared=true max_messages=100 overflow=drop_oldest");
}

Test(letter_replay, reject_keeps_the_limit)
{
    expect_partial_replay("declared=true max_messages=100");
}

Test(letter_replay, jobs_on_disk_count_against_the_limit)
{
    set_limit("queue_head_max", "4");
    expect_partial_replay(
        "declared=true max_messages=100 overflow=drop_oldest");
}

/* The tag with the original id makes a replayed job larger than a new one. */
Test(letter_replay, a_replay_stops_within_one_job_of_max_bytes)
{
    make_letters(0, 499, 8);
    set_policy("declared=true overflow=drop_newest max_bytes=10000");
    struct ticket_outcome outcome = replay(GROUP, 0);
    uint64_t bytes = group_waiting_bytes(the_group());
    cr_assert(outcome.full && outcome.done == group_waiting(the_group()));
    cr_assert(bytes <= 10000 && bytes + bytes / outcome.done + 2 > 10000);
    cr_assert_eq(read_letters(GROUP), 500 - outcome.done);
}

Test(letter_replay, a_letter_that_can_never_fit_holds_up_no_other)
{
    make_letters(0, 0, 5000);
    make_letters(1, 3, 8);
    make_letters(4, 4, 5000);
    make_letters(5, 6, 8);
    set_policy("declared=true max_bytes=4000 overflow=drop_oldest");
    struct ticket_outcome outcome = replay(GROUP, 0);
    cr_assert(outcome.done == 5 && outcome.full);
    fixture_check(f);
    cr_assert_eq(read_letters(GROUP), 2);
    cr_assert(jobs[0].letters == 1 && jobs[4].letters == 1);
    set_policy("declared=true");
    outcome = replay(GROUP, 0);
    cr_assert(outcome.done == 2 && !outcome.full);
    cr_assert_eq(group_waiting(the_group()), 7);
}

/* The group is undeclared, and its only member takes three jobs at most. */
static void expect_bound_to_hold(const char *name, const char *value)
{
    make_letters(0, 99, 1000);
    consumers[0].answer = hold_all;
    join(0, 1, true);
    set_policy("prefetch=2");
    set_limit("queue_head_max", "4");
    set_limit(name, value);
    struct ticket_outcome outcome = replay(GROUP, 0);
    cr_assert(outcome.full && outcome.done > 0 && outcome.done < 30);
    cr_assert_eq(read_letters(GROUP), 100 - outcome.done);
    cr_assert_eq(group_waiting(the_group()) + group_inflight(the_group()),
                 outcome.done);
    cr_assert_eq(dropped_in_all(), 0);
}

Test(letter_replay, backlog_bytes_max_holds)
{
    expect_bound_to_hold("backlog_bytes_max", "10000");
}

Test(letter_replay, the_disk_share_of_an_undeclared_group_holds)
{
    expect_bound_to_hold("queue_disk_max", "100000");
}

Test(letter_replay, an_unmatched_message_stays_while_its_group_is_full)
{
    for (unsigned job = 0; job < 10; job++) {
        (void)publish_job(job, "t/a", 1, 500);
    }
    pass_seconds(1);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 10);
    uint64_t id = jobs[9].letter_id;
    cr_assert_eq(replay(LETTERS_UNMATCHED, 0).done, 0, "nothing matches yet");
    set_policy("declared=true max_messages=4 overflow=drop_newest");
    struct ticket_outcome outcome = replay(LETTERS_UNMATCHED, 0);
    cr_assert(outcome.done == 4 && outcome.full);
    cr_assert_eq(read_letters(LETTERS_UNMATCHED), 6);
    cr_assert_eq(jobs[9].letter_id, id);
    cr_assert_eq(dropped_in_all(), 0);
}

/* ---- on_max_age */

Test(letter_replay, aged_jobs_become_dead_letters_from_memory_and_disk)
{
    set_limit("queue_head_max", "4");
    set_policy("declared=true max_age_s=5 on_max_age=dead_letter paused=true");
    publish_range(0, 29, "t/a", 8);
    (void)publish_sized(30, "t/a", 8, 2);
    pass_seconds(4);
    cr_assert_eq(read_letters(GROUP), 0);
    pass_seconds(2);
    cr_assert_eq(read_letters(GROUP), 30);
    cr_assert_str_eq(letter_reason_name(jobs[29].reason), "max_age");
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_EXPIRED], 1,
                 "a message's own expiry is still a drop");
    cr_assert_eq(dropped_in_all(), 1);
    set_policy("declared=true max_age_s=5 on_max_age=dead_letter");
    join(0, 1, false);
    cr_assert_eq(replay(GROUP, 0).done, 30);
    expect_acknowledged(0, 29);
}

Test(letter_replay, aged_jobs_are_dropped_if_no_letters_are_kept)
{
    set_policy("declared=true max_age_s=1 on_max_age=dead_letter "
               "keep_dead_letters=false");
    publish_range(0, 2, "t/a", 8);
    pass_seconds(2);
    cr_assert_eq(read_letters(GROUP), 0);
    cr_assert_eq(the_group()->counts.dropped[GROUP_DROP_AGE], 3);
}
