#include "broker/state/ground/store/lane_side.h"

#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

/* The first byte of its part of the row. Level 3 has only the first flag. */
enum { SIDE_HAS_KEY = 1, SIDE_IS_EXACT = 2, SIDE_HAS_BACKOFFS = 4 };

/* ---- the index */

static bool number_before(const void *element, const void *number)
{
    const struct lane *lane = element;
    return lane->row.key < *(const uint64_t *)number;
}

static struct ordered_pos seek_number(const struct ordered *set,
                                      uint64_t number)
{
    return ordered_seek(set, number_before, &number);
}

struct age {
    uint64_t after_id, number;
};

static bool is_older(const void *element, const void *key)
{
    const struct lane *lane = element;
    const struct age *age = key;
    return lane->side->after_id != age->after_id
               ? lane->side->after_id < age->after_id
               : lane->row.key < age->number;
}

static struct ordered_pos seek_age(const struct lane *lane)
{
    return ordered_seek(&lane->side->sides->by_age, is_older,
                        &(struct age){lane->side->after_id, lane->row.key});
}

static void count_as(struct lane_side *side, struct lane_sums now)
{
    struct lane_sums *sums = &side->sides->sums;
    sums->count += now.count - side->counted.count;
    sums->bytes += now.bytes - side->counted.bytes;
    sums->span += now.span - side->counted.span;
    sums->backoffs += now.backoffs - side->counted.backoffs;
    side->counted = now;
}

static void set_ranged(struct lane *lane, bool ranged)
{
    struct list *link = &lane->side->ranged;
    lane->lanes->ranged_count += (size_t)ranged - !list_empty(link);
    list_remove(link);
    if (ranged) {
        list_push_back(&lane->lanes->sides, link);
    }
}

void lane_side_recount(struct lane *lane)
{
    struct lane_side *side = lane->side;
    /* Expiry removes a record without knowing whether it has a back-off. */
    bool all = !side->has_key || side->backoffs > lane->count;
    if (side->has_key && lane->count < side->counted.count) {
        side->front_due_ms = 0;
    }
    set_ranged(lane, side->older.max != 0 || side->newer.max != 0);
    if (side->sides != NULL) {
        count_as(side,
                 (struct lane_sums){lane->count, lane->bytes, lane_span(lane),
                                    all ? lane->count : side->backoffs});
    }
}

void lane_side_create(struct lane *lane)
{
    lane->side = mem_zalloc(1, sizeof *lane->side);
    lane->side->lane = lane;
    list_init(&lane->side->ranged);
    lane->lanes->side_count++;
}

bool lane_side_link(struct lane *lane, struct lane_sides **slot)
{
    struct lane_side *side = lane->side;
    assert(lane->kind == LANE_SIDE && side->sides == NULL);
    if (side->has_key && lane_sides_find(*slot, side->key) != NULL) {
        return false;
    }
    if (*slot == NULL) {
        *slot = mem_zalloc(1, sizeof **slot);
        (*slot)->slot = slot;
        list_init(&(*slot)->in_order);
    }
    struct lane_sides *sides = *slot;
    side->sides = sides;
    const struct lane *next = lane_sides_after(sides, lane->row.key);
    list_push_back(next != NULL ? &next->side->link : &sides->in_order,
                   &side->link);
    ordered_insert(&sides->all, seek_number(&sides->all, lane->row.key), lane);
    ordered_insert(&sides->by_age, seek_age(lane), lane);
    if (side->has_key) {
        (void)u64map_put(&sides->by_key, side->key, lane);
    } else {
        ordered_insert(&sides->retries,
                       seek_number(&sides->retries, lane->row.key), lane);
    }
    lane_side_recount(lane);
    return true;
}

/* Frees the index with its last lane. */
static void unindex(struct lane *lane)
{
    struct lane_side *side = lane->side;
    struct lane_sides *sides = side->sides;
    count_as(side, (struct lane_sums){0});
    list_remove(&side->link);
    ordered_remove(&sides->all, seek_number(&sides->all, lane->row.key));
    ordered_remove(&sides->by_age, seek_age(lane));
    if (side->has_key) {
        (void)u64map_remove(&sides->by_key, side->key);
        u64map_shrink(&sides->by_key);
    } else {
        ordered_remove(&sides->retries,
                       seek_number(&sides->retries, lane->row.key));
    }
    if (sides->all.count == 0) {
        ordered_close(&sides->all);
        ordered_close(&sides->retries);
        ordered_close(&sides->by_age);
        u64map_close(&sides->by_key);
        mem_free(sides);
    }
}

