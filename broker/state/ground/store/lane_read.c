#include "broker/state/ground/store/lane_read.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

#define SCAN_DONE 1

/* Fetched keys are mostly consecutive, so one index entry serves a run of them.
 * It points to a table in `values`, which has the offset of each row as a u32,
 * or 0. All offsets are stored plus 1. */
#define RUN_KEYS  16U
#define RUN_BYTES (RUN_KEYS * sizeof(uint32_t))

static size_t find_run(const struct lane_read *read, enum row_table table,
                       uint64_t key)
{
    return (uintptr_t)u64map_get(&read->offsets[table - ROW_RECORD],
                                 key / RUN_KEYS);
}

static size_t slot_in_run(size_t run, uint64_t key)
{
    return run - 1 + key % RUN_KEYS * sizeof(uint32_t);
}

/* 0 if the row was not fetched. */
static uint32_t find_offset(const struct lane_read *read, enum row_table table,
                            uint64_t key)
{
    size_t run = find_run(read, table, key);
    uint32_t offset = 0;
    if (run != 0) {
        memcpy(&offset, read->values.data + slot_in_run(run, key),
               sizeof offset);
    }
    return offset;
}

struct lane_read *lane_read_begin(struct lanes *ls)
{
    struct lane_read *read = mem_zalloc(1, sizeof *read);
    read->lanes = ls;
    read->epoch = ls->epoch;
    ls->cache.readers++;
    return read;
}

static uint64_t first_key(const struct lane_range *range)
{
    return (uint64_t)range->lane << 32 | range->from;
}

static void list_cached_shelves(struct lane_read *read,
                                const struct lane_range *range)
{
    for (uint32_t n = 0; n < range->span; n++) {
        const struct cached_row *row = row_cache_get(
            &read->lanes->cache, ROW_RECORD, first_key(range) + n);
        struct lane_record record;
        if (row != NULL && lane_record_decode(&record, cached_row_value(row)) &&
            record.shelf != 0) {
            read->shelves =
                mem_grow(read->shelves, &read->shelf_cap, read->shelf_count + 1,
                         sizeof *read->shelves);
            read->shelves[read->shelf_count++] = record.shelf;
        }
    }
}

void lane_read_add(struct lane_read *read, const struct lane_range *range)
{
    read->ranges = mem_grow(read->ranges, &read->cap, read->count + 1,
                            sizeof *read->ranges);
    struct lane_range *added = &read->ranges[read->count++];
    *added = *range;
    if ((uint64_t)range->from + range->span > (uint64_t)UINT32_MAX + 1) {
        added->span = UINT32_MAX - range->from + 1;
    }
    struct lane *lane = lanes_get(read->lanes, range->lane);
    assert(lane != NULL);
    if (lane->back - (added->from + added->span) < lane->buffer.count) {
        lane_buffer_flush(lane);
    }
    if (lane->buffer.flushed_generation > rows_written(read->lanes->rows)) {
        list_cached_shelves(read, added);
    }
    added->shelves_end = read->shelf_count;
}

void lane_read_end(struct lane_read *read)
{
    assert(read->lanes->cache.readers > 0);
    read->lanes->cache.readers--;
    for (size_t i = 0; i < ROW_CACHE_TABLES; i++) {
        u64map_close(&read->offsets[i]);
    }
    buf_close(&read->values);
    mem_free(read->ranges);
    mem_free(read->shelves);
    mem_free(read);
}

/* ---- the reader's thread */

struct fetching {
    struct lane_read *read;
    struct tables_view *view;
    struct lane_range *range;
    size_t start; /* of this range's rows in `values` */
};

static void keep(struct lane_read *read, enum row_table table, uint64_t key,
                 struct bytes value)
{
    static const uint8_t empty_run[RUN_BYTES];
    uintptr_t run = find_run(read, table, key);
    if (run == 0) {
        run = read->values.len + 1;
        buf_add(&read->values, empty_run, sizeof empty_run);
        (void)u64map_put(&read->offsets[table - ROW_RECORD], key / RUN_KEYS,
                         (void *)run);
    }
    assert(read->values.len < UINT32_MAX);
    uint32_t offset = (uint32_t)read->values.len + 1;
    memcpy(read->values.data + slot_in_run(run, key), &offset, sizeof offset);
    buf_add_blob(&read->values, value);
}

static int fetch_row(const struct fetching *f, enum row_table table,
                     uint64_t shelf)
{
    if (find_offset(f->read, table, shelf) != 0) {
        return 0;
    }
    struct bytes value;
    int rc = tables_view_get(f->view, (uint8_t)table, shelf, &value);
    if (rc == 0) {
        keep(f->read, table, shelf, value);
    }
    /* The record may be an outdated one; the walk decides. */
    return rc == ERR_NOTFOUND ? 0 : rc;
}

