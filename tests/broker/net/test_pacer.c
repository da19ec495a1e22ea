#include "broker/net/pacer.h"

#include <criterion/criterion.h>

#define INTERVAL_US 750U
#define WORK_US     25U /* of one iteration */
#define SECOND_US   UINT64_C(1000000)

/* Devices and streams send at a fixed rate. A requester sends one message in
 * each iteration, so its rate depends on the worker.
 *
 * A device's message costs the worker `cpu_us`, and a wait of `queued_us` for
 * its core; a quarter of both if it is gathered. Other threads use
 * `others_permille` of a CPU. */
struct traffic {
    uint64_t devices_per_s, stream_per_s;
    bool requester;
    uint64_t cpu_us, queued_us, others_permille;
};

struct outcome {
    uint64_t iterations, slept_us;
};

static struct pacer pacer;
static struct pacer_totals totals;
static uint64_t now_us;

static void setup(void)
{
    pacer_init(&pacer, INTERVAL_US, UINT64_MAX);
    now_us = SECOND_US;
}

TestSuite(pacer, .init = setup);

static uint64_t arrivals(uint64_t per_s, uint64_t since_us)
{
    return now_us * per_s / SECOND_US - since_us * per_s / SECOND_US;
}

static struct outcome run(struct traffic t, uint64_t duration_us)
{
    struct outcome out = {0};
    uint64_t end_us = now_us + duration_us;
    while (now_us < end_us) {
        uint64_t since_us = now_us;
        uint32_t delay_us = pacer_delay_us(&pacer, totals, now_us);
        cr_assert_leq(delay_us, INTERVAL_US);
        now_us += delay_us + WORK_US;
        uint64_t reads = arrivals(t.devices_per_s, since_us);
        totals.sporadic_reads += reads;
        totals.messages +=
            reads + arrivals(t.stream_per_s, since_us) + t.requester;
        uint64_t saving = delay_us > 0 ? 4 : 1;
        totals.cpu.thread_us += reads * t.cpu_us / saving;
        totals.cpu.queued_us += reads * t.queued_us / saving;
        totals.cpu.process_us += reads * t.cpu_us / saving +
                                 arrivals(t.others_permille * 1000, since_us);
        out.iterations++;
        out.slept_us += delay_us;
    }
    return out;
}

static const struct traffic fleet = {.devices_per_s = 20000};

Test(pacer, gathers_most_of_the_time_for_a_busy_fleet)
{
    cr_assert_gt(run(fleet, 2 * SECOND_US).slept_us, 2 * SECOND_US * 9 / 10);
}

Test(pacer, never_delays_a_quiet_worker)
{
    struct traffic few = {.devices_per_s = 3000};
    cr_assert_eq(run(few, SECOND_US).slept_us, 0);
}

/* It takes a fifth of a core. */
static const struct traffic quiet_fleet = {.devices_per_s = 5000, .cpu_us = 40};

static uint64_t percent_slept(struct traffic t)
{
    (void)run(t, SECOND_US);
    return run(t, 10 * SECOND_US).slept_us * 100 / (10 * SECOND_US);
}

Test(pacer, never_delays_a_fleet_that_leaves_the_worker_mostly_idle)
{
    cr_assert_eq(run(quiet_fleet, 10 * SECOND_US).slept_us, 0);
}

Test(pacer, keeps_gathering_for_a_small_fleet_that_would_keep_it_busy)
{
    struct traffic t = {.devices_per_s = 5000, .cpu_us = 120};
    cr_assert_geq(percent_slept(t), 90);
}

Test(pacer, gathers_on_a_shared_core_of_which_it_gets_a_fifth)
{
    struct traffic t = quiet_fleet;
    t.queued_us = 80;
    cr_assert_geq(percent_slept(t), 90);
}

Test(pacer, ignores_other_threads_while_there_is_no_quota)
{
    struct traffic t = quiet_fleet;
    t.others_permille = 3000;
    cr_assert_eq(run(t, 10 * SECOND_US).slept_us, 0);
}

Test(pacer, gathers_before_a_cpu_quota_is_used_up)
{
    pacer_init(&pacer, INTERVAL_US, 250);
    cr_assert_geq(percent_slept(quiet_fleet), 90);
}

