#include "broker/state/ground/groups/internal.h"

#include <assert.h>

#define POSITION_SEEKING  1U
#define POSITION_NO_LOCAL 2U
#define POSITION_MISSED   64U
/* The two bounds have two bits each. */
#define POSITION_SKIPPED_SHIFT    2U
#define POSITION_UNREPORTED_SHIFT 4U

static bool id_before(const void *element, const void *key)
{
    const struct group *g = element;
    return g->row.key < *(const uint64_t *)key;
}

struct ordered_pos groups_reader_seek(const struct ordered *set, uint64_t id)
{
    return ordered_seek(set, id_before, &id);
}

static void set_add(struct ordered *set, struct group *g)
{
    ordered_insert(set, groups_reader_seek(set, g->row.key), g);
}

static void set_remove(struct ordered *set, const struct group *g)
{
    struct ordered_pos pos = groups_reader_seek(set, g->row.key);
    assert(ordered_at(set, pos) == g);
    ordered_remove(set, pos);
}

bool groups_reader_begin(struct groups *gs, struct group *g)
{
    assert(!g->stream.reads);
    g->stream.reads = stream_filter_parse(&g->stream.filter, g->filter);
    if (g->stream.reads) {
        set_add(&gs->readers, g);
    }
    return g->stream.reads;
}

void groups_reader_connect(struct group *g, struct group *source)
{
    assert(g->stream.reads);
    if (g->stream.source != NULL) {
        set_remove(&g->stream.source->stream.readers, g);
    }
    g->stream.source = source;
    if (source != NULL) {
        set_add(&source->stream.readers, g);
    }
}

const struct ordered *groups_readers(const struct groups *gs)
{
    return &gs->readers;
}

void groups_stream_end(struct groups *gs, struct group *g)
{
    assert(g->stream.lane == NULL && g->stream.readers.count == 0);
    if (g->stream.reads) {
        groups_reader_connect(g, NULL);
        set_remove(&gs->readers, g);
    }
}

bool groups_position_is_set(const struct group_position *at)
{
    return at->next != 0 || at->serial != 0;
}

void groups_position_encode(struct buf *out, const struct group_position *at)
{
    buf_add_uvarint(out, at->next);
    buf_add_uvarint(out, at->ts);
    buf_add_uvarint(out, at->serial);
    buf_add_uvarint(out, at->skipped);
    buf_add_uvarint(out, at->unreported);
    buf_add_u8(
        out,
        (uint8_t)((at->seeking ? POSITION_SEEKING : 0) |
                  (at->no_local ? POSITION_NO_LOCAL : 0) |
                  (at->missed != 0 ? POSITION_MISSED : 0) |
                  (unsigned)at->skipped_bound << POSITION_SKIPPED_SHIFT |
                  (unsigned)at->unreported_bound << POSITION_UNREPORTED_SHIFT));
    if (at->missed != 0) {
        buf_add_uvarint(out, at->missed);
        buf_add_uvarint(out, at->first_missed_ts);
        buf_add_uvarint(out, at->last_missed_ts);
    }
}

void groups_position_decode(struct reader *r, struct group_position *out)
{
    out->next = reader_uvarint(r);
    out->ts = reader_uvarint(r);
    out->serial = reader_uvarint(r);
    out->skipped = reader_uvarint(r);
    out->unreported = reader_uvarint(r);
    uint8_t flags = reader_u8(r);
    out->seeking = (flags & POSITION_SEEKING) != 0;
    out->no_local = (flags & POSITION_NO_LOCAL) != 0;
    out->skipped_bound = (flags >> POSITION_SKIPPED_SHIFT) & BOUND_UNKNOWN;
    out->unreported_bound =
        (flags >> POSITION_UNREPORTED_SHIFT) & BOUND_UNKNOWN;
    if ((flags & POSITION_MISSED) != 0) {
        out->missed = reader_uvarint(r);
        out->first_missed_ts = reader_uvarint(r);
        out->last_missed_ts = reader_uvarint(r);
    }
}
