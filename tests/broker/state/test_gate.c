/* The policies paused, rate_messages and max_inflight. */
#include "tests/broker/state/side_world.h"

#include "base/rand.h"
#include "broker/mqtt/levels.h"

TestSuite(gate, .init = side_world_open, .fini = world_close);

static uint64_t delivered(void)
{
    return the_group()->counts.delivered;
}

static void join_all(void)
{
    for (size_t i = 0; i < CONSUMERS; i++) {
        join(i, 1, i % 2 == 0);
    }
}

Test(gate, a_pause_stops_every_strategy)
{
    static const char *const strategies[] = {
        "round_robin", "random",        "least_inflight",         "sticky",
        "local",       "hash_clientid", "hash_topic ordered=true"};
    join_all();
    for (unsigned i = 0; i < sizeof strategies / sizeof *strategies; i++) {
        char policy[80];
        int length = snprintf(policy, sizeof policy, "strategy=%s paused=true",
                              strategies[i]);
        set_policy(policy);
        publish_jobs(10 * i, 10 * i + 9, 1);
        pass_seconds(2);
        cr_assert_eq(delivered(), UINT64_C(10) * i, "%s", policy);
        policy[(size_t)length - strlen(" paused=true")] = '\0';
        set_policy(policy);
        settle();
        expect_acknowledged(0, 10 * i + 9);
    }
}

Test(gate, a_paused_group_loads_no_backlog_and_raises_no_alarm)
{
    set_policy("declared=true paused=true");
    set_limit("queue_memory_max", "20000");
    join_all();
    publish_jobs(0, 999, 1);
    set_limit("queue_memory_max", "");
    settle();
    uint64_t head = group_head_count(the_group());
    cr_assert_lt(head, 100);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    pass_ms(UINT64_C(2) * GROUP_STALL_MS);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    cr_assert_eq(group_head_count(the_group()), head);
    fixture_check(f);
    set_policy("declared=true");
    settle();
    expect_acknowledged(0, 999);
}

Test(gate, messages_expire_during_a_pause)
{
    set_policy("declared=true paused=true");
    (void)publish_sized(0, "t/a", 1, 2);
    pass_seconds(3);
    cr_assert_eq(group_waiting(the_group()), 0);
}

Test(gate, an_idle_consumer_lets_nothing_past_the_limit_of_a_paused_group)
{
    set_policy("declared=true paused=true max_bytes=100");
    join(0, 1, false);
    struct machine_result result = publish_sized(0, "t/a", 200, 0);
    cr_assert(result.reason == REASON_QUOTA_EXCEEDED && !result.routed);
}

Test(gate, max_inflight_counts_all_members)
{
    set_policy("declared=true max_inflight=3");
    for (size_t i = 0; i < CONSUMERS; i++) {
        consumers[i].answer = hold_all;
    }
    join_all();
    publish_jobs(0, 19, 1);
    for (unsigned done = 0; done < 20; done++) {
        settle();
        cr_assert_eq(group_inflight(the_group()), done < 17 ? 3 : 20 - done);
        for (size_t i = 0; !answer_oldest(i, ANSWER_ACK); i++) {
            cr_assert_lt(i + 1, CONSUMERS);
        }
    }
    expect_acknowledged(0, 19);
}

Test(gate, no_ten_seconds_hold_more_than_the_rate_allows)
{
    static uint64_t times[JOBS_MAX];
    struct rand random;
    rand_seed(&random, 1);
    set_policy("declared=true rate_messages=100");
    publish_jobs(0, 2499, 1);
    join_all();
    uint64_t start_ms = f->at.stamp_ms;
    uint64_t stalled_ms = 0;
    uint64_t count = 0;
    for (unsigned step = 0; count < 2500; step++) {
        /* Now and then there is no leader for a while. */
        uint64_t ms = step % 300 == 299 ? 1500 : 1 + rand_below(&random, 40);
        stalled_ms += ms > 40 ? ms : 0;
        for (settle(); count < delivered(); count++) {
            times[count] = f->at.stamp_ms;
        }
        pass_ms(ms);
        if (step % 300 == 0) {
            fixture_check(f);
        }
    }
    for (size_t i = 1011; i < 2500; i++) {
        cr_assert_gt(times[i] - times[i - 1011], 10000);
    }
    cr_assert_leq(times[2499] - start_ms - stalled_ms, 25000,
                  "the rate is reached");
}

Test(gate, a_rate_wakes_the_leader_at_most_every_20_ms)
{
    set_policy("declared=true rate_messages=1000");
    publish_jobs(0, 999, 1);
    join(0, 1, false);
    settle();
    cr_assert_eq(delivered(), 101, "100 ms of unused rate, and one");
    for (unsigned n = 1; n <= 10; n++) {
        cr_assert_eq(machine_next_expire(f->m[0]),
                     f->at.stamp_ms + GATE_WAKE_MS);
        pass_ms(GATE_WAKE_MS);
        cr_assert_eq(delivered(), 101 + 20 * n);
    }
}

Test(gate, an_idle_queue_saves_up_no_slots_of_a_low_rate)
{
    set_policy("declared=true rate_messages=5");
    if (machine_level(f->m[0]) < EVEN_RATE_LEVEL) {
        return;
    }
    join(0, 1, false);
    static const uint64_t idle_ms[] = {0, 290, 5000};
    for (unsigned n = 0; n < 3; n++) {
        pass_ms(idle_ms[n]);
        publish_jobs(2 * n, 2 * n + 1, 1);
        settle();
        pass_ms(199);
        cr_assert_eq(delivered(), 2 * n + 1);
        pass_ms(GATE_WAKE_MS);
        cr_assert_eq(delivered(), 2 * n + 2);
    }
}

Test(gate, a_group_that_cannot_assign_stops_waking_the_leader)
{
    set_policy("declared=true rate_messages=1 prefetch=1");
    consumers[0].answer = hold_all;
    join(0, 1, false);
    publish_jobs(0, 9, 1);
    pass_seconds(5);
    cr_assert_lt(delivered(), 5);
    cr_assert_eq(groups_next_due(machine_groups(f->m[0])), UINT64_MAX);
}

Test(gate, a_slow_rate_is_no_stall_and_a_new_one_applies_at_once)
{
    set_limit("queue_head_max", "100");
    set_policy("declared=true rate_messages=1 rate_period_s=3600");
    join(0, 1, false);
    publish_jobs(0, 299, 1);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    pass_ms(3500000);
    cr_assert_eq(delivered(), 1);
    cr_assert_not(group_is_stalled(the_group(), f->at.stamp_ms));
    pass_ms(100000);
    cr_assert_eq(delivered(), 2);
    cr_assert_eq(group_head_count(the_group()), 99, "it is not starved");
    set_policy("declared=true rate_messages=1");
    pass_seconds(3);
    cr_assert_eq(delivered(), 5);
    set_policy("declared=true");
    settle();
    expect_acknowledged(0, 299);
}

Test(gate, retries_count_against_the_rate)
{
    set_policy("declared=true rate_messages=1 on_reject=retry retry_min_s=0");
    consumers[0].answer = reject_all;
    join(0, 1, false);
    publish_jobs(0, 0, 1);
    pass_seconds(4);
    cr_assert_eq(jobs[0].deliveries, 5);
}
