/* A repack frees pages, and changes no row. */
#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "storage/repack.h"
#include "tests/storage/scratch.h"

#define TABLE       3U
#define TABLE_BYTES (2U << 20)

TestSuite(repack, .init = scratch_make, .fini = scratch_remove);

static int add_to_digest(void *ctx, uint64_t key, struct bytes value)
{
    uint32_t *crc = ctx;
    *crc = hash_crc32c(hash_crc32c(*crc, &key, sizeof key), value.p, value.len);
    return 0;
}

static uint32_t digest(struct tables *t)
{
    struct tables_view *view = NULL;
    uint32_t crc = 0;
    cr_assert_eq(tables_view_open(t, &view), 0);
    cr_assert_eq(tables_view_foreach(view, TABLE, add_to_digest, &crc), 0);
    tables_view_close(view);
    return crc;
}

/* Every 199th value has a page of its own. Every second row is deleted. */
static void write_sparse_table(struct tables *t, size_t size)
{
    static const uint8_t value[3000] = {1, 2, 3};
    size_t count = TABLE_BYTES / (size + 22);
    struct table_write *writes = mem_zalloc(count, sizeof *writes);
    for (size_t i = 0; i < count; i++) {
        writes[i] = (struct table_write){
            .table = TABLE,
            .key = i,
            .value = bytes_of(value, i % 199 == 0 ? sizeof value : size)};
    }
    cr_assert_eq(tables_commit_rows(t, writes, count), 0);
    for (size_t i = 0; i < count / 2; i++) {
        writes[i] =
            (struct table_write){.table = TABLE, .key = 2 * i, .remove = true};
    }
    cr_assert_eq(tables_commit_rows(t, writes, count / 2), 0);
    mem_free(writes);
}

static uint64_t repack_all(struct tables *t)
{
    struct repack r = {.pending = UINT32_MAX};
    for (unsigned steps = 0; repack_has_work(&r); steps++) {
        cr_assert_lt(steps, 100);
        cr_assert_eq(repack_step(&r, t, 64), 0);
    }
    return tables_bytes(t);
}

Test(repack, half_empty_pages_are_freed)
{
    static const size_t sizes[] = {20, 100, 250, 400, 600, 900, 1200, 1900};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        const struct env_options opt = scratch_options(name, "state");
        struct tables *t = NULL;
        cr_assert_eq(tables_open(&t, &opt, error_line), 0, "%s", error_line);
        write_sparse_table(t, sizes[i]);
        uint32_t content = digest(t);
        uint64_t before = tables_bytes(t);
        uint64_t after = repack_all(t);
        cr_expect_lt(after * 100 / before, 80, "%zu bytes: %u %%", sizes[i],
                     (unsigned)(after * 100 / before));
        cr_assert_leq(repack_all(t), after);
        cr_assert_eq(digest(t), content);
        tables_close(t);
    }
}
