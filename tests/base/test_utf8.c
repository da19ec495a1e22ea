#include "base/utf8.h"

#include <criterion/criterion.h>

TestSuite(utf8, .timeout = 60);

Test(utf8, truncation_splits_no_character)
{
    /* Characters of one, two, three and four bytes. */
    const struct bytes text = bytes_str("a\u00e9\u20ac\U0001F426");
    static const size_t expected[] = {0, 1, 1, 3, 3, 3, 6, 6, 6, 6, 10, 10};
    for (size_t max = 0; max < sizeof expected / sizeof *expected; max++) {
        const struct bytes start = utf8_truncate(text, max);
        cr_assert_eq(start.p, text.p);
        cr_assert_eq(start.len, expected[max], "at most %zu bytes", max);
    }
}

Test(utf8, truncation_stays_inside_an_invalid_text)
{
    const struct bytes text = bytes_str("\x80\x80\x80");
    cr_assert_eq(utf8_truncate(text, 2).len, 0);
    cr_assert_eq(utf8_truncate(text, 3).len, 3);
    cr_assert_eq(utf8_truncate((struct bytes){0}, 0).len, 0);
}
