#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "storage/dir.h"
#include "storage/snapshot.h"
#include "tests/storage/scratch.h"

static char state_path[128];
static char staging_path[128];
static char old_path[128];
static struct env_options state_opt;
static struct env_options staging_opt;

static void set_up(void)
{
    scratch_make();
    (void)snprintf(state_path, sizeof state_path, "%s/state", scratch);
    (void)snprintf(staging_path, sizeof staging_path, "%s/staging", scratch);
    (void)snprintf(old_path, sizeof old_path, "%s/state.old", scratch);
    state_opt = scratch_options("state", "state");
    state_opt.path = state_path;
    staging_opt = state_opt;
    staging_opt.path = staging_path;
}

TestSuite(snapshot, .init = set_up, .fini = scratch_remove);

/* ---- helpers */

/* A state of `rows` rows whose values depend on `seed`, up to `max` bytes. */
static void make_state(const char *meta, size_t rows, size_t max, uint64_t seed)
{
    struct tables *t = NULL;
    struct rand rnd;
    rand_seed(&rnd, seed);
    uint8_t *data = mem_alloc(max + 1);
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0, "%s", error_line);
    for (size_t i = 0; i < rows; i++) {
        size_t len = rand_below(&rnd, max + 1);
        memset(data, (int)rand_below(&rnd, 256), len);
        struct table_write w = {.table = (uint8_t)(i * TABLE_BASE / rows),
                                .key = i * i * 977,
                                .value = bytes_of(data, len)};
        cr_assert_eq(tables_commit(t, &w, 1, bytes_str(meta)), 0);
    }
    cr_assert_eq(tables_commit(t, NULL, 0, bytes_str(meta)), 0);
    tables_close(t);
    mem_free(data);
}

/* The stream of the state, read `max` bytes at a time. */
static void read_stream(struct buf *out, size_t max)
{
    struct tables *t = NULL;
    struct snapshot_reader *r = NULL;
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0, "%s", error_line);
    cr_assert_eq(snapshot_reader_open(&r, t), 0);
    int rc = 1;
    while (rc == 1) {
        size_t before = out->len;
        rc = snapshot_reader_next(r, out, max);
        cr_assert_leq(out->len - before, max);
        cr_assert(rc == 0 || out->len > before);
    }
    cr_assert_eq(rc, 0);
    cr_assert_eq(snapshot_reader_next(r, out, max), 0);
    snapshot_reader_close(r);
    tables_close(t);
}

static struct snapshot_writer *open_writer(void)
{
    struct snapshot_writer *w = NULL;
    int rc = snapshot_writer_open(&w, &staging_opt, error_line);
    cr_assert_eq(rc, 0, "%s", error_line);
    return w;
}

/* Feeds `step` bytes at a time, finishes and closes; the first error or 0. */
static int write_stream(struct bytes in, size_t step)
{
    struct snapshot_writer *w = open_writer();
    int rc = 0;
    for (size_t at = 0; rc == 0 && at < in.len; at += step) {
        size_t n = in.len - at < step ? in.len - at : step;
        rc = snapshot_writer_feed(w, bytes_of(in.p + at, n));
    }
    int end = snapshot_writer_finish(w);
    cr_assert(rc == 0 || end == rc); /* an error is final */
    snapshot_writer_close(w);
    return end;
}

static void assert_same_rows(const struct env_options *x,
                             const struct env_options *y)
{
    struct tables *t[2];
    struct tables_view *v[2];
    struct tables_cursor *c[2];
    cr_assert_eq(tables_open(&t[0], x, error_line), 0, "%s", error_line);
    cr_assert_eq(tables_open(&t[1], y, error_line), 0, "%s", error_line);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(tables_view_open(t[i], &v[i]), 0);
        c[i] = tables_cursor_open(v[i]);
    }
    cr_assert(bytes_equal(tables_view_meta(v[0]), tables_view_meta(v[1])));
    for (int rc = 1; rc == 1;) {
        struct table_row a;
        struct table_row b;
        rc = tables_cursor_next(c[0], &a);
        cr_assert_eq(tables_cursor_next(c[1], &b), rc);
        if (rc == 1) {
            cr_assert_eq(a.table, b.table);
            cr_assert_eq(a.key, b.key);
            cr_assert(bytes_equal(a.value, b.value));
        }
    }
    for (int i = 0; i < 2; i++) {
        tables_cursor_close(c[i]);
        tables_view_close(v[i]);
        tables_close(t[i]);
    }
}

