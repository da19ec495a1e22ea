#include "plugins/acl/rules.h"

#include "base/clock.h"
#include "base/mem.h"
#include "tests/plugins/text_file.h"

TestSuite(rules, .timeout = 60);

static char error[256];

static struct rules *make(const char *text)
{
    struct lines lines;
    struct rules *r = NULL;
    error[0] = '\0';
    lines_of(&lines, bytes_str(text), "acl");
    (void)rules_create(&r, &lines, error, sizeof error);
    lines_close(&lines);
    return r;
}

/* `who` is "user:clientid", ":clientid" for an anonymous client. */
static bool may(const struct rules *r, const char *who, char access,
                const char *topic)
{
    const char *colon = strchr(who, ':');
    cr_assert_not_null(colon);
    return rules_allow(
        r, bytes_str(colon + 1), bytes_of(who, (size_t)(colon - who)),
        access == 'r' ? RULES_READ : RULES_WRITE, bytes_str(topic));
}

struct row {
    const char *file, *who;
    char access;
    const char *topic;
    bool allowed;
};

/* What Mosquitto 2.0 decides. */
static const struct row rows[] = {
    /* an empty file allows nothing (CVE-2018-12550) */
    {"", ":c", 'r', "a", false},
    {"", "u:c", 'w', "a", false},
    {"# comment\n\n   \n", ":c", 'r', "a", false},
    /* access words */
    {"topic read a", ":c", 'r', "a", true},
    {"topic read a", ":c", 'w', "a", false},
    {"topic write a", ":c", 'r', "a", false},
    {"topic write a", ":c", 'w', "a", true},
    {"topic readwrite a", ":c", 'r', "a", true},
    {"topic readwrite a", ":c", 'w', "a", true},
    {"topic a", ":c", 'r', "a", true},
    {"topic a", ":c", 'w', "a", true},
    {"topic deny a", ":c", 'r', "a", false},
    {"topic read", ":c", 'w', "read", true},
    {"topic read a\ntopic write a", ":c", 'w', "a", true},
    /* blanks and line ends */
    {"topic read a b", ":c", 'r', "a b", true},
    {"topic read a b", ":c", 'r', "a", false},
    {"topic   read   a   b", ":c", 'r', "a   b", true},
    {"topic read a  \r\n", ":c", 'r', "a", true},
    {"  topic read a", ":c", 'r', "a", true},
    {"topic read a#\n#", ":c", 'r', "a", false}, /* refused as a whole */
    /* wildcards */
    {"topic read #", ":c", 'r', "a/b/c", true},
    {"topic read a/#", ":c", 'r', "a", true},
    {"topic read a/#", ":c", 'r', "a/b/c", true},
    {"topic read a/#", ":c", 'r', "ab", false},
    {"topic read a/+", ":c", 'r', "a/b", true},
    {"topic read a/+", ":c", 'r', "a/", true},
    {"topic read a/+", ":c", 'r', "a", false},
    {"topic read a/+", ":c", 'r', "a/b/c", false},
    {"topic read +/b", ":c", 'r', "a/b", true},
    {"topic read +/+/#", ":c", 'r', "a", false},
    {"topic read +/+/#", ":c", 'r', "a/b", true},
    {"topic read +", ":c", 'r', "/a", false},
    {"topic read /a", ":c", 'r', "/a", true},
    {"topic read a//b", ":c", 'r', "a//b", true},
    {"topic read a/b", ":c", 'r', "a/b/", false},
    {"topic read a/b", ":c", 'r', "A/b", false},
    /* '$' is matched by '$' alone [MQTT-4.7.2-1] */
    {"topic read #", ":c", 'r', "$SYS/broker", false},
    {"topic read +/broker", ":c", 'r', "$SYS/broker", false},
    {"topic read $SYS/#", ":c", 'r', "$SYS/broker", true},
    {"topic read $SYS/#", ":c", 'r', "$SYS", true},
    {"topic read $SYS/#", ":c", 'r', "a", false},
    {"topic read a/#", ":c", 'r', "a/$SYS", true},
    {"topic read a/+", ":c", 'r', "a/$SYS", true},
    /* whom a line is for */
    {"topic read a", "u:c", 'r', "a", false},
    {"user u\ntopic read a", "u:c", 'r', "a", true},
    {"user u\ntopic read a", ":c", 'r', "a", false},
    {"user u\ntopic read a", "v:c", 'r', "a", false},
    {"user u\ntopic read a\nuser v\ntopic read b", "u:c", 'r', "b", false},
    {"user u\ntopic read a\nuser v\nuser u\ntopic read b", "u:c", 'r', "b",
     true},
    {"user u v\ntopic read a", "u v:c", 'r', "a", true},
    {"user u\npattern read x\ntopic read a", "u:c", 'r', "a", true},
    {"topic read %c", ":c", 'r', "c", false},
    {"topic read %c", ":c", 'r', "%c", true},
    /* denials come first, wherever they stand */
    {"topic read a/#\ntopic deny a/b", ":c", 'r', "a/b", false},
    {"topic deny a/b\ntopic read a/#", ":c", 'r', "a/c", true},
    {"topic deny a/+/c\ntopic readwrite a/#", ":c", 'w', "a/x/c", false},
    {"topic deny #\ntopic read a", ":c", 'r', "a", false},
    {"topic deny #\ntopic read $SYS/a", ":c", 'r', "$SYS/a", true},
    {"topic read a\nuser u\ntopic deny a", ":c", 'r', "a", true},
    {"user u\ntopic deny a\npattern read a", "u:c", 'r', "a", false},
    /* … but a user's own line stands before the patterns */
    {"user u\ntopic read a\npattern deny a", "u:c", 'r', "a", true},
    {"user u\ntopic read a\npattern deny a", "v:c", 'r', "a", false},
    {"pattern deny a/%c\npattern read a/+", ":c", 'r', "a/c", false},
    {"pattern deny a/%c\npattern read a/+", ":c", 'r', "a/d", true},
    /* patterns */
    {"pattern read a/%c", ":c", 'r', "a/c", true},
    {"pattern read a/%c", ":c", 'r', "a/d", false},
    {"pattern read a/%c", "u:c", 'r', "a/c", true},
    {"pattern read a/%u", "u:c", 'r', "a/u", true},
    {"pattern read a/%u", "u:c", 'r', "a/c", false},
    {"pattern read a/%u", ":c", 'r', "a/", false},
    {"pattern read a/%u", ":c", 'r', "a/%u", false},
    {"pattern write %u/%c/#", "u:c", 'w', "u/c/x/y", true},
    {"pattern write %u/%c/#", "u:c", 'w', "c/u/x", false},
    {"pattern read a", "u:c", 'r', "a", true},
    {"pattern read x%c", ":c", 'r', "xc", true},
    {"pattern read %u-%c/+", "u:c", 'r', "u-c/1", true},
    {"pattern read %u-%c/+", "u:c", 'r', "u-d/1", false},
    {"pattern read 100%", ":c", 'r', "100%", true},
    {"pattern read %d", ":c", 'r', "%d", true},
    {"pattern $SYS/broker/connection/%c/state", ":c", 'w',
     "$SYS/broker/connection/c/state", true},
    /* names that would open others' topics (CVE-2017-7650) */
    {"pattern read a/%c/#", ":+", 'r', "a/b/c", false},
    {"pattern read a/%c/#", ":#", 'r', "a/b", false},
    {"pattern read a/%u/#", "+:c", 'r', "a/b/c", false},
    {"pattern read a/%u/#", "x#:c", 'r', "a/x#", false},
    {"pattern read common", ":+", 'r', "common", false},
    {"topic read common\npattern read a/%c", ":+", 'r', "common", true},
    {"user +\ntopic read mine\npattern read a/%c", "+:c", 'r', "mine", true},
    {"topic read #", ":+", 'r', "a", true},
    {"pattern read %c/#", ":%u", 'r', "u/a", false},
    {"pattern read %c/#", "u:%u", 'r', "u/a", false},
    {"pattern read %c/#", ":$SYS", 'r', "$SYS/a", false},
    /* stricter than Mosquitto: a name with '/' is no level */
    {"pattern read a/%c/#", ":b/c", 'r', "a/b/c/d", false},
    {"pattern read a/%c/#\npattern read common", ":b/c", 'r', "common", true},
    {"pattern deny a/%c\npattern read a/#", ":b/c", 'r', "a/b/c", false},
    {"pattern deny a/%u\npattern read a/#", "x/y:c", 'r', "a/z", false},
    {"pattern read a/%c", ":.*", 'r', "a/b", false},
    {"topic read a", ":c", 'r', "", false},
};

