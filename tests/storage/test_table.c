#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "storage/table.h"
#include "tests/storage/scratch.h"

#include <signal.h>

static struct tables *tb;
static struct env_options opt;

static void open_tables(void)
{
    cr_assert_eq(tables_open(&tb, &opt, error_line), 0, "%s", error_line);
}

static void reopen(void)
{
    tables_close(tb);
    open_tables();
}

static void set_up(void)
{
    static char path[128];
    scratch_make();
    opt = scratch_options("state", "state");
    (void)snprintf(path, sizeof path, "%s", opt.path);
    opt.path = path;
    open_tables();
}

static void tear_down(void)
{
    tables_close(tb);
    scratch_remove();
}

TestSuite(tables, .init = set_up, .fini = tear_down);

static struct table_write put(uint8_t table, uint64_t key, const char *text)
{
    return (struct table_write){
        .table = table, .key = key, .value = bytes_str(text)};
}

static struct table_write removal(uint8_t table, uint64_t key)
{
    return (struct table_write){.table = table, .key = key, .remove = true};
}

static void commit(const struct table_write *w, size_t n, const char *meta)
{
    cr_assert_eq(tables_commit(tb, w, n, bytes_str(meta)), 0);
}

static int get(uint8_t table, uint64_t key, char *out)
{
    struct tables_view *v = NULL;
    struct bytes value = {0};
    cr_assert_eq(tables_view_open(tb, &v), 0);
    int rc = tables_view_get(v, table, key, &value);
    (void)snprintf(out, 64, "%.*s", rc == 0 ? (int)value.len : 0,
                   (const char *)value.p);
    tables_view_close(v);
    return rc;
}

static void assert_row(uint8_t table, uint64_t key, const char *want)
{
    char text[64];
    cr_assert_eq(get(table, key, text), want == NULL ? ERR_NOTFOUND : 0);
    cr_assert_str_eq(text, want == NULL ? "" : want);
}

Test(tables, a_fresh_environment_has_no_meta_and_no_rows)
{
    struct buf meta = {0};
    struct tables_view *v = NULL;
    cr_assert_eq(tables_meta(tb, &meta), ERR_NOTFOUND);
    cr_assert_eq(tables_view_open(tb, &v), 0);
    cr_assert_null(tables_view_meta(v).p);
    tables_view_close(v);
    assert_row(0, 1, NULL);
    buf_close(&meta);
}

Test(tables, rows_and_meta_come_back)
{
    struct buf meta = {0};
    const struct table_write w[] = {put(0, 1, "a"), put(15, UINT64_MAX, "b"),
                                    put(3, 0, "")};
    commit(w, 3, "index 7");
    reopen();
    assert_row(0, 1, "a");
    assert_row(15, UINT64_MAX, "b");
    assert_row(3, 0, "");
    assert_row(1, 1, NULL);
    cr_assert_eq(tables_meta(tb, &meta), 0);
    cr_assert(bytes_equal_str(buf_bytes(&meta), "index 7"));
    buf_close(&meta);
}

Test(tables, a_tombstone_removes_a_run_of_keys)
{
    const struct table_write old[] = {put(1, 4, "a"), put(1, 5, "b"),
                                      put(1, 7, "c"), put(1, 8, "d"),
                                      put(1, 9, "e"), put(2, 5, "f")};
    commit(old, 6, "");
    struct table_write w[] = {put(1, 7, "new"), removal(1, 5)};
    w[1].further = 3;
    commit(w, 2, "");
    assert_row(1, 4, "a");
    assert_row(1, 5, NULL);
    assert_row(1, 7, "new");
    assert_row(1, 8, NULL);
    assert_row(1, 9, "e");
    assert_row(2, 5, "f");
}

Test(tables, an_empty_meta_is_not_a_missing_one)
{
    struct buf meta = {0};
    commit(NULL, 0, "");
    cr_assert_eq(tables_meta(tb, &meta), 0);
    cr_assert_eq(meta.len, 0);
    buf_close(&meta);
}

Test(tables, their_size_follows_the_rows)
{
    uint8_t value[100000] = {0};
    struct table_write w = {
        .table = 3, .key = 1, .value = bytes_of(value, sizeof value)};
    cr_assert_eq(tables_bytes(tb), 0);
    commit(&w, 1, "m");
    cr_assert_geq(tables_bytes(tb), sizeof value);
    w = removal(3, 1);
    commit(&w, 1, "m");
    cr_assert_eq(tables_bytes(tb), 0);
}

