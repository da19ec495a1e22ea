#include "tests/admin/import/access_fixture.h"

#include "base/rand.h"

#include <stdio.h>

static struct report report;
static json_t *out;

static void clean_up(void)
{
    json_decref(out);
    report_close(&report);
}

TestSuite(emqx_acl, .fini = clean_up);

static bool convert(const char *text)
{
    clean_up();
    report_init(&report);
    out = access_from_emqx_acl(bytes_str(text), &report);
    cr_assert_eq(out != NULL, report_ok(&report));
    return out != NULL;
}

static void rejected(const char *text, const char *message)
{
    cr_assert_not(convert(text), "%s", text);
    cr_assert_not_null(strstr(report.error, message), "%s", report.error);
}

Test(emqx_acl, conditions_and_order_are_kept)
{
    cr_assert(
        convert("%% comment with {braces}.\n"
                "{allow, {ipaddr, \"10.0.0.0/8\"}, all, [\"#\"]}. % more\n"
                "{deny, all, subscribe, [{eq, \"#\"}, \"secret/#\"]}.\n"
                "{allow, {clientid, {re, \"^meter-\\\\d+$\"}}, publish,\n"
                "  [\"m/${clientid}\"]}.\n"
                "{allow, {user, <<\"ann\">>}, pubsub, [\"#\"]}.\n"
                "{deny, all}."));
    cr_assert(MAY(out, SUBSCRIBE, "secret/1", .address = "10.1.2.3"));
    cr_assert_not(MAY(out, SUBSCRIBE, "secret/1", .username = "ann"));
    cr_assert_not(MAY(out, SUBSCRIBE, "#", .username = "ann"));
    cr_assert(MAY(out, SUBSCRIBE, "a/#", .username = "ann"));
    cr_assert(MAY(out, PUBLISH, "m/meter-7", .client_id = "meter-7"));
    cr_assert_not(MAY(out, PUBLISH, "m/meter-x", .client_id = "meter-x"));
    cr_assert_eq(
        json_array_size(report.skipped) + json_array_size(report.notes), 0);
}

Test(emqx_acl, and_or_and_flags)
{
    cr_assert(convert(
        "{allow, {'and', [{ipaddrs, [\"::1\", \"10.0.0.1\"]},"
        " {'or', [{username, \"a\"}, {client, \"c\"}]}]},"
        " {publish, [{qos, 0}, {qos, 1}, {retain, false}]}, [\"t\"]}."));
    cr_assert(
        MAY(out, PUBLISH, "t", .address = "::1", .username = "a", .qos = 1));
    cr_assert(MAY(out, PUBLISH, "t", .address = "10.0.0.1", .client_id = "c"));
    cr_assert_not(
        MAY(out, PUBLISH, "t", .address = "10.0.0.2", .username = "a"));
    cr_assert_not(MAY(out, PUBLISH, "t", .address = "::1", .username = "b"));
    cr_assert_not(
        MAY(out, PUBLISH, "t", .address = "::1", .username = "a", .qos = 2));
    cr_assert_not(MAY(out, PUBLISH, "t", .address = "::1", .username = "a",
                      .retain = true));
    cr_assert(mentions(report.notes, "no_match"));
}

Test(emqx_acl,
     an_unsupported_allow_is_skipped_and_an_unsupported_deny_is_an_error)
{
    static const char *const tails[] = {
        "{zone, \"z\"}, all, [\"t\"]}.",
        "all, all, [\"${cn}/#\"]}.",
        "all, all, [\"a/#/b\"]}.",
        "all, {publish, [{qos, 3}]}, [\"t\"]}.",
        "{username, {re, \"(\"}}, all, [\"t\"]}.",
        "{ipaddr, \"localhost\"}, all, [\"t\"]}.",
        "{'and', [{user, \"a\"}, {user, \"b\"}]}, all, [\"t\"]}."};
    char text[128];
    for (size_t i = 0; i < sizeof tails / sizeof *tails; i++) {
        (void)snprintf(text, sizeof text, "\n{allow, %s", tails[i]);
        cr_assert(convert(text), "%s", report.error);
        cr_assert(mentions(report.skipped, "line 2"), "%s", text);
        cr_assert_eq(json_array_size(json_object_get(out, "all")), 0);
        (void)snprintf(text, sizeof text, "\n{deny, %s", tails[i]);
        rejected(text, "line 2");
    }
}

