#include "broker/state/ground/store/lane_repair.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

/* One transaction takes about this many bytes, or this many writes. */
#define BATCH_BYTES  (8u << 20)
#define BATCH_WRITES 65536u

struct suspect_range {
    uint32_t from, count;
};

struct shelf_count {
    uint32_t refs; /* 0: the message is lost */
    uint32_t size, length, tag_bytes, crc;
    uint8_t encoded_refs[sizeof(uint32_t)];
};

struct rewriting {
    const struct lane_repair *repair;
    struct lanes *lanes;
    struct tables_view *view;
    struct table_write *writes; /* their values are borrowed */
    size_t count, cap, bytes;
    struct u64map shelves; /* struct shelf_count by id */
};

void lane_repair_suspect_buffers(struct lane_repair *r, const struct lanes *ls)
{
    size_t cursor = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(ls, &cursor)) != NULL) {
        if (lane->buffer.count > 0) {
            const struct suspect_range range = {lane->back - lane->buffer.count,
                                                lane->buffer.count};
            mem_free(u64map_put(&r->suspects, lane->row.key,
                                mem_dup(&range, sizeof range)));
        }
    }
}

static void free_values(struct u64map *map)
{
    size_t cursor = 0;
    uint64_t key = 0;
    void *value = NULL;
    while ((value = u64map_next(map, &cursor, &key)) != NULL) {
        mem_free(value);
    }
    u64map_close(map);
}

void lane_repair_close(struct lane_repair *r)
{
    free_values(&r->suspects);
}

void lane_repair_prepare(struct lanes *ls)
{
    size_t cursor = 0;
    struct lane *lane = NULL;
    while ((lane = lanes_next(ls, &cursor)) != NULL) {
        lane_unpin(lane);
        lane_buffer_flush(lane);
    }
    while (lane_buffers_step(ls)) {
    }
}

/* ---- writing */

static void add_write(struct rewriting *w, struct table_write write)
{
    w->writes = mem_grow(w->writes, &w->cap, w->count + 1, sizeof *w->writes);
    w->writes[w->count++] = write;
    w->bytes += write.value.len;
}

static void add_removal(struct rewriting *w, enum row_table table, uint64_t key)
{
    add_write(w, (struct table_write){
                     .table = (uint8_t)table, .key = key, .remove = true});
}

static bool batch_is_full(const struct rewriting *w)
{
    return w->bytes >= BATCH_BYTES || w->count >= BATCH_WRITES;
}

/* Also renews the view, so that the freed pages can be reused. */
static int commit_batch(struct rewriting *w)
{
    int rc = tables_commit_rows(w->repair->tables, w->writes, w->count);
    w->count = 0;
    w->bytes = 0;
    tables_view_close(w->view);
    w->view = NULL;
    return rc != 0 ? rc : tables_view_open(w->repair->tables, &w->view);
}

/* ---- records */

static uint32_t size_of(const struct lane_record *record)
{
    return lane_receipt_of(0, (struct bytes){0}, record).size;
}

/* Counts a reference to the record's shelf. Returns the size of the message, or
 * 0 if it is lost. */
static uint32_t use_shelf(struct rewriting *w, struct lane_record *record)
{
    struct shelf_count *shelf = u64map_get(&w->shelves, record->shelf);
    if (shelf != NULL) {
        shelf->refs += shelf->refs > 0;
        return shelf->size;
    }
    struct bytes value;
    shelf = mem_zalloc(1, sizeof *shelf);
    (void)u64map_put(&w->shelves, record->shelf, shelf);
    if (tables_view_get(w->view, ROW_SHELF, record->shelf, &value) == 0 &&
        lane_shelf_decode(&record->message, value) &&
        !w->repair->is_lost(w->repair->ctx, &record->message)) {
        *shelf =
            (struct shelf_count){.refs = 1,
                                 .size = size_of(record),
                                 .length = (uint32_t)value.len,
                                 .tag_bytes = lane_tag_bytes(&record->message),
                                 .crc = hash_crc32c(0, value.p, value.len)};
    }
    return shelf->size;
}

/* Adds the record to the lane's counters, unless it is lost. */
static bool count_record(struct rewriting *w, struct lane *lane,
                         uint32_t position, struct bytes value)
{
    struct lane_record record;
    if (!lane_record_decode(&record, value) ||
        (record.shelf == 0 &&
         w->repair->is_lost(w->repair->ctx, &record.message))) {
        return false;
    }
    uint32_t tag_bytes = lane_tag_bytes(&record.message); /* not its shelf's */
    uint64_t disk_bytes = lanes_disk_charge(value.len - tag_bytes, false);
    uint32_t size =
        record.shelf != 0 ? use_shelf(w, &record) : size_of(&record);
    if (size == 0) {
        return false;
    }
    lane->count++;
    lane->timed += record.time_ms != 0;
    lane->bytes += size;
    lane_meter_add(lane, (struct metered_record){disk_bytes, size,
                                                 record.shelf != 0, position});
    lane->crc_sum += hash_crc32c(0, value.p, value.len);
    w->lanes->totals.disk_bytes += disk_bytes;
    w->lanes->totals.tag_bytes += tag_bytes;
    lane_report_marks(lane, position, record.marks, true);
    return true;
}

/* The positions that cannot be trusted; none if the lane's checksum is right.
 */
