#include "broker/session/containers/rate.h"

#include <criterion/criterion.h>

TestSuite(rate);

static int take_all(struct rate *r, uint64_t now_ms, uint32_t per_second,
                    unsigned parts)
{
    int n = 0;
    while (rate_take(r, now_ms, per_second, parts)) {
        n++;
    }
    return n;
}

Test(rate, a_second_holds_what_the_rate_says)
{
    struct rate r = {0};
    cr_assert_eq(take_all(&r, 5, 10, 1), 10);
    cr_assert_eq(take_all(&r, 104, 10, 1), 0);
    cr_assert_eq(take_all(&r, 105, 10, 1), 1);
    cr_assert_eq(take_all(&r, 1105, 10, 1), 10);
    cr_assert_eq(take_all(&r, 1000000, 10, 1), 10); /* no more is saved up */
}

Test(rate, fractions_are_not_lost)
{
    struct rate r = {0};
    int n = take_all(&r, 1, 3, 1);
    for (uint64_t ms = 2; ms <= 10001; ms++) {
        n += take_all(&r, ms, 3, 1);
    }
    cr_assert_eq(n, 33);
}

Test(rate, a_share_of_less_than_one_a_second_still_lets_some_through)
{
    struct rate r = {0};
    int n = take_all(&r, 1, 1, 4);
    cr_assert_eq(n, 1);
    for (uint64_t ms = 2; ms <= 40001; ms++) {
        n += take_all(&r, ms, 1, 4);
    }
    cr_assert_eq(n, 11);
}

Test(rate, what_was_not_used_is_given_back)
{
    struct rate r = {0};
    cr_assert_eq(take_all(&r, 1, 2, 1), 2);
    rate_untake(&r, 1);
    cr_assert(rate_has(&r, 1, 2, 1, 1));
    cr_assert_not(rate_has(&r, 1, 2, 1, 2));
    cr_assert_eq(take_all(&r, 1, 2, 1), 1);
}

Test(rate, the_largest_rates_do_not_overflow)
{
    struct rate r = {0};
    cr_assert(rate_has(&r, 1, UINT32_MAX, 64, UINT32_MAX / 64));
    cr_assert_not(rate_has(&r, 1, UINT32_MAX, 64, UINT32_MAX / 64 + 1));
    cr_assert(rate_take(&r, UINT64_MAX, UINT32_MAX, 64));
}
