/* Afterwards no lane is pinned or has a write buffer, so none needs a certain
 * record to load. lane_repair.h corrects the counters after the replay. */
#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/state/ground/store/lanes_private.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/salvage/mend.h"

/* The positions of a lane. */
struct extent {
    uint32_t front, back, count;
};

struct lane_mending {
    struct mending *m;
    struct u64map streams; /* the set of the hashes of their groups' names */
    struct u64map kept;    /* struct extent by lane number */
    struct u64map strays;  /* the same for records without a lane */
    struct u64map buffers; /* struct buf of journal entries by lane number */
    uint32_t last_number;
};

/* ---- the rows of lanes */

static void add_stream(struct lane_mending *l, struct bytes name)
{
    struct buf group = {0};
    buf_add_str(&group, STREAM_GROUP_PREFIX);
    buf_add(&group, name.p, name.len);
    (void)u64map_put(&l->streams, hash_stable(0, group.data, group.len), l);
    buf_close(&group);
}

static int note_stream(void *ctx, uint64_t key, struct bytes row)
{
    struct bytes name;
    if (setting_row_read(row, &name, &(struct bytes){0}) &&
        stream_name_of_setting(name, &name)) {
        add_stream(ctx, name);
    }
    return 0;
}

static bool is_stream(const struct lane_mending *l, uint64_t group)
{
    struct bytes row;
    if (tables_view_get(l->m->view, ROW_GROUP, group, &row) != 0) {
        return false;
    }
    struct reader r = reader_of(row);
    struct bytes name = reader_blob(&r);
    return u64map_get(&l->streams, hash_stable(0, name.p, name.len)) != NULL;
}

static int mend_lane(void *ctx, uint64_t key, struct bytes value)
{
    struct lane_mending *l = ctx;
    struct mending *m = l->m;
    if (key == 0 || key >= LANE_JOURNAL_KEY) {
        return 0;
    }
    struct reader r = reader_of(value);
    struct lane lane = {.kind = (enum lane_kind)reader_u8(&r)};
    (void)reader_blob(&r); /* its name */
    lane_decode_counters(&lane, &r);
    l->last_number = (uint32_t)key;
    if (lane.kind == LANE_STREAM && !is_stream(l, lane.owner)) {
        return mend_remove(m, ROW_LANE, key);
    }
    if (lane.kind == LANE_SESSION && !mend_has(m, ROW_SESSION, lane.owner)) {
        mend_substitute(&m->sessions, lane.owner)->messages += lane.count;
    } else if (lane_is_of_group(&lane) && !mend_has(m, ROW_GROUP, lane.owner)) {
        mend_substitute(&m->groups, lane.owner)->messages += lane.count;
    }
    const struct extent extent = {lane.front, lane.back, lane.count};
    (void)u64map_put(&l->kept, key, mem_dup(&extent, sizeof extent));
    size_t flags_at = value.len - reader_left(&r);
    if ((reader_u8(&r) & LANE_ROW_PINNED) == 0) {
        return 0;
    }
    buf_add(&m->value, value.p, value.len);
    m->value.data[flags_at] &= (uint8_t)~LANE_ROW_PINNED;
    return mend_put(m, ROW_LANE, key);
}

static int mend_stub(void *ctx, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    return mend_has(ctx, ROW_LANE, reader_u64(&r) >> 32)
               ? 0
               : mend_remove(ctx, ROW_JOB_STUB, key);
}

/* ---- write buffers */

static int read_journal(void *ctx, uint64_t key, struct bytes page)
{
    struct lane_mending *l = ctx;
    if (key < LANE_JOURNAL_KEY) {
        return 0;
    }
    bool intact = u64map_get(&l->m->salvage->damaged_buffers, key) == NULL;
    struct reader r = reader_of(page);
    while (intact && !r.failed && reader_left(&r) > 0) {
        uint32_t number = reader_u32(&r);
        uint32_t position = reader_u32(&r);
        struct bytes record = reader_bytes(&r, reader_u16(&r));
        struct buf *buffer = u64map_get(&l->buffers, number);
        if (buffer == NULL) {
            buffer = mem_zalloc(1, sizeof *buffer);
            (void)u64map_put(&l->buffers, number, buffer);
        }
        if (record.len == 0) { /* the buffer was flushed */
            buf_clear(buffer);
        } else {
            buf_add_u32(buffer, position);
            buf_add_blob(buffer, record);
        }
    }
    return mend_remove(l->m, ROW_LANE, key);
}

