/* Cases that a running Mosquitto does not readily produce. A file that it wrote
 * is tested in tests/interop/test_import.py. */
#include "admin/import/mosquitto_records.h"

#include <criterion/criterion.h>

#define NOW_S 1800000000u
enum { IN, OUT };
enum { WAIT_FOR_PUBREL = 7, WAIT_FOR_PUBCOMP = 9, QUEUED = 11 };

static struct buf file, emitted;
static struct report report;
static size_t chunk_start;

static void clean_up(void)
{
    buf_close(&file);
    buf_close(&emitted);
    report_close(&report);
}

TestSuite(mosquitto_db, .fini = clean_up);

static void begin(uint32_t type, uint64_t first_field)
{
    buf_add_u32(&file, type);
    buf_add_u32(&file, 0);
    chunk_start = file.len;
    buf_add_u64(&file, __builtin_bswap64(first_field));
}

static void end(const char *text)
{
    buf_add_str(&file, text);
    buf_put_u32_at(&file, chunk_start - 4, (uint32_t)(file.len - chunk_start));
}

static void header(uint32_t version)
{
    buf_clear(&file);
    buf_add(&file, "\x00\xb5\x00mosquitto db\0\0\0\0", 19);
    buf_add_u32(&file, version);
    begin(1, 100);
    buf_add(&file, "\1\10\0\0\0\0\0\0", 8);
    end("");
}

/* With the payload "x". */
static void message(uint64_t id, const char *topic, uint64_t expires_s)
{
    begin(2, id);
    buf_add_u64(&file, __builtin_bswap64(expires_s));
    buf_add_u32(&file, 1);
    buf_add(&file, "\0\0\0\0\0\0", 6);
    buf_add_u16(&file, (uint16_t)strlen(topic));
    buf_add(&file, "\0\0\1\0", 4);
    buf_add_str(&file, topic);
    end("x");
}

/* `extra`: bytes of the struct beyond those of format 5. */
static void client(const char *id, uint64_t expires_s, size_t extra)
{
    begin(6, expires_s);
    buf_add_u32(&file, 60);
    buf_add_u32(&file, (uint32_t)strlen(id));
    buf_add(&file, "\0\0\0\0\0\0\0\0", extra);
    end(id);
}

static void queued(const char *id, uint64_t message_id, uint8_t qos,
                   uint8_t state, uint8_t direction)
{
    begin(3, message_id);
    buf_add_u32(&file, (uint32_t)strlen(id));
    buf_add(&file, (uint8_t[]){qos, state, 0, direction}, 4);
    end(id);
}

/* Writes "[client]" for a session and "topic>client,client " for a message. */
static bool on_record(void *ctx, const struct import_record *r, size_t items)
{
    struct reader list = reader_of(r->list);
    struct import_target t;
    if (r->type == IMPORT_SESSION) {
        buf_printf(&emitted, "[%.*s]", (int)r->client_id.len, r->client_id.p);
    }
    buf_add(&emitted, r->message.topic.p, r->message.topic.len);
    for (size_t i = 0; r->type == IMPORT_QUEUED && i < items; i++) {
        cr_assert(import_target_next(&list, &t));
        buf_printf(&emitted, "%s%.*s%s", i == 0 ? ">" : ",",
                   (int)t.client_id.len, t.client_id.p,
                   i + 1 == items ? " " : "");
    }
    return true;
}

static bool on_flush(void *ctx)
{
    return true;
}

/* The records, or the error. */
static const char *convert(size_t length)
{
    static const enum import_status sessions[4] = {IMPORT_DONE};
    struct mosquitto_db db;
    report_close(&report);
    report_init(&report);
    buf_clear(&emitted);
    if (mosquitto_db_parse(&db, bytes_of(file.data, length), &report)) {
        cr_assert(mosquitto_records(
            &(struct mosquitto_conversion){.db = &db,
                                           .now_ms = NOW_S * UINT64_C(1000),
                                           .sessions = sessions,
                                           .report = &report,
                                           .emit = on_record,
                                           .flush = on_flush}));
    }
    mosquitto_db_close(&db);
    buf_add_u8(&emitted, 0);
    return report_ok(&report) ? (const char *)emitted.data : report.error;
}

Test(mosquitto_db, the_layouts_of_older_and_32_bit_brokers)
{
    static const uint32_t layouts[][2] = {{5, 0}, {6, 4}, {6, 8}};
    for (size_t i = 0; i < 3; i++) {
        header(layouts[i][0]);
        client("c", 0, layouts[i][1]);
        cr_assert_str_eq(convert(file.len), "[c]");
    }
    header(4);
    cr_assert_not_null(strstr(convert(file.len), "Mosquitto 1.5 or older"));
    header(7);
    cr_assert_not_null(strstr(convert(file.len), "format 7"));
}

Test(mosquitto_db, queues_share_messages_and_keep_their_order)
{
    header(6);
    message(3, "three", 0);
    message(1, "one", 0);
    message(2, "two", 0);
    client("a", 0, 8);
    queued("a", 2, 1, QUEUED, OUT);
    queued("a", 1, 1, QUEUED, OUT);
    queued("a", 1, 1, QUEUED, OUT);
    client("b", 0, 8);
    queued("b", 2, 1, QUEUED, OUT);
    queued("b", 3, 1, QUEUED, OUT);
    const char *records = convert(file.len);
    cr_assert(strcmp(records, "[a][b]two>a,b three>b one>a one>a ") == 0 ||
                  strcmp(records, "[a][b]two>b,a three>b one>a one>a ") == 0,
              "%s", records);
}

Test(mosquitto_db, everything_that_is_left_out_is_reported)
{
    header(6);
    message(1, "old", NOW_S - 1);
    message(2, "t", NOW_S + 1);
    client("gone", NOW_S - 1, 8);
    queued("gone", 2, 1, QUEUED, OUT);
    client("c", NOW_S + 1, 8);
    queued("c", 1, 1, QUEUED, OUT);
    queued("c", 2, 0, QUEUED, OUT);
    queued("c", 2, 2, WAIT_FOR_PUBREL, IN);
    queued("c", 2, 2, WAIT_FOR_PUBCOMP, OUT);
    queued("c", 9, 1, QUEUED, OUT);
    queued("unknown", 2, 1, QUEUED, OUT);
    cr_assert_str_eq(convert(file.len), "[c]");
    cr_assert_eq(json_array_size(report.skipped), 4);
    cr_assert_eq(json_array_size(report.notes), 2);
}

Test(mosquitto_db, a_cut_inside_a_record_is_an_error)
{
    header(6);
    size_t boundary = file.len;
    message(1, "t", 0);
    for (size_t length = 0; length < file.len; length++) {
        (void)convert(length);
        cr_assert_eq(report_ok(&report), length == boundary, "%zu", length);
    }
}
