#include "tests/fuzz/records.h"

#include "base/error.h"
#include "storage/dir.h"
#include "storage/env_lmdb.h"
#include "storage/log.h"
#include "storage/table.h"
#include "tests/fuzz/damage.h"

#include <assert.h>
#include <stdlib.h>

/* Each kind of record has some of these. */
struct content {
    uint64_t term, voted_for;
    uint8_t type;
    struct buf value;
};

struct kind {
    struct env *env;
    const char *database;
    MDB_val key;
    int (*write)(const struct content *c);
    int (*read)(struct content *out);
};

static const uint64_t number = 1; /* of the one entry and the one row */
static struct entry_log *entries;
static struct tables *tables;

static void must(int rc)
{
    assert(rc == 0);
}

/* The files lose their names at once: nothing stays, however the run ends. */
static void open_both(void)
{
    char path[] = "/tmp/avocet-fuzz-XXXXXX";
    char error[256];
    struct env_options opt = {.path = mkdtemp(path),
                              .kind = "fuzz",
                              .version = 1,
                              .map_bytes = 64u << 20};
    must(entry_log_open(&entries, &opt, error));
    must(dir_remove(path));
    must(tables_open(&tables, &opt, error));
    must(dir_remove(path));
}

static int entry_write(const struct content *c)
{
    struct entry_record r = {number, c->term, c->type, buf_bytes(&c->value)};
    struct entry_log_batch b = {.truncate_from = number, .records = &r, .n = 1};
    return entry_log_commit(entries, &b);
}

static int entry_take(void *ctx, const struct entry_record *r)
{
    struct content *out = ctx;
    out->term = r->term;
    out->type = r->type;
    buf_add(&out->value, r->payload.p, r->payload.len);
    return 0;
}

static int entry_read(struct content *out)
{
    return entry_log_read(entries, number, number, entry_take, out);
}

static int vote_write(const struct content *c)
{
    struct entry_log_batch b = {
        .vote_set = true, .term = c->term, .voted_for = c->voted_for};
    return entry_log_commit(entries, &b);
}

static int vote_read(struct content *out)
{
    return entry_log_vote(entries, &out->term, &out->voted_for);
}

static int row_write(const struct content *c)
{
    struct table_write w = {.key = number, .value = buf_bytes(&c->value)};
    return tables_commit_rows(tables, &w, 1);
}

static int row_take(void *ctx, uint64_t key, struct bytes value)
{
    buf_add(ctx, value.p, value.len);
    return 0;
}

static int row_read(struct content *out)
{
    struct tables_view *v = NULL;
    must(tables_view_open(tables, &v));
    int rc = tables_view_foreach(v, 0, row_take, &out->value);
    tables_view_close(v);
    return rc;
}

/* The record as LMDB has it, after the damage that `in` asks for, if any. */
static struct buf stored(struct kind *k, struct reader *in)
{
    MDB_txn *txn = NULL;
    MDB_dbi db = 0;
    MDB_val val = {0};
    struct buf b = {0};
    must(env_begin(k->env, 0, &txn));
    must(env_db(txn, k->database, 0, &db));
    must(mdb_get(txn, db, &k->key, &val));
    buf_add(&b, val.mv_data, val.mv_size);
    if (in != NULL) {
        damage(&b, in);
        val = env_val(b.data, b.len);
        must(mdb_put(txn, db, &k->key, &val, 0));
    }
    must(env_commit(txn));
    return b;
}

static bool stored_is(struct kind *k, const struct content *c, struct bytes raw)
{
    must(k->write(c));
    struct buf b = stored(k, NULL);
    bool same = bytes_equal(buf_bytes(&b), raw);
    buf_close(&b);
    return same;
}

void records_run(struct reader *in)
{
    if (entries == NULL) {
        open_both();
    }
    MDB_val key = env_val(&number, sizeof number);
    struct env *log = entry_log_env(entries);
    struct kind kinds[] = {
        {log, "entries", key, entry_write, entry_read},
        {log, "raft", env_val("vote", 4), vote_write, vote_read},
        {tables_env(tables), "t00", key, row_write, row_read}};
    struct kind *k = &kinds[reader_u8(in) % (sizeof kinds / sizeof *kinds)];
    struct content written = {.term = reader_u8(in), .voted_for = 2, .type = 1};
    struct bytes value = reader_bytes(in, reader_u8(in));
    buf_add(&written.value, value.p, value.len);
    must(k->write(&written));

    struct buf raw = stored(k, in);
    struct content read = {0};
    int rc = k->read(&read);
    if (rc == 0) {
        assert(stored_is(k, &read, buf_bytes(&raw)));
    } else {
        assert(rc == ERR_CORRUPT && !stored_is(k, &written, buf_bytes(&raw)));
    }
    buf_close(&raw);
    buf_close(&read.value);
    buf_close(&written.value);
}
