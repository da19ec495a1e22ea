#include "broker/state/ground/store/lanes_private.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/store/lanes_named.h"

#include <assert.h>

/* Leaves room for prepending, so that positions seldom wrap. */
#define FIRST_POSITION (UINT32_C(1) << 31)
#define EVICT_SLICE    4096u
#define SCRATCH_KEEP   (1u << 20)
#define ROW_OVERHEAD   32u

struct lanes *lanes_create(struct rows *rs)
{
    struct lanes *ls = mem_zalloc(1, sizeof *ls);
    ls->rows = rs;
    ls->holdings = rows_holdings(rs);
    row_cache_init(&ls->cache, rs);
    lane_buffers_init(&ls->buffers);
    list_init(&ls->awake);
    list_init(&ls->sides);
    ls->timers = wheel_create(0);
    rows_set_encoder(rs, ROW_LANE, lanes_encode_row, NULL);
    lane_stubs_init(ls);
    return ls;
}

static void lane_free(struct lane *lane)
{
    buf_close(&lane->name);
    if (lane->side != NULL) {
        lane_side_destroy(lane);
    }
    mem_free(lane->requests);
    mem_free(lane->buffer.values);
    mem_free(lane);
}

void lanes_destroy(struct lanes *ls)
{
    size_t cursor = 0;
    struct lane *lane = NULL;
    while ((lane = lanes_next(ls, &cursor)) != NULL) {
        lane_free(lane);
    }
    lane_stubs_close(ls);
    lane_sweeps_close(ls);
    row_cache_close(&ls->cache);
    lane_buffers_close(&ls->buffers);
    u64map_close(&ls->by_number);
    u64map_close(&ls->stored);
    ordered_close(&ls->by_name);
    wheel_destroy(ls->timers);
    buf_close(&ls->scratch);
    mem_free(ls);
}

void lanes_on_marks(struct lanes *ls, lane_marks_fn *fn, void *ctx)
{
    ls->on_marks = fn;
    ls->marks_ctx = ctx;
}

void lane_report_marks(const struct lane *lane, uint32_t position,
                       struct job_marks marks, bool is_added)
{
    const struct lanes *ls = lane->lanes;
    if (job_marks_exist(marks) && ls->on_marks != NULL) {
        ls->on_marks(ls->marks_ctx, lane, position, marks, is_added);
    }
}

void lanes_enable(struct lanes *ls, uint64_t now_ms)
{
    assert(ls->enabled_ms == 0);
    rows_add(ls->rows, &ls->row, ROW_LANE, 0);
    ls->enabled_ms = now_ms == 0 ? 1 : now_ms;
}

uint64_t lanes_enabled_ms(const struct lanes *ls)
{
    return ls->enabled_ms;
}

const struct lanes_totals *lanes_totals(const struct lanes *ls)
{
    return &ls->totals;
}

void lane_set_spare(struct lane *lane)
{
    assert(lane->kind == LANE_STREAM);
    lane->lanes->spare = lane;
}

struct lane *lanes_spare(const struct lanes *ls)
{
    return ls->spare;
}

void lanes_set_tag_limit(struct lanes *ls, uint64_t bytes)
{
    ls->tag_limit = bytes;
}

uint32_t lane_tag_bytes(const struct message_parts *message)
{
    uint32_t length = (uint32_t)message->step_tag.len;
    return length + (length > 0) + (length > INT8_MAX); /* it is a blob */
}

uint64_t lanes_counted_bytes(const struct lanes *ls)
{
    return ls->spare == NULL
               ? ls->totals.disk_bytes
               : saturating_sub(ls->totals.disk_bytes,
                                ls->spare->meter.current.own_bytes);
}

uint64_t lanes_epoch(const struct lanes *ls)
{
    return ls->epoch;
}

static void touch_totals(struct lanes *ls)
{
    assert(ls->enabled_ms != 0);
    rows_touch(ls->rows, &ls->row);
}

static void touch(struct lane *lane)
{
    touch_totals(lane->lanes);
    rows_touch(lane->lanes->rows, &lane->row);
}

void lanes_next_epoch(struct lanes *ls)
{
    touch_totals(ls);
    ls->epoch++;
}

/* ---- finding lanes */

