/* Walks the pages of an open environment. Private to the verification. */
#ifndef STORAGE_VERIFY_PAGES_H
#define STORAGE_VERIFY_PAGES_H

#include "base/error.h"
#include "storage/env_lmdb.h"
#include "storage/pages.h"

/* A visitor's result that ends a slice. */
#define SLICE_FULL 1

static inline int on_damage(void *ctx, uint64_t page, bool is_leaf)
{
    return ERR_CORRUPT;
}

static inline int find_tree(MDB_txn *txn, const char *name,
                            struct page_tree *tree)
{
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

static inline struct page_file file_of(const struct env *env, MDB_txn *txn)
{
    struct page_file file = {0};
    MDB_stat stat = {0};
    /* These fail for NULL arguments only. */
    (void)mdb_env_get_fd(mdb_txn_env(txn), &file.fd);
    (void)mdb_env_stat(mdb_txn_env(txn), &stat);
    file.page_size = stat.ms_psize;
    file.page_count = env_used_bytes(env) / file.page_size;
    return file;
}

#endif