void lane_side_destroy(struct lane *lane)
{
    if (lane->side->sides != NULL) {
        unindex(lane);
    }
    mem_free(lane->side->label);
    mem_free(lane->side);
    lane->side = NULL;
}

void lane_side_unlink(struct lane *lane)
{
    const struct lane_sides *sides = lane->side->sides;
    if (sides != NULL && sides->all.count == 1) {
        *sides->slot = NULL;
    }
    lane_queue_set(lane, NULL);
    set_ranged(lane, false);
    lane->lanes->side_count--;
    lane_side_destroy(lane);
}

struct lane_side *lane_side_change(struct lane *lane)
{
    assert(lane->kind == LANE_SIDE);
    rows_touch(lane->lanes->rows, &lane->row);
    return lane->side;
}

void lane_side_set_after(struct lane *lane, uint64_t id)
{
    struct lane_side *side = lane_side_change(lane);
    ordered_remove(&side->sides->by_age, seek_age(lane));
    side->after_id = id;
    ordered_insert(&side->sides->by_age, seek_age(lane), lane);
}

/* ---- finding lanes */

struct lane *lane_sides_find(const struct lane_sides *sides, uint64_t key)
{
    return sides != NULL ? u64map_get(&sides->by_key, key) : NULL;
}

struct lane *lane_sides_after(const struct lane_sides *sides, uint64_t number)
{
    return sides != NULL
               ? ordered_at(&sides->all, seek_number(&sides->all, number + 1))
               : NULL;
}

struct lane *lane_sides_next(const struct lane_sides *sides,
                             const struct lane *lane)
{
    if (sides == NULL) {
        return NULL;
    }
    struct list *next =
        lane != NULL ? lane->side->link.next : sides->in_order.next;
    return next != &sides->in_order
               ? container_of(next, struct lane_side, link)->lane
               : NULL;
}

struct lane *lane_sides_retry(const struct lane_sides *sides, size_t index)
{
    return sides != NULL && index < sides->retries.count
               ? ordered_nth(&sides->retries, index)
               : NULL;
}

struct lane *lane_sides_by_age(const struct lane_sides *sides,
                               const struct lane *lane)
{
    if (sides == NULL) {
        return NULL;
    }
    const struct ordered *set = &sides->by_age;
    return ordered_at(set, lane != NULL ? ordered_next(set, seek_age(lane))
                                        : ordered_first());
}

/* ---- waking lanes */

static void wake_between(const struct lane_sides *sides, uint64_t min_id,
                         uint64_t max_id)
{
    if (sides == NULL) {
        return;
    }
    const struct ordered *set = &sides->by_age;
    struct ordered_pos pos =
        ordered_seek(set, is_older, &(struct age){.after_id = min_id});
    struct lane *lane = NULL;
    while ((lane = ordered_at(set, pos)) != NULL &&
           lane->side->after_id <= max_id) {
        lane_wake(lane);
        pos = ordered_next(set, pos);
    }
}

void lane_sides_wake_all(const struct lane_sides *sides)
{
    wake_between(sides, 0, UINT64_MAX);
}

void lane_sides_wake_after(const struct lane_sides *sides, uint64_t id)
{
    wake_between(sides, id, id);
}

void lane_queue_init(struct lane_queue *queue)
{
    *queue = (struct lane_queue){0};
    list_init(&queue->lanes);
}

void lane_queue_set(struct lane *lane, struct lane_queue *queue)
{
    struct lane_side *side = lane->side;
    if (side->queue == queue) {
        return;
    }
    if (side->queue != NULL) {
        list_remove(&side->queue_link);
        side->queue->length--;
        lane_queue_wake_first(side->queue);
    }
    side->queue = queue;
    if (queue != NULL) {
        list_push_back(&queue->lanes, &side->queue_link);
        queue->length++;
    }
}

struct lane *lane_queue_next(const struct lane_queue *queue,
                             const struct lane *lane)
{
    struct list *next =
        lane != NULL ? lane->side->queue_link.next : queue->lanes.next;
    return next != &queue->lanes
               ? container_of(next, struct lane_side, queue_link)->lane
               : NULL;
}

