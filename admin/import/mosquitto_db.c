/* The file is a header followed by chunks of {type u32, length u32, body}. Each
 * body starts with a C struct as it was in memory, including its padding. Its
 * 64-bit fields are in host order, and the smaller ones are big-endian. */
#include "admin/import/mosquitto_db.h"

#include "base/mem.h"
#include "base/units.h"

#include <stdlib.h>

#define MAGIC "\x00\xb5\x00mosquitto db"

enum {
    CHUNK_CONFIG = 1,
    CHUNK_MESSAGE,
    CHUNK_QUEUED,
    CHUNK_RETAINED,
    CHUNK_SUBSCRIPTION,
    CHUNK_CLIENT
};

/* Of a queued message. */
enum { DIRECTION_IN, DIRECTION_OUT };
enum {
    STATE_WAIT_FOR_PUBACK = 3,
    STATE_WAIT_FOR_PUBREC = 5,
    STATE_RESEND_PUBREL = 6,
    STATE_WAIT_FOR_PUBCOMP = 9,
};

#define OPTION_NO_LOCAL            0x04u
#define OPTION_RETAIN_AS_PUBLISHED 0x08u
#define CLIENT_PADDING_MAX         4u /* none on 32-bit x86 */

#define APPEND(array, item)                                                    \
    do {                                                                       \
        (array).items = mem_grow((array).items, &(array).cap,                  \
                                 (array).count + 1, sizeof(item));             \
        (array).items[(array).count++] = (item);                               \
    } while (0)

static uint64_t read_host_u64(struct reader *r)
{
    return __builtin_bswap64(reader_u64(r));
}

static uint64_t read_time_ms(struct reader *r)
{
    uint64_t seconds = read_host_u64(r);
    r->failed = r->failed || seconds > UNITS_TIME_MAX_MS / 1000;
    return r->failed ? 0 : seconds * 1000;
}

static void read_config(struct mosquitto_db *db, struct reader *r)
{
    (void)reader_u64(r); /* the last message ID */
    db->stopped = reader_u8(r) != 0;
    r->failed = reader_u8(r) != sizeof(uint64_t);
    (void)reader_bytes(r, reader_left(r)); /* padding */
}

static void read_message(struct mosquitto_db *db, struct reader *r)
{
    struct mosquitto_message m = {.id = read_host_u64(r)};
    m.expires_ms = read_time_ms(r);
    uint32_t payload_len = reader_u32(r);
    (void)reader_u16(r); /* the publisher's packet ID */
    size_t publisher_len = reader_u16(r);
    publisher_len += reader_u16(r); /* its client ID and user name */
    uint16_t topic_len = reader_u16(r);
    (void)reader_u16(r); /* listener port */
    m.qos = reader_u8(r);
    (void)reader_u8(r); /* retain; CHUNK_RETAINED is authoritative */
    (void)reader_bytes(r, publisher_len);
    m.topic = reader_bytes(r, topic_len);
    m.payload = reader_bytes(r, payload_len);
    m.properties = reader_bytes(r, reader_left(r));
    APPEND(db->messages, m);
}

static void read_queued(struct mosquitto_db *db, struct reader *r)
{
    struct mosquitto_queued q = {.message_id = read_host_u64(r)};
    struct properties properties = {0};
    (void)reader_u16(r); /* packet ID */
    uint16_t id_len = reader_u16(r);
    q.qos = reader_u8(r);
    uint8_t state = reader_u8(r);
    uint8_t retain_and_dup = reader_u8(r);
    uint8_t direction = reader_u8(r);
    q.client_id = reader_bytes(r, id_len);
    q.retain = (retain_and_dup >> 4) != 0;
    q.inbound = direction == DIRECTION_IN;
    q.received =
        state == STATE_RESEND_PUBREL || state == STATE_WAIT_FOR_PUBCOMP;
    q.sent = state == STATE_WAIT_FOR_PUBACK || state == STATE_WAIT_FOR_PUBREC;
    if (q.qos > 2 || direction > DIRECTION_OUT ||
        (!r->failed && reader_left(r) > 0 &&
         property_decode(&properties, r, PACKET_PUBLISH, false) != 0)) {
        r->failed = true;
    }
    q.subscription_id = properties.subscription_id;
    APPEND(db->queued, q);
}

static void read_subscription(struct mosquitto_db *db, struct reader *r)
{
    struct mosquitto_subscription s = {.filter.subscription_id = reader_u32(r)};
    uint16_t id_len = reader_u16(r);
    uint16_t topic_len = reader_u16(r);
    s.filter.qos = reader_u8(r);
    uint8_t options = reader_u8(r);
    (void)reader_u16(r); /* padding */
    s.filter.no_local = (options & OPTION_NO_LOCAL) != 0;
    s.filter.retain_as_published = (options & OPTION_RETAIN_AS_PUBLISHED) != 0;
    s.client_id = reader_bytes(r, id_len);
    s.filter.full = reader_bytes(r, topic_len);
    APPEND(db->subscriptions, s);
}

