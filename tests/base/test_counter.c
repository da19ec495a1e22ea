#include "base/counter.h"
#include "base/thread.h"

#include <criterion/criterion.h>
#include <string.h>

static void count(void *arg)
{
    const unsigned *n = arg;
    for (unsigned i = 0; i < *n; i++) {
        counter_add(COUNTER_PACKETS_SENT, 2);
    }
}

Test(counter, the_sum_is_over_all_threads_alive_or_dead)
{
    unsigned n = 1000;
    struct thread *a = thread_start("a", count, &n);
    struct thread *b = thread_start("b", count, &n);
    count(&n);
    thread_join(a);
    thread_join(b);
    cr_assert_eq(counter_sum(COUNTER_PACKETS_SENT), 6000);
    cr_assert_eq(counter_sum(COUNTER_PACKETS_RECEIVED), 0);
}

Test(counter, registering_twice_gives_the_same_block)
{
    struct counter_block *block = counter_block_register();
    counter_add(COUNTER_CHECKPOINTS, 1);
    cr_assert_eq(counter_block_register(), block);
    cr_assert_eq(counter_mine, block);
    cr_assert_eq(counter_sum(COUNTER_CHECKPOINTS), 1);
}

Test(counter, clients_are_never_less_than_none)
{
    counter_add(COUNTER_CLIENT_DISCONNECTED, 1);
    cr_assert_eq(counter_connected(), 0);
    counter_add(COUNTER_CLIENT_CONNECTED, 3);
    cr_assert_eq(counter_connected(), 2);
}

Test(counter, names_are_unique_and_lower_case)
{
    for (unsigned a = 0; a < COUNTER_MAX; a++) {
        const char *name = counter_name((enum counter)a);
        cr_assert_eq(strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789._"),
                     strlen(name), "%s", name);
        for (unsigned b = a + 1; b < COUNTER_MAX; b++) {
            cr_assert_str_neq(name, counter_name((enum counter)b));
        }
    }
}

Test(counter, times_are_counted_up_to_the_next_bound)
{
    struct latency_counts c;
    latency_add(LATENCY_COMMIT, 5, 4);
    latency_add(LATENCY_COMMIT, 5, 6);
    latency_add(LATENCY_COMMIT, 5, 8);
    latency_add(LATENCY_COMMIT, 5, 10005);
    latency_add(LATENCY_COMMIT, 5, 10006);
    latency_sum(LATENCY_COMMIT, &c);
    cr_assert_eq(c.in[0], 2);
    cr_assert_eq(c.in[2], 1);
    cr_assert_eq(c.in[LATENCY_BUCKETS - 1], 1);
    cr_assert_eq(c.in[LATENCY_BUCKETS], 1);
    cr_assert_eq(c.sum_ms, 20005);
    latency_sum(LATENCY_DELIVERY, &c);
    cr_assert_eq(c.sum_ms, 0);
}
