/* The LMDB side of an environment; for the files of this room alone. */
#ifndef STORAGE_ENV_LMDB_H
#define STORAGE_ENV_LMDB_H

#include "storage/env.h"

#include <lmdb.h>

/* The stamp: database "format" with the values "kind" and "version". */
#define FORMAT_DB      "format"
#define FORMAT_KIND    "kind"
#define FORMAT_VERSION "version"

/* The code for what an LMDB function returned; ERR_FULL: the address space, not
 * the disk, has no room. */
int env_error(int rc);
/* A little more address space. No transaction may be open. */
int env_grow(struct env *e);

/* Writes a copy of the data file without its free pages. */
int env_copy_compact(struct env *e, int fd);
/* Where compaction writes that copy; env_open() removes a leftover. */
#define ENV_COPY_FILE "data.mdb.compact"

/* As mdb_txn_begin(), mdb_dbi_open(), mdb_txn_commit(), with our codes.
 * env_begin() ends the process if a failed commit has made `e` unusable. */
int env_begin(struct env *e, unsigned flags, MDB_txn **out);
int env_db(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *out);
int env_commit(MDB_txn *txn);
/* Commits without a sync and starts to write the pages to the disk. First waits
 * for the pages of the previous call, so that no large write builds up. A power
 * cut before the next env_commit() can damage the whole environment. No other
 * thread may use the environment. */
int env_commit_unsynced(struct env *e, MDB_txn *txn);

/* Stamps a newer format version, which older programs then refuse. */
int env_put_version(MDB_txn *txn, uint32_t version);

/* Before a transaction, by the one thread that writes: keeps blocks ready that
 * were written once. A sync of new blocks waits for the file system's journal,
 * and so for whatever else is written there: a hundred ms, now and then. */
void env_write_ahead(struct env *e);

/* Named values that end with the CRC-32C of name and value. What get returns
 * is without it and valid as long as the transaction; ERR_CORRUPT, or
 * ERR_NOTFOUND if all others are sound. */
int env_get_checked(MDB_txn *txn, MDB_dbi db, const char *name,
                    struct bytes *out);
int env_put_checked(MDB_txn *txn, MDB_dbi db, const char *name, struct bytes v);
/* Whether these bytes are such a value, with its checksum. */
bool env_is_checked(struct bytes name, struct bytes stored);

/* LMDB has no checksums on its own structure: what damage there hides would
 * read as never written. ERR_CORRUPT unless ... */
/* the database has as many records as a walk has found; */
int env_check_count(MDB_txn *txn, MDB_dbi db, size_t found);
/* there are no databases but the stamp and the `count` that were opened or
 * made. */
int env_check_databases(MDB_txn *txn, size_t count);

/* Writes into `error` what failed (code `rc`), where, and what to do. */
void env_explain(char *error, const struct env_options *opt, int rc,
                 const char *doing);

static inline MDB_val env_val(const void *p, size_t len)
{
    /* LMDB does not write to keys and values that are passed in. */
    return (MDB_val){.mv_size = len, .mv_data = (void *)(uintptr_t)p};
}

#endif