struct lane *lanes_get(const struct lanes *ls, uint32_t number)
{
    return u64map_get(&ls->by_number, number);
}

struct lane *lanes_next(const struct lanes *ls, size_t *cursor)
{
    uint64_t number = 0;
    return u64map_next(&ls->by_number, cursor, &number);
}

static bool name_before(const void *element, const void *key)
{
    const struct buf *a = &((const struct lane *)element)->name;
    const struct bytes *b = key;
    size_t len = a->len < b->len ? a->len : b->len;
    int order = len == 0 ? 0 : memcmp(a->data, b->p, len);
    return order != 0 ? order < 0 : a->len < b->len;
}

struct lane *lanes_find(const struct lanes *ls, struct bytes name)
{
    struct lane *lane = ordered_at(
        &ls->by_name, ordered_seek(&ls->by_name, name_before, &name));
    return lane != NULL && bytes_equal(buf_bytes(&lane->name), name) ? lane
                                                                     : NULL;
}

struct ordered_pos lanes_named_seek(const struct lanes *ls, struct bytes name)
{
    return ordered_seek(&ls->by_name, name_before, &name);
}

uint64_t lanes_named_bytes(const struct lanes *ls)
{
    uint64_t bytes = 0;
    struct ordered_pos pos = ordered_first();
    const struct lane *lane = NULL;
    while ((lane = lanes_named_next(ls, &pos)) != NULL) {
        bytes += lane_disk_bytes(lane);
    }
    return bytes;
}

struct lane *lanes_named_next(const struct lanes *ls, struct ordered_pos *pos)
{
    struct lane *lane = ordered_at(&ls->by_name, *pos);
    if (lane != NULL) {
        *pos = ordered_next(&ls->by_name, *pos);
    }
    return lane;
}

size_t lanes_named_count(const struct lanes *ls)
{
    return ls->by_name.count;
}

struct lane *lanes_named_at(const struct lanes *ls, size_t index)
{
    return ordered_nth(&ls->by_name, index);
}

/* ---- life cycle */

struct lane *lanes_insert(struct lanes *ls, uint32_t number,
                          enum lane_kind kind, struct bytes name)
{
    struct lane *lane = mem_zalloc(1, sizeof *lane);
    lane->lanes = ls;
    lane->kind = kind;
    list_init(&lane->pinned_rows);
    list_init(&lane->work);
    void *before = u64map_put(&ls->by_number, number, lane);
    assert(before == NULL);
    buf_add(&lane->name, name.p, name.len);
    if (kind == LANE_NAMED) {
        ordered_insert(&ls->by_name,
                       ordered_seek(&ls->by_name, name_before, &name), lane);
    }
    if (kind == LANE_SIDE) {
        lane_side_create(lane);
    }
    ls->totals.lanes++;
    return lane;
}

static struct lane *open_lane(struct lanes *ls, enum lane_kind kind,
                              struct bytes name)
{
    touch_totals(ls);
    do {
        ls->last_number++;
    } while (ls->last_number == 0 || lanes_get(ls, ls->last_number) != NULL);
    struct lane *lane = lanes_insert(ls, ls->last_number, kind, name);
    rows_add(ls->rows, &lane->row, ROW_LANE, ls->last_number);
    lane->front = FIRST_POSITION;
    lane->back = FIRST_POSITION;
    lane->meter.exact = holdings_is_stored(ls->holdings);
    return lane;
}

struct lane *lanes_open(struct lanes *ls, enum lane_kind kind, uint64_t owner,
                        struct lane **slot)
{
    assert(kind == LANE_SESSION || kind == LANE_GROUP || kind == LANE_STREAM);
    assert(*slot == NULL);
    struct lane *lane = open_lane(ls, kind, (struct bytes){0});
    lane->owner = owner;
    lane->slot = slot;
    *slot = lane;
    return lane;
}

struct lane *lanes_open_named(struct lanes *ls, struct bytes name)
{
    assert(name.len > 0 && lanes_find(ls, name) == NULL);
    return open_lane(ls, LANE_NAMED, name);
}

