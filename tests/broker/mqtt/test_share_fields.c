#include "broker/mqtt/share_fields.h"

#include "broker/mqtt/levels.h"

#include <criterion/criterion.h>
#include <string.h>

static struct share_field field_of(const struct share_policy *p,
                                   const char *keyword)
{
    struct share_field field = {0};
    size_t matches = 0;
    struct share_field next;
    for (size_t i = 0; share_field_at(p, i, &next); i++) {
        if (strcmp(next.keyword, keyword) == 0) {
            field = next;
            matches++;
        }
    }
    cr_assert_eq(matches, 1, "%s", keyword);
    return field;
}

Test(share_fields, each_type_of_keyword_is_read_back)
{
    struct share_policy p = {.level = DURABLE_POLICY_LEVEL};
    char error[1024] = "";
    struct bytes words = bytes_str("dead_letter=a/b durable=true grace_s=7 "
                                   "max_bytes=5000000000 strategy=random");
    cr_assert_eq(share_policy_apply(&p, words, error), 0, "%s", error);
    cr_assert(bytes_equal_str(field_of(&p, "dead_letter").string, "a/b"));
    cr_assert(bytes_equal_str(field_of(&p, "strategy").string, "random"));
    cr_assert_eq(field_of(&p, "durable").type, SHARE_FIELD_BOOL);
    cr_assert_eq(field_of(&p, "durable").number, 1);
    cr_assert_eq(field_of(&p, "grace_s").type, SHARE_FIELD_NUMBER);
    cr_assert_eq(field_of(&p, "grace_s").number, 7);
    cr_assert_eq(field_of(&p, "max_bytes").number, 5000000000);
}

Test(share_fields, only_names_and_topics_are_strings)
{
    cr_assert(share_field_is_string(bytes_str("tenant")));
    cr_assert(share_field_is_string(bytes_str("dead_letter")));
    cr_assert_not(share_field_is_string(bytes_str("grace_s")));
    cr_assert_not(share_field_is_string(bytes_str("unknown")));
}
