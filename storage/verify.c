#include "storage/verify.h"

#include "storage/table_format.h"
#include "storage/verify_pages.h"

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
                        unsigned end_table, uint64_t *bytes)
{
    struct tables_view *view = NULL;
    int rc = tables_view_open(t, &view);
    if (rc != 0) {
        return rc;
    }
    MDB_txn *txn = tables_view_txn(view);
    const struct page_file file = file_of(tables_env(t), txn);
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
    return verify_until(t, at, TABLE_MAX, bytes);
}

int tables_verify_except(struct tables *t, uint8_t first, uint8_t end)
{
    struct verify_cursor at = {0};
    int rc = verify_until(t, &at, first, &(uint64_t){UINT64_MAX});
    at.table = end;
    return rc != 0 ? rc : tables_verify(t, &at, &(uint64_t){UINT64_MAX});
}
