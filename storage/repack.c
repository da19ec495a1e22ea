#include "storage/repack.h"

#include "storage/table_format.h"

#define WINDOW_PAGES     32U
#define WINDOW_PAGES_MIN 4U
#define STEP_WINDOWS     256U
#define STEP_PAGES_MAX   1024U
#define SPARSE_PERCENT   70U
/* A larger value may have pages of its own, and stays where it is. */
#define VALUE_MAX (PAGE_PAYLOAD / 2 - 2 * NODE_OVERHEAD)

struct scan {
    struct repack *repack;
    MDB_cursor *cursor;
    size_t page_size;
    struct buf windows; /* a blob for each sparse one: keys and values */
    uint64_t pages;     /* of those */
};

/* Reads the next leaf pages. No page is dirty yet, so each key points into the
 * map, and its address tells its page. */
static int scan_window(struct scan *s)
{
    struct repack *r = s->repack;
    struct buf rows = {0};
    uintptr_t page = 0;
    size_t pages = 0;
    size_t used = 0;
    uint64_t from = r->next_key;
    MDB_val key = env_val(&from, sizeof from);
    MDB_val value = {0};
    int rc = env_error(mdb_cursor_get(s->cursor, &key, &value, MDB_SET_RANGE));
    while (rc == 0 && (rc = key_decode(key, &r->next_key)) == 0) {
        bool turns = (uintptr_t)key.mv_data / s->page_size != page;
        if (turns && pages == WINDOW_PAGES) {
            break;
        }
        page = (uintptr_t)key.mv_data / s->page_size;
        pages += turns;
        used += NODE_OVERHEAD;
        if (value.mv_size <= VALUE_MAX) {
            used += value.mv_size;
            buf_add_u64(&rows, r->next_key);
            buf_add_blob(&rows, bytes_of(value.mv_data, value.mv_size));
        }
        rc = env_error(mdb_cursor_get(s->cursor, &key, &value, MDB_NEXT));
    }
    if (rows.len > 0 && pages >= WINDOW_PAGES_MIN &&
        used * 100 < pages * s->page_size * SPARSE_PERCENT) {
        buf_add_blob(&s->windows, buf_bytes(&rows));
        s->pages += pages;
    }
    buf_close(&rows);
    r->visiting = rc == 0;
    return rc == ERR_NOTFOUND ? 0 : rc;
}

/* Inside a table, ascending keys leave each page half full. So three of every
 * five rows go in first, and the others then fill those pages further. */
enum pass { DELETE_ALL, PUT_MOST, PUT_REST, PASSES };

static int run_pass(MDB_txn *txn, MDB_dbi db, struct bytes window,
                    enum pass pass)
{
    struct reader rows = reader_of(window);
    int rc = 0;
    for (size_t n = 0; rc == 0 && reader_left(&rows) > 0; n++) {
        uint64_t number = reader_u64(&rows);
        struct bytes stored = reader_blob(&rows);
        MDB_val key = env_val(&number, sizeof number);
        MDB_val value = env_val(stored.p, stored.len);
        if (pass == DELETE_ALL) {
            rc = mdb_del(txn, db, &key, NULL);
        } else if (pass == (n % 5 % 2 == 0 ? PUT_MOST : PUT_REST)) {
            rc = mdb_put(txn, db, &key, &value, MDB_NOOVERWRITE);
        }
    }
    return env_error(rc);
}

static int rewrite(MDB_txn *txn, MDB_dbi db, struct bytes list)
{
    struct reader windows = reader_of(list);
    int rc = 0;
    while (rc == 0 && reader_left(&windows) > 0) {
        struct bytes window = reader_blob(&windows);
        for (enum pass pass = DELETE_ALL; rc == 0 && pass < PASSES; pass++) {
            rc = run_pass(txn, db, window, pass);
        }
    }
    return rc;
}

/* *gains tells whether the transaction has freed any page. */
static int repack_table(struct repack *r, MDB_txn *txn, MDB_dbi db,
                        uint64_t pages, bool *gains)
{
    MDB_stat before = {0};
    MDB_stat after = {0};
    int rc = env_error(mdb_stat(txn, db, &before));
    struct scan s = {.repack = r, .page_size = before.ms_psize};
    rc = rc != 0 ? rc : env_error(mdb_cursor_open(txn, db, &s.cursor));
    if (rc != 0) {
        return rc;
    }
    for (unsigned n = 0; r->visiting && n < STEP_WINDOWS && s.pages < pages;
         n++) {
        rc = scan_window(&s);
    }
    mdb_cursor_close(s.cursor);
    rc = rc != 0 ? rc : rewrite(txn, db, buf_bytes(&s.windows));
    buf_close(&s.windows);
    *gains = rc == 0 && mdb_stat(txn, db, &after) == 0 &&
             after.ms_leaf_pages < before.ms_leaf_pages;
    return rc;
}

/* The tables take turns. False if none is left. */
static bool select_table(struct repack *r, struct tables *t, MDB_dbi *out)
{
    for (unsigned n = 0; n < TABLE_MAX && !r->visiting; n++) {
        r->table = (uint8_t)((r->table + 1U) % TABLE_MAX);
        r->next_key = 0;
        r->visiting =
            (r->pending >> r->table & 1) != 0 && tables_db(t, r->table, out);
        r->pending &= ~(UINT64_C(1) << r->table);
    }
    r->visiting = r->visiting && tables_db(t, r->table, out);
    return r->visiting;
}

int repack_step(struct repack *r, struct tables *t, uint64_t pages)
{
    MDB_dbi db = 0;
    MDB_txn *txn = NULL;
    int rc = select_table(r, t, &db) ? env_begin(tables_env(t), 0, &txn) : 0;
    if (txn == NULL) {
        return rc;
    }
    bool gains = false;
    rc = repack_table(r, txn, db,
                      pages < STEP_PAGES_MAX ? pages : STEP_PAGES_MAX, &gains);
    if (gains) {
        rc = env_commit(txn);
    } else {
        mdb_txn_abort(txn);
    }
    return rc == ERR_FULL ? ERR_NOSPACE : rc;
}