Test(rules, decisions_are_mosquittos)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct rules *r = make(rows[i].file);
        bool allowed =
            r != NULL && may(r, rows[i].who, rows[i].access, rows[i].topic);
        cr_expect_eq(allowed, rows[i].allowed, "row %zu: %s %c %s with:\n%s", i,
                     rows[i].who, rows[i].access, rows[i].topic, rows[i].file);
        rules_destroy(r);
    }
}

Test(rules, a_wrong_line_is_named_and_nothing_of_the_file_is_taken)
{
    static const struct {
        const char *file, *error;
    } wrong[] = {
        {"topic", "acl:1: \"topic\" needs a topic filter"},
        {"topic read a\npattern \n", "acl:2: \"pattern\" needs a topic filter"},
        {"topic read a\n\n# x\ntopic foo bar",
         "acl:4: unknown access type \"foo\"; use read, write, readwrite or "
         "deny"},
        {"topic raed # # all", "acl:1: unknown access type \"raed\"; use read, "
                               "write, readwrite or deny"},
        {"topic read # no filter", "acl:1: the topic filter has a wildcard "
                                   "that is not alone in its level"},
        {"topic deny a/ #", "acl:1: the topic filter has a wildcard that is "
                            "not alone in its level"},
        {"user", "acl:1: \"user\" needs a user name"},
        {"topics read a", "acl:1: unknown keyword \"topics\"; a line starts "
                          "with topic, user or pattern"},
        {"topic read a#",
         "acl:1: the topic filter has a wildcard that is not alone in its "
         "level"},
        {"topic read a/b+",
         "acl:1: the topic filter has a wildcard that is not alone in its "
         "level"},
        {"topic read a/#/b",
         "acl:1: the topic filter has a # that is not its last level"},
        {"\x1b[2J", "acl:1: unknown keyword \"\\x1b[2J\"; a line starts with "
                    "topic, user or pattern"},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_expect_null(make(wrong[i].file), "%s", wrong[i].file);
        cr_expect_str_eq(error, wrong[i].error);
    }
}

