#include "broker/state/ground/store/lane_sweeps.h"

#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

/* Discarded lanes are told from new ones by their numbers, so these must not
 * wrap during a sweep. */
#define DISCARD_NUMBER_MAX (UINT32_MAX - (1U << 26))

/* ---- life cycle */

static struct lane_sweep **place_of(struct lanes *ls,
                                    const struct lane_sweep *s)
{
    struct lane_sweep **place = &ls->sweeps;
    while (*place != NULL && *place != s) {
        place = &(*place)->next;
    }
    return place;
}

static struct lane_sweep *append(struct lanes *ls)
{
    struct lane_sweep *s = mem_zalloc(1, sizeof *s);
    *place_of(ls, NULL) = s;
    return s;
}

static struct lane_sweep *begin(const struct lane_sides *sides,
                                enum lane_sweep_kind kind)
{
    const struct lane *last = ordered_last(&sides->all);
    rows_touch(last->lanes->rows, &last->lanes->row);
    struct lane_sweep *s = append(last->lanes);
    s->kind = kind;
    s->owner = last->owner;
    s->last = last->row.key;
    return s;
}

static void end(struct lanes *ls, struct lane_sweep *s)
{
    assert(s->discarded == NULL);
    rows_touch(ls->rows, &ls->row);
    *place_of(ls, s) = s->next;
    mem_free(s);
}

static struct lane_sweep *find(struct lane_sweep *s, uint64_t owner,
                               enum lane_sweep_kind kind)
{
    while (s != NULL && (s->owner != owner || s->kind != kind)) {
        s = s->next;
    }
    return s;
}

/* ---- slices */

bool lane_is_searchable(const struct lane *lane, bool retry)
{
    return !retry || (lane->kind == LANE_SIDE &&
                      (!lane->side->has_key || lane->side->backoffs > 0));
}

/* False if the lane has too many requests. */
static bool request_search(struct lane *lane, struct lane_request search)
{
    if (!lane_is_searchable(lane, search.replay)) {
        return true;
    }
    search.from = lane->front;
    /* A retry from the middle of a key lane would break its key's order. */
    search.span = search.replay && lane->side->has_key ? 1 : lane_span(lane);
    return lane_request_add(lane, &search);
}

/* False if the lane must be visited again. */
static bool visit(const struct lane_sweep *s, struct lane *lane)
{
    if (s->kind == LANE_SWEEP_SEARCH) {
        return request_search(lane, s->search);
    }
    if (s->kind == LANE_SWEEP_DISCARD) {
        lane_orphan(lane);
    } else if (lane->side->released_ms != lane->side->last_due_ms) {
        lane_side_change(lane)->released_ms = lane->side->last_due_ms;
        lane_wake(lane);
    }
    return true;
}

static void visit_all(const struct lane_sweep *s,
                      const struct lane_sides *sides)
{
    struct lane *next = lane_sides_next(sides, NULL);
    for (struct lane *lane = next; lane != NULL; lane = next) {
        next = lane_sides_next(sides, lane);
        bool visited = visit(s, lane);
        assert(visited);
    }
}

static struct lane *next_lane(const struct lane_sweep *s,
                              const struct lane_sides *sides)
{
    struct lane *lane = s->kind == LANE_SWEEP_DISCARD
                            ? lane_sides_next(s->discarded, NULL)
                            : lane_sides_after(sides, s->cursor);
    return lane != NULL && lane->row.key <= s->last ? lane : NULL;
}

void lane_sweep_advance(struct lanes *ls, struct lane_sweep *s,
                        const struct lane_sides *sides)
{
    struct lane *lane = next_lane(s, sides);
    if (lane == NULL) {
        end(ls, s);
        return;
    }
    rows_touch(ls->rows, &ls->row);
    s->from = s->cursor;
    for (size_t n = 0; n < LANE_SWEEP_SLICE && lane != NULL && visit(s, lane);
         n++) {
        s->cursor = lane->row.key;
        lane = next_lane(s, sides);
    }
}

static bool is_same(const struct lane_request *a, const struct lane_request *b)
{
    return a->id == b->id && a->replay == b->replay;
}

bool lane_sweep_is_ready(const struct lane_sweep *s,
                         const struct lane_sides *sides)
{
    if (s->kind != LANE_SWEEP_SEARCH) {
        return true;
    }
    for (const struct lane *lane = lane_sides_after(sides, s->from);
         lane != NULL && lane->row.key <= s->cursor;
         lane = lane_sides_next(sides, lane)) {
        for (uint32_t i = 0; i < lane->request_count; i++) {
            if (is_same(&lane->requests[i], &s->search)) {
                return false;
            }
        }
    }
    return true;
}

struct lane_sweep *lane_sweeps_first(const struct lanes *ls)
{
    return ls->sweeps;
}

/* ---- releasing and discarding */