#define RUNS     8u
#define RUN_ROWS 60u

/* Extends RUNS runs of consecutive keys in table 3, `step` rows at a time. Each
 * value is filled with the low byte of its key. */
static void write_runs(size_t size, unsigned step)
{
    static uint8_t values[RUN_ROWS][2048];
    struct table_write w[RUNS * RUN_ROWS];
    for (unsigned first = 0; first < RUN_ROWS; first += step) {
        size_t n = 0;
        for (unsigned row = first; row < first + step; row++) {
            memset(values[row], (int)row, size);
            for (uint64_t run = 1; run <= RUNS; run++) {
                w[n++] =
                    (struct table_write){.table = 3,
                                         .key = run << 32 | row,
                                         .value = bytes_of(values[row], size)};
            }
        }
        commit(w, n, "m");
    }
}

static int remove_run_row(void *ctx, uint64_t key, struct bytes value)
{
    struct table_write **next = ctx;
    cr_assert_eq(value.p[0], (uint8_t)key);
    *(*next)++ = removal(3, key);
    return 0;
}

/* Checks the rows, removes them, and returns the bytes of their pages. */
static uint64_t remove_runs(void)
{
    struct table_write w[RUNS * RUN_ROWS];
    struct table_write *next = w;
    struct tables_view *v = NULL;
    cr_assert_eq(tables_view_open(tb, &v), 0);
    uint64_t bytes = tables_view_bytes(v, 3);
    cr_assert_eq(tables_view_foreach(v, 3, remove_run_row, &next), 0);
    tables_view_close(v);
    cr_assert_eq(next - w, RUNS * RUN_ROWS);
    commit(w, RUNS * RUN_ROWS, "m");
    return bytes;
}

Test(tables, runs_of_bulky_rows_fill_their_pages)
{
    static const size_t sizes[] = {1000, 1200, 1330, 1340, 1400, 2000};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        uint64_t each = 4096 / (4080 / (sizes[i] + 22));
        for (unsigned step = 1; step <= RUN_ROWS; step *= 30) {
            write_runs(sizes[i], step);
            cr_assert_leq(remove_runs() / (RUNS * RUN_ROWS), each * 11 / 10,
                          "%zu bytes, %u at a time", sizes[i], step);
        }
    }
}

Test(tables, an_open_view_pins_every_page_that_is_freed_after_it)
{
    write_runs(2000, RUN_ROWS);
    commit(NULL, 0, "m");
    struct tables_view *v = NULL;
    cr_assert_eq(tables_view_open(tb, &v), 0);
    uint64_t version = tables_view_version(v);
    cr_assert_lt(tables_pinned_bytes(tb, version), 100000);
    uint64_t freed = remove_runs();
    write_runs(2000, RUN_ROWS);
    freed += remove_runs();
    cr_assert_geq(tables_pinned_bytes(tb, version), freed);
    cr_assert_leq(tables_pinned_bytes(tb, version),
                  env_used_bytes(tables_env(tb)));
    tables_view_close(v);
}

Test(tables, writes_of_a_batch_apply_in_order)
{
    const struct table_write w[] = {
        put(1, 5, "old"), put(1, 4, "x"), removal(1, 4),
        put(1, 5, "new"), removal(1, 9),
    };
    commit(w, 5, "m");
    assert_row(1, 5, "new");
    assert_row(1, 4, NULL);
}

Test(tables, keys_may_come_again_after_the_last_was_removed)
{
    const struct table_write first[] = {put(1, 5, "a"), put(1, 9, "b")};
    const struct table_write second[] = {removal(1, 9), put(1, 9, "c"),
                                         put(1, 7, "d"), put(1, 10, "e")};
    commit(first, 2, "m");
    commit(second, 4, "m");
    reopen();
    commit((struct table_write[]){put(1, 11, "f"), put(1, 6, "g")}, 2, "m");
    assert_row(1, 9, "c");
    assert_row(1, 7, "d");
    assert_row(1, 10, "e");
    assert_row(1, 11, "f");
    assert_row(1, 6, "g");
}

Test(tables, a_view_does_not_move_with_later_commits)
{
    struct tables_view *v = NULL;
    struct bytes value = {0};
    commit((struct table_write[]){put(0, 1, "a")}, 1, "first");
    cr_assert_eq(tables_view_open(tb, &v), 0);
    commit((struct table_write[]){put(0, 1, "b"), put(0, 2, "c")}, 2, "second");
    cr_assert(bytes_equal_str(tables_view_meta(v), "first"));
    cr_assert_eq(tables_view_get(v, 0, 1, &value), 0);
    cr_assert(bytes_equal_str(value, "a"));
    cr_assert_eq(tables_view_get(v, 0, 2, &value), ERR_NOTFOUND);
    tables_view_close(v);
    assert_row(0, 1, "b");
}

