#include "base/mem.h"
#include "base/rand.h"
#include "broker/state/ground/store/rows.h"

#include <criterion/criterion.h>
#include <string.h>

struct object {
    struct row row;
    uint32_t value;
    bool alive;
};

static void encode_object(void *ctx, const struct row *row, struct buf *out)
{
    buf_add_u32(out, container_of(row, const struct object, row)->value);
}

static struct rows *rows_new(void)
{
    struct rows *rs = rows_create();
    for (int table = 0; table < ROW_TABLES; table++) {
        rows_set_encoder(rs, (enum row_table)table, encode_object, NULL);
    }
    return rs;
}

static const struct table_write *write_all(struct rows *rs, size_t *n)
{
    cr_assert(rows_freeze(rs));
    while (rows_encode_slice(rs, 64)) {
    }
    return rows_frozen_writes(rs, n);
}

static uint32_t value_of(const struct table_write *w)
{
    struct reader r = reader_of(w->value);
    uint32_t value = reader_u32(&r);
    cr_assert(reader_done(&r));
    return value;
}

Test(rows, a_new_row_is_written_once)
{
    struct rows *rs = rows_new();
    struct object o = {.value = 7};
    rows_add(rs, &o.row, ROW_BODY, 5);
    cr_assert_eq(rows_dirty_count(rs), 1);
    cr_assert_gt(rows_dirty_bytes(rs), 0);
    size_t n = 0;
    const struct table_write *w = write_all(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert_eq(w[0].table, ROW_BODY);
    cr_assert_eq(w[0].key, 5);
    cr_assert_not(w[0].remove);
    cr_assert_eq(value_of(&w[0]), 7);
    rows_frozen_done(rs);
    cr_assert_eq(rows_dirty_count(rs), 0);
    cr_assert_eq(rows_dirty_bytes(rs), 0);
    (void)write_all(rs, &n);
    cr_assert_eq(n, 0);
    rows_destroy(rs);
}

Test(rows, what_dies_in_its_generation_never_reaches_the_disk)
{
    struct rows *rs = rows_new();
    struct object o = {.value = 7};
    rows_add(rs, &o.row, ROW_ENTRY, 5);
    rows_touch(rs, &o.row);
    rows_remove(rs, &o.row);
    cr_assert_eq(rows_dirty_count(rs), 0);
    cr_assert_eq(rows_dirty_bytes(rs), 0);
    size_t n = 1;
    (void)write_all(rs, &n);
    cr_assert_eq(n, 0);
    rows_destroy(rs);
}

Test(rows, removing_a_loaded_row_leaves_a_tombstone)
{
    struct rows *rs = rows_new();
    struct object o = {.value = 7};
    rows_adopt(rs, &o.row, ROW_SESSION, 9);
    cr_assert_eq(rows_dirty_count(rs), 0);
    rows_remove(rs, &o.row);
    cr_assert_eq(rows_dirty_count(rs), 1);
    size_t n = 0;
    const struct table_write *w = write_all(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert(w[0].remove);
    cr_assert_eq(w[0].key, 9);
    rows_destroy(rs);
}

Test(rows, a_frozen_row_is_written_as_it_was_and_its_change_next_time)
{
    struct rows *rs = rows_new();
    struct object o = {.value = 1};
    rows_add(rs, &o.row, ROW_SESSION, 9);
    cr_assert(rows_freeze(rs));
    cr_assert_not(rows_freeze(rs), "one generation is being written already");
    rows_touch(rs, &o.row);
    o.value = 2;
    size_t n = 0;
    const struct table_write *w = rows_frozen_writes(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert_eq(value_of(&w[0]), 1);
    rows_frozen_done(rs);
    w = write_all(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert_eq(value_of(&w[0]), 2);
    rows_destroy(rs);
}

Test(rows, a_frozen_row_that_is_removed_is_written_and_then_buried)
{
    struct rows *rs = rows_new();
    struct object o = {.value = 1};
    rows_add(rs, &o.row, ROW_SESSION, 9);
    cr_assert(rows_freeze(rs));
    rows_remove(rs, &o.row);
    size_t n = 0;
    const struct table_write *w = rows_frozen_writes(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert_not(w[0].remove);
    rows_frozen_done(rs);
    w = write_all(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert(w[0].remove);
    rows_destroy(rs);
}

Test(rows, writes_come_in_order_of_table_and_key)
{
    struct rows *rs = rows_new();
    struct object o[5] = {0};
    rows_add(rs, &o[0].row, ROW_ENTRY, 30);
    rows_add(rs, &o[1].row, ROW_BODY, 31);
    rows_add(rs, &o[2].row, ROW_ENTRY, 10);
    rows_adopt(rs, &o[3].row, ROW_ENTRY, 20);
    rows_remove(rs, &o[3].row);
    rows_add(rs, &o[4].row, ROW_ENTRY, 20);
    size_t n = 0;
    const struct table_write *w = write_all(rs, &n);
    cr_assert_eq(n, 5);
    cr_assert_eq(w[0].table, ROW_BODY);
    cr_assert_eq(w[1].key, 10);
    cr_assert_eq(w[2].key, 20);
    cr_assert(w[2].remove, "the old row goes before the new one comes");
    cr_assert_eq(w[3].key, 20);
    cr_assert_not(w[3].remove);
    cr_assert_eq(w[4].key, 30);
    rows_destroy(rs);
}

Test(rows, a_drained_backlog_takes_one_write_for_each_lane)
{
    struct rows *rs = rows_new();
    for (uint64_t lane = 1; lane <= 100; lane++) {
        for (uint64_t at = 0; at < 1000; at++) {
            rows_delete(rs, ROW_RECORD, lane << 32 | at);
        }
    }
    cr_assert_eq(rows_dirty_count(rs), 100000);
    size_t n = 0;
    const struct table_write *w = write_all(rs, &n);
    cr_assert_eq(n, 100);
    for (uint64_t i = 0; i < n; i++) {
        cr_assert(w[i].remove && w[i].key == (i + 1) << 32);
        cr_assert_eq(w[i].further, 999);
    }
    cr_assert_eq(rows_dirty_count(rs), 0);
    rows_destroy(rs);
}

Test(rows, a_merge_drops_the_frozen_rows_that_were_deleted_since)
{
    struct rows *rs = rows_new();
    struct object o[100] = {0};
    for (uint64_t i = 0; i < 100; i++) {
        rows_add(rs, &o[i].row, ROW_RECORD, i);
    }
    size_t n = 0;
    (void)write_all(rs, &n);
    rows_touch(rs, &o[99].row);
    o[99].value = 7;
    cr_assert_not(rows_refreeze_shrinks(rs));
    for (size_t i = 1; i < 99; i++) {
        rows_remove(rs, &o[i].row);
    }
    cr_assert(rows_refreeze_shrinks(rs));
    rows_refreeze(rs);
    cr_assert_not(rows_encode_slice(rs, SIZE_MAX));
    const struct table_write *w = rows_frozen_writes(rs, &n);
    cr_assert_eq(n, 3);
    cr_assert(!w[0].remove && w[0].key == 0);
    cr_assert(w[1].remove && w[1].key == 1 && w[1].further == 97);
    cr_assert(!w[2].remove && w[2].key == 99);
    cr_assert_eq(value_of(&w[2]), 7);
    rows_destroy(rs);
}

Test(rows, a_volatile_row_is_not_stored_until_it_is_persisted)
{
    struct rows *rs = rows_new();
    struct object a = {.value = 1};
    struct object b = {.value = 2};
    rows_add_volatile(rs, &a.row, ROW_GROUP, 1);
    rows_add_volatile(rs, &b.row, ROW_GROUP, 2);
    rows_touch(rs, &a.row);
    rows_touch(rs, &b.row);
    cr_assert_eq(rows_dirty_count(rs), 0);
    rows_persist(rs, &b.row);
    rows_persist(rs, &b.row);
    cr_assert_eq(rows_dirty_count(rs), 1);
    rows_remove(rs, &a.row);
    size_t n = 0;
    const struct table_write *w = write_all(rs, &n);
    cr_assert_eq(n, 1);
    cr_assert_eq(w[0].key, 2);
    rows_destroy(rs);
}

Test(rows, the_estimate_follows_resize_and_encoding)
{
    struct rows *rs = rows_new();
    struct object o = {0};
    rows_add(rs, &o.row, ROW_BODY, 1);
    uint64_t before = rows_dirty_bytes(rs);
    rows_resize(rs, &o.row, 100000);
    cr_assert_gt(rows_dirty_bytes(rs), before + 90000);
    size_t n = 0;
    (void)write_all(rs, &n);
    rows_frozen_done(rs);
    rows_touch(rs, &o.row);
    cr_assert_lt(rows_dirty_bytes(rs), before);
    rows_destroy(rs);
}

static void encode_large(void *ctx, const struct row *row, struct buf *out)
{
    const struct object *o = container_of(row, const struct object, row);
    for (uint32_t i = 0; i < o->value; i++) {
        buf_add_u8(out, (uint8_t)o->row.key);
    }
}

Test(rows, values_of_any_size_stay_whole)
{
    struct rows *rs = rows_create();
    rows_set_encoder(rs, ROW_BODY, encode_large, NULL);
    static const uint32_t sizes[] = {0,      1,       131071, 131072,
                                     131073, 3000000, 100,    130000};
    struct object o[40] = {0};
    for (uint32_t i = 0; i < 40; i++) {
        o[i].value = sizes[i % 8];
        rows_add(rs, &o[i].row, ROW_BODY, i);
    }
    size_t n = 0;
    const struct table_write *w = write_all(rs, &n);
    cr_assert_eq(n, 40);
    for (size_t i = 0; i < n; i++) {
        cr_assert_eq(w[i].value.len, sizes[i % 8]);
        for (size_t k = 0; k < w[i].value.len; k++) {
            cr_assert_eq(w[i].value.p[k], (uint8_t)i);
        }
    }
    rows_destroy(rs);
}

/* ---- random changes against a model: after each commit the table is what
 * memory was at its freeze */

#define OBJECTS 300u
#define NOTHING UINT32_MAX

struct world {
    struct rows *rs;
    struct rand rnd;
    struct object objects[OBJECTS];
    uint32_t at_freeze[OBJECTS];
    uint32_t disk[OBJECTS];
    bool frozen;
};

static enum row_table table_of(size_t i)
{
    return i % 3 == 0 ? ROW_SESSION : ROW_BODY;
}

static void change_one(struct world *w)
{
    size_t i = rand_below(&w->rnd, OBJECTS);
    struct object *o = &w->objects[i];
    if (!o->alive) {
        memset(&o->row, 0xa5, sizeof o->row);
        rows_add(w->rs, &o->row, table_of(i), i);
        o->value = (uint32_t)rand_below(&w->rnd, 1000);
        o->alive = true;
    } else if (rand_below(&w->rnd, 3) == 0) {
        rows_remove(w->rs, &o->row);
        o->alive = false;
    } else {
        rows_touch(w->rs, &o->row);
        o->value = (uint32_t)rand_below(&w->rnd, 1000);
    }
}

static void freeze_world(struct world *w)
{
    uint64_t written = rows_written(w->rs);
    if (w->frozen) {
        size_t n = 0;
        (void)rows_frozen_writes(w->rs, &n);
        rows_refreeze(w->rs);
    } else {
        cr_assert(rows_freeze(w->rs));
    }
    cr_assert_eq(rows_written(w->rs), written);
    cr_assert_eq(rows_dirty_count(w->rs), 0);
    cr_assert_eq(rows_dirty_bytes(w->rs), 0);
    w->frozen = true;
    for (size_t i = 0; i < OBJECTS; i++) {
        w->at_freeze[i] = w->objects[i].alive ? w->objects[i].value : NOTHING;
    }
}

static void commit_world(struct world *w)
{
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(w->rs, &n);
    for (size_t i = 0; i < n; i++) {
        cr_assert_eq(writes[i].table, table_of(writes[i].key));
        w->disk[writes[i].key] =
            writes[i].remove ? NOTHING : value_of(&writes[i]);
    }
    rows_frozen_done(w->rs);
    w->frozen = false;
    cr_assert_eq(rows_written(w->rs), rows_generation(w->rs) - 1);
    cr_assert_arr_eq(w->disk, w->at_freeze, sizeof w->disk);
}

static void step_world(struct world *w)
{
    if (rand_below(&w->rnd, 10) != 0) {
        change_one(w);
    } else if (!w->frozen && rand_below(&w->rnd, 20) == 0) {
        freeze_world(w);
    } else if (w->frozen &&
               !rows_encode_slice(w->rs, rand_below(&w->rnd, 80))) {
        if (rand_below(&w->rnd, 3) == 0) {
            freeze_world(w); /* it did not fit */
        } else {
            commit_world(w);
        }
    }
}

Test(rows, each_checkpoint_is_the_state_at_its_freeze)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *w = mem_zalloc(1, sizeof *w);
        w->rs = rows_new();
        rand_seed(&w->rnd, seed);
        memset(w->disk, 0xff, sizeof w->disk);
        for (int i = 0; i < 50000; i++) {
            step_world(w);
        }
        rows_destroy(w->rs);
        mem_free(w);
    }
}

static void encode_112_bytes(void *ctx, const struct row *row, struct buf *out)
{
    static const uint8_t value[112];
    buf_add(out, value, sizeof value);
}

static void write_generation(struct rows *rs)
{
    cr_assert(rows_freeze(rs));
    cr_assert_not(rows_encode_slice(rs, SIZE_MAX));
    rows_frozen_done(rs);
}

/* 32 rows fit on a page. The first half is loaded, and the second is added. */
Test(rows, scattered_changes_cost_a_page_each_and_adjacent_ones_share_it)
{
    static struct row all[6400];
    struct rows *rs = rows_create();
    rows_set_encoder(rs, ROW_SESSION, encode_112_bytes, NULL);
    for (uint64_t i = 0; i < 3200; i++) {
        rows_note_loaded(rs, ROW_SESSION, i << 16, 112);
        rows_adopt(rs, &all[i], ROW_SESSION, i << 16);
        rows_add(rs, &all[3200 + i], ROW_SESSION, (3200 + i) << 16);
    }
    cr_assert_eq(rows_dirty_page_bytes(rs), 0);
    write_generation(rs);
    for (size_t i = 3200 - 64; i < 3200 + 64; i++) {
        rows_touch(rs, &all[i]);
    }
    cr_assert_eq(rows_dirty_page_bytes(rs), 4 * ROWS_PAGE_BYTES);
    write_generation(rs);
    for (size_t i = 0; i < 6400; i += 100) {
        rows_touch(rs, &all[i]);
        rows_remove(rs, &all[i + 50]);
    }
    cr_assert_eq(rows_dirty_page_bytes(rs), 128 * ROWS_PAGE_BYTES);
    write_generation(rs);
    cr_assert_eq(rows_dirty_page_bytes(rs), 0);
    rows_destroy(rs);
}