void lane_sides_release(const struct lane_sides *sides)
{
    if (!lane_sides_need_sweep(sides)) {
        visit_all(&(struct lane_sweep){.kind = LANE_SWEEP_RELEASE}, sides);
        return;
    }
    /* The first sweep goes on, so that repeated commands reach every lane. The
     * new one replaces any other. */
    const struct lane *lane = lane_sides_next(sides, NULL);
    struct lane_sweep *s =
        find(lane->lanes->sweeps, lane->owner, LANE_SWEEP_RELEASE);
    s = s != NULL ? find(s->next, lane->owner, LANE_SWEEP_RELEASE) : NULL;
    if (s != NULL) {
        end(lane->lanes, s);
    }
    (void)begin(sides, LANE_SWEEP_RELEASE);
}

static bool numbers_rise(const struct lane_sides *sides)
{
    const struct lane *last = ordered_last(&sides->all);
    return last->row.key <= last->lanes->last_number &&
           last->lanes->last_number <= DISCARD_NUMBER_MAX;
}

void lane_sides_discard(struct lane_sides *sides)
{
    if (!lane_sides_need_sweep(sides) || !numbers_rise(sides)) {
        visit_all(&(struct lane_sweep){.kind = LANE_SWEEP_DISCARD}, sides);
        return;
    }
    struct lane_sweep *s = begin(sides, LANE_SWEEP_DISCARD);
    *sides->slot = NULL;
    s->discarded = sides;
    sides->slot = &s->discarded;
}

struct lane_sweep *lane_discarded_by(const struct lane *lane)
{
    struct lane_sweep *s = lane->kind == LANE_SIDE ? lane->lanes->sweeps : NULL;
    while ((s = find(s, lane->owner, LANE_SWEEP_DISCARD)) != NULL &&
           s->last < lane->row.key) {
        s = s->next;
    }
    return s;
}

/* ---- searches */

void lane_sides_search(const struct lane_sides *sides, struct lane *main_lane,
                       const struct lane_request *search)
{
    if (lane_sides_need_sweep(sides)) {
        begin(sides, LANE_SWEEP_SEARCH)->search = *search;
    } else {
        visit_all(
            &(struct lane_sweep){.kind = LANE_SWEEP_SEARCH, .search = *search},
            sides);
    }
    bool added = main_lane == NULL || request_search(main_lane, *search);
    assert(added);
}

const struct lane_sweep *lane_sweeps_next_search(const struct lanes *ls,
                                                 uint64_t owner,
                                                 const struct lane_sweep *s)
{
    return find(s != NULL ? s->next : ls->sweeps, owner, LANE_SWEEP_SEARCH);
}

static void spend(struct lane *lane, const struct lane_request *found)
{
    for (uint32_t i = 0; lane != NULL && i < lane->request_count; i++) {
        if (is_same(&lane->requests[i], found)) {
            lane_request_spend(lane, i);
        }
    }
}

static void spend_slice(const struct lane_sides *sides, uint64_t after,
                        const struct lane_request *found)
{
    struct lane *lane = lane_sides_after(sides, after);
    for (size_t n = 0; n < LANE_SWEEP_SLICE && lane != NULL; n++) {
        spend(lane, found);
        lane = lane_sides_next(sides, lane);
    }
}

void lane_search_end(struct lane *lane, const struct lane_sides *sides,
                     struct lane *main_lane, struct lane_request found)
{
    spend(lane, &found);
    spend(main_lane, &found);
    spend_slice(sides, 0, &found); /* of a search without a sweep */
    struct lane_sweep *next = lane->lanes->sweeps;
    struct lane_sweep *s = NULL;
    while ((s = find(next, lane->owner, LANE_SWEEP_SEARCH)) != NULL) {
        next = s->next;
        if (is_same(&s->search, &found)) {
            spend_slice(sides, s->from, &found);
            end(lane->lanes, s);
        }
    }
}

/* ---- their part of the row */

void lane_sweeps_encode(const struct lanes *ls, struct buf *out)
{
    for (const struct lane_sweep *s = ls->sweeps; s != NULL; s = s->next) {
        buf_add_u8(out, (uint8_t)s->kind);
        buf_add_uvarint(out, s->owner);
        buf_add_u32(out, (uint32_t)s->from);
        buf_add_u32(out, (uint32_t)s->cursor);
        buf_add_u32(out, (uint32_t)s->last);
        buf_add_uvarint(out, s->search.id);
        buf_add_u8(out, s->search.replay);
    }
}

void lane_sweeps_decode(struct lanes *ls, struct reader *r)
{
    while (!r->failed && reader_left(r) > 0) {
        struct lane_sweep *s = append(ls);
        uint8_t kind = reader_u8(r);
        s->kind = (enum lane_sweep_kind)kind;
        s->owner = reader_uvarint(r);
        s->from = reader_u32(r);
        s->cursor = reader_u32(r);
        s->last = reader_u32(r);
        s->search.id = reader_uvarint(r);
        s->search.replay = reader_u8(r) != 0;
        r->failed |= kind >= LANE_SWEEP_KINDS;
    }
}

void lane_sweeps_close(struct lanes *ls)
{
    while (ls->sweeps != NULL) {
        struct lane_sweep *s = ls->sweeps;
        ls->sweeps = s->next;
        mem_free(s);
    }
}