static void read_client(struct mosquitto_db *db, struct reader *r,
                        uint32_t version)
{
    struct mosquitto_client c = {.expires_ms = read_time_ms(r)};
    size_t username_len = 0;
    c.expiry_s = reader_u32(r);
    (void)reader_u16(r); /* the last packet ID */
    size_t id_len = reader_u16(r);
    if (version >= 6) {
        (void)reader_u16(r); /* listener port */
        username_len = reader_u16(r);
        if (reader_left(r) == id_len + username_len + CLIENT_PADDING_MAX) {
            (void)reader_bytes(r, CLIENT_PADDING_MAX);
        }
    }
    c.id = reader_bytes(r, id_len);
    c.username = reader_bytes(r, username_len);
    APPEND(db->clients, c);
}

/* Returns false for an unknown type. */
static bool read_chunk(struct mosquitto_db *db, struct reader *r, uint32_t type,
                       uint32_t version)
{
    switch (type) {
    case CHUNK_CONFIG:
        read_config(db, r);
        return true;
    case CHUNK_MESSAGE:
        read_message(db, r);
        return true;
    case CHUNK_QUEUED:
        read_queued(db, r);
        return true;
    case CHUNK_RETAINED: {
        uint64_t id = read_host_u64(r);
        APPEND(db->retained, id);
        return true;
    }
    case CHUNK_SUBSCRIPTION:
        read_subscription(db, r);
        return true;
    case CHUNK_CLIENT:
        read_client(db, r, version);
        return true;
    default:
        return false;
    }
}

/* ---- look-up */

static int compare_messages(const void *a, const void *b)
{
    uint64_t x = ((const struct mosquitto_message *)a)->id;
    uint64_t y = ((const struct mosquitto_message *)b)->id;
    return (x > y) - (x < y);
}

int mosquitto_db_compare_ids(struct bytes a, struct bytes b)
{
    if (a.len != b.len || a.len == 0) {
        return (a.len > b.len) - (a.len < b.len);
    }
    return memcmp(a.p, b.p, a.len);
}

static int compare_clients(const void *a, const void *b)
{
    return mosquitto_db_compare_ids(((const struct mosquitto_client *)a)->id,
                                    ((const struct mosquitto_client *)b)->id);
}

/* Returns false if two items are equal. */
static bool sort(void *items, size_t count, size_t size,
                 int (*compare)(const void *a, const void *b))
{
    if (count > 1) {
        qsort(items, count, size, compare);
    }
    for (size_t i = 1; i < count; i++) {
        const char *item = (const char *)items + i * size;
        if (compare(item - size, item) == 0) {
            return false;
        }
    }
    return true;
}

const struct mosquitto_message *
mosquitto_db_message(const struct mosquitto_db *db, uint64_t id)
{
    const struct mosquitto_message key = {.id = id};
    return db->messages.count == 0
               ? NULL
               : bsearch(&key, db->messages.items, db->messages.count,
                         sizeof key, compare_messages);
}

const struct mosquitto_client *
mosquitto_db_client(const struct mosquitto_db *db, struct bytes id)
{
    const struct mosquitto_client key = {.id = id};
    return db->clients.count == 0
               ? NULL
               : bsearch(&key, db->clients.items, db->clients.count, sizeof key,
                         compare_clients);
}

/* ---- the file */

static bool read_header(struct reader *r, uint32_t *version,
                        struct report *report)
{
    const struct bytes magic = bytes_of(MAGIC, sizeof MAGIC - 1);
    bool recognized = bytes_equal(reader_bytes(r, magic.len), magic);
    (void)reader_u32(r); /* a checksum that is always 0 */
    *version = reader_u32(r);
    if (!recognized || r->failed) {
        return report_fail(report, "this is not a Mosquitto persistence file");
    }
    if (*version < 5) {
        return report_fail(
            report,
            "format %u is from Mosquitto 1.5 or older; start and stop "
            "Mosquitto 2.0 with this file to upgrade it",
            *version);
    }
    return *version <= 6 ||
           report_fail(
               report,
               "format %u is not supported; the newest supported one is 6",
               *version);
}

bool mosquitto_db_parse(struct mosquitto_db *out, struct bytes file,
                        struct report *report)
{
    struct reader r = reader_of(file);
    uint32_t version = 0;
    *out = (struct mosquitto_db){0};
    if (!read_header(&r, &version, report)) {
        return false;
    }
    do { /* there is always a configuration chunk */
        size_t offset = file.len - reader_left(&r);
        uint32_t type = reader_u32(&r);
        uint32_t length = reader_u32(&r);
        struct reader body = reader_of(reader_bytes(&r, length));
        if (r.failed) {
            return report_fail(
                report,
                "the file is truncated: the record at byte %zu is incomplete",
                offset);
        }
        if (!read_chunk(out, &body, type, version)) {
            return report_fail(report,
                               "the record at byte %zu has the unknown type %u",
                               offset, type);
        }
        if (!reader_done(&body)) {
            return report_fail(report, "the record at byte %zu is corrupt",
                               offset);
        }
    } while (reader_left(&r) > 0);
    return (sort(out->messages.items, out->messages.count,
                 sizeof *out->messages.items, compare_messages) &&
            sort(out->clients.items, out->clients.count,
                 sizeof *out->clients.items, compare_clients)) ||
           report_fail(
               report,
               "the file is corrupt: a message or client ID occurs twice");
}

void mosquitto_db_close(struct mosquitto_db *db)
{
    mem_free(db->messages.items);
    mem_free(db->clients.items);
    mem_free(db->queued.items);
    mem_free(db->subscriptions.items);
    mem_free(db->retained.items);
}
