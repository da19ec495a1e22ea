/* Verification and rebuilding, on a state with a random history. */
#include "storage/rebuild.h"
#include "storage/verify.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "storage/dir.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum { TABLES = 3, KEYS = 300, WRITES = 100, SECTOR = 512, PAGE = 4096 };
enum { ROWS_IN_SECTOR = 24 };

static char directory[] = "/tmp/avocet-pages-XXXXXX";
static char *original, *copy;
static struct rand random_source;
static const uint8_t zeros[SECTOR];
static uint8_t noise[4 * PAGE];
static struct bytes model[TABLES][KEYS];

static void use_seed(uint64_t seed)
{
    rand_seed(&random_source, seed);
    for (size_t i = 0; i < sizeof noise; i++) {
        noise[i] = (uint8_t)(1 + rand_below(&random_source, 255));
    }
}

static void set_up(void)
{
    cr_assert_not_null(mkdtemp(directory));
    original = mem_printf("%s/original", directory);
    copy = mem_printf("%s/copy", directory);
    use_seed(1);
}

static void tear_down(void)
{
    (void)dir_remove(original);
    (void)dir_remove(copy);
    (void)dir_remove(directory);
    mem_free(original);
    mem_free(copy);
}

TestSuite(pages, .init = set_up, .fini = tear_down, .timeout = 120);

static struct env_options options_of(const char *path)
{
    return (struct env_options){
        .path = path, .kind = "state", .version = 1, .map_bytes = 64u << 20};
}

static struct tables *open_state(const char *path)
{
    struct tables *t = NULL;
    const struct env_options opt = options_of(path);
    char error[256];
    cr_assert_eq(tables_open(&t, &opt, error), 0, "%s", error);
    return t;
}

static void commit_random(struct tables *t)
{
    struct rand *r = &random_source;
    struct table_write writes[WRITES];
    for (struct table_write *w = writes; w < writes + WRITES; w++) {
        *w = (struct table_write){.table = (uint8_t)rand_below(r, TABLES)};
        w->key = rand_below(r, KEYS);
        w->remove = rand_below(r, 3) == 0;
        w->value.p = noise + rand_below(r, PAGE);
        w->value.len = 1 + rand_below(r, w->key % 64 == 0 ? 2 * PAGE : 100);
        model[w->table][w->key] = w->remove ? (struct bytes){0} : w->value;
    }
    cr_assert_eq(tables_commit(t, writes, WRITES, bytes_str("position")), 0);
}

static int verify(struct tables *t)
{
    struct verify_cursor at = {0};
    int rc = 1;
    while (rc == 1) {
        rc = tables_verify(t, &at, &(uint64_t){PAGE});
    }
    return rc;
}

/* Rows that are missing or have a wrong checksum. No row may be outdated. */
static uint64_t count_lost(struct tables *t, int cause)
{
    struct tables_view *view = NULL;
    uint64_t lost = 0;
    cr_assert_eq(tables_view_open(t, &view), 0);
    for (unsigned row = 0; row < TABLES * KEYS; row++) {
        struct bytes expected = model[row / KEYS][row % KEYS];
        struct bytes got;
        int rc = tables_view_get(view, (uint8_t)(row / KEYS), row % KEYS, &got);
        if (rc == 0 && !bytes_equal(got, expected)) {
            cr_assert_fail("row %u is outdated", row);
        }
        lost += expected.len > 0 && rc == cause;
    }
    tables_view_close(view);
    return lost;
}

Test(pages, a_sound_file_passes_while_it_is_written)
{
    struct tables *t = open_state(original);
    struct verify_cursor at = {0};
    for (int i = 0; i < 200; i++) {
        cr_assert_eq(verify(t), 0);
        commit_random(t);
        int rc = tables_verify(t, &at, &(uint64_t){PAGE});
        cr_assert_geq(rc, 0);
        at = rc == 0 ? (struct verify_cursor){0} : at;
    }
    tables_close(t);
}

