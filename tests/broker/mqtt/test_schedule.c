#include "broker/mqtt/schedule.h"

#include "broker/mqtt/packet.h"
#include "broker/mqtt/reason.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static int parse(struct topic_publish *out, const char *topic)
{
    return topic_publish_parse(out, bytes_str(topic));
}

static void expect(const struct topic_publish *p, const char *id,
                   uint32_t every, uint32_t times, uint64_t until_ms)
{
    cr_assert(bytes_equal_str(p->id, id), "%.*s", (int)p->id.len,
              (const char *)p->id.p);
    cr_assert_eq(p->every_s, every);
    cr_assert_eq(p->times, times);
    cr_assert_eq(p->until_ms, until_ms);
}

Test(schedule, a_plain_delay_has_none)
{
    struct topic_publish p;
    cr_assert_eq(parse(&p, "$delayed/5/id=a;every=5/t"), 0);
    expect(&p, "", 0, 0, 0);
    cr_assert(bytes_equal_str(p.topic, "id=a;every=5/t"));
}

Test(schedule, words_may_come_in_any_order)
{
    static const char *const topics[] = {
        "$delayed/900;id=order-42;every=60;times=3;until=1800000000/a/b",
        "$delayed/900;until=1800000000;times=3;every=60;id=order-42/a/b",
        "$delayed/900000ms;times=3;id=order-42;until=1800000000;every=60/a/b",
    };
    for (size_t i = 0; i < COUNT(topics); i++) {
        struct topic_publish p;
        cr_assert_eq(parse(&p, topics[i]), 0, "%s", topics[i]);
        cr_assert_eq(p.kind, TOPIC_DELAYED);
        cr_assert_eq(p.delay, 900000);
        cr_assert(bytes_equal_str(p.topic, "a/b"));
        expect(&p, "order-42", 60, 3, 1800000000000);
    }
}

Test(schedule, words_are_optional)
{
    struct topic_publish p;
    cr_assert_eq(parse(&p, "$delayed/0;id=a=b c/t"), 0);
    expect(&p, "a=b c", 0, 0, 0);
    cr_assert_eq(parse(&p, "$delayed/1743490800;every=1/t"), 0);
    expect(&p, "", 1, 0, 0);
    cr_assert(p.absolute);
    cr_assert_eq(parse(&p, "$delayed/5;every=316224000;until=1/t"), 0);
    expect(&p, "", 316224000, 0, 1000);
    cr_assert_eq(parse(&p, "$delayed/5;times=4294967295;every=1/t"), 0);
    expect(&p, "", 1, UINT32_MAX, 0);
}

Test(schedule, a_name_has_up_to_64_bytes)
{
    char topic[128];
    struct topic_publish p;
    (void)snprintf(topic, sizeof topic, "$delayed/5;id=%064d/t", 7);
    cr_assert_eq(parse(&p, topic), 0);
    cr_assert_eq(p.id.len, 64);
    (void)snprintf(topic, sizeof topic, "$delayed/5;id=%065d/t", 7);
    cr_assert_eq(parse(&p, topic), -REASON_TOPIC_NAME_INVALID);
}

Test(schedule, malformed_words_are_refused)
{
    static const char *const bad[] = {
        "",
        ";",
        "id",
        "id=",
        "id=a;",
        ";id=a",
        "id=a;;every=5",
        "id=a;id=a",
        "id=a;id=b",
        "id=a+",
        "id=#",
        "ID=a",
        " id=a",
        "name=a",
        "every",
        "every=",
        "every=0",
        "every=-1",
        "every=+1",
        "every=1500ms",
        "every=1.5",
        "every= 1",
        "every=316224001",
        "every=00000000001",
        "every=5;every=5",
        "every=5;times=0",
        "every=5;times=4294967296",
        "every=5;until=0",
        "every=5;until=10000000000",
        "every=5;until=never",
        /* an end of what does not come again */
        "times=3",
        "until=1800000000",
        "id=a;times=3",
    };
    for (size_t i = 0; i < COUNT(bad); i++) {
        char topic[96];
        struct topic_publish p;
        (void)snprintf(topic, sizeof topic, "$delayed/5;%s/t", bad[i]);
        cr_assert_eq(parse(&p, topic), -REASON_TOPIC_NAME_INVALID, "%s", topic);
    }
}

/* ---- user properties: pairs of name and value, NULL at the end */

static struct properties decoded(struct buf *list, const char *const *pairs)
{
    struct properties p;
    struct buf whole = {0};
    buf_clear(list);
    for (; *pairs != NULL; pairs += 2) {
        property_put_pair(list, bytes_str(pairs[0]), bytes_str(pairs[1]));
    }
    buf_add_uvarint(&whole, list->len);
    buf_add(&whole, list->data, list->len);
    struct reader r = reader_of(buf_bytes(&whole));
    cr_assert_eq(property_decode(&p, &r, PACKET_PUBLISH, true), 0);
    p.raw = buf_bytes(list);
    buf_close(&whole);
    return p;
}

static bool takes(struct topic_publish *out, const char *topic,
                  const char *const *pairs)
{
    static struct buf list;
    cr_assert_eq(parse(out, topic), 0);
    const struct properties p = decoded(&list, pairs);
    return schedule_take_properties(out, &p);
}

#define PAIRS(...) ((const char *const[]){__VA_ARGS__, NULL})

Test(schedule, properties_say_the_same)
{
    struct topic_publish p;
    cr_assert(
        takes(&p, "$delayed/5/t",
              PAIRS("x", "y", "delayed-id", "a", "delayed-every", "60",
                    "delayed-times", "3", "delayed-until", "1800000000")));
    expect(&p, "a", 60, 3, 1800000000000);
    cr_assert(takes(&p, "$delayed/5;id=a;every=60/t",
                    PAIRS("delayed-id", "a", "delayed-times", "2")));
    expect(&p, "a", 60, 2, 0);
    cr_assert(takes(&p, "$delayed/5;id=a/t", PAIRS("delayed-other", "b")));
    expect(&p, "a", 0, 0, 0);
}

