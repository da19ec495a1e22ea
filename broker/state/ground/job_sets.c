#include "broker/state/ground/job_sets.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/store/row_list.h"

#include <assert.h>

enum {
    IS_CANCELLED = 1U << 0,
    IS_DUE = 1U << 1,
    HAS_FIRED = 1U << 2,
    REPEAT_DIFFERS = 1U << 3,
    IS_TOO_OLD = 1U << 4,
    ALL_FLAGS = IS_CANCELLED | IS_DUE | HAS_FIRED | REPEAT_DIFFERS | IS_TOO_OLD,
};

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct job_set *set = container_of(row, const struct job_set, row);
    (void)ctx;
    buf_add_u8(out, (set->is_cancelled ? IS_CANCELLED : 0) |
                        (set->is_due ? IS_DUE : 0) |
                        (set->has_fired ? HAS_FIRED : 0) |
                        (set->repeat_differs ? REPEAT_DIFFERS : 0) |
                        (set->is_too_old ? IS_TOO_OLD : 0));
    buf_add_u32(out, set->size);
    buf_add_u32(out, set->added);
    buf_add_u32(out, set->done);
    buf_add_u32(out, set->cancelled);
    buf_add_u32(out, set->on_disk);
    buf_add_u64(out, set->digest);
    buf_add_u64(out, set->repeat_digest);
    buf_add_u32(out, set->repeated);
}

void job_sets_init(struct job_sets *sets, struct rows *rs)
{
    *sets = (struct job_sets){.rows = rs};
    rows_set_encoder(rs, ROW_JOB_SET, encode, NULL);
}

static void set_free(struct job_set *set)
{
    ordered_close(&set->waiting);
    mem_free(set);
}

void job_sets_close(struct job_sets *sets)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct job_set *set = NULL;
    while ((set = u64map_next(&sets->by_id, &cursor, &id)) != NULL) {
        set_free(set);
    }
    u64map_close(&sets->by_id);
    ordered_close(&sets->filling);
    ordered_close(&sets->reviews);
    ordered_close(&sets->sweeps);
}

static void note_change(struct job_sets *sets, struct job_set *set)
{
    if (set->has_fired ? job_set_live(set) == 0
                       : !set->is_due && job_set_is_over(set)) {
        row_list_set(&sets->reviews, &set->row, true);
    }
    if (set->is_cancelled) {
        row_list_set(&sets->sweeps, &set->row, set->waiting.count > 0);
    }
}

static void review_filling(struct job_sets *sets, struct job_set *set)
{
    row_list_set(&sets->filling, &set->row,
                 set->added < set->size && !set->is_cancelled &&
                     !set->is_too_old);
}

static void insert(struct job_sets *sets, struct job_set *set)
{
    const void *before = u64map_put(&sets->by_id, set->row.key, set);
    assert(before == NULL);
    review_filling(sets, set);
    note_change(sets, set);
}

void job_sets_add(struct job_sets *sets, uint64_t id, uint32_t size)
{
    struct job_set *set = mem_zalloc(1, sizeof *set);
    set->size = size;
    rows_add(sets->rows, &set->row, ROW_JOB_SET, id);
    insert(sets, set);
}

struct job_set *job_sets_get(const struct job_sets *sets, uint64_t id)
{
    return id != 0 ? u64map_get(&sets->by_id, id) : NULL;
}

void job_sets_remove(struct job_sets *sets, struct job_set *set)
{
    row_list_set(&sets->filling, &set->row, false);
    row_list_set(&sets->reviews, &set->row, false);
    row_list_set(&sets->sweeps, &set->row, false);
    (void)u64map_remove(&sets->by_id, set->row.key);
    rows_remove(sets->rows, &set->row);
    set_free(set);
}

/* ---- counting */

static struct job_set *touch(struct job_sets *sets, uint64_t id)
{
    struct job_set *set = job_sets_get(sets, id);
    if (set != NULL) {
        rows_touch(sets->rows, &set->row);
    }
    return set;
}

/* After a salvage, a counter may be too low. */
static void count(uint32_t *counter, bool is_added)
{
    *counter = is_added ? *counter + 1 : (uint32_t)saturating_sub(*counter, 1);
}

static uint64_t extend(uint64_t digest, uint64_t job)
{
    return hash_u64(digest ^ job);
}

/* Other indexes than the next one come from a producer that has reconnected, or
 * from a second one. They prove nothing. */
bool job_sets_note_repeat(struct job_sets *sets, struct job_set *set,
                          uint32_t index, uint64_t job)
{
    assert(index < set->added);
    bool is_last = index + 1 == set->added;
    if (index == 0 || index == set->repeated) {
        rows_touch(sets->rows, &set->row);
        set->repeat_digest = extend(index == 0 ? 0 : set->repeat_digest, job);
        set->repeated = index + 1;
        if (is_last) {
            set->repeat_differs = set->repeat_digest != set->digest;
        }
    }
    return !is_last || !set->repeat_differs;
}

void job_sets_note_added(struct job_sets *sets, uint64_t id, uint64_t job)
{
    struct job_set *set = touch(sets, id);
    if (set != NULL) {
        set->digest = extend(set->digest, job);
        set->added++;
        review_filling(sets, set);
        note_change(sets, set);
    }
}

