/* Side lanes: their part of a lane's row, and the list that links them. */
#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

void lane_side_create(struct lane *lane)
{
    lane->side = mem_zalloc(1, sizeof *lane->side);
    list_push_back(&lane->lanes->sides, &lane->side->all);
    lane->lanes->side_count++;
}

void lane_side_link(struct lane *lane, struct lane **list)
{
    assert(lane->kind == LANE_SIDE && lane->slot == NULL);
    while (*list != NULL && (*list)->row.key < lane->row.key) {
        list = &(*list)->side->next;
    }
    lane->side->next = *list;
    if (*list != NULL) {
        (*list)->slot = &lane->side->next;
    }
    lane->slot = list;
    *list = lane;
}

void lane_side_unlink(struct lane *lane)
{
    struct lane *next = lane->side->next;
    if (lane->slot != NULL) {
        *lane->slot = next;
    }
    if (next != NULL) {
        next->slot = lane->slot;
    }
    lane->slot = NULL;
    list_remove(&lane->side->all);
    lane->lanes->side_count--;
    mem_free(lane->side);
    lane->side = NULL;
}

struct lane_side *lane_side_change(struct lane *lane)
{
    assert(lane->kind == LANE_SIDE);
    rows_touch(lane->lanes->rows, &lane->row);
    return lane->side;
}

/* ---- which jobs a lane may hold */

void lane_side_note_job(struct lane *lane, uint64_t id, bool prepended)
{
    struct lane_side *side = lane_side_change(lane);
    struct lane_ids *ids = prepended ? &side->older : &side->newer;
    ids->min = ids->max == 0 || id < ids->min ? id : ids->min;
    ids->max = id > ids->max ? id : ids->max;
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
}

static bool covers(struct lane_ids ids, uint64_t id)
{
    return ids.min <= id && id <= ids.max;
}

bool lanes_side_may_hold(const struct lanes *ls, uint64_t id)
{
    LIST_FOREACH_LINK (it, &ls->sides) {
        const struct lane_side *side =
            container_of(it, const struct lane_side, all);
        if (covers(side->older, id) || covers(side->newer, id)) {
            return true;
        }
    }
    return false;
}

size_t lanes_side_count(const struct lanes *ls)
{
    return ls->side_count;
}

/* ---- its part of the row */

void lane_side_encode(const struct lane_side *side, struct buf *out)
{
    buf_add_u8(out, side->has_key);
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
}

void lane_side_decode(struct lane_side *side, struct reader *r)
{
    side->has_key = reader_u8(r) != 0;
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
}
