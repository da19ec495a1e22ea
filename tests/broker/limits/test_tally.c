#include "broker/limits/tally.h"

#include <criterion/criterion.h>
#include <pthread.h>

Test(tally, a_key_may_have_so_many_and_no_more)
{
    struct tally *t = tally_create();
    cr_assert(tally_enter(t, 7, 2));
    cr_assert(tally_enter(t, 7, 2));
    cr_assert_not(tally_enter(t, 7, 2));
    cr_assert(tally_enter(t, 8, 2)); /* another is another */
    cr_assert_eq(tally_count(t, 7), 2);
    tally_leave(t, 7);
    cr_assert(tally_enter(t, 7, 2));
    tally_destroy(t);
}

Test(tally, a_lower_limit_later_counts_who_is_there)
{
    struct tally *t = tally_create();
    for (int i = 0; i < 5; i++) {
        cr_assert(tally_enter(t, 1, 10));
    }
    cr_assert_not(tally_enter(t, 1, 3));
    cr_assert_not(tally_enter(t, 2, 0));
    tally_destroy(t);
}

Test(tally, a_key_without_any_is_forgotten)
{
    struct tally *t = tally_create();
    for (uint64_t key = 1; key <= 1000; key++) {
        cr_assert(tally_enter(t, key, 1));
    }
    cr_assert_eq(tally_keys(t), 1000);
    for (uint64_t key = 1; key <= 1000; key++) {
        tally_leave(t, key);
    }
    cr_assert_eq(tally_keys(t), 0);
    tally_destroy(t);
}

#define THREADS 4
#define ROUNDS  20000

static void *come_and_go(void *arg)
{
    struct tally *t = arg;
    size_t entered = 0;
    for (uint64_t i = 0; i < ROUNDS; i++) {
        uint64_t key = 1 + i % 5;
        if (tally_enter(t, key, 3)) {
            entered++;
            tally_leave(t, key);
        }
    }
    return (void *)entered;
}

Test(tally, threads_that_come_and_go_leave_nothing)
{
    struct tally *t = tally_create();
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++) {
        cr_assert_eq(pthread_create(&threads[i], NULL, come_and_go, t), 0);
    }
    for (int i = 0; i < THREADS; i++) {
        void *entered = NULL;
        pthread_join(threads[i], &entered);
        cr_assert_gt((size_t)entered, 0);
    }
    cr_assert_eq(tally_keys(t), 0);
    tally_destroy(t);
}
