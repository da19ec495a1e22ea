/* Checks the lanes against their records, and the history's index against its
 * lanes. */
#include "tests/support/invariants/checks.h"

#include "base/hash.h"
#include "broker/state/ground/store/lanes_private.h"
#include "broker/state/history/history_index.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"

/* The newest records of the history that each check looks up. */
#define HISTORY_RECORDS_CHECKED 4U

/* ---- between two commands */

static const char *check_lane(const struct lane *lane)
{
    EXPECT(lane->count <= lane_span(lane) && lane->timed <= lane->count);
    EXPECT(lane->slot == NULL || *lane->slot == lane);
    EXPECT(lane->buffer.count == 0 || lane->buffer.end == lane->back);
    for (uint32_t i = 0; i < lane->request_count; i++) {
        const struct lane_request *request = &lane->requests[i];
        EXPECT(request->span > 0);
        /* It must not reach later letters. A repair can shorten a queue. */
        EXPECT(lane_is_queue(lane) ||
               request->span <= lane->back - request->from);
    }
    return NULL;
}

static const char *check_indexed(const struct history_index *index,
                                 const struct lane *lane, uint32_t position)
{
    const struct cached_row *row = row_cache_get(
        &lane->lanes->cache, ROW_RECORD, lane_key(lane, position));
    struct lane_record stored;
    struct history_record record;
    uint64_t ts = 0;
    if (row == NULL || row->hole ||
        !lane_record_decode(&stored, cached_row_value(row)) ||
        !history_read(&stored, &ts, &record)) {
        return NULL;
    }
    struct history_keys keys;
    history_keys_of(&keys, &record);
    for (size_t i = 0; i < keys.count; i++) {
        const struct history_range range =
            history_index_seek(index, position, keys.keys[i], ts / 1000);
        EXPECT(range.from == position && range.span > 0);
    }
    return NULL;
}

static const char *check_history(struct machine *m, const struct lane *lane)
{
    if (lane == NULL) {
        return NULL;
    }
    const struct history_index *index = history_index_of(m, lane);
    uint32_t covered = index->next - lane->front;
    EXPECT(covered <= lane_span(lane));
    EXPECT(lane->front - index->base < HISTORY_BLOCK_RECORDS);
    EXPECT(index->count ==
           (index->next - index->base + HISTORY_BLOCK_RECORDS - 1) /
               HISTORY_BLOCK_RECORDS);
    for (uint32_t i = 1; i <= covered && i <= HISTORY_RECORDS_CHECKED; i++) {
        CHECK(check_indexed(index, lane, index->next - i));
    }
    return covered > 0 ? check_indexed(index, lane, lane->front) : NULL;
}

const char *lanes_violation(struct machine *m)
{
    size_t cursor = 0;
    size_t named = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(m->lanes, &cursor)) != NULL) {
        CHECK(check_lane(lane));
        named += lane->kind == LANE_NAMED;
    }
    EXPECT(lanes_named_count(m->lanes) == named);
    CHECK(check_history(m, history_lane(m)));
    return check_history(m, history_reserve_lane(m));
}

/* ---- against a checkpoint */

struct sums {
    struct tables_view *view;
    uint64_t disk_bytes, tag_bytes, shelf_crc_sum;
    uint64_t references; /* the sum of a hash of each one's shelf */
};

static const char *count_record(struct sums *all, struct lane *sum,
                                struct bytes value)
{
    struct lane_record record;
    EXPECT(lane_record_decode(&record, value));
    uint32_t tag_bytes = lane_tag_bytes(&record.message);
    all->tag_bytes += tag_bytes;
    if (record.shelf != 0) {
        struct bytes shelf;
        EXPECT(tables_view_get(all->view, ROW_SHELF, record.shelf, &shelf) ==
               0);
        EXPECT(lane_shelf_decode(&record.message, shelf));
        all->references += hash_u64(record.shelf);
    }
    sum->count++;
    sum->timed += record.time_ms != 0;
    sum->bytes += message_parts_size(&record.message);
    sum->crc_sum += hash_crc32c(0, value.p, value.len);
    sum->meter.current.own_bytes +=
        lanes_disk_charge(value.len - tag_bytes, false);
    return NULL;
}

static const char *recount_lane(struct sums *all, const struct lane *lane)
{
    const struct lane_buffer *buffer = &lane->buffer;
    struct lane sum = {0};
    for (uint32_t at = lane->front; at != lane->back - buffer->count; at++) {
        struct bytes value;
        uint64_t key = lane_key(lane, at);
        if (tables_view_get(all->view, ROW_RECORD, key, &value) == 0) {
            CHECK(count_record(all, &sum, value));
        }
    }
    for (size_t at = 0; at < buffer->length;) {
        struct reader r =
            reader_of(bytes_of(buffer->values + at, buffer->length - at));
        struct bytes value = reader_bytes(&r, reader_u16(&r));
        CHECK(count_record(all, &sum, value));
        at += sizeof(uint16_t) + value.len;
    }
    EXPECT(lane->count == sum.count && lane->timed == sum.timed);
    EXPECT(lane->bytes == sum.bytes && lane->crc_sum == sum.crc_sum);
    const struct lane_meter *meter = &lane->meter;
    uint64_t disk_bytes = sum.meter.current.own_bytes;
    EXPECT(!meter->exact ||
           meter->current.own_bytes + meter->earlier.own_bytes == disk_bytes);
    all->disk_bytes += disk_bytes;
    return NULL;
}

static int count_shelf(void *ctx, uint64_t key, struct bytes value)
{
    struct sums *all = ctx;
    struct message_parts message;
    uint32_t tag_bytes =
        lane_shelf_decode(&message, value) ? lane_tag_bytes(&message) : 0;
    all->tag_bytes += tag_bytes;
    all->disk_bytes += lanes_disk_charge(value.len - tag_bytes, true);
    all->shelf_crc_sum += hash_crc32c(0, value.p, value.len);
    return 0;
}

static int subtract_references(void *ctx, uint64_t key, struct bytes value)
{
    struct sums *all = ctx;
    struct reader r = reader_of(value);
    all->references -= hash_u64(key) * reader_u32(&r);
    return 0;
}

const char *state_disk_violation(const struct machine *m,
                                 struct tables_view *view)
{
    if (state_is_forged() || lanes_enabled_ms(m->lanes) == 0) {
        return NULL;
    }
    struct sums all = {.view = view};
    size_t cursor = 0;
    const struct lane *lane = NULL;
    while ((lane = lanes_next(m->lanes, &cursor)) != NULL) {
        CHECK(recount_lane(&all, lane));
    }
    EXPECT(tables_view_foreach(view, ROW_SHELF, count_shelf, &all) == 0);
    EXPECT(tables_view_foreach(view, ROW_SHELF_REFS, subtract_references,
                               &all) == 0);
    EXPECT(lanes_totals(m->lanes)->disk_bytes == all.disk_bytes);
    EXPECT(lanes_totals(m->lanes)->tag_bytes == all.tag_bytes);
    EXPECT(m->lanes->shelf_crc_sum == all.shelf_crc_sum);
    EXPECT(all.references == 0);
    return NULL;
}
