#include "cluster/log/round_pacer.h"

#include <criterion/criterion.h>
#include <string.h>

#define STEP_US 10u
#define RUN_US  1000000u

struct outcome {
    uint64_t entries, rounds, longest_wait_us;
};

/* One second in which a round takes round_us, and entries of `bytes` arrive
 * every gap_us; with 0, as soon as the previous one is applied. */
static struct outcome run(uint64_t round_us, uint64_t gap_us, size_t bytes)
{
    static uint64_t applied_at[(RUN_US + 100000) / STEP_US];
    struct round_pacer p = {0};
    struct outcome o = {0};
    uint64_t applied = 0;
    uint64_t started = 0;
    uint64_t waiting_since = 0;
    memset(applied_at, 0, sizeof applied_at);
    for (uint64_t now = STEP_US; now < RUN_US; now += STEP_US) {
        applied =
            applied_at[now / STEP_US] ? applied_at[now / STEP_US] : applied;
        if (gap_us == 0 ? applied == o.entries : now % gap_us == 0) {
            waiting_since = started == o.entries ? now : waiting_since;
            round_pacer_add(&p, ++o.entries, 1, bytes);
        }
        uint64_t due = round_pacer_step(&p, applied, now);
        cr_assert(due == 0 || (due > now && started < o.entries));
        if (due == 0 && started < o.entries) {
            started = o.entries;
            applied_at[(now + round_us) / STEP_US] = started;
            o.rounds++;
            if (now - waiting_since > o.longest_wait_us) {
                o.longest_wait_us = now - waiting_since;
            }
        }
    }
    return o;
}

Test(round_pacer, a_quiet_cluster_is_not_delayed)
{
    cr_assert_eq(run(600, 2000, 200).longest_wait_us, 0);
}

Test(round_pacer, a_client_that_waits_for_each_acknowledgement_is_not_delayed)
{
    cr_assert_eq(run(600, 0, 200).longest_wait_us, 0);
}

Test(round_pacer, entries_that_arrive_faster_than_rounds_end_share_them)
{
    struct outcome o = run(600, 500, 200);
    cr_assert_lt(o.rounds, o.entries / 2);
    cr_assert_leq(o.longest_wait_us, ROUND_SPACING_MAX_US);
}

Test(round_pacer, a_fast_disk_means_a_short_wait)
{
    cr_assert_leq(run(100, 50, 200).longest_wait_us, 300);
}

Test(round_pacer, rounds_over_a_slow_network_still_overlap)
{
    cr_assert_leq(run(30000, 500, 200).longest_wait_us, ROUND_SPACING_MAX_US);
}

Test(round_pacer, rounds_longer_than_the_spacing_are_not_spaced)
{
    struct outcome o = run(4000, 500, 200);
    cr_assert_gt(o.rounds, o.entries * 3 / 4);
}

Test(round_pacer, large_entries_do_not_wait)
{
    cr_assert_eq(run(600, 100, ROUND_BYTES_MAX).longest_wait_us, 0);
}

Test(round_pacer, a_small_entry_after_a_large_round_does_not_wait)
{
    struct round_pacer p = {.round_us = 600};
    round_pacer_add(&p, 20, 20, ROUND_BYTES_MAX);
    cr_assert_eq(round_pacer_step(&p, 0, 10000), 0);
    round_pacer_add(&p, 21, 1, 100);
    cr_assert_eq(round_pacer_step(&p, 0, 10100), 0);
}

/* Starts a round with one small entry, after the earlier ones were applied. */
static bool starts_thrifty(struct round_pacer *p, uint64_t now_us)
{
    uint64_t applied = p->started;
    round_pacer_add(p, applied + 1, 1, 100);
    cr_assert_eq(round_pacer_step(p, applied, now_us), 0);
    return p->thrifty;
}

Test(round_pacer, only_steady_fast_and_small_rounds_are_thrifty)
{
    struct round_pacer p = {0};
    cr_assert(starts_thrifty(&p, ROUND_STEADY_US - 1));
    p = (struct round_pacer){0};
    cr_assert_not(starts_thrifty(&p, ROUND_STEADY_US));
    p = (struct round_pacer){.round_us = ROUND_FAST_US};
    cr_assert_not(starts_thrifty(&p, 5000));
    p = (struct round_pacer){.bytes = ROUND_BYTES_MAX};
    cr_assert_not(starts_thrifty(&p, 5000));
}

Test(round_pacer, a_late_round_stops_being_thrifty)
{
    struct round_pacer p = {0};
    cr_assert(starts_thrifty(&p, 5000));
    uint64_t late_us = round_pacer_late_us(&p, 0);
    cr_assert_eq(late_us, 5000 + ROUND_LATE_US);
    cr_assert_eq(round_pacer_late_us(&p, 1), 0);
    (void)round_pacer_step(&p, 0, late_us - 1);
    cr_assert(p.thrifty);
    (void)round_pacer_step(&p, 0, late_us);
    cr_assert_not(p.thrifty);
    cr_assert_eq(round_pacer_late_us(&p, 0), 0);
}

Test(round_pacer, a_majority_that_is_always_late_is_rarely_tried)
{
    struct round_pacer p = {0};
    unsigned tried = 0;
    for (uint64_t now_us = 5000; now_us < 5000000; now_us += 5000) {
        bool thrifty = starts_thrifty(&p, now_us);
        uint64_t end_us = now_us + (thrifty ? ROUND_LATE_US : 300);
        (void)round_pacer_step(&p, p.started - 1, end_us);
        (void)round_pacer_step(&p, p.started, end_us);
        tried += thrifty;
    }
    cr_assert(tried > 1 && tried < 20, "%u of 1000", tried);
}
