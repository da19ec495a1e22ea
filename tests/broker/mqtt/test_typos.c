#include "broker/mqtt/typos.h"
#include "broker/mqtt/unforwarded.h"

#include <criterion/criterion.h>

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
    cr_assert_not(typo_resembles_delayed(bytes_str("a/5;id=a")));
    cr_assert_not(typo_resembles_delayed(bytes_str("a/;id=a/t")));
    cr_assert_not(typo_resembles_delayed(bytes_str("a//t;")));
}

Test(typos, an_unforwarded_message_needs_its_whole_prefix_and_a_topic)
{
    cr_assert(unforwarded_is(bytes_str(UNFORWARDED_IN "a"), UNFORWARDED_IN));
    cr_assert_not(unforwarded_is(bytes_str(UNFORWARDED_IN), UNFORWARDED_IN));
    cr_assert_not(
        unforwarded_is(bytes_str(UNFORWARDED_OUT "a"), UNFORWARDED_IN));
}

static bool splits_name(const char *topic)
{
    struct topic_publish parsed;
    cr_assert_eq(topic_publish_parse(&parsed, bytes_str(topic)), 0);
    return typo_splits_name(&parsed);
}

Test(typos, a_slash_in_a_name_moves_once_into_the_target)
{
    cr_assert(splits_name("$delayed/9;id=INV/2026/001;once/close"));
    cr_assert(splits_name("$delayed/9;id=INV/001;once;every=9/close"));
    cr_assert_not(splits_name("$delayed/9;id=INV-001;once/close"));
    cr_assert_not(splits_name("$delayed/9/a;once/close"));
}
