/* The history's records and its index. */
#include "base/clock.h"
#include "base/hash.h"
#include "broker/mqtt/property.h"
#include "broker/state/ground/history_index.h"
#include "broker/state/ground/history_record.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define NOON_MS UINT64_C(1769860800123) /* 2026-01-31T12:00:00.123Z */

static struct buf json;
static struct history_calendar calendar;
static struct history_index blocks;

static void close_all(void)
{
    buf_close(&json);
    history_index_close(&blocks);
}

TestSuite(history, .init = hash_init, .fini = close_all);

static struct bytes encode(const struct history_record *record)
{
    buf_clear(&json);
    history_record_encode(&json, record, &calendar);
    return buf_bytes(&json);
}

static struct bytes value_of(struct bytes record, const char *name)
{
    struct reader r = reader_of(record);
    struct history_field field;
    while (history_field_next(&r, &field)) {
        if (bytes_equal_str(field.name, name)) {
            return field.value;
        }
    }
    return (struct bytes){0};
}

Test(history, a_record_has_the_fields_that_apply)
{
    struct buf properties = {0};
    property_put_pair(&properties, bytes_str("traceparent"), bytes_str("00-1"));
    property_put_pair(&properties, bytes_str("dedup-id"), bytes_str("k"));
    struct bytes record =
        encode(&(struct history_record){.outcome = HISTORY_TIMED_OUT,
                                        .message_id = 0x2A0001,
                                        .timer_id = 0x10000,
                                        .name = bytes_str("order-42"),
                                        .topic = bytes_str("t"),
                                        .properties = buf_bytes(&properties),
                                        .attempt = 10,
                                        .published_ms = NOON_MS,
                                        .ended_ms = NOON_MS + 61000});
    cr_assert(bytes_equal_str(
                  record,
                  "{\"msgid\":\"0000019c13ec9e7b00000000002a0001\","
                  "\"timer_id\":\"0000000000010000\","
                  "\"delayed_id\":\"order-42\",\"dedup_id\":\"k\","
                  "\"topic\":\"t\",\"kind\":\"job\",\"outcome\":\"timed_out\","
                  "\"attempt\":10,\"traceparent\":\"00-1\","
                  "\"published_at\":\"2026-01-31T12:00:00.123Z\","
                  "\"ended_at\":\"2026-01-31T12:01:01.123Z\"}"),
              "%.*s", (int)record.len, (const char *)record.p);
    buf_close(&properties);
}

Test(history, times_do_not_depend_on_earlier_records)
{
    char expected[32];
    for (uint64_t i = 1; i <= 5000; i++) {
        uint64_t ms =
            i % 7 == 0 ? hash_u64(i) : NOON_MS + hash_u64(i) % 9000000;
        struct bytes record = encode(&(struct history_record){.ended_ms = ms});
        cr_assert(bytes_equal_str(value_of(record, "ended_at"),
                                  clock_rfc3339(ms, expected)));
    }
}

Test(history, a_string_cannot_forge_a_field_and_is_bounded)
{
    static uint8_t topic[HISTORY_TEXT_MAX + 1];
    memset(topic, 'x', sizeof topic);
    (void)bytes_put(topic + HISTORY_TEXT_MAX - 1, bytes_str("\xc3\xa9"));
    struct bytes record = encode(
        &(struct history_record){.name = bytes_str("\",\"group\":\"\\\n\xff"),
                                 .topic = bytes_of(topic, sizeof topic)});
    cr_assert(bytes_equal_str(value_of(record, "delayed_id"),
                              "\\\",\\\"group\\\":\\\"\\\\\\u000a\\ufffd"));
    cr_assert_eq(value_of(record, "group").len, 0);
    cr_assert_eq(value_of(record, "topic").len, HISTORY_TEXT_MAX - 1);
}

/* ---- the index; record n is named n, has the time n, and wraps at n = 1000 */

#define FIRST   (UINT32_MAX - 999)
#define RECORDS (200 * HISTORY_BLOCK_RECORDS + 9)

static struct bytes name_of(uint32_t n)
{
    static char name[16];
    (void)snprintf(name, sizeof name, "order-%u", n);
    return bytes_str(name);
}

static void fill_index(void)
{
    history_index_follow(&blocks, 1, FIRST);
    for (uint32_t n = 0; n < RECORDS; n++) {
        const struct history_record record = {
            .name = name_of(n), .message_id = n + 1, .timer_id = ~(uint64_t)n};
        history_index_add(&blocks, FIRST + n, n, encode(&record));
    }
}

/* Returns how many ranges the search reads. */
static unsigned search(uint32_t front, uint32_t n)
{
    struct history_range range = {.from = FIRST + front};
    unsigned reads = 0;
    bool found = false;
    while (range = history_index_seek(&blocks, range.from + range.span,
                                      name_of(n), 0),
           range.span > 0) {
        found |= FIRST + n - range.from < range.span;
        reads++;
    }
    cr_assert(found, "record %u", n);
    cr_assert_eq(range.from, FIRST + RECORDS);
    return reads;
}

Test(history, the_index_finds_every_record_and_skips_most_blocks)
{
    fill_index();
    unsigned searches = 0;
    unsigned reads = 0;
    for (uint32_t n = 0; n < RECORDS; n += 51, searches++) {
        reads += search(0, n);
    }
    cr_assert_lt(reads, 2 * searches);
    cr_assert_eq(history_index_seek(&blocks, FIRST, bytes_str(""), 600).from,
                 FIRST + 2 * HISTORY_BLOCK_RECORDS);
}

Test(history, the_index_follows_its_lane)
{
    fill_index();
    history_index_follow(&blocks, 1, FIRST + 100 * HISTORY_BLOCK_RECORDS + 1);
    cr_assert_eq(blocks.count, 101);
    (void)search(100 * HISTORY_BLOCK_RECORDS + 1, RECORDS - 1);

    history_index_add(&blocks, blocks.next + 1, 0, bytes_str(""));
    cr_assert_eq(blocks.next, FIRST + RECORDS, "it would have a gap");
    history_index_follow(&blocks, 1, FIRST + RECORDS + 5);
    cr_assert(blocks.count == 0 && blocks.next == FIRST + RECORDS + 5);
    history_index_follow(&blocks, 2, 7);
    cr_assert_eq(history_index_seek(&blocks, 7, name_of(1), 0).span, 0);
    cr_assert_eq(blocks.next, 7);
}