struct lane *lanes_open_side(struct lanes *ls, uint64_t owner,
                             struct lane_sides **slot, const uint64_t *key)
{
    struct lane *lane = open_lane(ls, LANE_SIDE, (struct bytes){0});
    lane->owner = owner;
    lane->side->has_key = key != NULL;
    lane->side->key = key != NULL ? *key : 0;
    bool linked = lane_side_link(lane, slot);
    assert(linked);
    lane_side_advance(lane);
    return lane;
}

void lane_orphan(struct lane *lane)
{
    struct lanes *ls = lane->lanes;
    touch(lane);
    lane_unpin(lane);
    if (lane->kind == LANE_SIDE) {
        lane_stubs_remove(lane, 0, UINT32_MAX);
        lane_side_unlink(lane);
    }
    if (lane->slot != NULL) {
        *lane->slot = NULL;
    }
    if (lane->kind == LANE_NAMED) {
        struct bytes name = buf_bytes(&lane->name);
        ordered_remove(&ls->by_name,
                       ordered_seek(&ls->by_name, name_before, &name));
    }
    ls->spare = ls->spare == lane ? NULL : ls->spare;
    buf_clear(&lane->name);
    ls->totals.queued -= lane_is_queue(lane) ? lane->count : 0;
    lane_meter_join(lane);
    lane_set_holder(lane, NULL);
    lane->kind = LANE_ORPHAN;
    lane->owner = 0;
    lane->topic_key = 0;
    lane->slot = NULL;
    lane->request_count = 0;
    lane_wake(lane);
}

static void lane_close(struct lane *lane)
{
    struct lanes *ls = lane->lanes;
    assert(lane->buffer.count == 0);
    lane_orphan(lane);
    list_remove(&lane->work);
    if (lane->timer_runs) {
        wheel_remove(ls->timers, &lane->timer);
    }
    lane_meter_clear(lane);
    rows_remove(ls->rows, &lane->row);
    (void)u64map_remove(&ls->by_number, lane->row.key);
    ls->totals.lanes--;
    lane_free(lane);
}

/* ---- adding records */

/* LMDB gives a value of more than about half a page whole pages. */
static uint64_t disk_bytes_of(uint64_t length)
{
    uint64_t bytes = length + ROW_OVERHEAD;
    return bytes <= LANE_PAGE_BYTES / 2 ? bytes
                                        : (bytes + LANE_PAGE_BYTES - 1) /
                                              LANE_PAGE_BYTES * LANE_PAGE_BYTES;
}

uint64_t lane_disk_bytes(const struct lane *lane)
{
    return lane->count == 0
               ? 0
               : lane->count * disk_bytes_of(lane->bytes / lane->count);
}

uint64_t lanes_disk_charge(uint64_t length, bool shelf)
{
    return disk_bytes_of(length) + (shelf ? ROW_OVERHEAD : 0);
}

static struct cached_row *put_refs(struct lanes *ls, uint64_t shelf,
                                   uint32_t refs)
{
    uint8_t value[sizeof refs];
    (void)bytes_put_u32(value, refs);
    return row_cache_add(&ls->cache, ROW_SHELF_REFS, shelf,
                         bytes_of(value, sizeof value));
}

/* Removes the tag if there is no room for it. Returns the bytes that it adds.
 */
static uint32_t admit_tag(struct lanes *ls, struct message_parts *message)
{
    if (ls->totals.tag_bytes >= ls->tag_limit) {
        message->step_tag = (struct bytes){0};
    }
    ls->totals.tag_bytes += lane_tag_bytes(message);
    return lane_tag_bytes(message);
}

static struct cached_row *shelve(struct lanes *ls, struct message_parts message)
{
    uint32_t tag_bytes = admit_tag(ls, &message);
    buf_clear(&ls->scratch);
    message_parts_encode(&ls->scratch, &message);
    struct bytes value = buf_bytes(&ls->scratch);
    uint64_t shelf = ++ls->last_shelf;
    (void)row_cache_add(&ls->cache, ROW_SHELF, shelf, value);
    ls->shelf_crc_sum += hash_crc32c(0, value.p, value.len);
    ls->totals.disk_bytes +=
        disk_bytes_of(value.len - tag_bytes) + ROW_OVERHEAD;
    return put_refs(ls, shelf, 0);
}

/* The first record of a large message holds it inline; all others of the same
 * command share one copy. Returns the shelf id, or 0 for inline. */
