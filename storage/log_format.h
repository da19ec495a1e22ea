/* How the log is stored in LMDB. Private to storage. */
#ifndef STORAGE_LOG_FORMAT_H
#define STORAGE_LOG_FORMAT_H

#include "base/error.h"
#include "base/hash.h"
#include "storage/env_lmdb.h"
#include "storage/log.h"

#include <endian.h>
#include <string.h>

/* Database "entries": index -> term u64, crc u32, type u8, payload.
 * Database "raft": "vote" -> term u64, voted_for u64; "next" -> u64, the index
 * that follows when there is no entry; "journal" -> u64, the generation of the
 * journal whose entries follow those here (journal_set.h).
 * Database "meta": the caller's small values. */
#define ENTRY_HEADER 13u
#define RAFT_VOTE    "vote"
#define RAFT_NEXT    "next"
#define RAFT_JOURNAL "journal"

/* The number of journal files of a log that has the value RAFT_JOURNAL. */
static inline unsigned journal_count(const struct env *env)
{
    return env_stamp(env) >= ENTRY_LOG_PAIR_VERSION ? 2 : 1;
}

static inline uint32_t entry_crc(const struct entry_record *rec)
{
    const uint64_t numbers[2] = {htobe64(rec->index), htobe64(rec->term)};
    uint32_t crc = hash_crc32c(0, numbers, sizeof numbers);
    crc = hash_crc32c(crc, &rec->type, 1);
    return hash_crc32c(crc, rec->payload.p, rec->payload.len);
}

static inline int entry_decode(uint64_t index, MDB_val val,
                               struct entry_record *out)
{
    struct reader r = reader_of(bytes_of(val.mv_data, val.mv_size));
    out->index = index;
    out->term = reader_u64(&r);
    uint32_t crc = reader_u32(&r);
    out->type = reader_u8(&r);
    out->payload = reader_bytes(&r, reader_left(&r));
    return r.failed || crc != entry_crc(out) ? ERR_CORRUPT : 0;
}

static inline int read_number(MDB_txn *txn, MDB_dbi db, const char *name,
                              uint64_t *out)
{
    struct bytes v = {0};
    int rc = env_get_checked(txn, db, name, &v);
    if (rc != 0) {
        return rc;
    }
    struct reader r = reader_of(v);
    *out = reader_u64(&r);
    return reader_done(&r) ? 0 : ERR_CORRUPT;
}

static inline int cursor_index(MDB_cursor *cursor, MDB_cursor_op op,
                               uint64_t *out)
{
    MDB_val key = {0};
    int rc = mdb_cursor_get(cursor, &key, NULL, op);
    if (rc != 0) {
        return env_error(rc);
    }
    if (key.mv_size != sizeof *out) {
        return ERR_CORRUPT;
    }
    memcpy(out, key.mv_data, sizeof *out);
    return 0;
}

#endif
