#include "storage/table.h"

#include "base/error.h"
#include "base/mem.h"
#include "storage/read_ahead.h"
#include "storage/repair.h"
#include "storage/table_format.h"

#include <assert.h>
#include <endian.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* What a table's greatest key may be at most; a new key above it is appended,
 * which needs no search. */
struct table_ends {
    bool any[TABLE_MAX];
    uint64_t last[TABLE_MAX];
};

struct tables {
    struct env *env;
    MDB_dbi dbs[TABLE_MAX];
    MDB_dbi meta, stamp;
    struct table_ends ends;
    _Atomic uint32_t format; /* raised after its tables are open */
};

/* ---- opening */

static int read_end(MDB_txn *txn, MDB_dbi db, bool *any, uint64_t *last)
{
    MDB_cursor *cursor = NULL;
    MDB_val key = {0};
    int rc = mdb_cursor_open(txn, db, &cursor);
    if (rc != 0) {
        return env_error(rc);
    }
    rc = mdb_cursor_get(cursor, &key, NULL, MDB_LAST);
    mdb_cursor_close(cursor);
    *any = rc == 0;
    if (rc == MDB_NOTFOUND) {
        return 0;
    }
    return rc != 0 ? env_error(rc) : key_decode(key, last);
}

static int open_table(struct tables *t, MDB_txn *txn, unsigned table)
{
    char name[TABLE_NAME_SIZE];
    table_name((uint8_t)table, name);
    int rc = env_db(txn, name, MDB_CREATE | MDB_INTEGERKEY, &t->dbs[table]);
    return rc != 0 ? rc
                   : read_end(txn, t->dbs[table], &t->ends.any[table],
                              &t->ends.last[table]);
}

