#include "broker/mqtt/packet.h"
#include "broker/mqtt/topic.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static bool utf8(const char *s, size_t len)
{
    return utf8_valid(bytes_of(s, len));
}

/* The reference: decodes each sequence by arithmetic. */
static bool utf8_naive(const uint8_t *p, size_t len)
{
    for (size_t i = 0; i < len;) {
        uint32_t c = p[i];
        size_t more = c < 0x80 ? 0 : c >= 0xF0 ? 3 : c >= 0xE0 ? 2 : 1;
        if (c >= 0xF8 || (c >= 0x80 && c < 0xC0) || len - i <= more) {
            return false;
        }
        c = more == 0 ? c : c & (0x3Fu >> more);
        for (size_t k = 1; k <= more; k++) {
            if ((p[i + k] & 0xC0) != 0x80) {
                return false;
            }
            c = c << 6 | (p[i + k] & 0x3Fu);
        }
        static const uint32_t least[] = {1, 0x80, 0x800, 0x10000};
        if (c < least[more] || c > 0x10FFFF || (c >= 0xD800 && c < 0xE000)) {
            return false;
        }
        i += more + 1;
    }
    return true;
}

/* [MQTT-1.5.4-1] [MQTT-1.5.4-2] */
Test(topic, utf_8_agrees_with_the_definition)
{
    uint8_t s[4] = {0};
    for (uint32_t i = 0; i < 0x10000; i++) {
        s[0] = (uint8_t)(i >> 8);
        s[1] = (uint8_t)i;
        cr_assert_eq(utf8_valid(bytes_of(s, 2)), utf8_naive(s, 2), "%x", i);
    }
    static const uint8_t tails[] = {0x00, 0x41, 0x7F, 0x80, 0x8F, 0x90,
                                    0x9F, 0xA0, 0xBF, 0xC0, 0xFF};
    for (uint32_t i = 0; i < 256 * 11 * 11 * 11; i++) {
        s[0] = (uint8_t)(i / (11 * 11 * 11));
        s[1] = tails[i / 121 % 11];
        s[2] = tails[i / 11 % 11];
        s[3] = tails[i % 11];
        for (size_t len = 3; len <= 4; len++) {
            cr_assert_eq(utf8_valid(bytes_of(s, len)), utf8_naive(s, len));
        }
    }
}

Test(topic, a_bad_byte_is_found_at_any_place)
{
    char s[48];
    for (size_t len = 1; len < sizeof s; len++) {
        memset(s, 'x', sizeof s);
        cr_assert(utf8(s, len));
        for (size_t at = 0; at < len; at++) {
            s[at] = '\0';
            cr_assert_not(utf8(s, len));
            s[at] = (char)0xFF;
            cr_assert_not(utf8(s, len));
            s[at] = '\x7f';
            cr_assert(utf8(s, len));
            s[at] = 'x';
        }
    }
}

/* [MQTT-1.5.4-3] */
Test(topic, a_byte_order_mark_is_a_character)
{
    cr_assert(utf8("\xEF\xBB\xBF", 3));
    cr_assert(utf8("", 0));
}

static bool name(const char *s)
{
    return topic_name_valid(bytes_str(s));
}

/* [MQTT-3.3.2-2] [MQTT-4.7.3-1] */
Test(topic, names_have_a_character_and_no_wildcard)
{
    cr_assert(name("a") && name("/") && name("a//b") && name(" ") &&
              name("$x"));
    cr_assert_not(name("") || name("+") || name("#") || name("a/+") ||
                  name("a+b") || name("a/#"));
}

Test(topic, names_and_filters_have_a_limit_of_levels)
{
    char s[PACKET_TOPIC_LEVELS_MAX + 1];
    memset(s, '/', sizeof s);
    struct bytes most = bytes_of(s, PACKET_TOPIC_LEVELS_MAX - 1);
    struct bytes more = bytes_of(s, PACKET_TOPIC_LEVELS_MAX);
    cr_assert(topic_name_valid(most) && topic_filter_valid(most));
    cr_assert_eq(topic_name_check(most), 0);
    cr_assert_not(topic_name_valid(more) || topic_filter_valid(more));
    cr_assert_eq(topic_name_check(more), -REASON_TOPIC_NAME_INVALID);
}

/* [MQTT-4.7.3-3] */
Test(topic, names_and_filters_have_65535_bytes_at_most)
{
    char *s = calloc(65536, 1);
    cr_assert_not_null(s);
    memset(s, 'x', 65536);
    cr_assert(topic_name_valid(bytes_of(s, 65535)));
    cr_assert(topic_filter_valid(bytes_of(s, 65535)));
    cr_assert_not(topic_name_valid(bytes_of(s, 65536)));
    cr_assert_not(topic_filter_valid(bytes_of(s, 65536)));
    free(s);
}

