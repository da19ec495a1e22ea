/* Reads what is left of a damaged log. */
#include "storage/log.h"

#include "storage/dir.h"
#include "storage/journal_set.h"
#include "storage/log_format.h"
#include "storage/repair.h"

/* The checksum covers the index, the term, the type and the payload, in that
 * order. `out` points into `copy` afterwards. */
static bool repair_entry(MDB_val val, struct entry_record *out,
                         struct buf *copy)
{
    if (val.mv_size < ENTRY_HEADER || val.mv_size > REPAIR_BYTES_MAX) {
        return false;
    }
    struct reader stored = reader_of(bytes_of(val.mv_data, val.mv_size));
    (void)reader_u64(&stored);
    uint32_t difference = reader_u32(&stored) ^ entry_crc(out);
    buf_clear(copy);
    buf_add_u64(copy, out->term);
    buf_add_u8(copy, out->type);
    buf_add(copy, out->payload.p, out->payload.len);
    bool repaired = repair_bit(copy->data, copy->len, difference);
    struct reader r = reader_of(buf_bytes(copy));
    out->term = reader_u64(&r);
    out->type = reader_u8(&r);
    out->payload = reader_bytes(&r, reader_left(&r));
    return repaired;
}

static int read_entries(MDB_cursor *cursor, uint64_t checkpoint,
                        struct log_salvage *s)
{
    struct buf copy = {0};
    MDB_val key = env_val(&checkpoint, sizeof checkpoint);
    MDB_val val;
    int rc = 0;
    int found = mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE);
    while (rc == 0 && found == 0 && key.mv_size == sizeof(uint64_t)) {
        uint64_t index = 0;
        struct entry_record rec;
        memcpy(&index, key.mv_data, sizeof index);
        bool intact = entry_decode(index, val, &rec) == 0;
        bool usable = intact || repair_entry(val, &rec, &copy);
        s->end_lost = !usable && index > checkpoint;
        if (usable) {
            s->repaired += !intact;
            rc = s->visit(s->ctx, &rec);
        }
        found = mdb_cursor_get(cursor, &key, &val, MDB_NEXT);
    }
    s->end_lost |= found != MDB_NOTFOUND;
    buf_close(&copy);
    return rc;
}

/* The index that follows the entries in LMDB. */
static uint64_t next_index(MDB_cursor *cursor, MDB_dbi raft)
{
    uint64_t index = 0;
    if (cursor_index(cursor, MDB_LAST, &index) == 0) {
        return index + 1;
    }
    int rc = read_number(mdb_cursor_txn(cursor), raft, RAFT_NEXT, &index);
    return rc == 0 ? index : 1;
}

static int read_log(const char *directory, struct env *env, MDB_txn *txn,
                    uint64_t checkpoint, struct log_salvage *s)
{
    MDB_dbi entries = 0;
    MDB_dbi raft = 0;
    MDB_cursor *cursor = NULL;
    if (env_db(txn, "entries", MDB_INTEGERKEY, &entries) != 0 ||
        env_db(txn, "raft", 0, &raft) != 0 ||
        mdb_cursor_open(txn, entries, &cursor) != 0) {
        return journal_set_salvage(directory, 0, 0, s);
    }
    s->next = next_index(cursor, raft);
    int rc = read_entries(cursor, checkpoint, s);
    mdb_cursor_close(cursor);
    uint64_t generation = 0;
    int found = read_number(txn, raft, RAFT_JOURNAL, &generation);
    if (rc != 0 || (found == ERR_NOTFOUND && s->rebuilt == NULL)) {
        return rc;
    }
    return journal_set_salvage(directory, journal_count(env),
                               found == 0 ? generation : 0, s);
}

int entry_log_salvage(const struct env_options *opt, uint64_t checkpoint,
                      struct log_salvage *s, char *error)
{
    struct env_options either = entry_log_env_options(opt);
    struct env *env = NULL;
    MDB_txn *txn = NULL;
    either.stamp_stays = true;
    either.path = s->rebuilt != NULL ? s->rebuilt : opt->path;
    int rc = dir_exists(opt->path) ? env_open(&env, &either, error) : ERR_IO;
    rc = rc != 0 ? rc : env_begin(env, MDB_RDONLY, &txn);
    if (rc == 0) {
        rc = read_log(opt->path, env, txn, checkpoint, s);
        mdb_txn_abort(txn);
    } else if (rc == ERR_CORRUPT || rc == ERR_IO) {
        error[0] = '\0';
        rc = journal_set_salvage(opt->path, 0, 0, s);
    }
    env_close(env);
    return rc;
}