static struct suspect_range suspects_of(const struct rewriting *w,
                                        const struct lane *lane)
{
    const struct suspect_range *range =
        u64map_get(&w->repair->suspects, lane->row.key);
    if (range == NULL) {
        return (struct suspect_range){0};
    }
    uint64_t sum = 0;
    for (uint32_t at = lane->front; at != lane->back; at++) {
        struct bytes value;
        if (tables_view_get(w->view, ROW_RECORD, lane_key(lane, at), &value) ==
            0) {
            sum += hash_crc32c(0, value.p, value.len);
        }
    }
    return sum == lane->crc_sum ? (struct suspect_range){0} : *range;
}

/* The records of a queue move up, and leave no holes. A dead letter keeps its
 * position, which is part of its id. */
static int rewrite_records(struct rewriting *w, struct lane *lane)
{
    const struct suspect_range suspects = suspects_of(w, lane);
    bool is_queue = lane_is_queue(lane);
    lane->count = 0;
    lane->timed = 0;
    lane->bytes = 0;
    lane_meter_clear(lane);
    lane->crc_sum = 0;
    int rc = 0;
    for (uint32_t at = lane->front; rc == 0 && at != lane->back; at++) {
        struct bytes value;
        rc = tables_view_get(w->view, ROW_RECORD, lane_key(lane, at), &value);
        if (rc != 0) {
            rc = rc == ERR_NOTFOUND ? 0 : rc;
            continue;
        }
        uint32_t to = is_queue ? lane->front + lane->count : at;
        bool kept = at - suspects.from >= suspects.count &&
                    count_record(w, lane, to, value);
        if (kept && to != at) {
            add_write(w, (struct table_write){.table = ROW_RECORD,
                                              .key = lane_key(lane, to),
                                              .value = value});
        }
        if (!kept || to != at) {
            add_removal(w, ROW_RECORD, lane_key(lane, at));
        }
        rc = batch_is_full(w) ? commit_batch(w) : 0;
    }
    lane->back = is_queue ? lane->front + lane->count : lane->back;
    return rc;
}

static int repair_lane(struct rewriting *w, struct lane *lane)
{
    assert(!lane->pinned && lane->buffer.count == 0);
    uint32_t before = lane->count;
    rows_touch(w->lanes->rows, &lane->row);
    int rc = rewrite_records(w, lane);
    if (rc != 0) {
        return rc;
    }
    if (lane->count < before && lane->kind != LANE_ORPHAN) {
        w->repair->on_loss(w->repair->ctx, lane, before - lane->count);
    }
    w->lanes->totals.queued -= lane_is_queue(lane) ? before - lane->count : 0;
    (void)lane_advance(lane, lane->front, 0);
    return 0;
}

/* ---- shelves */

static int remove_unused(struct rewriting *w, enum row_table table,
                         uint64_t key)
{
    const struct shelf_count *shelf = u64map_get(&w->shelves, key);
    if (shelf == NULL || shelf->refs == 0) {
        add_removal(w, table, key);
    }
    return 0;
}

static int visit_shelf(void *ctx, uint64_t key, struct bytes value)
{
    return remove_unused(ctx, ROW_SHELF, key);
}

static int visit_refs(void *ctx, uint64_t key, struct bytes value)
{
    return remove_unused(ctx, ROW_SHELF_REFS, key);
}

static int repair_shelves(struct rewriting *w)
{
    int rc = tables_view_foreach(w->view, ROW_SHELF, visit_shelf, w);
    rc = rc != 0 ? rc
                 : tables_view_foreach(w->view, ROW_SHELF_REFS, visit_refs, w);
    size_t cursor = 0;
    uint64_t id = 0;
    struct shelf_count *shelf = NULL;
    w->lanes->shelf_crc_sum = 0;
    while (rc == 0 &&
           (shelf = u64map_next(&w->shelves, &cursor, &id)) != NULL) {
        if (shelf->refs == 0) {
            continue;
        }
        w->lanes->shelf_crc_sum += shelf->crc;
        w->lanes->totals.disk_bytes +=
            lanes_disk_charge(shelf->length - shelf->tag_bytes, true);
        w->lanes->totals.tag_bytes += shelf->tag_bytes;
        (void)bytes_put_u32(shelf->encoded_refs, shelf->refs);
        add_write(w, (struct table_write){
                         .table = ROW_SHELF_REFS,
                         .key = id,
                         .value = bytes_of(shelf->encoded_refs,
                                           sizeof shelf->encoded_refs)});
        rc = batch_is_full(w) ? commit_batch(w) : 0;
    }
    return rc != 0 ? rc : commit_batch(w);
}

int lane_repair_run(struct lane_repair *r, struct lanes *ls)
{
    if (ls->enabled_ms == 0) {
        return 0;
    }
    /* Repairing may end a lane, which would disturb the walk. */
    size_t count = (size_t)ls->totals.lanes;
    uint32_t *numbers = mem_zalloc(count + 1, sizeof *numbers);
    size_t cursor = 0;
    for (size_t i = 0; i < count; i++) {
        numbers[i] = (uint32_t)lanes_next(ls, &cursor)->row.key;
    }
    struct rewriting w = {.repair = r, .lanes = ls};
    lanes_next_epoch(ls);
    ls->totals.disk_bytes = 0;
    ls->totals.tag_bytes = 0;
    int rc = tables_view_open(r->tables, &w.view);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        rc = repair_lane(&w, lanes_get(ls, numbers[i]));
    }
    rc = rc != 0 ? rc : repair_shelves(&w);
    tables_view_close(w.view);
    free_values(&w.shelves);
    mem_free(w.writes);
    mem_free(numbers);
    return rc;
}
