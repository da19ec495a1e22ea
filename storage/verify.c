#include "storage/verify.h"

#include "storage/pages.h"
#include "storage/table_format.h"

#define SLICE_FULL 1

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

static int on_damage(void *ctx, uint64_t page, bool is_leaf)
{
    return ERR_CORRUPT;
}

static int find_tree(MDB_txn *txn, uint8_t table, struct page_tree *tree)
{
    char name[TABLE_NAME_SIZE];
    table_name(table, name);
    MDB_val key = env_val(name, strlen(name));
    MDB_val record = {0};
    MDB_dbi main_db = 0;
    if (env_db(txn, NULL, 0, &main_db) != 0 ||
        mdb_get(txn, main_db, &key, &record) != 0 ||
        record.mv_size != sizeof *tree) {
        return ERR_CORRUPT;
    }
    memcpy(tree, record.mv_data, sizeof *tree);
    return 0;
}

static struct page_file file_of(struct tables *t, MDB_txn *txn)
{
    struct page_file file = {0};
    MDB_stat stat = {0};
    /* These fail for NULL arguments only. */
    (void)mdb_env_get_fd(mdb_txn_env(txn), &file.fd);
    (void)mdb_env_stat(mdb_txn_env(txn), &stat);
    file.page_size = stat.ms_psize;
    file.page_count = env_used_bytes(tables_env(t)) / file.page_size;
    return file;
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
    const struct page_file file = file_of(t, txn);
    struct slice s = {.at = at, .bytes_max = *bytes};
    const struct page_visitor visitor = {check_row, on_damage, &s};
    while (rc == 0 && at->table < end_table &&
           at->table < table_count(tables_view_format(view))) {
        struct page_tree tree;
        rc = find_tree(txn, at->table, &tree);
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
