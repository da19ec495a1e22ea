#include "base/time/calendar.h"
#include "cluster/core/time.h"

#include <criterion/criterion.h>

static struct time_samples samples(int64_t a, int64_t b, int64_t c)
{
    return (struct time_samples){.wall_offset_ms = {a, b, c}, .n = 3};
}

Test(time, restarts_from_the_lower_median_of_wall_clocks)
{
    struct cluster_time t;
    time_init(&t, 0);
    struct time_samples s = samples(9000, 1000, 2000);
    time_restart(&t, &s, 10, (struct cluster_calendar){0});
    cr_assert_eq(time_stamp(&t, 10), 2010);
    struct time_samples two = {.wall_offset_ms = {9000, 1000}, .n = 2};
    time_init(&t, 0);
    time_restart(&t, &two, 10, (struct cluster_calendar){0});
    cr_assert_eq(time_stamp(&t, 10), 1010);
}

Test(time, a_restart_never_goes_behind_the_last_stamp)
{
    struct cluster_time t;
    time_init(&t, 50000);
    struct time_samples s = samples(1000, 1000, 1000);
    time_restart(&t, &s, 10, (struct cluster_calendar){0});
    cr_assert_eq(time_stamp(&t, 10), 50000);
    cr_assert_eq(time_stamp(&t, 25), 50015, "it goes on from there");
}

Test(time, the_own_clock_is_taken_where_it_agrees)
{
    struct cluster_time t;
    time_init(&t, 0);
    struct time_samples s = samples(1000, 970, 965);
    s.own_ms = 1000;
    time_restart(&t, &s, 10, (struct cluster_calendar){0});
    cr_assert_eq(time_offset(&t), 1000);
    s = samples(9000, 970, 965);
    s.own_ms = 9000;
    time_restart(&t, &s, 10, (struct cluster_calendar){0});
    cr_assert_eq(time_offset(&t), 970);
}

Test(time, clocks_that_are_not_kept_together_are_noticed)
{
    struct time_samples s = samples(1000, 3000, 2000);
    cr_assert_not(time_apart(&s));
    s = samples(3000, 1000, 3001);
    cr_assert(time_apart(&s));
    struct time_samples one = {.wall_offset_ms = {9000}, .n = 1};
    cr_assert_not(time_apart(&one));
}

Test(time, stamps_never_go_back)
{
    struct cluster_time t;
    time_init(&t, 0);
    time_heard(&t, 1, 7000, 100, 1);
    cr_assert_eq(time_stamp(&t, 200), 7100);
    time_seen(&t, 9000);
    cr_assert_eq(time_stamp(&t, 201), 9000);
    time_heard(&t, 1, 6000, 300, 1);
    cr_assert_eq(time_stamp(&t, 300), 9000);
}

Test(time, a_new_leader_goes_on_from_what_it_heard)
{
    struct cluster_time t;
    time_init(&t, 0);
    time_heard(&t, 1, 100000, 500, 2);
    cr_assert_eq(time_stamp(&t, 3500), 103000);
}

Test(time, an_answer_read_late_does_not_set_the_clock_back)
{
    struct cluster_time t;
    time_init(&t, 0);
    time_heard(&t, 1, 100000, 500, 2);
    time_heard(&t, 1, 100200, 6000, 5300);
    cr_assert_eq(time_offset(&t), 99500);
}

Test(time, a_slow_answer_loses_no_time)
{
    struct cluster_time t;
    time_init(&t, 0);
    time_heard(&t, 1, 100000, 500, 2);
    time_heard(&t, 1, 101000, 1650, 160);
    cr_assert_eq(time_offset(&t), 99500);
    time_heard(&t, 1, 102000, 2499, 3);
    cr_assert_eq(time_offset(&t), 99501, "it is at least that");
    time_heard(&t, 1, 103000, 3520, 10);
    cr_assert_eq(time_offset(&t), 99490, "and no more than that");
    time_heard(&t, 2, 104000, 4600, 200);
    cr_assert_eq(time_offset(&t), 99400, "another leader may be behind");
}

Test(time, an_unknown_time_stands_still)
{
    struct cluster_time t;
    time_init(&t, 777);
    cr_assert_eq(time_stamp(&t, 10), 777);
    cr_assert_eq(time_stamp(&t, 5000), 777);
}

Test(time, slews_with_100_ppm_at_most)
{
    struct cluster_time t;
    time_init(&t, 0);
    struct time_samples s = samples(1000, 1000, 1000);
    time_restart(&t, &s, 0, (struct cluster_calendar){0});
    for (uint64_t now = 100; now <= 100000; now += 100) {
        struct time_samples ahead = samples(5000, 5000, 5000);
        time_slew(&t, &ahead, now);
    }
    cr_assert_eq(time_offset(&t), 1010, "100 s at 100 ppm are 10 ms");
    for (uint64_t now = 100100; now <= 200000; now += 100) {
        struct time_samples behind = samples(0, 0, 0);
        time_slew(&t, &behind, now);
    }
    cr_assert_eq(time_offset(&t), 1000);
}

Test(time, a_pause_is_not_caught_up_in_one_step)
{
    struct cluster_time t;
    time_init(&t, 0);
    struct time_samples s = samples(0, 0, 0);
    time_restart(&t, &s, 0, (struct cluster_calendar){0});
    struct time_samples ahead = samples(100000, 100000, 100000);
    time_slew(&t, &ahead, 3600000);
    cr_assert_leq(t.offset_us, 100);
}

static uint64_t counted(int64_t outage, int64_t setback)
{
    struct cluster_time t;
    struct time_samples s = {.wall_offset_ms = {1000 + outage}, .n = 1};
    time_init(&t, 1000);
    time_restart(&t, &s, 0,
                 (struct cluster_calendar){.setbacks_ms = {setback}});
    return time_now(&t, 0) - 1000;
}

Test(time, an_outage_counts_up_to_30_days_and_without_a_correction)
{
    cr_assert_eq(counted(CALENDAR_JUMP_MAX_MS, 0), CALENDAR_JUMP_MAX_MS);
    cr_assert_eq(counted(CALENDAR_JUMP_MAX_MS + 1, 0), 1);
    cr_assert_eq(counted(65000, 60000), 5000);
    cr_assert_eq(counted(5000, 60000), 5000);
}

Test(time, only_a_majority_of_all_voters_moves_the_calendar)
{
    const struct cluster_time t = {.known = true};
    struct time_samples s = {.wall_offset_ms = {-9000, 0}, .n = 2};
    cr_assert_eq(time_distance(&t, &s, 2), 0);
    s = (struct time_samples){.wall_offset_ms = {9000, 0}, .n = 2};
    cr_assert_eq(time_distance(&t, &s, 2), 0);
    s = (struct time_samples){.wall_offset_ms = {-9000, 0, -7000}, .n = 3};
    cr_assert_eq(time_distance(&t, &s, 2), -7000);
    cr_assert_eq(time_distance(&t, &s, 3), 0);
}
