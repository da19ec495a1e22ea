/* The history's records and its index. */
#include "base/hash.h"
#include "broker/mqtt/property.h"
#include "broker/state/history/history_index.h"
#include "broker/state/history/history_json.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define NOON_MS UINT64_C(1769860800123) /* 2026-01-31T12:00:00.123Z */

static struct buf encoded, json;
static struct history_index blocks;

static void close_all(void)
{
    buf_close(&encoded);
    buf_close(&json);
    history_index_close(&blocks);
}

TestSuite(history, .init = hash_init, .fini = close_all);

/* The views last until the next call. */
static struct history_record round_trip(const struct history_record *record)
{
    struct history_record decoded;
    buf_clear(&encoded);
    history_record_encode(&encoded, record);
    cr_assert(history_record_decode(&decoded, buf_bytes(&encoded)));
    return decoded;
}

static struct bytes render(struct history_record record)
{
    buf_clear(&json);
    history_json_render(&json, &record);
    return buf_bytes(&json);
}

Test(history, a_record_has_the_fields_that_apply)
{
    struct buf properties = {0};
    property_put_pair(&properties, bytes_str("traceparent"), bytes_str("00-1"));
    property_put_pair(&properties, bytes_str("dedup-id"), bytes_str("k"));
    struct history_record job = {.outcome = HISTORY_TIMED_OUT,
                                 .message_id = 0x2A0001,
                                 .timer_id = 0x10000,
                                 .name = bytes_str("order-42"),
                                 .topic = bytes_str("t"),
                                 .attempt = 10,
                                 .published_ms = NOON_MS,
                                 .ended_ms = NOON_MS + 61000};
    history_record_set_properties(&job, buf_bytes(&properties));
    struct bytes record = render(round_trip(&job));
    cr_assert_eq(encoded.len, 39);
    cr_assert(bytes_equal_str(history_record_topic(buf_bytes(&encoded)),
                              "$stream/avocet.history/job/timed_out"));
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

static uint64_t draw(void)
{
    static uint64_t state;
    return hash_u64(++state);
}

/* A third are 0, and the others have any width. */
static uint64_t draw_number(void)
{
    uint64_t shift = draw() % 96;
    return shift < 64 ? draw() >> shift : 0;
}

static uint64_t draw_time(void)
{
    return draw() % 2 == 0 ? NOON_MS + draw() % 3 : draw_number();
}

static struct bytes draw_text(void)
{
    static uint8_t pool[2 * HISTORY_TEXT_MAX];
    pool[draw() % sizeof pool] = (uint8_t)draw();
    size_t length = draw_number() % (HISTORY_TEXT_MAX + 1);
    return bytes_of(pool + draw() % HISTORY_TEXT_MAX, length);
}

static struct history_record draw_record(void)
{
    return (struct history_record){
        .of_timer = draw() % 2 == 0,
        .of_step = draw() % 2 == 0,
        .is_copy = draw() % 2 == 0,
        .outcome = (enum history_outcome)(draw() % HISTORY_OUTCOMES),
        .reason = draw_text(),
        .message_id = draw_number(),
        .shown_id = {draw_time(), draw_number()},
        .original_id = {draw_time(), draw_number()},
        .timer_id = draw_number(),
        .replaces = draw_number(),
        .name = draw_text(),
        .topic = draw_text(),
        .dedup_id = draw_text(),
        .traceparent = draw_text(),
        .group = draw_text(),
        .consumer = draw_text(),
        .error = draw_text(),
        .owner = draw_text(),
        .client_id = draw_text(),
        .caller = draw_text(),
        .attempt = draw_number(),
        .count = draw_number(),
        .published_ms = draw_time(),
        .due_ms = draw_time(),
        .started_ms = draw_time(),
        .ended_ms = draw_time()};
}

Test(history, a_stored_record_renders_as_the_original)
{
    struct buf expected = {0};
    char topic[64];
    for (unsigned i = 0; i < 2000; i++) {
        struct history_record record = draw_record();
        buf_clear(&expected);
        history_json_render(&expected, &record);
        cr_assert(
            bytes_equal(render(round_trip(&record)), buf_bytes(&expected)),
            "record %u", i);
        (void)snprintf(topic, sizeof topic, "$stream/avocet.history/%s/%s",
                       record.of_timer ? "timer" : "job",
                       history_outcome_name(record.outcome));
        cr_assert(
            bytes_equal_str(history_record_topic(buf_bytes(&encoded)), topic));

        size_t shorter = draw() % encoded.len;
        cr_assert_not(
            history_record_decode(&record, bytes_of(encoded.data, shorter)));
        buf_add_u8(&encoded, 0);
        cr_assert_not(history_record_decode(&record, buf_bytes(&encoded)));
    }
    buf_close(&expected);
}

Test(history, a_string_cannot_forge_a_field_and_is_bounded)
{
    static uint8_t topic[HISTORY_TEXT_MAX + 1];
    memset(topic, 'x', sizeof topic);
    (void)bytes_put(topic + HISTORY_TEXT_MAX - 1, bytes_str("\xc3\xa9"));
    struct history_record record = round_trip(
        &(struct history_record){.name = bytes_str("\",\"group\":\"\\\n\xff"),
                                 .topic = bytes_of(topic, sizeof topic)});
    cr_assert_eq(record.topic.len, HISTORY_TEXT_MAX - 1);
    record.topic.len = 0;
    cr_assert(bytes_equal_str(
        render(record),
        "{\"delayed_id\":\"\\\",\\\"group\\\":\\\"\\\\\\u000a\\ufffd\","
        "\"kind\":\"job\",\"outcome\":\"acknowledged\"}"));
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
        struct history_keys keys;
        history_keys_of(&keys, &record);
        history_index_add(&blocks, FIRST + n, n, &keys);
    }
}

/* Returns how many ranges the search reads. */
static unsigned search(uint32_t front, uint32_t n)
{
    struct history_range range = {.from = FIRST + front};
    unsigned reads = 0;
    bool found = false;
    while (range = history_index_seek(&blocks, range.from + range.span,
                                      history_text_key(name_of(n)), 0),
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
    cr_assert_eq(history_index_seek(&blocks, FIRST, 0, 600).from,
                 FIRST + 2 * HISTORY_BLOCK_RECORDS);
}

Test(history, a_long_key_is_found_by_the_part_that_is_stored)
{
    static const uint8_t key[HISTORY_TEXT_MAX + 1];
    const struct history_record record = {.dedup_id =
                                              bytes_of(key, sizeof key)};
    struct history_keys keys;
    history_keys_of(&keys, &record);
    cr_assert_eq(keys.count, 1);
    cr_assert_eq(keys.keys[0], history_text_key(round_trip(&record).dedup_id));
}

Test(history, the_index_follows_its_lane)
{
    fill_index();
    history_index_follow(&blocks, 1, FIRST + 100 * HISTORY_BLOCK_RECORDS + 1);
    cr_assert_eq(blocks.count, 101);
    (void)search(100 * HISTORY_BLOCK_RECORDS + 1, RECORDS - 1);

    history_index_add(&blocks, blocks.next + 1, 0, &(struct history_keys){0});
    cr_assert_eq(blocks.next, FIRST + RECORDS, "it would have a gap");
    history_index_follow(&blocks, 1, FIRST + RECORDS + 5);
    cr_assert(blocks.count == 0 && blocks.next == FIRST + RECORDS + 5);
    history_index_follow(&blocks, 2, 7);
    cr_assert_eq(history_index_seek(&blocks, 7, history_id_key(1), 0).span, 0);
    cr_assert_eq(blocks.next, 7);
}