Test(schedule, properties_that_differ_or_are_malformed_are_refused)
{
    struct topic_publish p;
    cr_assert_not(takes(&p, "$delayed/5;id=a/t", PAIRS("delayed-id", "b")));
    cr_assert_not(
        takes(&p, "$delayed/5/t", PAIRS("delayed-id", "a", "delayed-id", "b")));
    cr_assert_not(
        takes(&p, "$delayed/5;every=60/t", PAIRS("delayed-every", "61")));
    cr_assert_not(takes(&p, "$delayed/5;every=60;until=7/t",
                        PAIRS("delayed-until", "8")));
    cr_assert_not(takes(&p, "$delayed/5/t", PAIRS("delayed-id", "")));
    cr_assert_not(takes(&p, "$delayed/5/t", PAIRS("delayed-id", "a/b")));
    cr_assert_not(takes(&p, "$delayed/5/t", PAIRS("delayed-every", "0")));
    cr_assert_not(takes(&p, "$delayed/5/t", PAIRS("delayed-times", "3")));
}

Test(schedule, cron_excludes_every_and_a_time_zone_needs_cron)
{
    struct topic_publish p;
    const char *topic = "$delayed/0;id=a/t";
    cr_assert(takes(&p, topic,
                    PAIRS("delayed-cron", "@daily", "delayed-timezone", "UTC",
                          "delayed-times", "3")));
    cr_assert(bytes_equal_str(p.cron, "@daily"));
    cr_assert(bytes_equal_str(p.timezone, "UTC"));
    cr_assert_not(takes(&p, topic, PAIRS("delayed-cron", "")));
    cr_assert_not(takes(&p, topic, PAIRS("delayed-timezone", "UTC")));
    cr_assert_not(takes(&p, topic,
                        PAIRS("delayed-cron", "@daily", "delayed-every", "5")));
    cr_assert_not(takes(
        &p, topic, PAIRS("delayed-cron", "@daily", "delayed-cron", "@hourly")));
}

Test(schedule, its_properties_are_taken_out_of_a_list)
{
    struct buf list = {0};
    struct buf want = {0};
    property_put_pair(&list, bytes_str("a"), bytes_str("1"));
    property_put_pair(&list, bytes_str("delayed-id"), bytes_str("x"));
    property_put_bytes(&list, PROPERTY_CONTENT_TYPE, bytes_str("delayed-id"));
    property_put_pair(&list, bytes_str("delayed-idea"), bytes_str("2"));
    property_put_pair(&list, bytes_str("delayed-until"), bytes_str("1"));
    property_put_pair(&want, bytes_str("a"), bytes_str("1"));
    property_put_bytes(&want, PROPERTY_CONTENT_TYPE, bytes_str("delayed-id"));
    property_put_pair(&want, bytes_str("delayed-idea"), bytes_str("2"));
    schedule_strip_properties(&list);
    cr_assert(bytes_equal(buf_bytes(&list), buf_bytes(&want)));
    buf_close(&list);
    buf_close(&want);
}

#define NOW_MS UINT64_C(1800000000000)

static bool is_refused(const char *topic, const char *payload)
{
    struct topic_publish p;
    cr_assert_eq(parse(&p, topic), 0, "%s", topic);
    return schedule_check_time(&p, bytes_str(payload), NOW_MS) != NULL;
}

Test(schedule, a_time_more_than_a_year_ago_is_refused)
{
    cr_assert(is_refused("$delayed/63072000/t", "two years, read as 1972"));
    cr_assert(is_refused("$delayed/1700000000/t", "three years ago"));
    cr_assert_not(is_refused("$delayed/1790000000/t", "four months ago"));
    cr_assert_not(is_refused("$delayed/1900000000/t", "in three years"));
    cr_assert_not(is_refused("$delayed/60/t", "a delay"));
    cr_assert_not(
        schedule_is_too_old(NOW_MS - SCHEDULE_PAST_MS, false, NOW_MS));
    cr_assert(
        schedule_is_too_old(NOW_MS - SCHEDULE_PAST_MS - 1, false, NOW_MS));
}

Test(schedule, a_repeating_schedule_may_begin_long_ago)
{
    cr_assert_not(schedule_is_too_old(UINT64_C(1700000000000), true, NOW_MS));
    cr_assert(schedule_is_too_old(UINT64_C(63072000000), true, NOW_MS));
}

Test(schedule, once_is_a_boolean_that_needs_a_name)
{
    struct topic_publish p;
    cr_assert_eq(parse(&p, "$delayed/5;id=a;once/t"), 0);
    cr_assert(p.once);
    cr_assert_eq(parse(&p, "$delayed/5;once=false/t"), 0);
    cr_assert_not(p.once);
    cr_assert(takes(&p, "$delayed/5;id=a/t", PAIRS("delayed-once", "true")));
    cr_assert(p.once);
    cr_assert_eq(parse(&p, "$delayed/5;once/t"), -REASON_TOPIC_NAME_INVALID);
    cr_assert_not(takes(&p, "$delayed/5;id=a/t", PAIRS("delayed-once", "1")));
    cr_assert_not(
        takes(&p, "$delayed/5;id=a;once/t", PAIRS("delayed-once", "false")));
}

Test(schedule, without_user_properties_the_topic_decides)
{
    struct topic_publish p;
    cr_assert(takes(&p, "$delayed/5;id=a;every=60/t", PAIRS(NULL)));
    expect(&p, "a", 60, 0, 0);
}