struct walk {
    char text[128];
    uint64_t stop_at;
};

static int note(void *ctx, uint64_t key, struct bytes value)
{
    struct walk *w = ctx;
    size_t at = strlen(w->text);
    (void)snprintf(w->text + at, sizeof w->text - at, "%lu=%.*s ",
                   (unsigned long)key, (int)value.len, (const char *)value.p);
    return key == w->stop_at ? 42 : 0;
}

Test(tables, foreach_goes_in_key_order_through_one_table)
{
    struct tables_view *v = NULL;
    struct walk all = {.stop_at = UINT64_MAX};
    struct walk some = {.stop_at = 256};
    struct walk none = {.stop_at = 0};
    const struct table_write w[] = {put(2, 70000, "c"), put(2, 256, "b"),
                                    put(2, 1, "a"), put(1, 2, "x"),
                                    put(3, 2, "x")};
    commit(w, 5, "m");
    cr_assert_eq(tables_view_open(tb, &v), 0);
    cr_assert_eq(tables_view_foreach(v, 2, note, &all), 0);
    cr_assert_str_eq(all.text, "1=a 256=b 70000=c ");
    cr_assert_eq(tables_view_foreach(v, 2, note, &some), 42);
    cr_assert_str_eq(some.text, "1=a 256=b ");
    cr_assert_eq(tables_view_foreach(v, 4, note, &none), 0);
    cr_assert_str_eq(none.text, "");
    tables_view_close(v);
}

Test(tables, a_cursor_goes_through_all_tables)
{
    struct tables_view *v = NULL;
    struct table_row row;
    const struct table_write w[] = {put(15, 1, "d"), put(0, 2, "b"),
                                    put(0, 1, "a"), put(7, 9, "c")};
    static const char *const want[] = {"a", "b", "c", "d"};
    commit(w, 4, "m");
    cr_assert_eq(tables_view_open(tb, &v), 0);
    struct tables_cursor *c = tables_cursor_open(v);
    for (int i = 0; i < 4; i++) {
        cr_assert_eq(tables_cursor_next(c, &row), 1);
        cr_assert(bytes_equal_str(row.value, want[i]));
    }
    cr_assert_eq(row.table, 15);
    cr_assert_eq(tables_cursor_next(c, &row), 0);
    cr_assert_eq(tables_cursor_next(c, &row), 0);
    tables_cursor_close(c);
    c = tables_cursor_open(v);
    cr_assert_eq(tables_cursor_next(c, &row), 1);
    tables_cursor_close(c); /* in the middle */
    tables_view_close(v);
}

Test(tables, rows_alone_leave_the_meta_record)
{
    struct buf meta = {0};
    struct table_write w = put(0, 1, "a");
    cr_assert_eq(tables_commit_rows(tb, &w, 1), 0);
    cr_assert_eq(tables_meta(tb, &meta), ERR_NOTFOUND);
    assert_row(0, 1, "a");
    buf_close(&meta);
}

Test(tables, a_full_store_refuses_and_stays_as_it_was)
{
    struct buf meta = {0};
    tables_close(tb);
    opt.map_bytes = 1u << 20;
    open_tables();
    commit((struct table_write[]){put(0, 1, "a")}, 1, "first");
    uint8_t *data = mem_zalloc(1, 4u << 20);
    const struct table_write w[] = {
        put(0, 1, "b"),
        put(0, 3, "c"),
        {.table = 1, .key = 1, .value = bytes_of(data, 4u << 20)},
    };
    cr_assert_eq(tables_commit(tb, w, 3, bytes_str("second")), ERR_NOSPACE);
    mem_free(data);
    assert_row(0, 1, "a");
    cr_assert_eq(tables_meta(tb, &meta), 0);
    cr_assert(bytes_equal_str(buf_bytes(&meta), "first"));
    /* and the append path did not learn of keys that are not there */
    commit((struct table_write[]){put(0, 2, "d"), put(0, 3, "e")}, 2, "third");
    assert_row(0, 2, "d");
    assert_row(0, 3, "e");
    buf_close(&meta);
}

