#include "base/sched/cpu_usage.h"

#include "tests/support/skip.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#define WORK_US 50000U

static atomic_bool is_done;

static void *spin(void *unused)
{
    while (!atomic_load(&is_done)) {
    }
    return NULL;
}

static struct cpu_usage work(struct cpu_meter *m)
{
    struct cpu_usage before = cpu_meter_read(m);
    struct cpu_usage now = before;
    while (now.thread_us - before.thread_us < WORK_US) {
        now = cpu_meter_read(m);
    }
    return (struct cpu_usage){now.thread_us - before.thread_us,
                              now.queued_us - before.queued_us,
                              now.process_us - before.process_us};
}

Test(cpu_usage, a_thread_that_shares_its_core_waits_for_the_other)
{
    struct cpu_meter meter;
    cpu_meter_open(&meter);
    if (meter.fd < 0) {
        SKIP_TEST("the kernel has no scheduler statistics");
    }
    cpu_set_t core;
    CPU_ZERO(&core);
    CPU_SET((size_t)sched_getcpu(), &core);
    cr_assert_eq(sched_setaffinity(0, sizeof core, &core), 0);
    pthread_t other;
    cr_assert_eq(pthread_create(&other, NULL, spin, NULL), 0);
    struct cpu_usage used = work(&meter);
    atomic_store(&is_done, true);
    cr_assert_eq(pthread_join(other, NULL), 0);
    cpu_meter_close(&meter);
    /* Further programs on the core only add to the wait. */
    cr_assert_gt(used.queued_us, WORK_US / 4);
    cr_assert_gt(used.process_us, used.thread_us);
}

Test(cpu_usage, without_statistics_only_cpu_time_counts)
{
    struct cpu_meter meter = {.fd = -1};
    cr_assert_eq(work(&meter).queued_us, 0);
    cpu_meter_close(&meter);
}
