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

Test(utf8, the_limits_of_each_length_are_decoded)
{
    static const struct {
        const char *text;
        uint32_t point;
    } cases[] = {{"\x7F", 0x7F},
                 {"\xC2\x80", 0x80},
                 {"\xDF\xBF", 0x7FF},
                 {"\xE0\xA0\x80", 0x800},
                 {"\xED\x9F\xBF", 0xD7FF},
                 {"\xEF\xBF\xBF", 0xFFFF},
                 {"\xF0\x90\x80\x80", 0x10000},
                 {"\xF4\x8F\xBF\xBF", 0x10FFFF}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct bytes text = bytes_str(cases[i].text);
        cr_assert_eq(utf8_character(text.p, text.len), text.len);
        cr_assert_eq(utf8_code_point(text.p, text.len), cases[i].point);
    }
}

Test(utf8, a_well_formed_text_may_have_nul)
{
    static const char *const bad[] = {
        "\x80",         "\xC1\xBF",         "\xE0\x9F\xBF",    "a\xE2\x82",
        "\xED\xA0\x80", "\xF0\x8F\xBF\xBF", "\xF4\x90\x80\x80"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_assert_not(utf8_well_formed(bytes_str(bad[i])), "text %zu", i);
    }
    cr_assert(utf8_well_formed(bytes_of("a\0b", 3)));
    cr_assert(utf8_well_formed((struct bytes){0}));
}

Test(utf8, only_one_whole_byte_order_mark_is_removed)
{
    cr_assert(bytes_equal_str(utf8_without_bom(bytes_str("\uFEFF\uFEFFx")),
                              "\uFEFFx"));
    cr_assert_eq(utf8_without_bom(bytes_str("\xEF\xBB")).len, 2);
    cr_assert_eq(utf8_without_bom((struct bytes){0}).len, 0);
}
