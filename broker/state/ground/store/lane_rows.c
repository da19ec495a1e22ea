/* The rows of ROW_LANE: encoding and loading. */
#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

/* Precedes totals.tag_bytes, unless that is 0. No sweep begins with it. Needs
 * machine level 9. */
#define TAG_BYTES_MARK 0xffU

static void encode_totals(const struct lanes *ls, struct buf *out)
{
    buf_add_uvarint(out, ls->enabled_ms);
    buf_add_uvarint(out, ls->epoch);
    buf_add_u32(out, ls->last_number);
    buf_add_uvarint(out, ls->last_shelf);
    buf_add_uvarint(out, ls->shelf_crc_sum);
    buf_add_uvarint(out, ls->totals.disk_bytes);
    if (ls->totals.tag_bytes > 0) {
        buf_add_u8(out, TAG_BYTES_MARK);
        buf_add_uvarint(out, ls->totals.tag_bytes);
    }
    lane_sweeps_encode(ls, out);
}

static void encode_lane(const struct lane *lane, struct buf *out)
{
    buf_add_u8(out, (uint8_t)lane->kind);
    buf_add_blob(out, buf_bytes(&lane->name));
    buf_add_uvarint(out, lane->owner);
    buf_add_u32(out, lane->front);
    buf_add_u32(out, lane->back);
    buf_add_u32(out, lane->count);
    buf_add_u32(out, lane->timed);
    buf_add_uvarint(out, lane->bytes);
    buf_add_uvarint(out, lane->crc_sum);
    bool is_split = lane->meter.earlier.holder != NULL;
    buf_add_u8(out, (uint8_t)((lane->pinned ? LANE_ROW_PINNED : 0) |
                              (is_split ? LANE_ROW_SPLIT : 0) |
                              (lane->topic_key != 0 ? LANE_ROW_TOPIC : 0) |
                              (lane->meter.exact ? LANE_ROW_METERED : 0)));
    buf_add_u32(out, lane->pin);
    lane_meter_encode(lane, out);
    if (lane->topic_key != 0) {
        buf_add_u64(out, lane->topic_key);
    }
    if (lane->kind == LANE_SIDE) {
        lane_side_encode(lane->side, out);
    }
    for (uint32_t i = 0; i < lane->request_count; i++) {
        buf_add_u32(out, lane->requests[i].from);
        buf_add_u32(out, lane->requests[i].span);
        buf_add_u8(out, lane->requests[i].replay);
        if (lane_is_of_group(lane)) {
            buf_add_uvarint(out, lane->requests[i].id);
        }
    }
}

void lanes_encode_row(void *ctx, const struct row *row, struct buf *out)
{
    if (row->key == 0) {
        encode_totals(container_of(row, const struct lanes, row), out);
    } else if (row->key >= LANE_JOURNAL_KEY) {
        lane_journal_encode(row, out);
    } else {
        encode_lane(container_of(row, const struct lane, row), out);
    }
}

void lanes_decode_totals(struct lanes *ls, struct reader *r)
{
    ls->enabled_ms = reader_uvarint(r);
    ls->epoch = reader_uvarint(r);
    ls->last_number = reader_u32(r);
    ls->last_shelf = reader_uvarint(r);
    ls->shelf_crc_sum = reader_uvarint(r);
    ls->totals.disk_bytes = reader_uvarint(r);
    struct reader ahead = *r;
    if (reader_u8(&ahead) == TAG_BYTES_MARK) {
        *r = ahead;
        ls->totals.tag_bytes = reader_uvarint(r);
    }
}

static int load_totals(struct lanes *ls, struct reader *r)
{
    lanes_decode_totals(ls, r);
    lane_sweeps_decode(ls, r);
    rows_adopt(ls->rows, &ls->row, ROW_LANE, 0);
    return reader_done(r) && ls->enabled_ms != 0 ? 0 : ERR_CORRUPT;
}

static void load_requests(struct lane *lane, struct reader *r)
{
    size_t cap = 0;
    while (!r->failed && reader_left(r) > 0) {
        struct lane_request request = {0};
        request.from = reader_u32(r);
        request.span = reader_u32(r);
        request.replay = reader_u8(r) != 0;
        request.id = lane_is_of_group(lane) ? reader_uvarint(r) : 0;
        lane->requests = mem_grow(lane->requests, &cap, lane->request_count + 1,
                                  sizeof request);
        lane->requests[lane->request_count++] = request;
        r->failed |= request.span == 0 ||
                     (lane->kind != LANE_NAMED && !lane_is_of_group(lane)) ||
                     lane->request_count > LANE_REQUESTS_MAX;
    }
}