/* ---- the stream */

Test(snapshot, a_state_comes_out_as_it_went_in)
{
    struct buf stream = {0};
    make_state("meta record", 500, 300, 1);
    read_stream(&stream, 1000);
    cr_assert_eq(write_stream(buf_bytes(&stream), 700), 0);
    assert_same_rows(&state_opt, &staging_opt);
    buf_close(&stream);
}

Test(snapshot, the_stream_does_not_depend_on_how_it_is_cut)
{
    struct buf whole = {0};
    make_state("m", 50, 200, 2);
    read_stream(&whole, 1u << 20);
    for (size_t max = 1; max < 600; max += 37) {
        struct buf parts = {0};
        read_stream(&parts, max);
        cr_assert(bytes_equal(buf_bytes(&whole), buf_bytes(&parts)));
        cr_assert_eq(write_stream(buf_bytes(&parts), max), 0);
        buf_close(&parts);
    }
    assert_same_rows(&state_opt, &staging_opt);
    buf_close(&whole);
}

Test(snapshot, large_rows_are_split_and_many_are_written_in_batches)
{
    struct buf stream = {0};
    make_state("m", 40, 2u << 20, 3);
    read_stream(&stream, 64u << 10);
    cr_assert_gt(stream.len, 20u << 20);
    cr_assert_eq(write_stream(buf_bytes(&stream), 64u << 10), 0);
    assert_same_rows(&state_opt, &staging_opt);
    cr_assert_eq(write_stream(buf_bytes(&stream), stream.len), 0);
    assert_same_rows(&state_opt, &staging_opt);
    buf_close(&stream);
}

Test(snapshot, a_state_without_rows_has_a_stream_too)
{
    struct buf stream = {0};
    make_state("", 0, 0, 4);
    read_stream(&stream, 10);
    cr_assert_eq(write_stream(buf_bytes(&stream), 10), 0);
    assert_same_rows(&state_opt, &staging_opt);
    buf_close(&stream);
}

Test(snapshot, a_fresh_environment_has_nothing_to_send)
{
    struct tables *t = NULL;
    struct snapshot_reader *r = NULL;
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0);
    cr_assert_eq(snapshot_reader_open(&r, t), ERR_NOTFOUND);
    cr_assert_null(r);
    tables_close(t);
}

Test(snapshot, the_reader_keeps_to_the_state_at_its_opening)
{
    struct tables *t = NULL;
    struct snapshot_reader *r = NULL;
    struct buf before = {0};
    struct buf during = {0};
    make_state("m", 30, 100, 5);
    read_stream(&before, 100);
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0);
    cr_assert_eq(snapshot_reader_open(&r, t), 0);
    struct table_write w = {.table = 9, .key = 1, .value = bytes_str("new")};
    while (snapshot_reader_next(r, &during, 100) == 1) {
        w.key++;
        cr_assert_eq(tables_commit(t, &w, 1, bytes_str("later")), 0);
    }
    cr_assert(bytes_equal_str(snapshot_reader_meta(r), "m"));
    cr_assert(bytes_equal(buf_bytes(&before), buf_bytes(&during)));
    snapshot_reader_close(r);
    tables_close(t);
    buf_close(&before);
    buf_close(&during);
}

/* ---- what a receiver must refuse */

Test(snapshot, every_truncation_is_refused)
{
    struct buf stream = {0};
    make_state("m", 4, 20, 6);
    read_stream(&stream, 1000);
    for (size_t len = 0; len < stream.len; len++) {
        cr_assert_eq(write_stream(bytes_of(stream.data, len), 9),
                     ERR_INCOMPLETE, "length %zu", len);
        cr_assert_not(scratch_exists("staging"));
    }
    buf_close(&stream);
}

