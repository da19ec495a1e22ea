#include "admin/http/monitoring/gaps.h"

#include <criterion/criterion.h>

static struct gaps gaps;

Test(gaps, spans_are_sorted_and_unique)
{
    static const uint32_t added[] = {7, 5, 7, 9, 6, 5};
    static const uint32_t expected[] = {5, 6, 7, 9};
    for (size_t i = 0; i < sizeof added / sizeof *added; i++) {
        gaps_add(&gaps, added[i]);
    }
    cr_assert_eq(gaps.count, 4);
    cr_assert_eq(gaps.revision, 4);
    cr_assert_arr_eq(gaps.spans, expected, sizeof expected);
}

Test(gaps, the_oldest_is_forgotten)
{
    for (uint32_t i = 1; i <= GAPS_MAX + 1; i++) {
        gaps_add(&gaps, 10 * i);
    }
    gaps_add(&gaps, 1);
    cr_assert_eq(gaps.spans[0], 20);
    gaps_add(&gaps, 35);
    cr_assert_eq(gaps.count, GAPS_MAX);
    cr_assert_arr_eq(gaps.spans, ((uint32_t[]){30, 35, 40}),
                     3 * sizeof(uint32_t));
    cr_assert_eq(gaps.spans[GAPS_MAX - 1], 10 * (GAPS_MAX + 1));
}

Test(gaps, are_stored_and_read)
{
    static struct gaps copy;
    struct buf data = {0};
    gaps_add(&gaps, UINT32_MAX);
    gaps_add(&gaps, 3);
    gaps_encode(&gaps, &data);
    cr_assert_not(gaps_decode(&copy, bytes_of(data.data, data.len - 1)));
    cr_assert(gaps_decode(&copy, buf_bytes(&data)));
    cr_assert_eq(copy.count, 2);
    cr_assert_arr_eq(copy.spans, gaps.spans, sizeof gaps.spans);
    buf_close(&data);
}