static uint64_t share(struct lanes *ls, const struct lane_record *record)
{
    if (message_parts_size(&record->message) < LANE_SHARE_MIN) {
        return 0;
    }
    void *stored = u64map_get(&ls->stored, record->id);
    if (stored == NULL) {
        (void)u64map_put(&ls->stored, record->id, ls);
        return 0;
    }
    if (stored == ls) {
        stored = shelve(ls, record->message);
        (void)u64map_put(&ls->stored, record->id, stored);
    }
    /* This command created the row, so no checkpoint has encoded it. */
    struct cached_row *refs = stored;
    struct reader r = reader_of(cached_row_value(refs));
    (void)bytes_put_u32(refs->value, reader_u32(&r) + 1);
    return refs->row.key;
}

void lanes_end_command(struct lanes *ls)
{
    if (ls->stored.count > 0) {
        u64map_close(&ls->stored);
    }
    if (ls->scratch.cap > SCRATCH_KEEP) {
        buf_close(&ls->scratch);
    }
    ls->totals.memory_bytes = ls->cache.bytes;
}

static void store(struct lane *lane, uint32_t position, struct bytes value)
{
    struct lanes *ls = lane->lanes;
    if (position == lane->back - 1 && lane_buffer_add(lane, value)) {
        return;
    }
    lane_buffer_flush(lane);
    struct cached_row *row =
        row_cache_add(&ls->cache, ROW_RECORD, lane_key(lane, position), value);
    if (lane->pinned) {
        row_cache_pin(row, &lane->pinned_rows);
        ls->totals.pinned_bytes += value.len;
    }
}

void lane_record_encode(struct buf *out, const struct lane_record *record)
{
    buf_add_uvarint(out, record->id);
    buf_add_uvarint(out, record->time_ms);
    buf_add_blob(out, record->note);
    buf_add_uvarint(out, record->shelf);
    if (record->shelf == 0) {
        message_parts_encode(out, &record->message);
    }
    job_marks_encode(out, record->marks);
}

static void put(struct lane *lane, uint32_t position,
                const struct lane_record *record)
{
    struct lanes *ls = lane->lanes;
    struct lane_record stored = *record;
    stored.shelf = lane->pinned ? 0 : share(ls, record);
    uint32_t tag_bytes = stored.shelf == 0 ? admit_tag(ls, &stored.message) : 0;
    buf_clear(&ls->scratch);
    lane_record_encode(&ls->scratch, &stored);
    struct bytes value = buf_bytes(&ls->scratch);
    uint64_t disk_bytes = disk_bytes_of(value.len - tag_bytes);
    store(lane, position, value);
    lane_report_marks(lane, position, record->marks, true);
    lane->count++;
    lane->bytes += message_parts_size(&record->message);
    lane->crc_sum += hash_crc32c(0, value.p, value.len);
    ls->totals.queued += lane_is_queue(lane);
    ls->totals.disk_bytes += disk_bytes;
    lane_meter_add(lane, (struct metered_record){
                             disk_bytes, message_parts_size(&record->message),
                             stored.shelf != 0, position});
    lane->timed += record->time_ms != 0;
    if (lane->kind == LANE_SIDE) {
        lane_side_recount(lane);
    }
    if (record->time_ms != 0 && !lane->timer_runs && !lane->trim_due) {
        lane_trim_at(lane, record->time_ms);
    }
    if (lane->kind != LANE_SESSION || record->time_ms != 0) {
        lane_wake(lane);
    }
}

void lane_append(struct lane *lane, const struct lane_record *record)
{
    assert(lane_span(lane) < LANE_COUNT_MAX);
    touch(lane);
    if (lane->pinned &&
        (lane->back - lane->pin >= LANE_TAIL_COUNT_MAX ||
         message_parts_size(&record->message) > LANE_TAIL_SIZE_MAX)) {
        lane_unpin(lane);
    }
    put(lane, lane->back++, record);
}

void lane_prepend(struct lane *lane, const struct lane_record *record)
{
    assert(lane_span(lane) < LANE_COUNT_MAX && lane_is_queue(lane));
    touch(lane);
    lane_unpin(lane);
    struct row_cache *cache = &lane->lanes->cache;
    uint64_t key = lane_key(lane, --lane->front);
    if (row_cache_get(cache, ROW_RECORD, key) != NULL) {
        row_cache_remove(cache, ROW_RECORD, key, false); /* a former hole */
    }
    put(lane, lane->front, record);
}

