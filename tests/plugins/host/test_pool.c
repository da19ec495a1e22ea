#include "plugins/host/pool.h"

#include <criterion/criterion.h>
#include <sched.h>
#include <stdatomic.h>

TestSuite(pool, .timeout = 60);

static atomic_uint ran, cancelled_count;
static atomic_bool gate;

static void count(void *arg, int cancelled)
{
    atomic_fetch_add(&ran, 1);
    atomic_fetch_add(&cancelled_count, cancelled != 0 ? 1 : 0);
}

static void wait_for_gate(void *arg, int cancelled)
{
    atomic_fetch_add((atomic_uint *)arg, 1);
    while (!atomic_load(&gate)) {
        (void)sched_yield();
    }
    count(NULL, cancelled);
}

Test(pool, everything_is_run_once)
{
    struct pool *p = pool_create();
    for (unsigned i = 0; i < 500; i++) {
        cr_assert(pool_run(p, count, NULL));
    }
    pool_destroy(p);
    cr_assert_eq(ran, 500); /* also what was cancelled */
}

Test(pool, work_is_spread_over_all_threads)
{
    struct pool *p = pool_create();
    atomic_uint running = 0;
    for (unsigned i = 0; i < POOL_THREADS; i++) {
        cr_assert(pool_run(p, wait_for_gate, &running));
    }
    while (atomic_load(&running) < POOL_THREADS) {
        (void)sched_yield();
    }
    atomic_store(&gate, true);
    pool_destroy(p);
    cr_assert_eq(ran, POOL_THREADS);
}

Test(pool, the_queue_is_bounded)
{
    struct pool *p = pool_create();
    atomic_uint running = 0;
    unsigned taken = 0;
    while (pool_run(p, wait_for_gate, &running)) {
        taken++;
        cr_assert_leq(taken, POOL_QUEUE_MAX);
    }
    cr_assert_eq(taken, POOL_QUEUE_MAX);
    atomic_store(&gate, true);
    while (atomic_load(&ran) < taken) {
        (void)sched_yield();
    }
    while (!pool_run(p, count, NULL)) {
        (void)sched_yield(); /* the last one has run and is not yet counted */
    }
    pool_destroy(p);
    cr_assert_eq(ran, taken + 1);
}

Test(pool, what_waits_when_it_stops_is_run_as_cancelled)
{
    struct pool *p = pool_create();
    atomic_uint running = 0;
    for (unsigned i = 0; i < POOL_THREADS; i++) {
        cr_assert(pool_run(p, wait_for_gate, &running));
    }
    while (atomic_load(&running) < POOL_THREADS) {
        (void)sched_yield();
    }
    for (unsigned i = 0; i < 100; i++) {
        cr_assert(pool_run(p, count, NULL));
    }
    atomic_store(&gate, true);
    pool_stop(p);
    cr_assert_eq(ran, 100 + POOL_THREADS);
    cr_assert_not(pool_run(p, count, NULL));
    pool_stop(p);
    pool_destroy(p);
    cr_assert_eq(ran, 100 + POOL_THREADS);
}

Test(pool, one_that_had_no_work_starts_no_thread_and_can_be_stopped)
{
    struct pool *p = pool_create();
    pool_stop(p);
    cr_assert_not(pool_run(p, count, NULL));
    pool_destroy(p);
    pool_destroy(NULL);
}