Test(emqx_acl, rules_after_a_catch_all_grant_nothing)
{
    cr_assert(convert("{deny, all}.\n{allow, all, all, [\"$x/#\"]}."));
    cr_assert_not(MAY(out, PUBLISH, "$x/1"));
    cr_assert(mentions(report.skipped, "never applies"));
}

Test(emqx_acl, syntax_errors_name_the_line)
{
    rejected("% nothing\n", "no rules");
    rejected("{allow, all}\n{deny, all}.", "line 1: a rule must end with '.'");
    rejected("\n\n{allow, all, all, [\"a]}.\n",
             "line 3: the closing \" is missing");
    rejected("{Allow, all}.", "before 'Allow");
    rejected("{allow, all, all, [\"a\" \"\\0\"]}.", "escape");
    rejected("{allow, all, all, [\"\xe9\"]}.", "UTF-8");
    rejected("{permit, all}.", "expected {allow|deny");
    rejected("{allow, all", "the file ends");
    rejected("[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[", "nested");
}

#define RULES  150
#define NAMES  30
#define TOPICS 3

/* Of users or clients, whichever `key` names; name NAMES stands for all. */
static void check_long_file(uint64_t seed, const char *key)
{
    struct {
        bool allow;
        uint64_t name, topic;
    } rules[RULES];
    struct buf text = {0};
    struct rand rand;
    char name[16];
    char topic[16];
    rand_seed(&rand, seed);
    for (size_t i = 0; i < RULES; i++) {
        rules[i].allow = rand_below(&rand, 2) == 0;
        rules[i].name = rand_below(&rand, NAMES + 1);
        rules[i].topic = rand_below(&rand, TOPICS);
        (void)snprintf(name, sizeof name, "\"n%u\"", (unsigned)rules[i].name);
        buf_printf(&text, "{%s, {%s, %s}, publish, [\"t%u\"]}.\n",
                   rules[i].allow ? "allow" : "deny", key,
                   rules[i].name == NAMES ? "all" : name,
                   (unsigned)rules[i].topic);
    }
    buf_add_u8(&text, 0);
    cr_assert(convert((const char *)text.data), "%s", report.error);
    for (unsigned n = 0; n < NAMES * TOPICS; n++) {
        size_t i = 0;
        while (i < RULES &&
               (rules[i].topic != n % TOPICS ||
                (rules[i].name != NAMES && rules[i].name != n / TOPICS))) {
            i++;
        }
        (void)snprintf(name, sizeof name, "n%u", n / TOPICS);
        (void)snprintf(topic, sizeof topic, "t%u", n % TOPICS);
        cr_assert_eq(
            MAY(out, PUBLISH, topic, .username = name, .client_id = name),
            i < RULES && rules[i].allow, "seed %u", (unsigned)seed);
    }
    buf_close(&text);
}

Test(emqx_acl, a_long_file_is_split_without_changing_the_first_match)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        check_long_file(seed, seed % 2 == 0 ? "username" : "clientid");
    }
}

Test(emqx_acl, too_many_general_rules_are_an_error)
{
    struct buf text = {0};
    for (int i = 0; i < 101; i++) {
        buf_printf(&text, "{allow, all, all, [\"t%d\"]}.", i);
    }
    buf_add_u8(&text, 0);
    rejected((const char *)text.data, "more than 100 rules");
    buf_close(&text);
}