Test(snapshot, every_flipped_bit_is_refused)
{
    struct buf stream = {0};
    make_state("m", 4, 20, 7);
    read_stream(&stream, 1000);
    for (size_t bit = 0; bit < stream.len * 8; bit++) {
        stream.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        cr_assert_lt(write_stream(buf_bytes(&stream), stream.len), 0, "bit %zu",
                     bit);
        cr_assert_not(scratch_exists("staging"));
        stream.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
    cr_assert_eq(write_stream(buf_bytes(&stream), stream.len), 0);
    buf_close(&stream);
}

Test(snapshot, anything_after_the_end_is_refused)
{
    struct buf stream = {0};
    make_state("m", 4, 20, 8);
    read_stream(&stream, 1000);
    buf_add_u8(&stream, 0);
    cr_assert_eq(write_stream(buf_bytes(&stream), 10), ERR_CORRUPT);
    buf_close(&stream);
}

Test(snapshot, a_row_left_out_is_refused)
{
    struct buf stream = {0};
    make_state("m", 2, 0, 9); /* rows of 1 + 1 + n + 1 bytes */
    read_stream(&stream, 1000);
    struct buf cut = {0};
    size_t header = strlen("AVSNAP\r\n") + 1 + 1 + 2;
    buf_add(&cut, stream.data, header);
    buf_add(&cut, stream.data + header + 4, stream.len - header - 4);
    cr_assert_eq(stream.data[header + 3], 0); /* the first row's value */
    cr_assert_eq(write_stream(buf_bytes(&cut), 1000), ERR_CORRUPT);
    buf_close(&cut);
    buf_close(&stream);
}

Test(snapshot, a_stream_of_another_version_is_refused)
{
    struct buf stream = {0};
    state_opt.version = 4;
    make_state("m", 4, 20, 10);
    read_stream(&stream, 1000);
    cr_assert_eq(write_stream(buf_bytes(&stream), 1000), ERR_VERSION);
    staging_opt.version = 5;
    cr_assert_eq(write_stream(buf_bytes(&stream), 1000), 0);
    staging_opt.version_min = 5;
    cr_assert_eq(write_stream(buf_bytes(&stream), 1000), ERR_VERSION);
    staging_opt.version_min = 0;
    stream.data[strlen("AVSNAP\r\n")]++; /* the stream's own version */
    cr_assert_eq(write_stream(buf_bytes(&stream), 1000), ERR_VERSION);
    buf_close(&stream);
}

Test(snapshot, a_length_beyond_all_bounds_is_refused_at_once)
{
    struct buf stream = {0};
    buf_add_str(&stream, "AVSNAP\r\n");
    buf_add_uvarint(&stream, 1);
    buf_add_uvarint(&stream, 1);
    buf_add_uvarint(&stream, (uint64_t)TABLE_VALUE_MAX + 1);
    cr_assert_eq(write_stream(buf_bytes(&stream), 1000), ERR_CORRUPT);
    buf_close(&stream);
}

Test(snapshot, random_bytes_are_refused)
{
    struct rand rnd;
    rand_seed(&rnd, 12);
    for (int round = 0; round < 30; round++) {
        struct buf stream = {0};
        buf_add_str(&stream, "AVSNAP\r\n");
        buf_add_u8(&stream, 1);
        buf_add_u8(&stream, 1);
        buf_add_u8(&stream, 0);
        for (int i = 0; i < 200; i++) {
            buf_add_u8(&stream, (uint8_t)(1 + rand_below(&rnd, 3)));
        }
        cr_assert_lt(write_stream(buf_bytes(&stream), 7), 0);
        buf_close(&stream);
    }
}

Test(snapshot, a_full_disk_is_reported_and_leaves_nothing)
{
    struct buf stream = {0};
    make_state("m", 30, 1u << 20, 13);
    read_stream(&stream, 64u << 10);
    staging_opt.map_bytes = 4u << 20;
    cr_assert_eq(write_stream(buf_bytes(&stream), 64u << 10), ERR_NOSPACE);
    cr_assert_not(scratch_exists("staging"));
    buf_close(&stream);
}

Test(snapshot, a_writer_begins_with_an_empty_directory)
{
    struct buf first = {0};
    struct buf second = {0};
    make_state("m", 40, 20, 14);
    read_stream(&first, 1000);
    cr_assert_eq(write_stream(buf_bytes(&first), 1000), 0);
    cr_assert_eq(dir_remove(state_path), 0);
    make_state("n", 3, 20, 15);
    read_stream(&second, 1000);
    cr_assert_eq(write_stream(buf_bytes(&second), 1000), 0);
    assert_same_rows(&state_opt, &staging_opt);
    buf_close(&first);
    buf_close(&second);
}

Test(snapshot, a_damaged_row_ends_the_reader_for_good)
{
    struct tables *t = NULL;
    struct snapshot_reader *r = NULL;
    struct buf out = {0};
    uint64_t key = 0;
    make_state("m", 4, 20, 16);
    struct poke p = poke_begin(state_path, "t00", MDB_INTEGERKEY);
    cr_assert(poke_flip(&p, &key, sizeof key, 0));
    poke_end(&p);
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0);
    cr_assert_eq(snapshot_reader_open(&r, t), 0);
    cr_assert_eq(snapshot_reader_next(r, &out, 1000), ERR_CORRUPT);
    cr_assert_eq(snapshot_reader_next(r, &out, 1000), ERR_CORRUPT);
    snapshot_reader_close(r);
    tables_close(t);
    buf_close(&out);
}

