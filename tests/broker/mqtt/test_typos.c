#include "broker/mqtt/typos.h"

#include <criterion/criterion.h>

enum due { RELATIVE, ABSOLUTE, UNREADABLE };

static void expect(const char *topic, enum due due, uint64_t ms, const char *id)
{
    const struct typo_schedule got = typo_read_schedule(bytes_str(topic));
    cr_expect_eq(got.absolute, due == ABSOLUTE, "%s", topic);
    cr_expect_eq(got.unreadable, due == UNREADABLE, "%s", topic);
    cr_expect_eq(got.delay, ms, "%s", topic);
    cr_expect(bytes_equal_str(got.id, id), "%s", topic);
}

Test(typos, names_match_apart_from_case_and_separators)
{
    cr_assert(typo_matches(bytes_str("dedupId"), "dedup-id"));
    cr_assert(typo_matches(bytes_str("-DEDUP_ID"), "dedup-id"));
    cr_assert_not(typo_matches(bytes_str("dedup"), "dedup-id"));
    cr_assert_not(typo_matches(bytes_str("dedup-ids"), "dedup-id"));
    cr_assert_not(typo_matches(bytes_str("dedup.id"), "dedup-id"));
    cr_assert_not(typo_matches(bytes_of("id\0", 3), "id"));
}

Test(typos, a_similar_prefix_or_a_named_delay_resembles_delayed)
{
    cr_assert(typo_resembles_delayed(bytes_str("$delay/5/t")));
    cr_assert(typo_resembles_delayed(bytes_str("$Delayed/5/t")));
    cr_assert(typo_resembles_delayed(bytes_str("/5;id=a/t")));
    cr_assert(typo_resembles_delayed(bytes_str("delayed/5;id=a/t")));
    cr_assert_not(typo_resembles_delayed(bytes_str("")));
    cr_assert_not(typo_resembles_delayed(bytes_str("delayed/5/t")));
    cr_assert_not(typo_resembles_delayed(bytes_str("a/5;x=y/t")));
    cr_assert_not(typo_resembles_delayed(bytes_str("a/b;id=a/t")));
}

Test(typos, a_delay_is_read_leniently)
{
    expect("$delayed/15 min/t", RELATIVE, 900000, "");
    expect("$delayed/900.0/t", RELATIVE, 900000, "");
    expect("$delayed/-5/t", RELATIVE, 0, "");
    expect("$delayed/3660d/t", RELATIVE, 316224000000, "");
}

Test(typos, a_large_number_is_a_unix_time_in_seconds_or_milliseconds)
{
    expect("$delayed/42949669/t", RELATIVE, 42949669000, "");
    expect("$delayed/42949670/t", ABSOLUTE, 42949670000, "");
    expect("$delayed/9999999999/t", ABSOLUTE, 9999999999000, "");
    expect("$delayed/1800000000123/t", ABSOLUTE, 1800000000123, "");
}

Test(typos, an_unknown_due_time_is_not_guessed)
{
    expect("$delayed//t", UNREADABLE, 0, "");
    expect("$delayed/-/t", UNREADABLE, 0, "");
    expect("$delayed/3661d/t", UNREADABLE, 0, "");
    expect("$delayed/9999999999001/t", UNREADABLE, 0, "");
    expect("$delayed/5;id=a", UNREADABLE, 0, "");
    expect("$delayed/soon;id=a/t", UNREADABLE, 0, "a");
    expect("$delayed/5;id=a;cron=@daily/t", UNREADABLE, 0, "a");
}

Test(typos, the_first_valid_name_counts)
{
    expect("$delayed/5;id=;ID=a;id=b/t", RELATIVE, 5000, "a");
    expect("$delayed/id=a/t", UNREADABLE, 0, "a");
}

Test(typos, only_a_group_prefix_may_precede_delayed)
{
    expect("$queue/$delayed/5;id=a/t", RELATIVE, 5000, "a");
    expect("$share/g/$delayed/5;id=a/t", RELATIVE, 5000, "a");
    expect("$share/$delayed/5;id=a/t", RELATIVE, 0, "");
    expect("a/$delayed/5;id=a/t", RELATIVE, 0, "");
    expect("$queue", RELATIVE, 0, "");
}