static bool may_write(const struct rules *r, const char *user,
                      const char *topic)
{
    return rules_allow(r, bytes_str("c"), bytes_str(user), RULES_WRITE,
                       bytes_str(topic));
}

Test(rules, a_file_from_a_windows_editor_with_comments_is_understood)
{
    struct rules *r = make("\xEF\xBB\xBF"
                           "User alice # owner\r\n"
                           "Topic READWRITE # # everything\r\n"
                           "topic deny secret/#\t#not this\r"
                           "user Sensor #1\r\n"
                           "topic data/+ # readings\r\n");
    cr_assert_not_null(r, "%s", error);
    cr_assert(may_write(r, "alice", "a"));
    cr_assert_not(may_write(r, "alice", "secret/a"));
    cr_assert(may_write(r, "Sensor #1", "data/1"));
    cr_assert_not(may_write(r, "Sensor #1", "a"));
    cr_assert_not(may_write(r, "Sensor", "data/1"));
    rules_destroy(r);
}

Test(rules, a_filter_of_more_than_200_levels_is_refused)
{
    char line[16 + 2 * RULES_LEVELS_MAX + 2] = "topic read ";
    size_t len = strlen(line);
    for (size_t i = 0; i < RULES_LEVELS_MAX - 1; i++) {
        line[len++] = '+';
        line[len++] = '/';
    }
    line[len] = 'a';
    line[len + 1] = '\0';
    struct rules *r = make(line);
    cr_assert_not_null(r, "%s", error);
    rules_destroy(r);
    line[len++] = '/';
    line[len++] = 'a';
    line[len] = '\0';
    cr_assert_null(make(line));
    cr_assert_str_eq(error, "acl:1: the topic filter has more than 200 levels");
}

Test(rules, a_null_character_in_a_filter_is_refused)
{
    static const char text[] = "topic read a\0b";
    struct lines lines;
    struct rules *r = NULL;
    lines_of(&lines, bytes_of(text, sizeof text - 1), "acl");
    cr_assert_neq(rules_create(&r, &lines, error, sizeof error), 0);
    cr_assert_str_eq(error,
                     "acl:1: the topic filter contains a null character");
    lines_close(&lines);
}

/* B05, B07: deep topics, and as many filters as can match at once. */
Test(rules, deep_topics_and_many_wildcards_cost_what_the_file_has)
{
    char *topic = mem_alloc(65536);
    memset(topic, '/', 65535);
    topic[65535] = '\0';
    struct buf text = {0};
    for (unsigned i = 0; i < 10; i++) {
        for (unsigned mask = 0; mask < 1024; mask++) {
            buf_add_str(&text, "topic read ");
            for (unsigned level = 0; level < 10; level++) {
                buf_add_str(&text, (mask >> level & 1) != 0 ? "+/" : "a/");
            }
            buf_printf(&text, "%u\n", i);
        }
    }
    buf_add_u8(&text, 0);
    struct rules *r = make((const char *)text.data);
    cr_assert_not_null(r, "%s", error);
    cr_assert_not(may(r, ":c", 'r', topic));
    cr_assert(may(r, ":c", 'r', "a/a/a/a/a/a/a/a/a/a/9"));
    cr_assert_not(may(r, ":c", 'r', "a/a/a/a/a/a/a/a/a/a/a"));
    rules_destroy(r);
    buf_close(&text);
    mem_free(topic);
}