Test(topic, one_check_does_the_work_of_two)
{
    static const char chars[] = {'a',  '/',        '+',        '#',
                                 '\0', (char)0xC3, (char)0xA9, '$'};
    uint32_t x = 1;
    for (int round = 0; round < 50000; round++) {
        char s[20];
        size_t len = 0;
        for (size_t n = (x = x * 1664525u + 1013904223u) >> 28; len < n;) {
            x = x * 1664525u + 1013904223u;
            s[len++] = x >> 16 & 7 ? 'b' : chars[x >> 24 & 7];
        }
        struct bytes b = bytes_of(s, len);
        int expected = !utf8_valid(b)         ? -REASON_MALFORMED_PACKET
                       : !topic_name_valid(b) ? -REASON_TOPIC_NAME_INVALID
                                              : 0;
        cr_assert_eq(topic_name_check(b), expected);
    }
}

static bool filter(const char *s)
{
    return topic_filter_valid(bytes_str(s));
}

/* [MQTT-4.7.1-1] [MQTT-4.7.1-2] */
Test(topic, wildcards_fill_levels)
{
    cr_assert(filter("#") && filter("+") && filter("/#") && filter("+/+") &&
              filter("a/+/b/#") && filter("/+") && filter("+/"));
    cr_assert_not(filter("") || filter("a#") || filter("#/a") ||
                  filter("a/#/b") || filter("##") || filter("a/b#") ||
                  filter("++") || filter("a+") || filter("+a/b") ||
                  filter("a/+b") || filter("a/b+/c") || filter("#+"));
}

static bool matches(const char *f, const char *t)
{
    return topic_matches(bytes_str(f), bytes_str(t));
}

Test(topic, matching_follows_the_examples_of_the_standard)
{
    cr_assert(matches("sport/tennis/player1/#", "sport/tennis/player1"));
    cr_assert(matches("sport/tennis/player1/#",
                      "sport/tennis/player1/score/wimbledon"));
    cr_assert(matches("sport/#", "sport"));
    cr_assert(matches("sport/tennis/+", "sport/tennis/player1"));
    cr_assert_not(matches("sport/tennis/+", "sport/tennis/player1/ranking"));
    cr_assert_not(matches("sport/+", "sport"));
    cr_assert(matches("sport/+", "sport/"));
    cr_assert(matches("+/+", "/finance"));
    cr_assert(matches("/+", "/finance"));
    cr_assert_not(matches("+", "/finance"));
}

/* [MQTT-4.7.2-1] */
Test(topic, leading_wildcards_do_not_match_dollar_topics)
{
    cr_assert_not(matches("#", "$SYS/x") || matches("+/x", "$SYS/x") ||
                  matches("+/#", "$SYS/x") || matches("+", "$a"));
    cr_assert(matches("$SYS/#", "$SYS/x") && matches("$SYS/+", "$SYS/x"));
    cr_assert(matches("$SYS/#", "$SYS") && matches("#", "a/$SYS"));
    cr_assert(matches("+/$SYS", "a/$SYS"));
}

/* [MQTT-4.7.3-4] */
Test(topic, nothing_is_normalised)
{
    cr_assert(matches("#", "/") && matches("a//b", "a//b") &&
              matches("a/+/b", "a//b") && matches("+/+", "/"));
    cr_assert_not(matches("a/b", "a//b") || matches("a", "A") ||
                  matches("a", "a/") || matches("a/", "a") ||
                  matches("/a", "a") || matches("a/b/#", "a/bc"));
    cr_assert(matches("a/+/", "a/b/"));
    cr_assert_not(matches("a/+/", "a/b"));
    cr_assert(matches("/#", "/") && matches("/#", "/a"));
    cr_assert_not(matches("/#", "a"));
}

static void check_filter(const char *full, const char *group, const char *rest)
{
    struct topic_filter f;
    int rc = topic_filter_parse(&f, bytes_str(full));
    if (rest == NULL) {
        cr_assert_eq(rc, -REASON_TOPIC_FILTER_INVALID, "%s", full);
        return;
    }
    cr_assert_eq(rc, 0, "%s", full);
    cr_assert(bytes_equal_str(f.full, full));
    cr_assert(bytes_equal_str(f.group, group), "%s", full);
    cr_assert(bytes_equal_str(f.filter, rest), "%s", full);
}