Test(pacer, counts_all_threads_towards_a_quota)
{
    struct traffic t = quiet_fleet;
    pacer_init(&pacer, INTERVAL_US, 1000);
    cr_assert_eq(run(t, 10 * SECOND_US).slept_us, 0);
    t.others_permille = 500;
    cr_assert_geq(percent_slept(t), 90);
}

Test(pacer, does_not_gather_after_a_single_stall)
{
    (void)run(quiet_fleet, SECOND_US);
    uint64_t since_us = now_us;
    now_us += 40000;
    totals.cpu.queued_us += 40000;
    totals.sporadic_reads += arrivals(quiet_fleet.devices_per_s, since_us);
    totals.messages += arrivals(quiet_fleet.devices_per_s, since_us);
    cr_assert_eq(run(quiet_fleet, SECOND_US).slept_us, 0);
}

Test(pacer, stops_within_seconds_when_its_core_is_free_again)
{
    struct traffic t = quiet_fleet;
    t.queued_us = 160;
    cr_assert_geq(percent_slept(t), 90);
    (void)run(quiet_fleet, 5 * SECOND_US);
    cr_assert_eq(run(quiet_fleet, SECOND_US).slept_us, 0);
}

Test(pacer, never_delays_a_busy_worker_with_little_sporadic_input)
{
    struct traffic t = {.devices_per_s = 3000, .cpu_us = 300};
    cr_assert_eq(run(t, SECOND_US).slept_us, 0);
}

Test(pacer, is_quiet_only_with_a_low_load_and_no_gathering)
{
    (void)run(quiet_fleet, SECOND_US);
    cr_assert(pacer_is_quiet(&pacer));
    (void)run(fleet, SECOND_US / 4);
    cr_assert_not(pacer_is_quiet(&pacer));
    (void)run((struct traffic){.devices_per_s = 3000, .cpu_us = 300},
              SECOND_US);
    cr_assert_not(pacer.gathering);
    cr_assert_not(pacer_is_quiet(&pacer));
    (void)run(quiet_fleet, 5 * SECOND_US);
    cr_assert(pacer_is_quiet(&pacer));
}

Test(pacer, never_delays_streams_or_requests_alone)
{
    struct traffic t = {.stream_per_s = 100000, .requester = true};
    cr_assert_eq(run(t, SECOND_US).slept_us, 0);
}

Test(pacer, is_off_with_an_interval_of_zero)
{
    pacer_init(&pacer, 0, UINT64_MAX);
    cr_assert_eq(run(fleet, SECOND_US).slept_us, 0);
}

Test(pacer, keeps_gathering_beside_a_stream_with_a_fixed_rate)
{
    struct traffic t = {.devices_per_s = 20000, .stream_per_s = 20000};
    cr_assert_gt(run(t, SECOND_US).slept_us, SECOND_US * 8 / 10);
}

Test(pacer, stops_within_two_periods_when_the_load_ends)
{
    (void)run(fleet, SECOND_US / 4);
    cr_assert(pacer.gathering);
    uint64_t slept_us = run((struct traffic){0}, SECOND_US).slept_us;
    cr_assert_leq(slept_us, UINT64_C(2) * (PACER_PERIOD_US + INTERVAL_US));
}

Test(pacer, backs_off_for_a_requester_and_resumes_without_it)
{
    struct traffic mixed = {.devices_per_s = 20000, .requester = true};
    (void)run(fleet, SECOND_US / 4);
    (void)run(mixed, 2 * SECOND_US);
    uint64_t undelayed = 4 * SECOND_US / WORK_US;
    cr_assert_gt(run(mixed, 4 * SECOND_US).iterations, undelayed * 97 / 100);
    (void)run(fleet, 2 * SECOND_US);
    cr_assert_gt(run(fleet, SECOND_US).slept_us, SECOND_US * 9 / 10);
}

Test(pacer, counts_the_work_of_an_iteration_towards_the_interval)
{
    (void)run(fleet, SECOND_US / 4);
    now_us += pacer_delay_us(&pacer, totals, now_us);
    now_us += 500;
    cr_assert_eq(pacer_delay_us(&pacer, totals, now_us), INTERVAL_US - 500);
    now_us += UINT64_C(2) * INTERVAL_US;
    cr_assert_eq(pacer_delay_us(&pacer, totals, now_us), 0);
    cr_assert(pacer.gathering);
}
