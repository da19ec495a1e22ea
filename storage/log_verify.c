#include "storage/log_verify.h"

#include "storage/log_format.h"
#include "storage/table_format.h"
#include "storage/verify_pages.h"

struct log_slice {
    struct log_pass *pass;
    uint64_t rows, bytes, bytes_max;
};

static int check_entry(void *ctx, struct bytes key, struct bytes value)
{
    struct log_slice *s = ctx;
    struct log_pass *pass = s->pass;
    if (key_decode(env_val(key.p, key.len), &pass->index) != 0) {
        return ERR_CORRUPT;
    }
    if (pass->end == 0) {
        pass->end = pass->index + s->rows;
    }
    if (s->bytes >= s->bytes_max) {
        return SLICE_FULL;
    }
    s->bytes += key.len + value.len;
    if (pass->index >= pass->needed &&
        entry_decode(pass->index, env_val(value.p, value.len),
                     &(struct entry_record){0}) != 0) {
        pass->damage |= LOG_DAMAGE_ENTRY;
    }
    return 0;
}

bool log_verify_entries(struct env *env, struct log_pass *pass, uint64_t *bytes)
{
    MDB_txn *txn = NULL;
    if (env_begin(env, MDB_RDONLY, &txn) != 0) {
        return true;
    }
    const struct page_file file = file_of(env, txn);
    struct page_tree tree = {0};
    int rc = find_tree(txn, "entries", &tree);
    struct log_slice s = {.pass = pass, .rows = tree.rows, .bytes_max = *bytes};
    const struct page_visitor visitor = {check_entry, on_damage, &s};
    rc = rc != 0 ? rc : pages_walk(&file, &tree, pass->index, &visitor);
    mdb_txn_abort(txn);
    *bytes = s.bytes;
    if (rc == ERR_CORRUPT) {
        pass->damage |= LOG_DAMAGE_PAGE;
    }
    return rc == SLICE_FULL && pass->index < pass->end;
}