Test(tables, the_space_that_a_commit_frees_serves_the_next_one)
{
    tables_close(tb);
    opt.map_bytes = 1U << 20;
    open_tables();
    const size_t size = 600U << 10;
    uint8_t *data = mem_zalloc(1, size);
    for (uint64_t key = 1; key <= 3; key++) {
        const struct table_write w = {.key = key,
                                      .value = bytes_of(data, size)};
        commit(&w, 1, "written");
        commit((struct table_write[]){removal(0, key)}, 1, "removed");
    }
    mem_free(data);
}

Test(tables, every_damaged_bit_of_a_row_is_found)
{
    uint64_t key = 2;
    char text[64];
    commit((struct table_write[]){put(4, 2, "abc"), put(4, 3, "d")}, 2, "m");
    for (size_t bit = 0; bit < (3 + 4) * 8; bit++) {
        for (int twice = 0; twice < 2; twice++) {
            tables_close(tb);
            struct poke p = poke_begin(opt.path, "t04", MDB_INTEGERKEY);
            cr_assert(poke_flip(&p, &key, sizeof key, bit));
            poke_end(&p);
            open_tables();
            cr_assert_eq(get(4, 2, text), twice == 0 ? ERR_CORRUPT : 0);
        }
    }
}

Test(tables, a_damaged_row_stops_a_walk)
{
    uint64_t key = 2;
    struct tables_view *v = NULL;
    struct table_row row;
    struct walk w = {.stop_at = UINT64_MAX};
    commit((struct table_write[]){put(4, 1, "a"), put(4, 2, "b")}, 2, "m");
    tables_close(tb);
    struct poke p = poke_begin(opt.path, "t04", MDB_INTEGERKEY);
    poke_set(&p, &key, sizeof key, "xy"); /* shorter than its checksum */
    poke_end(&p);
    open_tables();
    cr_assert_eq(tables_view_open(tb, &v), 0);
    cr_assert_eq(tables_view_foreach(v, 4, note, &w), ERR_CORRUPT);
    cr_assert_str_eq(w.text, "1=a ");
    struct tables_cursor *c = tables_cursor_open(v);
    cr_assert_eq(tables_cursor_next(c, &row), 1);
    cr_assert_eq(tables_cursor_next(c, &row), ERR_CORRUPT);
    tables_cursor_close(c);
    tables_view_close(v);
}

/* A value of one row must not pass as that of another. */
Test(tables, a_row_in_the_wrong_place_is_found)
{
    uint64_t from = 1;
    uint64_t to = 2;
    char text[64];
    commit((struct table_write[]){put(4, 1, "a"), put(4, 2, "b")}, 2, "m");
    tables_close(tb);
    struct poke p = poke_begin(opt.path, "t04", MDB_INTEGERKEY);
    MDB_val key = {.mv_size = sizeof from, .mv_data = &from};
    MDB_val val;
    cr_assert_eq(mdb_get(p.txn, p.db, &key, &val), 0);
    char copy[16];
    memcpy(copy, val.mv_data, val.mv_size);
    val.mv_data = copy;
    key.mv_data = &to;
    cr_assert_eq(mdb_put(p.txn, p.db, &key, &val, 0), 0);
    poke_end(&p);
    open_tables();
    cr_assert_eq(get(4, 1, text), 0);
    cr_assert_eq(get(4, 2, text), ERR_CORRUPT);
}

Test(tables, a_table_whose_name_is_damaged_is_not_empty)
{
    commit((struct table_write[]){put(4, 1, "a")}, 1, "m");
    tables_close(tb);
    poke_file(opt.path, "t04", poke_misspell);
    cr_assert_eq(tables_open(&tb, &opt, error_line), ERR_CORRUPT);
}

Test(tables, a_meta_record_whose_name_is_damaged_is_not_missing)
{
    struct tables_view *v = NULL;
    commit(NULL, 0, "-index");
    tables_close(tb);
    poke_file(opt.path, "state-index", poke_misspell);
    open_tables();
    cr_assert_eq(tables_view_open(tb, &v), ERR_CORRUPT);
}

/* A page's header says where its list of records ends, 2 bytes for each. */
static void hide_last_row(uint8_t *at)
{
    uint8_t *page = at - (uintptr_t)at % (uintptr_t)sysconf(_SC_PAGESIZE);
    *(uint16_t *)(void *)(page + sizeof(size_t) + 4) -= 2;
}

