#include "broker/replica/history.h"

#include "base/clock.h"
#include "broker/replica/backlog.h"
#include "broker/replica/internal.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/history.h"

/* Records of one slice, which the cluster thread checks in about 0.5 ms. */
#define SLICE_RECORDS 1024U
#define RECHECK_MS    100U

/* ---- searching */

static void set_position(struct history_search *search, uint32_t position)
{
    search->cursor = search->cursor >> 32U << 32U | position;
}

static bool pass_record(void *ctx, const struct lane_item *item)
{
    struct history_search *search = ctx;
    struct history_record record;
    uint64_t ts = 0;
    if (search->after_reserve != 0 &&
        item->record.message.origin >= search->deleted) {
        search->reserve_is_over = true;
        return false;
    }
    set_position(search, item->receipt.position);
    bool goes_on = !history_read(&item->record, &ts, &record) ||
                   search->record(search, ts, &record);
    set_position(search, item->receipt.position + goes_on);
    return goes_on;
}

static void slice_searched(void *ctx, int status, bool more, uint32_t next)
{
    struct history_search *search = ctx;
    if (status == 0 && search->after_reserve != 0 &&
        (!more || search->reserve_is_over)) {
        search->cursor = search->after_reserve;
        more = true;
    } else if (more) {
        set_position(search, next);
    }
    search->done(search, status, more);
}

void replica_search_history(struct replica *r, struct history_search *search)
{
    const struct lane *lane = search->of_steps ? history_steps_lane(r->machine)
                                               : history_lane(r->machine);
    if (lane == NULL) {
        search->done(search, 0, false);
        return;
    }
    const struct lane *reserve = history_reserve_lane(r->machine);
    search->deleted = history_deleted(r->machine);
    search->after_reserve = 0;
    search->reserve_is_over = false;
    if (!search->of_steps && reserve != NULL && search->deleted > 0 &&
        (search->cursor == 0 || search->cursor >> 32U == reserve->row.key)) {
        search->after_reserve = lane_key(lane, lane->front);
        lane = reserve;
    }
    /* Retention may have overtaken the cursor, or emptied its lane. */
    if (search->cursor >> 32U != lane->row.key ||
        (uint32_t)search->cursor - lane->front >= LANE_COUNT_MAX) {
        search->cursor = lane_key(lane, lane->front);
    }
    const struct history_range range = history_index_seek(
        history_index_of(r->machine, lane), (uint32_t)search->cursor,
        search->key, search->from_ms);
    set_position(search, range.from);
    bool is_short = range.span > 0 && range.span < SLICE_RECORDS;
    const struct lane_listing listing = {.lane = (uint32_t)lane->row.key,
                                         .from = range.from,
                                         .span = is_short ? range.span
                                                          : SLICE_RECORDS,
                                         .item = pass_record,
                                         .done = slice_searched,
                                         .ctx = search};
    replica_list_lane(r, &listing);
}

/* ---- rebuilding the index */

/* Returns the index, after covering the holes that salvaging may have left
 * before this position. NULL if the lane that was read is gone. */
static struct history_index *index_up_to(struct replica *r, uint32_t position)
{
    const struct lane *lane =
        lanes_get(machine_lanes(r->machine), r->indexed_lane);
    if (lane == NULL || (lane != history_lane(r->machine) &&
                         lane != history_reserve_lane(r->machine) &&
                         lane != history_steps_lane(r->machine))) {
        return NULL;
    }
    struct history_index *index = history_index_of(r->machine, lane);
    while (position - index->next - 1 < SLICE_RECORDS) {
        history_index_add(index, index->next, 0, &(struct history_keys){0});
    }
    return index;
}

static bool index_record(void *ctx, const struct lane_item *item)
{
    struct history_index *index = index_up_to(ctx, item->receipt.position);
    struct history_record record;
    uint64_t ts = 0;
    if (index != NULL && history_read(&item->record, &ts, &record)) {
        struct history_keys keys;
        history_keys_of(&keys, &record);
        history_index_add(index, item->receipt.position, ts / 1000, &keys);
    }
    return index != NULL;
}

static void slice_indexed(void *ctx, int status, bool more, uint32_t next)
{
    struct replica *r = ctx;
    if (status == 0) {
        (void)index_up_to(r, next);
    } else {
        r->index_due_ms = clock_boot_ms() + RECHECK_MS;
    }
    r->indexed_lane = 0;
}

/* Starts to read a slice that the index lacks. Returns false if it is whole. */
static bool index_lane(struct replica *r, const struct lane *lane)
{
    if (lane == NULL) {
        return false;
    }
    uint32_t next = history_index_of(r->machine, lane)->next;
    if (next == lane->back) {
        return false;
    }
    r->indexed_lane = (uint32_t)lane->row.key;
    const struct lane_listing listing = {.lane = r->indexed_lane,
                                         .from = next,
                                         .span = SLICE_RECORDS,
                                         .item = index_record,
                                         .done = slice_indexed,
                                         .ctx = r};
    replica_list_lane(r, &listing);
    return true;
}

void replica_history_step(struct replica *r, uint64_t now_ms)
{
    if (r->indexed_lane != 0 || now_ms < r->index_due_ms) {
        return;
    }
    if (!index_lane(r, history_lane(r->machine)) &&
        !index_lane(r, history_reserve_lane(r->machine)) &&
        !index_lane(r, history_steps_lane(r->machine))) {
        r->index_due_ms = now_ms + RECHECK_MS;
    }
}