static int open_dbs(struct tables *t)
{
    MDB_txn *txn = NULL;
    int rc = env_begin(t->env, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = env_db(txn, "meta", MDB_CREATE, &t->meta);
    rc = rc != 0 ? rc : env_db(txn, FORMAT_DB, 0, &t->stamp);
    t->format = env_stamp(t->env);
    unsigned count = table_count(t->format);
    for (unsigned table = 0; rc == 0 && table < count; table++) {
        rc = open_table(t, txn, table);
    }
    rc = rc != 0 ? rc : env_check_databases(txn, 1 + count);
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    return env_commit(txn);
}

int tables_open(struct tables **out, const struct env_options *opt, char *error)
{
    struct tables *t = mem_zalloc(1, sizeof *t);
    *out = NULL;
    int rc = env_open(&t->env, opt, error);
    if (rc == 0) {
        rc = open_dbs(t);
        if (rc != 0) {
            env_explain(error, opt, rc, "read the tables");
        }
    }
    if (rc != 0) {
        tables_close(t);
        return rc;
    }
    *out = t;
    return 0;
}

void tables_close(struct tables *t)
{
    if (t == NULL) {
        return;
    }
    env_close(t->env);
    mem_free(t);
}

struct env *tables_env(struct tables *t)
{
    return t->env;
}

bool tables_db(const struct tables *t, uint8_t table, MDB_dbi *out)
{
    assert(table < TABLE_MAX);
    *out = t->dbs[table];
    return table < table_count(t->format);
}

static uint64_t db_bytes(MDB_txn *txn, MDB_dbi db)
{
    MDB_stat s = {0};
    (void)mdb_stat(txn, db, &s);
    return (s.ms_branch_pages + s.ms_leaf_pages + s.ms_overflow_pages) *
           s.ms_psize;
}

uint64_t tables_bytes(struct tables *t)
{
    MDB_txn *txn = NULL;
    unsigned count = table_count(t->format);
    if (env_begin(t->env, MDB_RDONLY, &txn) != 0) {
        return 0;
    }
    uint64_t bytes = 0;
    for (unsigned table = 0; table < count; table++) {
        bytes += db_bytes(txn, t->dbs[table]);
    }
    mdb_txn_abort(txn);
    return bytes;
}

/* LMDB's database 0 maps each transaction to the pages that it freed: their
 * number, then the list. It reuses only those from before the oldest reader. */
uint64_t tables_pinned_bytes(struct tables *t, uint64_t version)
{
    MDB_txn *txn = NULL;
    if (env_begin(t->env, MDB_RDONLY, &txn) != 0) {
        return 0;
    }
    MDB_cursor *cursor = NULL;
    MDB_stat stat = {0};
    size_t from = version;
    MDB_val key = env_val(&from, sizeof from);
    MDB_val list = {0};
    uint64_t pages = 0;
    if (mdb_stat(txn, 0, &stat) == 0 && mdb_cursor_open(txn, 0, &cursor) == 0) {
        int rc = mdb_cursor_get(cursor, &key, &list, MDB_SET_RANGE);
        for (; rc == 0; rc = mdb_cursor_get(cursor, &key, &list, MDB_NEXT)) {
            size_t count = 0;
            if (list.mv_size >= sizeof count) {
                memcpy(&count, list.mv_data, sizeof count);
            }
            pages += count;
        }
        mdb_cursor_close(cursor);
    }
    mdb_txn_abort(txn);
    return pages * stat.ms_psize;
}

int tables_upgrade(struct tables *t, uint32_t format)
{
    if (format <= t->format) {
        return 0;
    }
    MDB_txn *txn = NULL;
    int rc = env_begin(t->env, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = env_put_version(txn, format);
    for (unsigned table = table_count(t->format);
         rc == 0 && table < table_count(format); table++) {
        rc = open_table(t, txn, table);
    }
    if (rc == 0) {
        rc = env_commit(txn);
    } else {
        mdb_txn_abort(txn);
    }
    if (rc == 0) {
        t->format = format;
    }
    return rc == ERR_FULL ? ERR_NOSPACE : rc;
}

/* ---- writing: the ends are kept beside until the commit succeeded */

static bool is_beyond_end(const struct table_ends *ends,
                          const struct table_write *w)
{
    return !ends->any[w->table] || w->key > ends->last[w->table];
}

static int put_row(MDB_cursor *cursor, struct table_ends *ends,
                   const struct table_write *w)
{
    assert(w->value.len <= TABLE_VALUE_MAX);
    bool appends = is_beyond_end(ends, w);
    unsigned flags = MDB_RESERVE | (appends ? MDB_APPEND : 0u);
    MDB_val key = env_val(&w->key, sizeof w->key);
    MDB_val val = {.mv_size = w->value.len + ROW_CRC};
    int rc = mdb_cursor_put(cursor, &key, &val, flags);
    if (rc != 0) {
        /* Not above the last key: the file is not what its end said. */
        return rc == MDB_KEYEXIST ? ERR_CORRUPT : env_error(rc);
    }
    uint8_t *out = val.mv_data;
    uint32_t crc = htobe32(row_crc(w->table, w->key, w->value));
    if (w->value.len > 0) {
        memcpy(out, w->value.p, w->value.len);
    }
    memcpy(out + w->value.len, &crc, sizeof crc);
    if (appends) {
        ends->any[w->table] = true;
        ends->last[w->table] = w->key;
    }
    return 0;
}

/* Do exactly two or three values of this length fit on a page? */
static bool is_bulky(size_t length)
{
    size_t node = length + NODE_OVERHEAD;
    return node > PAGE_PAYLOAD / 4 && node <= PAGE_PAYLOAD / 2;
}

/* Finds the row before a new row, if both are bulky. */
static bool follows_bulky_row(MDB_cursor *cursor, const struct table_write *w,
                              MDB_val *previous)
{
    uint64_t before = w->key - 1;
    MDB_val key = env_val(&w->key, sizeof w->key);
    MDB_val previous_key = env_val(&before, sizeof before);
    return is_bulky(w->value.len + ROW_CRC) && w->key > 0 &&
           mdb_cursor_get(cursor, &key, NULL, MDB_SET) == MDB_NOTFOUND &&
           mdb_cursor_get(cursor, &previous_key, previous, MDB_SET) == 0 &&
           is_bulky(previous->mv_size);
}

/* When a row is added at the end of a full page inside a table, LMDB moves the
 * previous row to the new page too. Ascending keys then leave a half or a third
 * of each page empty. A split that the previous row causes keeps the old page
 * full, so that row is emptied first and restored last. */
static int put_row_densely(MDB_cursor *cursor, struct table_ends *ends,
                           const struct table_write *w)
{
    MDB_val previous = {0};
    if (is_beyond_end(ends, w) || !follows_bulky_row(cursor, w, &previous)) {
        return put_row(cursor, ends, w);
    }
    uint8_t copy[PAGE_PAYLOAD / 2];
    memcpy(copy, previous.mv_data, previous.mv_size);
    previous.mv_data = copy;
    uint64_t before = w->key - 1;
    MDB_val key = env_val(&before, sizeof before);
    MDB_val empty = env_val(copy, 0);
    int rc = env_error(mdb_cursor_put(cursor, &key, &empty, 0));
    rc = rc != 0 ? rc : put_row(cursor, ends, w);
    return rc != 0 ? rc : env_error(mdb_cursor_put(cursor, &key, &previous, 0));
}

static int remove_row(MDB_cursor *cursor, uint64_t number)
{
    MDB_val key = env_val(&number, sizeof number);
    int rc = mdb_cursor_get(cursor, &key, NULL, MDB_SET);
    rc = rc != 0 ? rc : mdb_cursor_del(cursor, 0);
    return rc == MDB_NOTFOUND ? 0 : env_error(rc);
}

static int remove_rows(MDB_cursor *cursor, const struct table_write *w)
{
    int rc = 0;
    for (uint64_t n = 0; rc == 0 && n <= w->further; n++) {
        rc = remove_row(cursor, w->key + n);
    }
    return rc;
}

struct write_order {
    uint64_t key;
    uint32_t position; /* in the caller's array */
    uint8_t table;
};

/* Writes to the same row keep the caller's order. */
static int compare_writes(const void *left, const void *right)
{
    const struct write_order *a = left;
    const struct write_order *b = right;
    if (a->table != b->table) {
        return a->table < b->table ? -1 : 1;
    }
    if (a->key != b->key) {
        return a->key < b->key ? -1 : 1;
    }
    return (a->position > b->position) - (a->position < b->position);
}

static struct write_order *sort_writes(const struct table_write *writes,
                                       size_t n)
{
    assert(n <= UINT32_MAX);
    struct write_order *order = mem_alloc((n + 1) * sizeof *order);
    bool sorted = true;
    for (size_t i = 0; i < n; i++) {
        assert(writes[i].table < TABLE_MAX);
        order[i] = (struct write_order){.key = writes[i].key,
                                        .position = (uint32_t)i,
                                        .table = writes[i].table};
        sorted =
            sorted && (i == 0 || compare_writes(&order[i - 1], &order[i]) < 0);
    }
    if (!sorted) {
        qsort(order, n, sizeof *order, compare_writes);
    }
    return order;
}

/* In key order, a cursor finds most rows on the page where it already is, and
 * the new pages of a key range are adjacent in the file. */
static int apply(const struct tables *t, MDB_txn *txn, struct table_ends *ends,
                 const struct table_write *writes, size_t n)
{
    struct write_order *order = sort_writes(writes, n);
    MDB_cursor *cursors[TABLE_MAX] = {0}; /* closed with the transaction */
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const struct table_write *w = &writes[order[i].position];
        MDB_cursor **cursor = &cursors[w->table];
        if (*cursor == NULL) {
            assert(w->table < table_count(t->format));
            rc = env_error(mdb_cursor_open(txn, t->dbs[w->table], cursor));
        }
        if (rc == 0) {
            rc = w->remove ? remove_rows(*cursor, w)
                           : put_row_densely(*cursor, ends, w);
        }
    }
    mem_free(order);
    return rc;
}

static int commit(struct tables *t, const struct table_write *writes, size_t n,
                  const struct bytes *meta, bool sync)
{
    MDB_txn *txn = NULL;
    struct table_ends ends = t->ends;
    int rc = env_begin(t->env, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = apply(t, txn, &ends, writes, n);
    if (rc == 0 && meta != NULL) {
        rc = env_put_checked(txn, t->meta, META_STATE, *meta);
    }
    if (rc == 0 && meta != NULL && t->format > TABLE_FORMAT_WIDE) {
        rc = env_put_checked(txn, t->stamp, META_COPY, *meta);
    }
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    rc = sync ? env_commit(txn) : env_commit_unsynced(t->env, txn);
    if (rc == 0) {
        t->ends = ends;
    }
    return rc;
}

/* The address space is the limit that the user set. */
static int commit_within(struct tables *t, const struct table_write *writes,
                         size_t n, const struct bytes *meta, bool sync)
{
    int rc = commit(t, writes, n, meta, sync);
    return rc == ERR_FULL ? ERR_NOSPACE : rc;
}

/* LMDB reuses the pages that a commit has freed only after one more commit. So
 * this stores the same meta record again. True if it has committed. */
static bool release_freed_pages(struct tables *t)
{
    struct buf meta = {0};
    int rc = tables_meta(t, &meta);
    if (rc == 0) {
        const struct bytes same = buf_bytes(&meta);
        rc = commit(t, NULL, 0, &same, true);
    }
    buf_close(&meta);
    return rc == 0;
}

int tables_commit(struct tables *t, const struct table_write *writes, size_t n,
                  struct bytes meta)
{
    assert(meta.len <= TABLE_VALUE_MAX);
    int rc = commit_within(t, writes, n, &meta, true);
    return rc == ERR_NOSPACE && release_freed_pages(t)
               ? commit_within(t, writes, n, &meta, true)
               : rc;
}

int tables_commit_rows(struct tables *t, const struct table_write *writes,
                       size_t n)
{
    return commit_within(t, writes, n, NULL, true);
}

int tables_stage_rows(struct tables *t, const struct table_write *writes,
                      size_t n)
{
    return commit_within(t, writes, n, NULL, false);
}

int tables_meta(struct tables *t, struct buf *out)
{
    struct tables_view *v = NULL;
    int rc = tables_view_open(t, &v);
    if (rc != 0) {
        return rc;
    }
    struct bytes meta = tables_view_meta(v);
    buf_add(out, meta.p, meta.len);
    tables_view_close(v);
    return meta.p == NULL ? ERR_NOTFOUND : 0;
}

/* ---- views */

struct tables_view {
    const struct tables *t;
    MDB_txn *txn;
    struct bytes meta;
    uint32_t format;
    /* The last row of tables_view_get(): callers look first, and then act. */
    struct {
        uint8_t table;
        uint64_t key;
        struct bytes value; /* NULL: none yet */
    } last;
};

/* A transaction can use only the tables that were open when it began. If the
 * format is the same before and after, no other table has a row yet. */
static int begin_view(struct tables *t, struct tables_view *v)
{
    for (;;) {
        v->format = t->format;
        int rc = env_begin(t->env, MDB_RDONLY, &v->txn);
        if (rc != 0 || v->format == t->format) {
            return rc;
        }
        mdb_txn_abort(v->txn);
        v->txn = NULL;
    }
}

int tables_view_open(struct tables *t, struct tables_view **out)
{
    struct tables_view *v = mem_zalloc(1, sizeof *v);
    *out = NULL;
    v->t = t;
    int rc = begin_view(t, v);
    if (rc == 0) {
        rc = env_get_checked(v->txn, t->meta, META_STATE, &v->meta);
    }
    if (rc != 0 && rc != ERR_NOTFOUND) {
        tables_view_close(v);
        return rc;
    }
    *out = v;
    return 0;
}

void tables_view_close(struct tables_view *v)
{
    if (v == NULL) {
        return;
    }
    if (v->txn != NULL) {
        mdb_txn_abort(v->txn);
    }
    mem_free(v);
}

MDB_txn *tables_view_txn(struct tables_view *v)
{
    return v->txn;
}

struct bytes tables_view_meta(struct tables_view *v)
{
    return v->meta;
}

uint32_t tables_view_format(const struct tables_view *v)
{
    return v->format;
}

uint64_t tables_view_bytes(const struct tables_view *v, uint8_t table)
{
    assert(table < TABLE_MAX);
    return table < table_count(v->format) ? db_bytes(v->txn, v->t->dbs[table])
                                          : 0;
}

uint64_t tables_view_version(const struct tables_view *v)
{
    return mdb_txn_id(v->txn);
}

/* The pages of a larger value are requested together, not fault by fault. */
#define READ_AHEAD_VALUE_BYTES (32u << 10)

int tables_view_get(struct tables_view *v, uint8_t table, uint64_t key,
                    struct bytes *out)
{
    assert(table < TABLE_MAX);
    if (table >= table_count(v->format)) {
        return ERR_NOTFOUND;
    }
    if (v->last.value.p != NULL && v->last.table == table &&
        v->last.key == key) {
        *out = v->last.value;
        return 0;
    }
    MDB_val k = env_val(&key, sizeof key);
    MDB_val val;
    int rc = mdb_get(v->txn, v->t->dbs[table], &k, &val);
    if (rc == 0 && val.mv_size >= READ_AHEAD_VALUE_BYTES) {
        read_ahead(&(struct read_ahead){0}, val.mv_data, val.mv_size);
    }
    rc = rc != 0 ? env_error(rc) : row_decode(table, key, val, out);
    if (rc == 0) {
        v->last.table = table;
        v->last.key = key;
        v->last.value = *out;
    }
    return rc;
}

/* ---- cursors */

struct tables_cursor {
    const struct tables_view *view;
    uint8_t table;
    MDB_cursor *cursor; /* NULL between two tables */
    size_t found;       /* rows of this table */
    uint64_t from_key;  /* where a scan of one table starts */
    struct read_ahead ahead;
    enum row_health *health; /* not NULL: damaged rows are returned */
    struct buf repaired;
};

struct tables_cursor *tables_cursor_open(struct tables_view *v)
{
    struct tables_cursor *c = mem_zalloc(1, sizeof *c);
    c->view = v;
    return c;
}

void tables_cursor_close(struct tables_cursor *c)
{
    if (c == NULL) {
        return;
    }
    if (c->cursor != NULL) {
        mdb_cursor_close(c->cursor);
    }
    buf_close(&c->repaired);
    mem_free(c);
}

static enum row_health salvage_row(struct tables_cursor *c, MDB_val val,
                                   struct table_row *row)
{
    if (row_decode(row->table, row->key, val, &row->value) == 0) {
        return ROW_INTACT;
    }
    size_t len = val.mv_size < ROW_CRC ? 0 : val.mv_size - ROW_CRC;
    row->value = bytes_of(val.mv_data, len);
    if (len == 0 || len > REPAIR_BYTES_MAX) {
        return ROW_DAMAGED;
    }
    struct reader end = reader_of(bytes_of(row->value.p + len, ROW_CRC));
    uint32_t difference =
        reader_u32(&end) ^ row_crc(row->table, row->key, row->value);
    buf_clear(&c->repaired);
    buf_add(&c->repaired, row->value.p, len);
    row->value = buf_bytes(&c->repaired);
    return repair_bit(c->repaired.data, len, difference) ? ROW_REPAIRED
                                                         : ROW_DAMAGED;
}

/* The next row of the table where the cursor is: 1, 0 at its end, an error. */
static int next_of_table(struct tables_cursor *c, struct table_row *out)
{
    MDB_val key = {0};
    MDB_val val = {0};
    if (c->table >= table_count(c->view->format)) {
        return 0;
    }
    MDB_dbi db = c->view->t->dbs[c->table];
    if (c->cursor == NULL) {
        int rc = mdb_cursor_open(c->view->txn, db, &c->cursor);
        if (rc != 0) {
            c->cursor = NULL;
            return env_error(rc);
        }
    }
    /* On a fresh cursor the next row is the first one. */
    MDB_cursor_op op = MDB_NEXT;
    if (c->found == 0 && c->from_key != 0) {
        op = MDB_SET_RANGE;
        key = env_val(&c->from_key, sizeof c->from_key);
    }
    int rc = mdb_cursor_get(c->cursor, &key, &val, op);
    if (rc == MDB_NOTFOUND) {
        return c->from_key != 0 ? 0
                                : env_check_count(c->view->txn, db, c->found);
    }
    c->found++;
    if (rc == 0) {
        read_ahead(&c->ahead, val.mv_data, val.mv_size);
    }
    rc = rc != 0 ? env_error(rc) : key_decode(key, &out->key);
    out->table = c->table;
    if (rc == 0 && c->health != NULL) {
        *c->health = salvage_row(c, val, out);
        return 1;
    }
    rc = rc != 0 ? rc : row_decode(c->table, out->key, val, &out->value);
    return rc != 0 ? rc : 1;
}

static void leave_table(struct tables_cursor *c)
{
    if (c->cursor != NULL) {
        mdb_cursor_close(c->cursor);
        c->cursor = NULL;
    }
    c->table++;
    c->found = 0;
}

int tables_cursor_next(struct tables_cursor *c, struct table_row *out)
{
    for (; c->table < TABLE_MAX; leave_table(c)) {
        int rc = next_of_table(c, out);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

int tables_cursor_salvage(struct tables_cursor *c, struct table_row *out,
                          enum row_health *health)
{
    c->health = health;
    int rc = tables_cursor_next(c, out);
    c->health = NULL;
    return rc;
}

int tables_view_foreach(struct tables_view *v, uint8_t table,
                        int (*fn)(void *ctx, uint64_t key, struct bytes value),
                        void *ctx)
{
    return tables_view_scan(v, table, 0, fn, ctx);
}

int tables_view_scan(struct tables_view *v, uint8_t table, uint64_t from_key,
                     int (*fn)(void *ctx, uint64_t key, struct bytes value),
                     void *ctx)
{
    assert(table < TABLE_MAX);
    struct tables_cursor c = {.view = v, .table = table, .from_key = from_key};
    struct table_row row;
    int rc = 0;
    while ((rc = next_of_table(&c, &row)) == 1) {
        rc = fn(ctx, row.key, row.value);
        if (rc != 0) {
            break;
        }
    }
    if (c.cursor != NULL) {
        mdb_cursor_close(c.cursor);
    }
    return rc;
}