static int fetch_shelf(const struct fetching *f, uint64_t shelf)
{
    int rc = fetch_row(f, ROW_SHELF, shelf);
    return rc != 0 ? rc : fetch_row(f, ROW_SHELF_REFS, shelf);
}

static bool has_enough(const struct fetching *f)
{
    size_t used = f->read->values.len;
    return used >= LANE_READ_BYTES ||
           (used > f->start && used - f->start >= f->range->max_bytes);
}

static int fetch_record(void *ctx, uint64_t key, struct bytes value)
{
    const struct fetching *f = ctx;
    uint64_t offset = key - first_key(f->range);
    if (offset >= f->range->span) {
        return SCAN_DONE;
    }
    if (has_enough(f)) {
        f->range->fetched = (uint32_t)offset;
        return SCAN_DONE;
    }
    struct lane_record record;
    if (!lane_record_decode(&record, value)) {
        return ERR_CORRUPT;
    }
    keep(f->read, ROW_RECORD, key, value);
    return record.shelf != 0 ? fetch_shelf(f, record.shelf) : 0;
}

void lane_read_fetch(struct lane_read *read, struct tables_view *view)
{
    for (size_t i = 0; i < read->count && read->status == 0; i++) {
        struct fetching f = {.read = read,
                             .view = view,
                             .range = &read->ranges[i],
                             .start = read->values.len};
        if (f.start >= LANE_READ_BYTES) {
            return;
        }
        f.range->fetched = f.range->span;
        int rc = tables_view_scan(view, ROW_RECORD, first_key(f.range),
                                  fetch_record, &f);
        rc = rc == SCAN_DONE ? 0 : rc;
        for (size_t n = i > 0 ? read->ranges[i - 1].shelves_end : 0;
             rc == 0 && n < f.range->shelves_end && !has_enough(&f); n++) {
            rc = fetch_shelf(&f, read->shelves[n]);
        }
        read->status = rc;
    }
}

/* ---- the machine's thread */

enum presence { ROW_ABSENT, ROW_DELETED, ROW_PRESENT };

static enum presence find(const struct lane_read *read, enum row_table table,
                          uint64_t key, struct bytes *out)
{
    const struct cached_row *row =
        row_cache_get(&read->lanes->cache, table, key);
    if (row != NULL) {
        *out = cached_row_value(row);
        return row->hole ? ROW_DELETED : ROW_PRESENT;
    }
    uint32_t offset = find_offset(read, table, key);
    if (offset == 0) {
        return ROW_ABSENT;
    }
    struct reader r = reader_of(buf_bytes(&read->values));
    (void)reader_bytes(&r, offset - 1);
    *out = reader_blob(&r);
    return ROW_PRESENT;
}

/* ERR_NOTFOUND: the shelf is neither in memory nor among the fetched rows. */
static int resolve(const struct lane_read *read, uint32_t position,
                   struct lane_item *item)
{
    if (!lane_record_decode(&item->record, item->value)) {
        return ERR_CORRUPT;
    }
    uint64_t shelf = item->record.shelf;
    if (shelf != 0) {
        struct bytes refs = {0};
        if (find(read, ROW_SHELF, shelf, &item->shelf_value) != ROW_PRESENT ||
            find(read, ROW_SHELF_REFS, shelf, &refs) != ROW_PRESENT) {
            return ERR_NOTFOUND;
        }
        struct reader r = reader_of(refs);
        item->shelf_refs = reader_u32(&r);
        if (!reader_done(&r) || item->shelf_refs == 0 ||
            !lane_shelf_decode(&item->record.message, item->shelf_value)) {
            return ERR_CORRUPT;
        }
    }
    item->receipt = lane_receipt_of(position, item->value, &item->record);
    return 0;
}

int lane_read_walk(const struct lane_read *read, const struct lane_range *range,
                   lane_item_fn *fn, void *ctx, uint32_t *covered)
{
    const struct lane *lane = lanes_get(read->lanes, range->lane);
    bool has_holes = lane == NULL || lane->count < lane_span(lane);
    for (*covered = 0; *covered < range->span; ++*covered) {
        struct lane_item item = {0};
        uint64_t key = first_key(range) + *covered;
        enum presence presence = find(read, ROW_RECORD, key, &item.value);
        if (presence == ROW_ABSENT && *covered >= range->fetched) {
            return 0;
        }
        if (presence != ROW_PRESENT) {
            if (!has_holes) {
                return ERR_CORRUPT;
            }
            continue;
        }
        int rc = resolve(read, range->from + *covered, &item);
        if (rc == ERR_NOTFOUND) {
            /* A cached record may outlive its shelf in memory. The next read
             * finds both on the disk. */
            bool cached =
                row_cache_get(&read->lanes->cache, ROW_RECORD, key) != NULL;
            return cached ? 0 : ERR_CORRUPT;
        }
        if (rc != 0 || !fn(ctx, &item)) {
            return rc;
        }
    }
    return 0;
}