/* ---- the swap: `state` has meta "old", `staging` is complete with "new" */

static void make_both(void)
{
    struct buf stream = {0};
    make_state("new", 5, 20, 17);
    read_stream(&stream, 1000);
    cr_assert_eq(write_stream(buf_bytes(&stream), 1000), 0);
    cr_assert_eq(dir_remove(state_path), 0);
    make_state("old", 5, 20, 18);
    buf_close(&stream);
}

/* Only the state is left, opens, and is the one of `meta`. */
static void assert_state(const char *meta)
{
    struct tables *t = NULL;
    struct buf have = {0};
    cr_assert_not(dir_exists(staging_path));
    cr_assert_not(dir_exists(old_path));
    cr_assert_not(dir_marked(state_path));
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0, "%s", error_line);
    cr_assert_eq(tables_meta(t, &have), 0);
    cr_assert(bytes_equal_str(buf_bytes(&have), meta));
    tables_close(t);
    buf_close(&have);
}

static void recover(void)
{
    cr_assert_eq(snapshot_recover(staging_path, state_path), 0);
}

Test(snapshot, a_swap_puts_the_staged_state_in_place)
{
    make_both();
    cr_assert_eq(snapshot_swap(staging_path, state_path), 0);
    assert_state("new");
    recover();
    assert_state("new");
}

Test(snapshot, a_swap_needs_no_former_state)
{
    make_both();
    cr_assert_eq(dir_remove(state_path), 0);
    cr_assert_eq(snapshot_swap(staging_path, state_path), 0);
    assert_state("new");
}

Test(snapshot, a_swap_of_an_unfinished_state_is_refused)
{
    make_both();
    cr_assert_eq(dir_unmark(staging_path), 0);
    cr_assert_eq(snapshot_swap(staging_path, state_path), ERR_INCOMPLETE);
    recover();
    assert_state("old");
}

Test(snapshot, a_swap_passes_over_what_an_earlier_one_left)
{
    make_both();
    cr_assert_eq(dir_create(old_path), 0);
    cr_assert_eq(dir_mark(old_path), 0);
    cr_assert_eq(snapshot_swap(staging_path, state_path), 0);
    assert_state("new");
}

Test(snapshot, a_crash_before_the_swap_keeps_the_old_state)
{
    make_both();
    recover();
    assert_state("old");
}

Test(snapshot, a_crash_before_the_first_swap_of_all_leaves_no_state)
{
    make_both();
    cr_assert_eq(dir_remove(state_path), 0);
    recover();
    cr_assert_not(dir_exists(state_path));
    cr_assert_not(dir_exists(staging_path));
}

