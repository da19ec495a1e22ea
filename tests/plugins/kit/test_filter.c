#include "plugins/kit/filter.h"

#include <criterion/criterion.h>

Test(filter, covers_what_matches_no_more)
{
    static const struct {
        const char *filter, *wanted;
        bool covers;
    } rows[] = {{"a", "a", true},         {"a", "b", false},
                {"a/#", "a", true},       {"a/#", "a/b/#", true},
                {"a/+", "a/#", false},    {"a/+", "a/+", true},
                {"a/b", "a/+", false},    {"+", "#", false},
                {"#", "#", true},         {"#", "$SYS/#", false},
                {"+/x", "$SYS/x", false}, {"$SYS/#", "$SYS/a", true},
                {"a/b", "a", false},      {"a", "a/b", false},
                {"a/", "a/", true},       {"a/", "a", false},
                {"a", "a/", false},       {"+/+", "/", true}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_assert_eq(
            filter_covers(bytes_str(rows[i].filter), bytes_str(rows[i].wanted)),
            rows[i].covers, "%s %s", rows[i].filter, rows[i].wanted);
    }
}

Test(filter, takes_a_name_that_is_one_level)
{
    cr_assert(filter_takes_name(bytes_str("a b$"), true));
    cr_assert_not(filter_takes_name(bytes_str(""), true));
    cr_assert_not(filter_takes_name(bytes_str("a/b"), true));
    cr_assert_not(filter_takes_name(bytes_str("+"), true));
    cr_assert_not(filter_takes_name(bytes_str("a#"), true));
    cr_assert_not(filter_takes_name(bytes_str("$a"), true));
    cr_assert(filter_takes_name(bytes_str("$a"), false));
}