Test(rules, a_decision_among_a_thousand_lines_is_a_matter_of_microseconds)
{
    struct buf text = {0};
    buf_add_str(&text, "user u\n");
    for (unsigned i = 0; i < 400; i++) {
        buf_printf(&text, "topic read site/%u/state\n", i);
        buf_printf(&text, "topic write site/%u/cmd/#\n", i);
    }
    for (unsigned i = 0; i < 200; i++) {
        buf_printf(&text, "topic deny site/+/secret/%u\n", i);
    }
    buf_add_str(&text, "pattern readwrite dev/%c/#\n");
    buf_add_u8(&text, 0);
    struct rules *r = make((const char *)text.data);
    cr_assert_not_null(r, "%s", error);
    unsigned allowed = 0;
    uint64_t before = clock_mono_ns();
    for (unsigned i = 0; i < 100000; i++) {
        allowed += may(r, "u:c", 'w', "site/399/cmd/on/now") ? 1 : 0;
        allowed += may(r, "u:c", 'w', "dev/c/x") ? 1 : 0;
        allowed += may(r, "u:c", 'r', "site/7/secret/7") ? 1 : 0;
    }
    uint64_t each = (clock_mono_ns() - before) / 300000;
    cr_assert_eq(allowed, 200000);
    cr_log_info("%llu ns a decision", (unsigned long long)each);
    /* Far from what a line by line search takes, also on a slow machine and
     * with sanitizers. */
    cr_assert_lt(each, 20000);
    rules_destroy(r);
    buf_close(&text);
}

/* ---- shared subscriptions */

Test(rules, a_filter_is_readable_if_one_of_its_topics_is)
{
    static const struct {
        const char *file, *filter;
        bool readable;
    } cases[] = {
        {"user u\ntopic write #", "a", false},
        {"user u\ntopic read a/b", "a/+", true},
        {"user u\ntopic read a/b", "#", true},
        {"user u\ntopic read a/b", "a/+/c", false},
        {"user u\ntopic read a", "a/#", true},
        {"user u\ntopic read a/#", "a", true},
        {"user u\ntopic read a/+/c", "+/b/#", true},
        {"user u\ntopic read a//", "a/+/+", true},
        {"user u\ntopic read #", "$SYS/#", false},
        {"user u\ntopic read #", "#", true},
        {"user u\ntopic read #\ntopic deny a/#", "a/+", false},
        {"user u\ntopic read #\ntopic deny a/b", "a/+", true},
        {"user u\ntopic read #\ntopic deny a\ntopic deny a/+", "a/#", true},
        {"user u\ntopic read #\ntopic deny a\ntopic deny a/+/#", "a/#", false},
        {"user u\ntopic read a/b\ntopic deny +/b", "a/#", false},
        {"user u\ntopic read a\npattern deny a", "a", true},
        {"user other\ntopic read #", "a", false},
        {"pattern read d/%u/%c/#", "d/+/c/x", true},
        {"pattern read d/%u/#", "d/other/#", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rules *r = make(cases[i].file);
        cr_expect_eq(rules_allow_some(r, bytes_str("c"), bytes_str("u"),
                                      bytes_str(cases[i].filter)),
                     cases[i].readable, "case %zu", i);
        rules_destroy(r);
    }
}

Test(rules, a_line_with_a_prefix_denies_or_names_a_group)
{
    static const struct {
        const char *file;
        bool denies, names;
    } cases[] = {
        {"user u\ntopic deny #", false, false},
        {"user u\ntopic deny $queue/#", true, false},
        {"user u\ntopic deny $share/$queue/u/+", true, false},
        {"user u\ntopic read $queue/#", false, false},
        {"user u\ntopic write $queue/u/a", false, false},
        {"user u\ntopic read $queue/u/a\npattern deny $queue/#", false, true},
        {"user u\ntopic read $queue/u/a\ntopic deny $queue/#", true, false},
        {"pattern read $queue/%u/#", false, true},
    };
    const struct bytes group = bytes_str("$queue/u/a");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rules *r = make(cases[i].file);
        cr_expect_eq(rules_deny(r, bytes_str("c"), bytes_str("u"), group),
                     cases[i].denies, "case %zu", i);
        cr_expect_eq(rules_name_group(r, bytes_str("c"), bytes_str("u"), group),
                     cases[i].names, "case %zu", i);
        rules_destroy(r);
    }
}