bool lane_record_decode(struct lane_record *out, struct bytes value)
{
    struct reader r = reader_of(value);
    *out = (struct lane_record){0};
    out->id = reader_uvarint(&r);
    out->time_ms = reader_uvarint(&r);
    out->note = reader_blob(&r);
    out->shelf = reader_uvarint(&r);
    if (!r.failed && out->shelf == 0 &&
        message_decode(&out->message, &r) != 0) {
        return false;
    }
    if (reader_left(&r) > 0) {
        out->marks = job_marks_decode(&r);
    }
    return reader_done(&r);
}

bool lane_shelf_decode(struct message_parts *out, struct bytes value)
{
    struct reader r = reader_of(value);
    return message_decode(out, &r) == 0 && reader_done(&r);
}

/* ---- removing records */

struct lane_receipt lane_receipt_of(uint32_t position, struct bytes value,
                                    const struct lane_record *record)
{
    return (struct lane_receipt){
        .position = position,
        .size = (uint32_t)message_parts_size(&record->message),
        .length = (uint32_t)value.len,
        .tag_bytes = record->shelf == 0 ? lane_tag_bytes(&record->message) : 0,
        .crc = hash_crc32c(0, value.p, value.len),
        .timed = record->time_ms != 0,
        .shelf = record->shelf,
        .marks = record->marks};
}

/* When a cluster of one replays its log, a dead letter may lack the name of its
 * consumer, and so be shorter than its receipt says. */
static void release_disk(struct lanes *ls, uint64_t bytes, uint32_t tag_bytes)
{
    ls->totals.tag_bytes = saturating_sub(ls->totals.tag_bytes, tag_bytes);
    uint64_t *used = &ls->totals.disk_bytes;
    *used -= bytes < *used ? bytes : *used;
}

static bool is_pinned(const struct lane *lane, uint32_t position)
{
    return lane->pinned && position - lane->pin < lane->back - lane->pin;
}

void lane_remove(struct lane *lane, const struct lane_receipt *receipt)
{
    struct lanes *ls = lane->lanes;
    uint32_t position = receipt->position;
    assert(lane->count > 0 && position - lane->front < lane_span(lane));
    touch(lane);
    lane_buffer_flush(lane);
    if (is_pinned(lane, position) && position != lane->pin) {
        lane_unpin(lane); /* a pinned tail has no holes */
    } else if (is_pinned(lane, position)) {
        ls->totals.pinned_bytes -= lane_pinned_value(lane, position).len;
        lane->pin++;
    }
    bool hole = position != lane->front;
    row_cache_remove(&ls->cache, ROW_RECORD, lane_key(lane, position), hole);
    lane->front += position == lane->front;
    lane->count--;
    lane_report_marks(lane, position, receipt->marks, false);
    lane->timed -= receipt->timed;
    lane->bytes -= receipt->size;
    lane->crc_sum -= receipt->crc;
    ls->totals.queued -= lane_is_queue(lane);
    uint64_t disk_bytes = disk_bytes_of(receipt->length - receipt->tag_bytes);
    release_disk(ls, disk_bytes, receipt->tag_bytes);
    lane_meter_remove(lane,
                      (struct metered_record){disk_bytes, receipt->size,
                                              receipt->shelf != 0, position});
    if (lane->kind == LANE_SIDE) {
        lane_stubs_remove(lane, position, position);
        lane_side_recount(lane);
    }
}

void lanes_set_shelf(struct lanes *ls, const struct shelf_receipt *shelf)
{
    touch_totals(ls);
    row_cache_remove(&ls->cache, ROW_SHELF_REFS, shelf->id, false);
    if (shelf->refs > 0) {
        (void)put_refs(ls, shelf->id, shelf->refs);
        return;
    }
    row_cache_remove(&ls->cache, ROW_SHELF, shelf->id, false);
    ls->shelf_crc_sum -= shelf->crc;
    release_disk(ls,
                 disk_bytes_of(shelf->length - shelf->tag_bytes) + ROW_OVERHEAD,
                 shelf->tag_bytes);
}

