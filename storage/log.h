/* The raft log on disk: entries by index, and {term, vote}. Each call is
 * atomic and durable unless said otherwise (group commit is the caller's: it
 * passes everything that gathered). The newest entries may be in a journal
 * (journal_set.h), and all else is in LMDB.
 * Owner: the log thread (start-up reads: before that thread runs). */
#ifndef STORAGE_LOG_H
#define STORAGE_LOG_H

#include "storage/env.h"

struct entry_log;

struct entry_record {
    uint64_t index;
    uint64_t term;
    uint8_t type; /* opaque to storage */
    struct bytes payload;
};

/* `opt` for env_open() of a log, with or without a journal. */
struct env_options entry_log_env_options(const struct env_options *opt);
/* Opens or creates; on success the log owns the environment. */
int entry_log_open(struct entry_log **out, const struct env_options *opt,
                   char *error);
void entry_log_close(struct entry_log *l);
struct env *entry_log_env(struct entry_log *l);

/* The format versions of a log with one journal file, and with two. */
#define ENTRY_LOG_JOURNAL_VERSION 2u
#define ENTRY_LOG_PAIR_VERSION    3u
/* Raises the format to one of these, atomically: from now on, small appends go
 * to a journal, also after reopening. Older programs can no longer open the
 * log. Does nothing if it has that format or a later one. After ERR_NOSPACE the
 * log works as before; ERR_IO, ERR_CORRUPT. */
int entry_log_upgrade(struct entry_log *l, uint32_t version);

/* Size of the data file, and bytes of it that hold entries, as of the last
 * commit. Any thread. */
void entry_log_usage(const struct entry_log *l, uint64_t *file, uint64_t *used);

/* First and last index; first = last + 1 when empty. */
void entry_log_bounds(const struct entry_log *l, uint64_t *first,
                      uint64_t *last);

/* Reads [from, to] in order; fn borrows the record for the call and returns 0
 * to go on, else its result is returned. Verifies each record's CRC-32C:
 * ERR_CORRUPT. ERR_NOTFOUND when the range is not within the bounds; nothing
 * is read when from > to. */
int entry_log_read(struct entry_log *l, uint64_t from, uint64_t to,
                   int (*fn)(void *ctx, const struct entry_record *rec),
                   void *ctx);

/* Like entry_log_read(), but for one other thread, also while the log is
 * written. ERR_NOTFOUND when the range is no longer there in full; fn may have
 * seen its beginning. ERR_BUSY: try again later. */
int entry_log_scan(struct entry_log *l, uint64_t from, uint64_t to,
                   int (*fn)(void *ctx, const struct entry_record *rec),
                   void *ctx);
/* Sets *first to the lowest index such that the entries [*first, last) take at
 * most `bytes`. `last` is within the bounds. */
int entry_log_rewind(struct entry_log *l, uint64_t last, uint64_t bytes,
                     uint64_t *first);

/* One durable transaction:
 *   vote (if vote_set), then truncate from `truncate_from` (0: no), then append
 *   `n` consecutive records, then delete everything <= `trim_to` (0: no), or,
 *   if `wipe`, delete all entries first and start at wipe_next;
 *   with them one named value (`meta` NULL: none), as by entry_log_meta_put().
 * The first record follows the last entry that is left. A log that becomes
 * empty keeps its place: the next entry is the one after its last, or the one
 * that was cut first. A batch that changes nothing costs no transaction.
 * Returns 0, ERR_NOSPACE, ERR_IO or ERR_CORRUPT (the file is damaged); on an
 * error nothing was changed, except that a part may have been trimmed, and that
 * the records may be there after a restart. A batch without records finds room
 * also when the address space has none left, so that a full log can be trimmed;
 * during an entry_log_scan() that takes another attempt. */
struct entry_log_batch {
    bool vote_set;
    uint64_t term;
    uint64_t voted_for;
    bool wipe;
    uint64_t wipe_next;
    uint64_t truncate_from;
    const struct entry_record *records;
    size_t n;
    uint64_t trim_to;
    const char *meta;
    struct bytes meta_value;
    bool slow_syncs; /* a hint: rather write twice than sync twice */
};
int entry_log_commit(struct entry_log *l, const struct entry_log_batch *b);

/* As entry_log_commit(), but without LMDB, and so also during a move. ERR_FULL:
 * the batch needs entry_log_commit(), or the end of the move. ERR_IO. */
int entry_log_append(struct entry_log *l, const struct entry_log_batch *b);

/* A move writes a full journal file to LMDB, and deletes old entries, in one
 * transaction on another thread. From its beginning to its end, the owner may
 * only append, and ask for the bounds and entry_log_can_move().
 *
 * Moves need format 3. After opening, and after a write has failed, the work is
 * left to entry_log_commit() until that has succeeded. */
bool entry_log_can_move(const struct entry_log *l);
/* False: there is nothing to do, or it cannot move. The move deletes entries up
 * to `trim_to` (0: none), except those in the file that takes the appends. */
bool entry_log_move_begin(struct entry_log *l, uint64_t trim_to);
/* Any thread. */
void entry_log_move_run(struct entry_log *l);
/* Returns the move's result: 0, ERR_NOSPACE (nothing was changed), ERR_IO or
 * ERR_CORRUPT. */
int entry_log_move_end(struct entry_log *l);

/* Term and vote as stored; 0, 0 when never set. ERR_CORRUPT, ERR_IO. */
int entry_log_vote(struct entry_log *l, uint64_t *term, uint64_t *voted_for);

/* Small named values in the same environment (node id, incarnation …);
 * durable. get returns ERR_NOTFOUND; `out` is appended to. */
int entry_log_meta_get(struct entry_log *l, const char *name, struct buf *out);
int entry_log_meta_put(struct entry_log *l, const char *name, struct bytes v);

/* Visits the usable entries of a log that may be damaged, in order of index
 * and from the index `checkpoint` or earlier on. A flipped bit is corrected
 * (repair.h), and other damage leaves a gap. The log must not be open, and is
 * not changed. Returns 0, the first error of `visit`, or an error of env_open()
 * that does not mean damage. */
struct log_salvage {
    int (*visit)(void *ctx, const struct entry_record *rec);
    void *ctx;
    const char *rebuilt; /* read this copy of the LMDB file; NULL: none */
    /* Results; 0 at first. */
    uint64_t next;     /* the index after the last entry that is known */
    uint64_t repaired; /* entries and journal frames */
    bool end_lost;     /* damage follows the last visited entry */
};
int entry_log_salvage(const struct env_options *opt, uint64_t checkpoint,
                      struct log_salvage *s, char *error);

#endif