void job_sets_note_entry(struct job_sets *sets, struct group_entry *e,
                         enum group_place from, enum group_place to)
{
    struct job_set *set = job_sets_get(sets, e->marks.set);
    if (set == NULL) {
        return;
    }
    if (from == GROUP_PLACE_HEAD || to == GROUP_PLACE_HEAD) {
        row_list_set(&set->waiting, &e->row, to == GROUP_PLACE_HEAD);
    }
    if (from == GROUP_PLACE_MEMBER || to == GROUP_PLACE_MEMBER) {
        count(&set->running, to == GROUP_PLACE_MEMBER);
    }
    note_change(sets, set);
}

void job_sets_note_record(struct job_sets *sets, uint64_t id, bool is_added)
{
    struct job_set *set = touch(sets, id);
    if (set != NULL) {
        count(&set->on_disk, is_added);
        note_change(sets, set);
    }
}

void job_sets_note_newer(struct job_sets *sets, uint64_t id, bool is_added)
{
    struct job_set *set = job_sets_get(sets, id);
    if (set != NULL) {
        count(&set->newer, is_added);
        note_change(sets, set);
    }
}

void job_sets_note_done(struct job_sets *sets, uint64_t id)
{
    struct job_set *set = touch(sets, id);
    if (set != NULL) {
        set->done++;
    }
}

void job_sets_note_cancelled(struct job_sets *sets, uint64_t id)
{
    struct job_set *set = touch(sets, id);
    if (set != NULL) {
        set->cancelled++;
    }
}

void job_sets_forget_records(struct job_sets *sets)
{
    size_t cursor = 0;
    uint64_t id = 0;
    while (u64map_next(&sets->by_id, &cursor, &id) != NULL) {
        touch(sets, id)->on_disk = 0;
    }
}

void job_sets_make_too_old(struct job_sets *sets, struct job_set *set)
{
    rows_touch(sets->rows, &set->row);
    set->is_too_old = true;
    review_filling(sets, set);
}

void job_sets_cancel(struct job_sets *sets, struct job_set *set)
{
    rows_touch(sets->rows, &set->row);
    set->is_cancelled = true;
    review_filling(sets, set);
    note_change(sets, set);
}

/* ---- reading */

uint32_t job_set_live(const struct job_set *set)
{
    return set->on_disk + (uint32_t)set->waiting.count + set->running +
           set->newer;
}

bool job_set_is_over(const struct job_set *set)
{
    return set->is_cancelled
               ? set->running == 0
               : set->added == set->size && job_set_live(set) == 0;
}

struct job_set_counts job_set_counts(const struct job_set *set)
{
    uint64_t known = (uint64_t)set->done + set->cancelled + job_set_live(set);
    struct job_set_counts counts = {
        .state = job_set_is_over(set) ? JOB_SET_FINISHED : JOB_SET_RUNNING,
        .size = set->size,
        .added = set->added,
        .done = set->done,
        .failed = (uint32_t)saturating_sub(set->added, known),
        .cancelled = set->cancelled};
    counts.unfinished = (uint32_t)saturating_sub(
        set->size, (uint64_t)counts.done + counts.failed + counts.cancelled);
    if (set->is_cancelled) { /* no waiting job will start */
        counts.state = JOB_SET_CANCELLED;
        counts.cancelled +=
            (uint32_t)saturating_sub(counts.unfinished, set->running);
        counts.unfinished = set->running;
    }
    return counts;
}

/* ---- loading */

int job_sets_load(struct job_sets *sets, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    unsigned flags = reader_u8(&r);
    struct job_set set = {.is_cancelled = (flags & IS_CANCELLED) != 0,
                          .is_due = (flags & IS_DUE) != 0,
                          .has_fired = (flags & HAS_FIRED) != 0,
                          .repeat_differs = (flags & REPEAT_DIFFERS) != 0,
                          .is_too_old = (flags & IS_TOO_OLD) != 0};
    set.size = reader_u32(&r);
    set.added = reader_u32(&r);
    set.done = reader_u32(&r);
    set.cancelled = reader_u32(&r);
    set.on_disk = reader_u32(&r);
    set.digest = reader_u64(&r);
    set.repeat_digest = reader_u64(&r);
    set.repeated = reader_u32(&r);
    if (!reader_done(&r) || flags > ALL_FLAGS || id == 0 ||
        set.size > JOB_SET_SIZE_MAX || set.added > set.size) {
        return ERR_CORRUPT;
    }
    struct job_set *loaded = mem_dup(&set, sizeof set);
    rows_adopt(sets->rows, &loaded->row, ROW_JOB_SET, id);
    insert(sets, loaded);
    return 0;
}

void job_sets_rows(const struct job_sets *sets, rows_visit_fn *fn, void *ctx)
{
    size_t cursor = 0;
    uint64_t id = 0;
    const struct job_set *set = NULL;
    while ((set = u64map_next(&sets->by_id, &cursor, &id)) != NULL) {
        fn(ctx, &set->row);
    }
}