/* The mark of a flush may be lost, so some records may be stored or removed. */
static void flush_buffer(struct lane_mending *l, uint64_t number,
                         struct bytes entries)
{
    const struct extent *e = u64map_get(&l->kept, number);
    struct reader r = reader_of(entries);
    while (reader_left(&r) > 0) {
        uint32_t position = reader_u32(&r);
        struct bytes record = reader_blob(&r);
        uint64_t key = number << 32 | position;
        if ((e == NULL || position - e->front < e->back - e->front) &&
            !mend_has(l->m, ROW_RECORD, key)) {
            buf_add(&l->m->value, record.p, record.len);
            (void)mend_put(l->m, ROW_RECORD, key);
        }
    }
}

static void flush_buffers(struct lane_mending *l)
{
    mend_pass(l->m, ROW_LANE, read_journal, l);
    size_t cursor = 0;
    uint64_t number = 0;
    struct buf *buffer = NULL;
    while ((buffer = u64map_next(&l->buffers, &cursor, &number)) != NULL) {
        flush_buffer(l, number, buf_bytes(buffer));
        buf_close(buffer);
    }
    mend_close_map(&l->buffers);
}

/* ---- records without a lane */

static void extend(struct u64map *extents, uint64_t key)
{
    uint32_t position = (uint32_t)key;
    struct extent *e = u64map_get(extents, key >> 32);
    if (e == NULL) {
        e = mem_dup(&(struct extent){position, position, 0}, sizeof *e);
        (void)u64map_put(extents, key >> 32, e);
    }
    if (position - e->front >= LANE_COUNT_MAX) {
        e->front = position; /* the lane wraps */
    } else if (position - e->front >= e->back - e->front) {
        e->back = position + 1;
    }
    e->count++;
}

/* Whatever its lane was, it becomes a job. */
static int adopt_record(void *ctx, uint64_t key, struct bytes value)
{
    static const uint8_t no_origin[sizeof(uint8_t) + sizeof(uint32_t)] = {0};
    struct lane_mending *l = ctx;
    struct lane_record record;
    if (u64map_get(&l->kept, key >> 32) != NULL) {
        return 0;
    }
    if (!lane_record_decode(&record, value) ||
        stream_is_history_record(&record)) {
        salvage_add_loss(l->m->salvage, SALVAGE_GROUP,
                         bytes_str("$stream/" STREAM_HISTORY), 1);
        return mend_remove(l->m, ROW_RECORD, key);
    }
    extend(&l->strays, key);
    record.time_ms = 0;
    record.note = bytes_of(no_origin, sizeof no_origin);
    lane_record_encode(&l->m->value, &record);
    return mend_put(l->m, ROW_RECORD, key);
}

/* The log gives no id below 1 << 16. */
static uint64_t unused_group(struct mending *m)
{
    do {
        m->last_group++;
    } while (mend_has(m, ROW_GROUP, m->last_group) ||
             u64map_get(&m->groups, m->last_group) != NULL);
    return m->last_group;
}

static void write_lanes(struct lane_mending *l)
{
    struct mending *m = l->m;
    size_t cursor = 0;
    uint64_t number = 0;
    const struct extent *e = NULL;
    while ((e = u64map_next(&l->strays, &cursor, &number)) != NULL) {
        const struct lane lane = {.row.key = number,
                                  .kind = LANE_GROUP,
                                  .owner = unused_group(m),
                                  .front = e->front,
                                  .back = e->back,
                                  .count = e->count};
        mend_substitute(&m->groups, lane.owner)->messages = e->count;
        lanes_encode_row(NULL, &lane.row, &m->value);
        (void)mend_put(m, ROW_LANE, number);
    }
}

static void mend_totals(struct lane_mending *l)
{
    struct mending *m = l->m;
    if (m->salvage->report.lost_rows[ROW_LANE] == 0 ||
        mend_has(m, ROW_LANE, 0)) {
        return;
    }
    struct lanes *totals = mem_zalloc(1, sizeof *totals);
    totals->enabled_ms = 1;
    totals->last_number = l->last_number;
    /* A record may refer to a later shelf that is lost. */
    totals->last_shelf = mend_last_key(m, ROW_SHELF) + UINT32_MAX;
    lanes_encode_row(NULL, &totals->row, &m->value);
    (void)mend_put(m, ROW_LANE, 0);
    mem_free(totals);
}

void mend_lanes(struct mending *m)
{
    struct lane_mending l = {.m = m};
    add_stream(&l, bytes_str(STREAM_HISTORY));
    add_stream(&l, bytes_str(STREAM_HISTORY_RESERVE));
    add_stream(&l, bytes_str(STREAM_HISTORY_STEPS));
    mend_pass(m, ROW_SETTING, note_stream, &l);
    mend_pass(m, ROW_LANE, mend_lane, &l);
    mend_pass(m, ROW_JOB_STUB, mend_stub, m);
    flush_buffers(&l);
    mend_pass(m, ROW_RECORD, adopt_record, &l);
    write_lanes(&l);
    mend_totals(&l);
    u64map_close(&l.streams);
    mend_close_map(&l.kept);
    mend_close_map(&l.strays);
}