Test(pages, verification_in_slices_skips_no_row)
{
    struct tables *t = open_state(original);
    for (int i = 0; i < 15; i++) {
        commit_random(t);
    }
    uint64_t whole = UINT64_MAX;
    cr_assert_eq(tables_verify(t, &(struct verify_cursor){0}, &whole), 0);
    struct verify_cursor at = {0};
    uint64_t sliced = 0;
    for (int rc = 1; rc == 1;) {
        uint64_t bytes = 1;
        rc = tables_verify(t, &at, &bytes);
        sliced += bytes;
    }
    cr_assert_eq(sliced, whole);
    tables_close(t);
}

static uint64_t count_missing(const struct rebuild_report *report)
{
    uint64_t missing = 0;
    for (unsigned table = 0; table < TABLES; table++) {
        missing += report->missing[table];
    }
    return missing;
}

/* Returns whether the file had to be rebuilt. */
static bool check_rebuild(off_t at)
{
    const struct env_options to = options_of(copy);
    struct rebuild_report report;
    cr_assert_eq(storage_rebuild(original, &to, &report), 0, "at %ld", at);
    uint64_t missing = count_missing(&report);
    struct tables *t = open_state(report.rebuilt ? copy : original);
    uint64_t corrupt = count_lost(t, ERR_CORRUPT);
    cr_assert_eq(count_lost(t, ERR_NOTFOUND), missing, "at %ld", at);
    cr_assert_leq(missing + corrupt, ROWS_IN_SECTOR, "at %ld", at);
    cr_assert_eq(verify(t), corrupt > 0 ? ERR_CORRUPT : 0, "at %ld", at);
    tables_close(t);
    cr_assert_eq(dir_remove(copy), 0);
    return report.rebuilt;
}

/* Returns the descriptor of the data file. */
static int open_history(void)
{
    struct tables *t = open_state(original);
    for (int i = 0; i < 15; i++) {
        commit_random(t);
    }
    tables_close(t);
    char *file = mem_printf("%s/" ENV_DATA_FILE, original);
    int fd = open(file, O_RDWR | O_CLOEXEC);
    mem_free(file);
    return fd;
}

static void zero_each_sector(void)
{
    int fd = open_history();
    uint8_t saved[SECTOR];
    unsigned rebuilt = 0;
    for (off_t at = 0; pread(fd, saved, SECTOR, at) == SECTOR; at += SECTOR) {
        cr_assert_eq(pwrite(fd, zeros, SECTOR, at), SECTOR);
        rebuilt += check_rebuild(at);
        cr_assert_eq(pwrite(fd, saved, SECTOR, at), SECTOR);
    }
    cr_assert_gt(rebuilt, 50);
    (void)close(fd);
}

Test(pages, any_zeroed_sector_costs_only_its_rows_and_they_are_counted)
{
    zero_each_sector();
}

/* This history leaves outdated rows in the unused space of such a page. */
Test(pages, no_row_is_taken_from_a_page_that_is_not_a_leaf)
{
    use_seed(1001);
    zero_each_sector();
}

Test(pages, two_zeroed_sectors_bring_back_no_old_row_and_hide_no_loss)
{
    int fd = open_history();
    uint64_t pages = (uint64_t)lseek(fd, 0, SEEK_END) / PAGE - 2;
    const struct env_options to = options_of(copy);
    unsigned rebuilt = 0;
    for (int round = 0; round < 600; round++) {
        off_t at[2];
        uint8_t saved[2][SECTOR];
        for (int i = 0; i < 2; i++) {
            at[i] = (off_t)(2 + rand_below(&random_source, pages)) * PAGE;
            at[i] += i == 1 && round % 2 == 0 ? PAGE - SECTOR : 0;
            cr_assert_eq(pread(fd, saved[i], SECTOR, at[i]), SECTOR);
            cr_assert_eq(pwrite(fd, zeros, SECTOR, at[i]), SECTOR);
        }
        struct rebuild_report report;
        if (storage_rebuild(original, &to, &report) == 0 && report.rebuilt) {
            struct tables *t = open_state(copy);
            cr_assert_eq(count_lost(t, ERR_NOTFOUND), count_missing(&report));
            tables_close(t);
            rebuilt++;
        }
        cr_assert_eq(dir_remove(copy), 0);
        for (int i = 1; i >= 0; i--) {
            cr_assert_eq(pwrite(fd, saved[i], SECTOR, at[i]), SECTOR);
        }
    }
    cr_assert_gt(rebuilt, 100);
    (void)close(fd);
}
