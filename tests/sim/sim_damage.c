/* Torn and corrupt records. The simulated log becomes a real one for a moment:
 * the product writes it, bytes of one record change behind LMDB's back, and the
 * product reads it as a node does that starts. A transaction that a crash cuts
 * short is no damage, it did not take place: see sim_node_crash(). */
#include "tests/sim/sim_world.h"

#include "base/error.h"
#include "base/mem.h"
#include "cluster/log/batch.h"
#include "cluster/log/start.h"
#include "cluster/log/writer.h"
#include "storage/dir.h"
#include "storage/env_lmdb.h"

#include <stdlib.h>
#include <unistd.h>

static int write_log(const struct sim_disk *d, const struct env_options *env,
                     char *error)
{
    struct core_record *records = sim_disk_records(d);
    const struct core_write all = {.vote_set = true,
                                   .term = d->term,
                                   .voted_for = d->voted_for,
                                   .wipe = true,
                                   .wipe_next = d->first,
                                   .records = records,
                                   .n = d->n};
    struct log_batch b = {0};
    struct buf incarnation = {0};
    (void)log_batch_add(&b, &all); /* the first one always fits */
    buf_add_u64(&incarnation, d->incarnation);
    b.commit.meta = LOG_INCARNATION;
    b.commit.meta_value = buf_bytes(&incarnation);
    struct entry_log *log = NULL;
    int rc = entry_log_open(&log, env, error);
    rc = rc != 0 ? rc : entry_log_commit(log, &b.commit);
    entry_log_close(log);
    buf_close(&incarnation);
    log_batch_close(&b);
    mem_free(records);
    return rc;
}

static int read_log(uint64_t id, const struct env_options *env, char *error)
{
    struct entry_log *log = NULL;
    struct log_start start = {0};
    int rc = entry_log_open(&log, env, error);
    rc = rc != 0 ? rc : log_start_read(&start, log, id, 0, 0, error);
    log_start_close(&start);
    entry_log_close(log);
    return rc;
}

/* Torn: zeros from some byte on. Else, or if they are there, a bit flips. */
static void spoil(struct rand *r, MDB_val bytes)
{
    uint8_t *p = bytes.mv_data;
    size_t at = (size_t)rand_below(r, bytes.mv_size);
    bool torn = false;
    if (rand_below(r, 2) == 0) {
        for (size_t i = at; i < bytes.mv_size; i++) {
            torn = torn || p[i] != 0;
            p[i] = 0;
        }
    }
    if (!torn) {
        p[at] ^= (uint8_t)(1u << rand_below(r, 8));
    }
    sim_totals.torn += torn;
    sim_totals.corrupt += !torn;
}

/* Any record of the database; where it lies, since the map is the file. */
static int spoil_record(struct rand *r, MDB_txn *txn, const char *database)
{
    MDB_dbi db = 0;
    MDB_stat stat;
    MDB_cursor *cursor = NULL;
    int rc = mdb_dbi_open(txn, database, 0, &db);
    rc = rc != 0 ? rc : mdb_stat(txn, db, &stat);
    rc = rc != 0 ? rc : mdb_cursor_open(txn, db, &cursor);
    if (rc != 0) {
        return rc;
    }
    /* Often the last one, which must not pass for a write that never was. */
    uint64_t back = rand_below(r, 3) == 0 ? 0 : rand_below(r, stat.ms_entries);
    MDB_val key;
    MDB_val value;
    rc = mdb_cursor_get(cursor, &key, &value, MDB_LAST);
    for (; rc == 0 && back > 0; back--) {
        rc = mdb_cursor_get(cursor, &key, &value, MDB_PREV);
    }
    if (rc == 0) {
        spoil(r, rand_below(r, 4) == 0 ? key : value);
    }
    mdb_cursor_close(cursor);
    return rc;
}

static int spoil_log(struct rand *r, const char *path, const char *database)
{
    MDB_env *mdb = NULL;
    MDB_txn *txn = NULL;
    int rc = mdb_env_create(&mdb);
    rc = rc != 0 ? rc : mdb_env_set_maxdbs(mdb, 1);
    rc = rc != 0 ? rc : mdb_env_open(mdb, path, MDB_WRITEMAP, 0600);
    rc = rc != 0 ? rc : mdb_txn_begin(mdb, NULL, MDB_RDONLY, &txn);
    rc = rc != 0 ? rc : spoil_record(r, txn, database);
    mdb_txn_abort(txn);
    mdb_env_close(mdb);
    return env_error(rc);
}

/* A template for mkdtemp(). */
static char *temporary_path(void)
{
    return mem_printf("%s/avocet-sim-XXXXXX",
                      access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
}

static struct env_options log_options(const char *path)
{
    return (struct env_options){.path = path,
                                .kind = "log",
                                .version = LOG_VERSION,
                                .map_bytes = 256u << 20};
}

void sim_damage(struct sim_node *n)
{
    static const char *const databases[] = {"entries", "entries", "entries",
                                            "raft",    "meta",    "format"};
    struct rand *r = &n->sim->disk_random;
    const char *database =
        databases[rand_below(r, sizeof databases / sizeof *databases)];
    char *path = temporary_path();
    const struct env_options env = log_options(path);
    char error[256] = "";
    int rc = mkdtemp(path) == NULL ? ERR_IO : write_log(&n->disk, &env, error);
    rc = rc != 0 ? rc : read_log(n->id, &env, error); /* it is sound so far */
    rc = rc != 0 ? rc : spoil_log(r, path, database);
    if (rc != 0) {
        sim_fail("no log to damage in %s: %s %s", path, error_text(rc), error);
    } else if (read_log(n->id, &env, error) != ERR_CORRUPT ||
               strstr(error, "--rejoin") == NULL) {
        sim_fail("node %d does not notice damage in '%s' %s", (int)n->id,
                 database, error);
    }
    sim_trace(n->sim, "node %d has damage in '%s'", (int)n->id, database);
    (void)dir_remove(path);
    mem_free(path);
}

void sim_swap(const struct sim_node *owner, const struct sim_node *other)
{
    char *path = temporary_path();
    const struct env_options env = log_options(path);
    char error[256] = "";
    int rc =
        mkdtemp(path) == NULL ? ERR_IO : write_log(&owner->disk, &env, error);
    rc = rc != 0 ? rc : read_log(owner->id, &env, error);
    if (rc == 0 && read_log(other->id, &env, error) != ERR_INVALID) {
        sim_fail("node %d starts with the disk of node %d", (int)other->id,
                 (int)owner->id);
    } else if (rc != 0 || read_log(owner->id, &env, error) != 0) {
        sim_fail("node %d cannot use its own disk: %s", (int)owner->id, error);
    }
    (void)dir_remove(path);
    mem_free(path);
}