void lane_queue_wake_first(const struct lane_queue *queue)
{
    struct lane *first = lane_queue_next(queue, NULL);
    if (first != NULL) {
        lane_wake(first);
    }
}

void lane_queue_flush(struct lane_queue *queue)
{
    struct lane *lane = NULL;
    while ((lane = lane_queue_next(queue, NULL)) != NULL) {
        lane_wake(lane);
        lane_queue_set(lane, NULL);
    }
}

/* ---- which jobs a lane may hold */

void lane_side_note_job(struct lane *lane, uint64_t id, bool prepended)
{
    struct lane_side *side = lane_side_change(lane);
    struct lane_ids *ids = prepended ? &side->older : &side->newer;
    ids->min = ids->max == 0 || id < ids->min ? id : ids->min;
    ids->max = id > ids->max ? id : ids->max;
    set_ranged(lane, true);
}

/* With a single range, a lane that never becomes empty would cover all ids. */
void lane_side_advance(struct lane *lane)
{
    struct lane_side *side = lane_side_change(lane);
    uint32_t left = side->older_end - lane->front;
    if (left == 0 || left > lane_span(lane)) {
        side->older = side->newer;
        side->newer = (struct lane_ids){0};
        side->older_end = lane->back;
    }
    lane_side_recount(lane);
}

static bool covers(struct lane_ids ids, uint64_t id)
{
    return ids.min <= id && id <= ids.max;
}

bool lanes_side_may_hold(const struct lanes *ls, uint64_t id)
{
    LIST_FOREACH_LINK (it, &ls->sides) {
        const struct lane_side *side =
            container_of(it, const struct lane_side, ranged);
        if (covers(side->older, id) || covers(side->newer, id)) {
            return true;
        }
    }
    return false;
}

size_t lanes_ranged_count(const struct lanes *ls)
{
    return ls->ranged_count;
}

size_t lanes_side_count(const struct lanes *ls)
{
    return ls->side_count;
}

/* ---- its part of the row */

void lane_side_encode(const struct lane_side *side, struct buf *out)
{
    buf_add_u8(out, (uint8_t)((side->has_key ? SIDE_HAS_KEY : 0) |
                              (side->is_exact ? SIDE_IS_EXACT : 0) |
                              (side->backoffs > 0 ? SIDE_HAS_BACKOFFS : 0)));
    buf_add_u64(out, side->key);
    buf_add_uvarint(out, side->after_id);
    buf_add_uvarint(out, side->last_due_ms);
    buf_add_uvarint(out, side->released_ms);
    buf_add_uvarint(out, side->oldest_ms);
    buf_add_uvarint(out, side->older.min);
    buf_add_uvarint(out, side->older.max);
    buf_add_uvarint(out, side->newer.min);
    buf_add_uvarint(out, side->newer.max);
    buf_add_u32(out, side->older_end);
    if (side->is_exact) {
        buf_add_blob(out, bytes_str(side->label != NULL ? side->label : ""));
    }
    if (side->backoffs > 0) {
        buf_add_u32(out, side->backoffs);
    }
}

void lane_side_decode(struct lane_side *side, struct reader *r)
{
    unsigned flags = reader_u8(r);
    side->has_key = (flags & SIDE_HAS_KEY) != 0;
    side->is_exact = (flags & SIDE_IS_EXACT) != 0;
    side->key = reader_u64(r);
    side->after_id = reader_uvarint(r);
    side->last_due_ms = reader_uvarint(r);
    side->released_ms = reader_uvarint(r);
    side->oldest_ms = reader_uvarint(r);
    side->older.min = reader_uvarint(r);
    side->older.max = reader_uvarint(r);
    side->newer.min = reader_uvarint(r);
    side->newer.max = reader_uvarint(r);
    side->older_end = reader_u32(r);
    struct bytes label = side->is_exact ? reader_blob(r) : (struct bytes){0};
    side->backoffs = (flags & SIDE_HAS_BACKOFFS) != 0 ? reader_u32(r) : 0;
    r->failed |= flags >= 2 * SIDE_HAS_BACKOFFS || label.len > LANE_LABEL_MAX;
    if (!r->failed && label.len > 0) {
        side->label = mem_strndup((const char *)label.p, label.len);
    }
}