Test(tables, a_row_that_its_page_has_lost_is_missed)
{
    struct tables_view *v = NULL;
    struct walk w = {.stop_at = UINT64_MAX};
    commit((struct table_write[]){put(4, 1, "a"), put(4, 2, "last")}, 2, "m");
    tables_close(tb);
    poke_file(opt.path, "last", hide_last_row);
    open_tables();
    cr_assert_eq(tables_view_open(tb, &v), 0);
    cr_assert_eq(tables_view_foreach(v, 4, note, &w), ERR_CORRUPT);
    cr_assert_str_eq(w.text, "1=a ");
    tables_view_close(v);
}

Test(tables, a_damaged_meta_record_is_found)
{
    struct buf meta = {0};
    commit(NULL, 0, "index 7");
    tables_close(tb);
    struct poke p = poke_begin(opt.path, "meta", 0);
    cr_assert(poke_flip(&p, "state", 5, 3));
    poke_end(&p);
    open_tables();
    cr_assert_eq(tables_meta(tb, &meta), ERR_CORRUPT);
    buf_close(&meta);
}

Test(tables, a_table_that_does_not_exist_is_a_mistake, .signal = SIGABRT)
{
    struct table_write w = put(16, 1, "a");
    scratch_remove(); /* nothing runs after it */
    (void)tables_commit(tb, &w, 1, bytes_str("m"));
}

Test(tables, random_batches_agree_with_a_model)
{
    enum { KEYS = 200, BATCH = 30 };
    static char want[TABLE_BASE][KEYS][16];
    static char texts[BATCH][16];
    struct rand rnd;
    rand_seed(&rnd, 31);
    for (int round = 0; round < 200; round++) {
        struct table_write w[BATCH];
        for (int i = 0; i < BATCH; i++) {
            uint8_t table = (uint8_t)rand_below(&rnd, 3);
            uint64_t key = rand_below(&rnd, KEYS);
            if (rand_below(&rnd, 3) == 0) {
                w[i] = removal(table, key);
                want[table][key][0] = '\0';
                continue;
            }
            (void)snprintf(texts[i], sizeof texts[i], "%d.%d", round, i);
            w[i] = put(table, key, texts[i]);
            memcpy(want[table][key], texts[i], sizeof texts[i]);
        }
        commit(w, BATCH, "m");
        if (round % 50 == 49) {
            reopen();
        }
    }
    for (uint8_t table = 0; table < 3; table++) {
        for (uint64_t key = 0; key < KEYS; key++) {
            const char *text = want[table][key];
            assert_row(table, key, text[0] == '\0' ? NULL : text);
        }
    }
}

/* ---- scans over interleaved key ranges */

enum { RANGES = 16, RANGE_ROWS = 400 };

struct range_scan {
    uint64_t next, end;
};

static uint64_t range_key(uint64_t range, uint64_t position)
{
    return range << 32 | position;
}

static int scan_range(void *ctx, uint64_t key, struct bytes value)
{
    struct range_scan *s = ctx;
    if (key >> 32 != s->end >> 32) {
        return 1;
    }
    cr_assert_eq(key, s->next++);
    cr_assert_eq(value.len, 100 + key % 3 * 2500);
    return 0;
}

Test(tables, interleaved_appends_and_front_deletes_scan_in_order)
{
    static const uint8_t filler[5100];
    uint64_t front[RANGES] = {0};
    uint64_t back[RANGES] = {0};
    struct table_write writes[RANGE_ROWS];
    struct rand rand;
    rand_seed(&rand, 7);
    for (unsigned round = 0; round < 60; round++) {
        for (size_t i = 0; i < RANGE_ROWS; i++) {
            uint64_t r = rand_below(&rand, RANGES);
            bool drains = rand_below(&rand, 10) < (round % 20 < 10 ? 2u : 9u);
            if (drains && front[r] < back[r]) {
                writes[i] = removal(13, range_key(r, front[r]++));
                continue;
            }
            uint64_t key = range_key(r, back[r]++);
            writes[i] = put(13, key, "");
            writes[i].value = bytes_of(filler, 100 + key % 3 * 2500);
        }
        commit(writes, RANGE_ROWS, "meta");
        struct tables_view *v = NULL;
        cr_assert_eq(tables_view_open(tb, &v), 0);
        for (uint64_t r = 0; r < RANGES; r++) {
            struct range_scan s = {range_key(r, front[r]),
                                   range_key(r, back[r])};
            int rc = tables_view_scan(v, 13, range_key(r, 0), scan_range, &s);
            cr_assert_geq(rc, 0);
            cr_assert_eq(s.next, s.end);
        }
        tables_view_close(v);
    }
}