Test(snapshot, a_crash_after_the_first_rename_is_finished)
{
    make_both();
    cr_assert_eq(dir_rename(state_path, old_path), 0);
    recover();
    assert_state("new");
}

Test(snapshot, a_crash_after_the_first_rename_without_staging_is_undone)
{
    make_both();
    cr_assert_eq(dir_rename(state_path, old_path), 0);
    cr_assert_eq(dir_unmark(staging_path), 0);
    recover();
    assert_state("old");
}

Test(snapshot, a_crash_after_the_second_rename_keeps_the_new_state)
{
    make_both();
    cr_assert_eq(dir_rename(state_path, old_path), 0);
    cr_assert_eq(dir_rename(staging_path, state_path), 0);
    recover();
    assert_state("new");
}

Test(snapshot, a_crash_while_the_old_one_is_removed_keeps_the_new_state)
{
    make_both();
    cr_assert_eq(dir_rename(state_path, old_path), 0);
    cr_assert_eq(dir_rename(staging_path, state_path), 0);
    cr_assert_eq(unlink(scratch_path("state.old/data.mdb")), 0);
    recover();
    assert_state("new");
}

Test(snapshot, a_crash_before_the_mark_is_taken_away_keeps_the_new_state)
{
    make_both();
    cr_assert_eq(snapshot_swap(staging_path, state_path), 0);
    cr_assert_eq(dir_mark(state_path), 0);
    recover();
    assert_state("new");
}

Test(snapshot, a_recovery_can_be_repeated)
{
    make_both();
    cr_assert_eq(dir_rename(state_path, old_path), 0);
    recover();
    recover();
    assert_state("new");
}

Test(snapshot, a_first_start_has_nothing_to_recover)
{
    recover();
    cr_assert_not(dir_exists(state_path));
}

Test(snapshot, a_failed_swap_is_an_error)
{
    make_both();
    cr_assert_eq(dir_create(old_path), 0);
    cr_assert_eq(dir_create(scratch_path("state.old/inside")), 0);
    cr_assert_eq(snapshot_swap(staging_path, state_path), ERR_IO);
    cr_assert(dir_exists(state_path));
    cr_assert(dir_exists(staging_path));
}

Test(snapshot, the_wide_format_has_more_tables_and_travels_with_its_rows)
{
    const struct table_write row = {
        .table = TABLE_MAX - 1, .key = 7, .value = bytes_str("wide")};
    struct tables *t = NULL;
    struct tables_view *before = NULL;
    struct bytes value;
    make_state("meta", 20, 30, 1);
    cr_assert_eq(tables_open(&t, &state_opt, error_line), 0);
    cr_assert_eq(tables_view_open(t, &before), 0);
    cr_assert_eq(tables_upgrade(t, TABLE_FORMAT_WIDE), 0);
    cr_assert_eq(tables_commit(t, &row, 1, bytes_str("meta")), 0);
    cr_assert_eq(tables_view_get(before, row.table, 7, &value), ERR_NOTFOUND);
    tables_view_close(before);
    tables_close(t);

    cr_assert_eq(tables_open(&t, &state_opt, error_line), ERR_VERSION);
    cr_assert_not_null(strstr(error_line, "written by a newer version"));

    struct buf stream = {0};
    state_opt.version_max = TABLE_FORMAT_WIDE;
    read_stream(&stream, 4096);
    cr_assert_eq(write_stream(buf_bytes(&stream), 1), ERR_VERSION);
    staging_opt.version_max = TABLE_FORMAT_WIDE;
    cr_assert_eq(write_stream(buf_bytes(&stream), 1), 0);
    assert_same_rows(&state_opt, &staging_opt);

    struct tables_view *view = NULL;
    cr_assert_eq(tables_open(&t, &staging_opt, error_line), 0);
    cr_assert_eq(tables_view_open(t, &view), 0);
    cr_assert_eq(tables_view_format(view), TABLE_FORMAT_WIDE);
    cr_assert_eq(tables_view_get(view, row.table, 7, &value), 0);
    cr_assert(bytes_equal_str(value, "wide"));
    tables_view_close(view);
    tables_close(t);
    buf_close(&stream);
}