bool lane_advance(struct lane *lane, uint32_t from, uint32_t span)
{
    touch(lane);
    if (lane->count == 0) {
        lane_close(lane);
        return false;
    }
    if (lane->front - from < span) {
        lane->front = from + span;
    }
    if (lane->kind == LANE_SIDE) {
        lane_side_advance(lane);
    }
    return true;
}

/* ---- the pinned tail */

void lane_pin(struct lane *lane)
{
    assert(lane_may_pin(lane));
    if (!lane->pinned) {
        touch(lane);
        lane_buffer_flush(lane);
        lane->pinned = true;
        lane->pin = lane->back;
    }
}

void lane_unpin(struct lane *lane)
{
    if (!lane->pinned) {
        return;
    }
    struct lanes *ls = lane->lanes;
    touch(lane);
    LIST_FOREACH_LINK (it, &lane->pinned_rows) {
        ls->totals.pinned_bytes -=
            container_of(it, struct cached_row, link)->length;
    }
    row_cache_unpin(&ls->cache, &lane->pinned_rows);
    lane->pinned = false;
    lane->pin = 0;
}

struct bytes lane_pinned_value(const struct lane *lane, uint32_t position)
{
    assert(is_pinned(lane, position));
    const struct cached_row *row = row_cache_get(
        &lane->lanes->cache, ROW_RECORD, lane_key(lane, position));
    assert(row != NULL);
    return cached_row_value(row);
}

/* ---- requests */

bool lane_request_add(struct lane *lane, const struct lane_request *request)
{
    assert((lane->kind == LANE_NAMED || lane_is_of_group(lane)) &&
           request->span > 0);
    if (lane->request_count == LANE_REQUESTS_MAX) {
        return false;
    }
    touch(lane);
    lane->requests = mem_realloc(lane->requests, (lane->request_count + 1) *
                                                     sizeof *lane->requests);
    lane->requests[lane->request_count++] = *request;
    lane_wake(lane);
    return true;
}

void lane_request_advance(struct lane *lane, uint32_t position)
{
    assert(lane->request_count > 0);
    struct lane_request *first = &lane->requests[0];
    uint32_t done = position - first->from;
    touch(lane);
    if (done < first->span) {
        first->from += done;
        first->span -= done;
        return;
    }
    lane_request_end(lane);
}

void lane_request_end(struct lane *lane)
{
    assert(lane->request_count > 0);
    touch(lane);
    lane->request_count--;
    memmove(lane->requests, lane->requests + 1,
            lane->request_count * sizeof *lane->requests);
}

void lane_request_spend(struct lane *lane, uint32_t index)
{
    assert(lane_is_of_group(lane) && index < lane->request_count);
    touch(lane);
    lane->requests[index].id = 0;
}

/* ---- upkeep */

void lane_wake(struct lane *lane)
{
    if (list_empty(&lane->work)) {
        list_push_back(&lane->lanes->awake, &lane->work);
    }
}

struct list *lanes_awake(struct lanes *ls, uint64_t now_ms)
{
    for (size_t n = 0; n < EVICT_SLICE; n++) {
        struct wheel_item *item = wheel_pop(ls->timers, now_ms);
        if (item == NULL) {
            break;
        }
        struct lane *lane = container_of(item, struct lane, timer);
        lane->timer_runs = false;
        lane->trim_due = true;
        lane_wake(lane);
    }
    ls->round++;
    return &ls->awake;
}

uint64_t lanes_round(const struct lanes *ls)
{
    return ls->round;
}

void lane_trim_at(struct lane *lane, uint64_t due_ms)
{
    if (lane->timer_runs && lane->timer.due <= due_ms) {
        return;
    }
    if (lane->timer_runs) {
        wheel_remove(lane->lanes->timers, &lane->timer);
    }
    wheel_add(lane->lanes->timers, &lane->timer, due_ms, lane->row.key);
    lane->timer_runs = true;
}

bool lanes_step(struct lanes *ls)
{
    bool more = lane_buffers_step(ls);
    more |= row_cache_evict(&ls->cache, EVICT_SLICE);
    ls->totals.memory_bytes = ls->cache.bytes;
    return more;
}
