/* The journal files of one log. Private to storage.
 *
 * Log format 2 has one file, so appends wait while its entries move to LMDB.
 * Format 3 has two. When one is full, appends continue in the other with the
 * next generation (a rotation), and the full one moves in the background.
 *
 * LMDB stores the oldest generation that it does not contain, in the same
 * transaction as the moved entries. So the log is always LMDB, then that
 * generation, then the next one, and a rotation writes nothing. A file is
 * reused only after its move has been committed. Odd generations are in the
 * first file. Only a rotation makes consecutive generations, which lets a
 * salvage without LMDB tell whether the files belong together.
 *
 * Owner: the log's thread, except for journal_set_scan(). */
#ifndef STORAGE_JOURNAL_SET_H
#define STORAGE_JOURNAL_SET_H

#include "storage/journal.h"

#define JOURNAL_SECOND_FILE "journal2"
#define JOURNAL_SET_MAX     2u

/* Zero-initialised: the log has no journal. */
struct journal_set {
    unsigned count;      /* of the files in use */
    uint64_t generation; /* as stored in LMDB */
    bool rotated;        /* appends go to generation + 1 */
    struct journal *_Atomic files[JOURNAL_SET_MAX];
};

struct journal_span {
    const struct entry_record *records;
    size_t n;
};

/* Loads `count` files, whose entries start at `first_index`. They are sealed.
 * Errors as journal_open(); close the set in any case. */
int journal_set_open(struct journal_set *set, const char *directory,
                     unsigned count, uint64_t generation, uint64_t first_index,
                     bool sync);
/* Creates the files that a set of `count` lacks. They are used from
 * journal_set_restart() on. ERR_NOSPACE, ERR_IO. */
int journal_set_create(struct journal_set *set, const char *directory,
                       unsigned count, bool sync);
bool journal_set_exists(const char *directory);
/* As journal_salvage(). With `generation` 0, `count` is ignored. */
int journal_set_salvage(const char *directory, unsigned count,
                        uint64_t generation, struct log_salvage *s);
void journal_set_close(struct journal_set *set);

/* As journal_append(), but rotates if that is needed and possible. */
int journal_set_append(struct journal_set *set,
                       const struct entry_record *records, size_t n);
/* Does nothing unless the other file is free, and the current one has entries
 * and is not sealed. */
void journal_set_rotate(struct journal_set *set);
/* After a rotation: LMDB has the older file's entries, and generation + 1. */
void journal_set_release(struct journal_set *set);

/* Refuses appends until journal_set_restart(). */
void journal_set_seal(struct journal_set *set);
bool journal_set_sealed(const struct journal_set *set);
/* The generation for LMDB to store with all entries of the set. */
uint64_t journal_set_next_generation(const struct journal_set *set,
                                     unsigned count);
/* LMDB has stored that generation. Drops all entries, and uses `count` files
 * from now on. */
void journal_set_restart(struct journal_set *set, unsigned count);

/* The entries of the stored generation (`age` 0) or of the next one (1). They
 * stay valid until that file is released or restarted. */
struct journal_span journal_set_span(const struct journal_set *set,
                                     unsigned age);
/* The number of entries in both. */
size_t journal_set_length(const struct journal_set *set);
/* As entry_log_scan(), from one thread at a time. */
int journal_set_scan(struct journal_set *set, uint64_t from, uint64_t to,
                     int (*fn)(void *ctx, const struct entry_record *rec),
                     void *ctx);

#endif
