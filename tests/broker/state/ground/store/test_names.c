#include "broker/state/ground/store/names.h"

#include <criterion/criterion.h>

static void assert_text(const struct names *ns, uint16_t number,
                        const char *want)
{
    cr_assert(bytes_equal_str(names_text(ns, number), want), "%s", want);
}

Test(names, equal_texts_share_a_number)
{
    struct names ns = {0};
    uint16_t a = names_take(&ns, bytes_str("tcp:default"));
    uint16_t b = names_take(&ns, bytes_str("ssl:8883"));
    cr_assert_neq(a, b);
    cr_assert_eq(names_take(&ns, bytes_str("tcp:default")), a);
    assert_text(&ns, a, "tcp:default");
    assert_text(&ns, b, "ssl:8883");
    names_close(&ns);
}

Test(names, the_empty_text_is_number_0)
{
    struct names ns = {0};
    cr_assert_eq(names_take(&ns, bytes_str("")), 0);
    assert_text(&ns, 0, "");
    names_give(&ns, 0);
    cr_assert_eq(ns.count, 0);
    names_close(&ns);
}

Test(names, a_number_is_free_when_all_have_given_it_back)
{
    struct names ns = {0};
    uint16_t a = names_take(&ns, bytes_str("a"));
    uint16_t b = names_take(&ns, bytes_str("b"));
    (void)names_take(&ns, bytes_str("a"));
    names_give(&ns, a);
    assert_text(&ns, a, "a");
    names_give(&ns, a);
    cr_assert_eq(names_take(&ns, bytes_str("c")), a);
    assert_text(&ns, a, "c");
    assert_text(&ns, b, "b");
    names_close(&ns);
}

Test(names, too_many_are_taken_for_the_empty_one)
{
    struct names ns = {0};
    uint16_t a = names_take(&ns, bytes_str("a"));
    ns.used = NAMES_MAX - 2; /* instead of so many searches */
    uint16_t last = names_take(&ns, bytes_str("last"));
    assert_text(&ns, last, "last");
    cr_assert_eq(names_take(&ns, bytes_str("one more")), 0);
    cr_assert_eq(names_take(&ns, bytes_str("a")), a, "it is there already");
    names_give(&ns, last);
    cr_assert_eq(names_take(&ns, bytes_str("one more")), last);
    names_close(&ns);
}
