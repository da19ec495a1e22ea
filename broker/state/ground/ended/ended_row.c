#include "broker/state/ground/ended/ended_row.h"

#include <assert.h>
#include <string.h>

/* So that no sum with a stored time overflows. */
#define TIME_MAX_MS (UINT64_C(1) << 62)

/* The header's byte of flags also has those of enum ended_loss. */
enum { API_OWNER = 1, LOSSES = ENDED_LOSS_ANY | ENDED_LOSS_OWN };

/* The first byte of an entry. `low` follows, and then the optional fields:
 * `high` (from level 9 on), the key, the subject (from level 10 on) and the
 * schedule. A subject takes half of the schedule's bytes, so that two full rows
 * still fit into a page of the database. */
enum {
    STATE_MASK = 3,
    HAS_KEY = 4,
    HAS_SCHEDULE = 8,
    HAS_HIGH = 16,
    HAS_SUBJECT = 32,
    ENTRY_FLAGS = 63
};

static size_t entry_length(unsigned flags)
{
    size_t subject = (flags & HAS_SUBJECT) != 0 ? sizeof(uint32_t) : 0;
    return 1 + sizeof(uint64_t) +
           ((flags & HAS_HIGH) != 0 ? sizeof(uint32_t) : 0) +
           ((flags & HAS_KEY) != 0 ? sizeof(uint64_t) : 0) +
           ((flags & HAS_SCHEDULE) != 0 ? sizeof(uint64_t) : subject);
}

static size_t encode(uint8_t *out, const struct ended_entry *entry)
{
    const struct name_end *end = &entry->end;
    uint64_t schedule =
        end->subject != 0 ? (uint32_t)end->schedule : end->schedule;
    unsigned flags = end->state | (entry->name.high != 0 ? HAS_HIGH : 0U) |
                     (end->settled_by != 0 ? HAS_KEY : 0U) |
                     (end->subject != 0 ? HAS_SUBJECT : 0U) |
                     (schedule != 0 ? HAS_SCHEDULE : 0U);
    out[0] = (uint8_t)flags;
    out = bytes_put_u64(out + 1, entry->name.low);
    out = entry->name.high != 0 ? bytes_put_u32(out, entry->name.high) : out;
    out = end->settled_by != 0 ? bytes_put_u64(out, end->settled_by) : out;
    out = end->subject != 0 ? bytes_put_u32(out, end->subject) : out;
    if (schedule != 0 && end->subject != 0) {
        (void)bytes_put_u32(out, (uint32_t)schedule);
    } else if (schedule != 0) {
        (void)bytes_put_u64(out, schedule);
    }
    return entry_length(flags);
}

void ended_row_begin(struct buf *row, struct ended_header header)
{
    buf_add_uvarint(row, header.first_ms);
    buf_add_u8(row,
               (uint8_t)((header.owner.api ? API_OWNER : 0) | header.losses));
    buf_add_blob(row, header.owner.name);
}

void ended_row_add_loss(struct buf *row, enum ended_loss loss)
{
    struct reader r = reader_of(buf_bytes(row));
    (void)reader_uvarint(&r);
    assert(reader_left(&r) > 0);
    row->data[row->len - reader_left(&r)] |= (uint8_t)loss;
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
    unsigned flags = reader_u8(r);
    const struct bytes owner = reader_blob(r);
    r->failed |= flags > (API_OWNER | LOSSES) || first_ms > TIME_MAX_MS;
    return (struct ended_header){
        first_ms, {(flags & API_OWNER) != 0, owner}, (uint8_t)(flags & LOSSES)};
}

struct ended_entry ended_row_entry(struct reader *r)
{
    unsigned flags = reader_u8(r);
    struct ended_entry entry = {.name.low = reader_u64(r)};
    entry.name.high = (flags & HAS_HIGH) != 0 ? reader_u32(r) : 0;
    entry.end.state = (enum timeout_state)(flags & STATE_MASK);
    entry.end.settled_by = (flags & HAS_KEY) != 0 ? reader_u64(r) : 0;
    bool has_subject = (flags & HAS_SUBJECT) != 0;
    entry.end.subject = has_subject ? reader_u32(r) : 0;
    if ((flags & HAS_SCHEDULE) != 0) {
        entry.end.schedule = has_subject ? reader_u32(r) : reader_u64(r);
    }
    r->failed |= entry.end.state == TIMEOUT_NONE || flags > ENTRY_FLAGS ||
                 (has_subject && entry.end.subject == 0) ||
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
