#include "plugins/rewrite/rules.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct rules *rules;
static char error[256];

static void setup(void)
{
    rules = rules_create();
}

static void teardown(void)
{
    rules_destroy(rules);
}

TestSuite(rewrite, .init = setup, .fini = teardown, .timeout = 60);

static void add(const char *line)
{
    cr_assert_eq(rules_add(rules, line, error, sizeof error), 0, "%s", error);
}

/* What becomes of it: static; "(wrong)". */
static const char *made_by(enum rules_action action, const char *topic,
                           const char *client_id)
{
    static char text[256];
    struct buf out = {0};
    const struct rules_names names = {.client_id = bytes_str(client_id),
                                      .username = bytes_str("u")};
    switch (rules_apply(rules, action, bytes_str(topic), &names, &out)) {
    case RULES_SAME:
        (void)snprintf(text, sizeof text, "%s", topic);
        break;
    case RULES_WRONG:
        (void)snprintf(text, sizeof text, "(wrong)");
        break;
    case RULES_NEW:
        (void)snprintf(text, sizeof text, "%.*s", (int)out.len,
                       (const char *)out.data);
        break;
    }
    buf_close(&out);
    return text;
}

/* The examples of EMQX's manual. */
Test(rewrite, rules_are_those_of_emqx)
{
    add("all y/+/z/# ^y/(.+)/z/(.+)$ y/z/$2");
    add("all x/# ^x/y/(.+)$ z/y/$1");
    add("all x/y/+ ^x/y/(\\d+)$ z/y/$1");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "y/a/z/b", "c"), "y/z/b");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "y/def", "c"), "y/def");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "x/1/2", "c"), "x/1/2");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "x/y/2", "c"), "z/y/2");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "x/y/z", "c"), "z/y/z");
}

Test(rewrite, a_rule_is_for_its_action)
{
    add("publish a ^a$ b");
    cr_assert_str_eq(made_by(RULES_PUBLISH, "a", "c"), "b");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "a", "c"), "a");
}

Test(rewrite, a_clients_name_is_one_level)
{
    add("all in/# ^in/(.*)$ %u/%c/$1");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "in/#", "c"), "u/c/#");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "in/a", "+"), "(wrong)");
    cr_assert_str_eq(made_by(RULES_PUBLISH, "in/a", "c/d"), "(wrong)");
    cr_assert_str_eq(made_by(RULES_PUBLISH, "in/a", ""), "(wrong)");
    add("all to/# ^to/(.*)$ %c/$1");
    cr_assert_str_eq(made_by(RULES_SUBSCRIBE, "to/#", "$SYS"), "(wrong)");
}

Test(rewrite, a_pattern_cannot_take_for_ever)
{
    add("all # ^(a+)+$ x");
    cr_assert_str_eq(made_by(RULES_PUBLISH,
                             "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab",
                             "c"),
                     "(wrong)");
}

Test(rewrite, wrong_rules_are_refused)
{
    static const char *const wrong[] = {"",
                                        "all a ^a$",
                                        "read a ^a$ b",
                                        "all a ^(a$ b",
                                        "all a ^a$ $1",
                                        "all a ^a$ b c",
                                        "all a ^(a)$ b/$2"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_assert_eq(rules_add(rules, wrong[i], error, sizeof error), -1, "%s",
                     wrong[i]);
    }
}
