#include "admin/avocetctl/logins.h"

#include "base/mem.h"

#include <criterion/criterion.h>
#include <string.h>

#define RULES "/authorization/sources/built_in_database/rules/"

static void expect_path(const char *who, bool many, const char *want)
{
    char *path = rules_path(who, many);
    if (want == NULL) {
        cr_assert_null(path, "%s", who);
    } else {
        cr_assert_str_eq(path, want);
    }
    mem_free(path);
}

Test(avocetctl_logins, rules_are_of_somebody_or_all)
{
    expect_path("all", false, RULES "all");
    expect_path("username=a/b=c", false, RULES "users/a%2Fb%3Dc");
    expect_path("clientid=x", false, RULES "clients/x");
    expect_path("users", true, RULES "users");
    expect_path("users", false, NULL);
    expect_path("username=", true, NULL);
    expect_path("ann", true, NULL);
}

Test(avocetctl_logins, a_rule_is_three_words_the_last_with_blanks)
{
    char *words[] = {(char[]){"allow publish home/#"},
                     (char[]){"deny all eq a b"}};
    json_t *want =
        json_pack("{s:[{s:s,s:s,s:s},{s:s,s:s,s:s}]}", "rules", "permission",
                  "allow", "action", "publish", "topic", "home/#", "permission",
                  "deny", "action", "all", "topic", "eq a b");
    json_t *body = rules_body(words, 2);
    cr_assert(json_equal(body, want));
    json_decref(body);
    json_decref(want);
    words[1] = (char[]){"allow publish"};
    cr_assert_null(rules_body(words, 2));
}

Test(avocetctl_logins, conditions_follow_the_topic)
{
    char *words[] = {
        (char[]){"allow  all a b/# qos=0,2  retain=false ipaddr=10.0.0.0/8"}};
    json_t *want =
        json_pack("{s:[{s:s,s:s,s:s,s:[i,i],s:b,s:s}]}", "rules", "permission",
                  "allow", "action", "all", "topic", "a b/#", "qos", 0, 2,
                  "retain", false, "ipaddr", "10.0.0.0/8");
    json_t *body = rules_body(words, 1);
    cr_assert(json_equal(body, want));
    json_decref(body);
    json_decref(want);
    words[0] = (char[]){"deny all a ip=10.0.0.1"};
    cr_assert_null(rules_body(words, 1));
}
