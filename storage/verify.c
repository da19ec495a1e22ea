#include "storage/verify.h"

#include "base/budget.h"
#include "base/mem.h"
#include "storage/table_format.h"
#include "storage/verify_pages.h"

/* A cloud volume counts a read of up to 256 KiB as one operation, and transfers
 * about eight pages in the time of one. Among more foreign pages than that,
 * such as a backlog's, a block is only what read_ahead() would fetch anyway. */
#define DENSE_BLOCK_BYTES  ((size_t)256 << 10)
#define SPARSE_BLOCK_BYTES ((size_t)64 << 10)
#define SPARSE_RATIO       8u

struct slice {
    struct verify_cursor *at;
    uint64_t bytes, bytes_max;
};

static int check_row(void *ctx, struct bytes key, struct bytes value)
{
    struct slice *s = ctx;
    if (key_decode(env_val(key.p, key.len), &s->at->key) != 0) {
        return ERR_CORRUPT;
    }
    if (s->bytes >= s->bytes_max) {
        return SLICE_FULL;
    }
    s->bytes += value.len + NODE_OVERHEAD;
    return row_decode(s->at->table, s->at->key, env_val(value.p, value.len),
                      &value);
}

static int verify_until(struct tables *t, struct verify_cursor *at,
                        unsigned end_table, uint64_t *bytes,
                        struct page_prefetch *prefetch)
{
    struct tables_view *view = NULL;
    int rc = tables_view_open(t, &view);
    if (rc != 0) {
        return rc;
    }
    MDB_txn *txn = tables_view_txn(view);
    struct page_file file = file_of(tables_env(t), txn);
    file.prefetch = prefetch;
    struct slice s = {.at = at, .bytes_max = *bytes};
    const struct page_visitor visitor = {check_row, on_damage, &s};
    while (rc == 0 && at->table < end_table &&
           at->table < table_count(tables_view_format(view))) {
        struct page_tree tree;
        char name[TABLE_NAME_SIZE];
        table_name(at->table, name);
        rc = find_tree(txn, name, &tree);
        rc = rc != 0 ? rc : pages_walk(&file, &tree, at->key, &visitor);
        if (rc == 0) {
            at->table++;
            at->key = 0;
        }
    }
    tables_view_close(view);
    *bytes = s.bytes;
    return rc;
}

int tables_verify(struct tables *t, struct verify_cursor *at, uint64_t *bytes)
{
    return verify_until(t, at, TABLE_MAX, bytes, NULL);
}

static uint64_t bytes_except(struct tables *t, uint8_t first, uint8_t end)
{
    struct tables_view *view = NULL;
    uint64_t bytes = 0;
    if (tables_view_open(t, &view) == 0) {
        for (uint8_t table = 0; table < TABLE_MAX; table++) {
            bool skipped = table >= first && table < end;
            bytes += skipped ? 0 : tables_view_bytes(view, table);
        }
    }
    tables_view_close(view);
    return bytes;
}

int tables_verify_except(struct tables *t, uint8_t first, uint8_t end)
{
    uint64_t file_bytes = env_used_bytes(tables_env(t));
    bool dense = file_bytes / SPARSE_RATIO <= bytes_except(t, first, end) &&
                 file_bytes <= budget_limit();
    size_t block_bytes = dense ? DENSE_BLOCK_BYTES : SPARSE_BLOCK_BYTES;
    struct page_prefetch prefetch = {
        .block_bytes = block_bytes,
        .blocks_left = budget_limit() / block_bytes,
        .requested = mem_zalloc(file_bytes / block_bytes / 8 + 1, 1)};
    struct verify_cursor at = {0};
    int rc = verify_until(t, &at, first, &(uint64_t){UINT64_MAX}, &prefetch);
    at.table = end;
    if (rc == 0) {
        rc =
            verify_until(t, &at, TABLE_MAX, &(uint64_t){UINT64_MAX}, &prefetch);
    }
    mem_free(prefetch.requested);
    return rc;
}
