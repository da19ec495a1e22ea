#include "broker/mqtt/stream_filter.h"

#include "broker/mqtt/property.h"
#include "broker/mqtt/topic.h"

#include <criterion/criterion.h>

Test(stream_filter, has_a_name_an_offset_and_topics)
{
    static const struct {
        const char *text, *name, *topics;
        uint64_t offset;
    } cases[] = {
        {"$stream/a", "a", "", STREAM_LATEST},
        {"$stream/Az09_.-/t/+/#", "Az09_.-", "t/+/#", STREAM_LATEST},
        {"$stream/a//", "a", "/", STREAM_LATEST},
        {"$stream/a;offset=earliest", "a", "", STREAM_EARLIEST},
        {"$stream/a;offset=latest/t;x", "a", "t;x", STREAM_LATEST},
        {"$stream/a;offset=0/#", "a", "#", STREAM_EARLIEST},
        {"$stream/a;offset=1767225600000000", "a", "", 1767225600000000},
        {"$stream/a;offset=1767225600123", "a", "", 1767225600123000},
        {"$stream/a;offset=1767225600", "a", "", 1767225600000000},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct stream_filter f;
        cr_assert(stream_filter_parse(&f, bytes_str(cases[i].text)), "%s",
                  cases[i].text);
        cr_assert(bytes_equal_str(f.name, cases[i].name));
        cr_assert(bytes_equal_str(f.topics, cases[i].topics));
        cr_assert_eq(f.offset, cases[i].offset);
    }
}

Test(stream_filter, refuses_anything_else)
{
    static const char *const texts[] = {
        "",
        "stream/a",
        "$streams/a",
        "$stream",
        "$stream/",
        "$stream/+",
        "$stream/a b",
        "$stream/a/",
        "$stream/a/#/b",
        "$stream/a;",
        "$stream/a;offset=",
        "$stream/a;Offset=1",
        "$stream/a;offset=-1",
        "$stream/a;offset=1;offset=2",
        "$stream/a;offset=1767225600000000000", /* nanoseconds */
        "$stream/a;offset=18446744073709551616"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        struct stream_filter f;
        cr_assert_not(stream_filter_parse(&f, bytes_str(texts[i])), "%s",
                      texts[i]);
    }
    char name[STREAM_NAME_MAX + 1];
    memset(name, 'a', sizeof name);
    cr_assert(stream_name_valid(bytes_of(name, STREAM_NAME_MAX)));
    cr_assert_not(stream_name_valid(bytes_of(name, sizeof name)));
}

Test(stream_filter, the_offset_property_may_appear_once)
{
    struct buf list = {0};
    uint64_t offset = 7;
    property_put_pair(&list, bytes_str("other"), bytes_str("x"));
    cr_assert(stream_offset_of(&offset, buf_bytes(&list)));
    cr_assert_eq(offset, STREAM_LATEST);
    property_put_pair(&list, bytes_str("stream-offset"), bytes_str("42"));
    cr_assert(stream_offset_of(&offset, buf_bytes(&list)));
    cr_assert_eq(offset, 42);
    property_put_pair(&list, bytes_str("stream-offset"), bytes_str("42"));
    cr_assert_not(stream_offset_of(&offset, buf_bytes(&list)));
    buf_clear(&list);
    property_put_pair(&list, bytes_str("stream-offset"), bytes_str("first"));
    cr_assert_not(stream_offset_of(&offset, buf_bytes(&list)));
    buf_close(&list);
}

Test(stream_filter, a_plain_subscription_joins_a_group_and_no_client_publishes)
{
    struct topic_filter t;
    cr_assert_eq(topic_filter_parse(&t, bytes_str("$stream/a")), 0);
    cr_assert(topic_filter_joins(&t));
    cr_assert_eq(topic_filter_parse(&t, bytes_str("$streams/a")), 0);
    cr_assert_not(topic_filter_joins(&t));
    cr_assert(topic_is_brokers(bytes_str("$stream/a")));
    cr_assert(topic_is_brokers(bytes_str("$events")));
    cr_assert_not(topic_is_brokers(bytes_str("$streams")));
}
