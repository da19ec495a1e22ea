#include "base/sched/background.h"
#include "base/thread.h"

#include <criterion/criterion.h>
#include <sched.h>
#include <sys/resource.h>

#define NS_PER_MS UINT64_C(1000000)

static uint64_t pause_ms(uint64_t elapsed, uint64_t in_jobs, uint64_t cpu,
                         uint64_t foreground)
{
    struct background_times window = {.elapsed_ns = elapsed * NS_PER_MS,
                                      .in_jobs_ns = in_jobs * NS_PER_MS,
                                      .cpu_ns = cpu * NS_PER_MS,
                                      .foreground_ns = foreground * NS_PER_MS};
    return background_pause_ns(&window) / NS_PER_MS;
}

Test(background, beside_a_saturated_worker_it_uses_an_eighth)
{
    cr_assert_eq(pause_ms(40, 40, 20, 20), 120);
    cr_assert_eq(pause_ms(60, 60, 20, 20), 100); /* and a second such thread */
}

Test(background, with_a_cpu_of_its_own_it_does_not_pause)
{
    cr_assert_eq(pause_ms(20, 20, 20, 0), 0);
    cr_assert_eq(pause_ms(21, 21, 20, 140), 0);
    cr_assert_eq(pause_ms(20, 19, 20, 140), 0); /* the clocks disagree */
}

Test(background, it_does_not_pause_for_other_processes)
{
    cr_assert_eq(pause_ms(80, 80, 20, 2), 0);
}

Test(background, below_its_share_it_does_not_pause)
{
    cr_assert_eq(pause_ms(200, 200, 20, 20), 0);  /* on a busy host */
    cr_assert_eq(pause_ms(1000, 40, 20, 980), 0); /* with few jobs */
}

Test(background, a_pause_is_bounded)
{
    cr_assert_eq(pause_ms(4000, 4000, 2000, 2000),
                 BACKGROUND_PAUSE_MAX_NS / NS_PER_MS);
}

struct scheduling {
    int policy;
    int nice;
};

static struct scheduling own_scheduling(void)
{
    return (struct scheduling){sched_getscheduler(0),
                               getpriority(PRIO_PROCESS, 0)};
}

static void run_in_background(void *arg)
{
    struct background b;
    background_init(&b);
    *(struct scheduling *)arg = own_scheduling();
    background_close(&b);
}

Test(background, it_keeps_its_weight_and_changes_no_other_thread)
{
    cr_assert_eq(setpriority(PRIO_PROCESS, 0, own_scheduling().nice + 1), 0);
    struct scheduling before = own_scheduling();
    struct scheduling thread = {0};
    thread_join(thread_start("background", run_in_background, &thread));
    cr_assert_eq(thread.nice, before.nice);
    cr_assert_eq(thread.policy,
                 before.policy == SCHED_OTHER ? SCHED_BATCH : before.policy);
    cr_assert_eq(own_scheduling().policy, before.policy);
}
