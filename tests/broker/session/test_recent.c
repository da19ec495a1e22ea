#include "broker/session/containers/recent.h"

#include <criterion/criterion.h>

TestSuite(recent);

Test(recent, counts_by_key_within_a_second)
{
    static struct recent t;
    cr_assert_eq(recent_count(&t, 7, 100), 0);
    recent_note(&t, 7, 100);
    recent_note(&t, 7, 1099);
    recent_note(&t, 8, 100);
    cr_assert_eq(recent_count(&t, 7, 1099), 2);
    cr_assert_eq(recent_count(&t, 8, 1099), 1);
    cr_assert_eq(recent_count(&t, 7, 1100), 0);
    recent_note(&t, 7, 1100);
    cr_assert_eq(recent_count(&t, 7, 1100), 1);
}

Test(recent, keys_on_one_place_do_not_count_for_one_another)
{
    static struct recent t;
    for (int i = 0; i < 5; i++) {
        recent_note(&t, 3, 10);
    }
    recent_note(&t, 3 + RECENT_SLOTS, 10);
    cr_assert_eq(recent_count(&t, 3 + RECENT_SLOTS, 10), 1);
    cr_assert_eq(recent_count(&t, 3, 10), 0); /* forgotten */
    cr_assert_eq(recent_count(&t, 0, 10), 0);
}