/* [MQTT-4.8.2-1] [MQTT-4.8.2-2] */
Test(topic, subscriptions_are_taken_apart)
{
    check_filter("a/b", "", "a/b");
    check_filter("#", "", "#");
    check_filter("$SYS/#", "", "$SYS/#");
    check_filter("$share/g/a/+", "g", "a/+");
    check_filter("$share/g//", "g", "/");
    check_filter("$share/g/#", "g", "#");
    check_filter("$share/g/$SYS/x", "g", "$SYS/x");
    check_filter("$queue/a", "$queue", "a");
    check_filter("$queue//a", "$queue", "/a");
    check_filter("$shared/g/a", "", "$shared/g/a");
    check_filter("$queues", "", "$queues");
    check_filter("a/$share/g/b", "", "a/$share/g/b");
}

Test(topic, broken_subscriptions_are_refused)
{
    static const char *const bad[] = {"",
                                      "a#",
                                      "$share",
                                      "$share/",
                                      "$share//",
                                      "$share//f",
                                      "$share/g",
                                      "$share/g/",
                                      "$share/+/t",
                                      "$share/#/t",
                                      "$share/a+/t",
                                      "$share/g/a#",
                                      "$queue",
                                      "$queue/",
                                      "$queue/#/a",
                                      "$share/g/$share/g/t",
                                      "$share/g/$queue/t",
                                      "$queue/$share/g/t",
                                      "$queue/$queue/t",
                                      "$share/g/$delayed/5/t",
                                      "$queue/$delayed/5/t",
                                      "$share/g/$share"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        check_filter(bad[i], NULL, NULL);
    }
}

Test(topic, a_group_may_be_long)
{
    char *s = malloc(65535);
    cr_assert_not_null(s);
    memset(s, 'g', 65535);
    memcpy(s, "$share/", 7);
    memcpy(s + 65533, "/t", 2);
    struct topic_filter f;
    cr_assert_eq(topic_filter_parse(&f, bytes_of(s, 65535)), 0);
    cr_assert_eq(f.group.len, 65526);
    cr_assert(bytes_equal_str(f.filter, "t"));
    free(s);
}

static enum topic_kind kind(const char *topic)
{
    struct topic_publish p;
    cr_assert_eq(topic_publish_parse(&p, bytes_str(topic)), 0, "%s", topic);
    return p.kind;
}

Test(topic, plain_and_reserved_topics_are_told_apart)
{
    cr_assert_eq(kind("a/b"), TOPIC_PLAIN);
    cr_assert_eq(kind("$x/y"), TOPIC_PLAIN);
    cr_assert_eq(kind("$"), TOPIC_PLAIN);
    cr_assert_eq(kind("$SYSTEM"), TOPIC_PLAIN);
    cr_assert_eq(kind("$sys/x"), TOPIC_PLAIN);
    cr_assert_eq(kind("$delayedx/1/t"), TOPIC_PLAIN);
    cr_assert_eq(kind("a/$SYS"), TOPIC_PLAIN);
    cr_assert_eq(kind("$SYS"), TOPIC_RESERVED);
    cr_assert_eq(kind("$SYS/broker"), TOPIC_RESERVED);
    cr_assert_eq(kind("$share/g/t"), TOPIC_RESERVED);
    cr_assert_eq(kind("$share"), TOPIC_RESERVED);
    cr_assert_eq(kind("$queue/t"), TOPIC_RESERVED);
}

static void check_delay(const char *topic, uint64_t delay, bool absolute,
                        const char *rest)
{
    struct topic_publish p;
    cr_assert_eq(topic_publish_parse(&p, bytes_str(topic)), 0, "%s", topic);
    cr_assert_eq(p.kind, TOPIC_DELAYED);
    cr_assert_eq(p.delay, delay, "%s", topic);
    cr_assert_eq(p.absolute, absolute, "%s", topic);
    cr_assert(bytes_equal_str(p.topic, rest), "%s", topic);
}

