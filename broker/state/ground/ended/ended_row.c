#include "broker/state/ground/ended/ended_row.h"

#include <assert.h>
#include <string.h>

/* So that no sum with a stored time overflows. */
#define TIME_MAX_MS (UINT64_C(1) << 62)

/* The first byte of an entry. `low` follows, and then the optional fields:
 * `high` (from level 9 on), the key and the schedule. */
enum { STATE_MASK = 3, HAS_KEY = 4, HAS_SCHEDULE = 8, HAS_HIGH = 16 };

static size_t entry_length(unsigned flags)
{
    return 1 + sizeof(uint64_t) +
           ((flags & HAS_HIGH) != 0 ? sizeof(uint32_t) : 0) +
           ((flags & HAS_KEY) != 0 ? sizeof(uint64_t) : 0) +
           ((flags & HAS_SCHEDULE) != 0 ? sizeof(uint64_t) : 0);
}

static size_t encode(uint8_t *out, const struct ended_entry *entry)
{
    const struct name_end *end = &entry->end;
    unsigned flags = end->state | (entry->name.high != 0 ? HAS_HIGH : 0U) |
                     (end->settled_by != 0 ? HAS_KEY : 0U) |
                     (end->schedule != 0 ? HAS_SCHEDULE : 0U);
    out[0] = (uint8_t)flags;
    out = bytes_put_u64(out + 1, entry->name.low);
    out = entry->name.high != 0 ? bytes_put_u32(out, entry->name.high) : out;
    out = end->settled_by != 0 ? bytes_put_u64(out, end->settled_by) : out;
    if (end->schedule != 0) {
        (void)bytes_put_u64(out, end->schedule);
    }
    return entry_length(flags);
}

void ended_row_begin(struct buf *row, struct ended_header header)
{
    buf_add_uvarint(row, header.first_ms);
    buf_add_u8(row, header.owner.api);
    buf_add_blob(row, header.owner.name);
}

void ended_row_append(struct buf *row, const struct ended_entry *entry)
{
    row->len += encode(buf_reserve(row, ENDED_ENTRY_BYTES_MAX), entry);
}

void ended_row_replace(struct buf *row, const struct ended_place *place,
                       const struct ended_entry *entry)
{
    assert(place->offset + place->length <= row->len);
    uint8_t encoded[ENDED_ENTRY_BYTES_MAX];
    size_t length = encode(encoded, entry);
    size_t rest = row->len - place->offset - place->length;
    (void)buf_reserve(row, length);
    uint8_t *at = row->data + place->offset;
    memmove(at + length, at + place->length, rest);
    memcpy(at, encoded, length);
    row->len = place->offset + length + rest;
}

struct ended_header ended_row_header(struct reader *r)
{
    uint64_t first_ms = reader_uvarint(r);
    unsigned api = reader_u8(r);
    const struct bytes owner = reader_blob(r);
    r->failed |= api > 1 || first_ms > TIME_MAX_MS;
    return (struct ended_header){first_ms, {api != 0, owner}};
}

struct ended_entry ended_row_entry(struct reader *r)
{
    unsigned flags = reader_u8(r);
    struct ended_entry entry = {.name.low = reader_u64(r)};
    entry.name.high = (flags & HAS_HIGH) != 0 ? reader_u32(r) : 0;
    entry.end.state = (enum timeout_state)(flags & STATE_MASK);
    entry.end.settled_by = (flags & HAS_KEY) != 0 ? reader_u64(r) : 0;
    entry.end.schedule = (flags & HAS_SCHEDULE) != 0 ? reader_u64(r) : 0;
    r->failed |= entry.end.state == TIMEOUT_NONE ||
                 flags > (STATE_MASK | HAS_KEY | HAS_SCHEDULE | HAS_HIGH) ||
                 entry.end.settled_by > ENDED_KEY_MASK;
    return entry;
}

enum ended_match ended_row_find(struct bytes row, struct name_digest name,
                                struct ended_place *out)
{
    struct reader r = reader_of(row);
    (void)ended_row_header(&r);
    uint8_t low[sizeof name.low];
    (void)bytes_put_u64(low, name.low);
    enum ended_match match = ENDED_MATCH_NONE;
    size_t length = 0;
    for (size_t at = row.len - reader_left(&r); at < row.len; at += length) {
        length = entry_length(row.p[at]);
        assert(length <= row.len - at);
        if (memcmp(row.p + at + 1, low, sizeof low) != 0) {
            continue;
        }
        r = reader_of(bytes_of(row.p + at, length));
        const struct ended_entry entry = ended_row_entry(&r);
        if (entry.name.high == 0 || entry.name.high == name.high) {
            *out = (struct ended_place){at, length, entry};
            return ENDED_MATCH_FOUND;
        }
        match = ENDED_MATCH_PARTIAL;
    }
    return match;
}