static bool is_consistent(const struct lane *lane)
{
    bool may_pin = lane_may_pin(lane);
    uint32_t span = lane_span(lane);
    return lane->count > 0 && lane->count <= span && span <= LANE_COUNT_MAX &&
           (lane->kind != LANE_SESSION || lane->count == span) &&
           (!lane->pinned || (may_pin && lane->pin - lane->front <= span &&
                              lane->back - lane->pin <= LANE_TAIL_COUNT_MAX));
}

void lane_decode_counters(struct lane *lane, struct reader *r)
{
    lane->owner = reader_uvarint(r);
    lane->front = reader_u32(r);
    lane->back = reader_u32(r);
    lane->count = reader_u32(r);
    lane->timed = reader_u32(r);
    lane->bytes = reader_uvarint(r);
    lane->crc_sum = reader_uvarint(r);
}

int lanes_load(struct lanes *ls, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    if (key == 0) {
        return load_totals(ls, &r);
    }
    if (key >= LANE_JOURNAL_KEY) {
        return ls->enabled_ms != 0 ? lane_journal_load(ls, key, value)
                                   : ERR_CORRUPT;
    }
    uint8_t kind = reader_u8(&r);
    struct bytes name = reader_blob(&r);
    if (r.failed || ls->enabled_ms == 0 || kind >= LANE_KINDS ||
        (kind == LANE_NAMED &&
         (name.len == 0 || lanes_find(ls, name) != NULL)) ||
        lanes_get(ls, (uint32_t)key) != NULL) {
        return ERR_CORRUPT;
    }
    struct lane *lane =
        lanes_insert(ls, (uint32_t)key, (enum lane_kind)kind, name);
    rows_adopt(ls->rows, &lane->row, ROW_LANE, key);
    lane_decode_counters(lane, &r);
    unsigned flags = reader_u8(&r);
    lane->pinned = (flags & LANE_ROW_PINNED) != 0;
    lane->meter.exact = (flags & LANE_ROW_METERED) != 0;
    lane->pin = reader_u32(&r);
    lane_meter_decode(lane, (flags & LANE_ROW_SPLIT) != 0, &r);
    if ((flags & LANE_ROW_TOPIC) != 0) {
        lane->topic_key = reader_u64(&r);
        r.failed |= kind != LANE_SESSION;
    }
    r.failed |= name.len > 0 && kind != LANE_NAMED && lane->topic_key == 0;
    if (lane->kind == LANE_SIDE) {
        lane_side_decode(lane->side, &r);
    }
    load_requests(lane, &r);
    if (lane_is_queue(lane)) {
        ls->totals.queued += lane->count;
    }
    lane->trim_due = lane->timed > 0;
    lane_wake(lane);
    return reader_done(&r) && is_consistent(lane) ? 0 : ERR_CORRUPT;
}

static int load_tail(struct lane *lane, struct tables_view *view)
{
    struct lanes *ls = lane->lanes;
    for (uint32_t at = lane->pin; at != lane->back; at++) {
        struct bytes value;
        struct lane_record record;
        uint64_t key = lane_key(lane, at);
        int rc = tables_view_get(view, ROW_RECORD, key, &value);
        if (rc != 0) {
            return rc == ERR_NOTFOUND ? ERR_CORRUPT : rc;
        }
        if (!lane_record_decode(&record, value) || record.shelf != 0) {
            return ERR_CORRUPT;
        }
        row_cache_pin(row_cache_adopt(&ls->cache, ROW_RECORD, key, value),
                      &lane->pinned_rows);
        ls->totals.pinned_bytes += value.len;
    }
    return 0;
}

int lanes_load_tails(struct lanes *ls, struct tables_view *view)
{
    size_t cursor = 0;
    struct lane *lane = NULL;
    int rc = 0;
    while (rc == 0 && (lane = lanes_next(ls, &cursor)) != NULL) {
        if (!lane_buffer_is_consistent(lane)) {
            return ERR_CORRUPT;
        }
        rc = lane->pinned ? load_tail(lane, view) : 0;
    }
    return rc;
}

void lanes_rows(const struct lanes *ls, rows_visit_fn *fn, void *ctx)
{
    if (ls->enabled_ms != 0) {
        fn(ctx, &ls->row);
    }
    size_t cursor = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(ls, &cursor)) != NULL) {
        fn(ctx, &lane->row);
    }
    lane_stubs_rows(ls, fn, ctx);
}