Test(topic, delays_are_seconds_milliseconds_or_a_time)
{
    check_delay("$delayed/15/a/b", 15000, false, "a/b");
    check_delay("$delayed/0/t", 0, false, "t");
    check_delay("$delayed/0ms/t", 0, false, "t");
    check_delay("$delayed/1500ms/t", 1500, false, "t");
    check_delay("$delayed/15m/t", 900000, false, "t");
    check_delay("$delayed/1w2d3h4m5s6ms/t", 788645006, false, "t");
    check_delay("$delayed/42949670s/t", 42949670000, false, "t");
    check_delay("$delayed/3660d/t", TOPIC_DELAY_MAX_MS, false, "t");
    check_delay("$delayed/1h;every=1d/t", 3600000, false, "t");
    check_delay("$delayed/007/t", 7000, false, "t");
    check_delay("$delayed/42949669/t", 42949669000, false, "t");
    check_delay("$delayed/42949670/t", 42949670000, true, "t");
    check_delay("$delayed/1743490800/chat/id", 1743490800000, true, "chat/id");
    check_delay("$delayed/9999999999/t", 9999999999000, true, "t");
    check_delay("$delayed/9999999999ms/t", 9999999999, false, "t");
    check_delay("$delayed/10000000000ms/t", 10000000000, false, "t");
    check_delay("$delayed/316224000000ms/t", TOPIC_DELAY_MAX_MS, false, "t");
    check_delay("$delayed/5//t", 5000, false, "/t");
    check_delay("$delayed/5/$x/t", 5000, false, "$x/t");
    check_delay("$delayed/5/$SYSTEM", 5000, false, "$SYSTEM");
}

Test(topic, malformed_delays_are_refused)
{
    static const char *const bad[] = {
        "",
        "$delayed",
        "$delayed/",
        "$delayed//t",
        "$delayed/5",
        "$delayed/5/",
        "$delayed/-5/t",
        "$delayed/+5/t",
        "$delayed/ 5/t",
        "$delayed/5 /t",
        "$delayed/5s1m/t",
        "$delayed/5m1m/t",
        "$delayed/5m30/t",
        "$delayed/5M/t",
        "$delayed/3661d/t",
        "$delayed/9999999999w9999999999d/t",
        "$delayed/5msx/t",
        "$delayed/ms/t",
        "$delayed/5MS/t",
        "$delayed/abc/t",
        "$delayed/0x5/t",
        "$delayed/1.5/t",
        "$delayed/00000000001/t",
        "$delayed/10000000000/t",
        "$delayed/316224000001ms/t",
        "$delayed/1800000000000ms/t",
        "$delayed/30500568905w/t", /* ten hours, modulo 2^64 ms */
        "$delayed/18446744073709551616/t",
        "$delayed/5/a/+",
        "$delayed/5/#",
        "$delayed/5/$delayed/5/t",
        "$delayed/5/$delayed",
        "$delayed/5/$share/g/t",
        "$delayed/5/$queue/t",
        "$delayed/5/$SYS/t",
        "$delayed/5/$SYS",
        "$delayed/5;/t",
        "$delayed/5ms;/t",
        "$delayed/;id=a/t",
        "$delayed/id=a/t",
        "$delayed/5ms5;id=a/t",
        "$delayed/5;id=a",
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct topic_publish p;
        cr_assert_eq(topic_publish_parse(&p, bytes_str(bad[i])),
                     -REASON_TOPIC_NAME_INVALID, "%s", bad[i]);
        cr_assert_eq(topic_delayed_error(bytes_str(bad[i])) != NULL, i > 0);
    }
    cr_assert_null(topic_delayed_error(bytes_str("$delayed/5;id=a/t")));
}

Test(topic, levels_are_counted)
{
    cr_assert_eq(topic_levels(bytes_str("a")), 1);
    cr_assert_eq(topic_levels(bytes_str("a/b")), 2);
    cr_assert_eq(topic_levels(bytes_str("/")), 2);
    cr_assert_eq(topic_levels(bytes_str("a//b/")), 4);
}

Test(topic, system_topics_are_known_by_their_first_level)
{
    cr_assert(topic_is_system(bytes_str("$SYS")));
    cr_assert(topic_is_system(bytes_str("$SYS/a")));
    cr_assert_not(topic_is_system(bytes_str("$SYSTEM")));
    cr_assert_not(topic_is_system(bytes_str("$sys/a")));
    cr_assert_not(topic_is_system(bytes_str("a/$SYS")));
}

Test(topic, the_intended_topic_follows_all_prefixes)
{
    static const char *const cases[][2] = {
        {"$queue/a/b", "a/b"},  {"$share/g/a", "a"},
        {"$delayed/-1/a", "a"}, {"$delayed//$queue/a", "a"},
        {"$share/a", ""},       {"$queue/", ""},
        {"$queue/$SYS/a", ""},  {"a/b", ""}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct bytes topic = topic_intended(bytes_str(cases[i][0]));
        cr_assert(bytes_equal_str(topic, cases[i][1]), "%s", cases[i][0]);
    }
}
