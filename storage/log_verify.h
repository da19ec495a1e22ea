/* Checks a log's entries and journal files in slices, while it is written.
 * Damage and read errors end no process. One thread at a time. */
#ifndef STORAGE_LOG_VERIFY_H
#define STORAGE_LOG_VERIFY_H

#include "storage/log.h"

enum log_damage {
    LOG_DAMAGE_ENTRY = 1,   /* a wrong checksum */
    LOG_DAMAGE_PAGE = 2,    /* LMDB may crash on it */
    LOG_DAMAGE_JOURNAL = 4, /* see entry_log_rewrite_journals() */
};

/* One pass. Zero at its start. */
struct log_pass {
    uint64_t needed; /* the checksums of entries before it do not matter */
    unsigned damage; /* the result: bits of enum log_damage */
    /* Where it goes on. */
    unsigned journal;
    size_t offset;
    uint64_t index, end;
};

/* Reads about *bytes, and sets that to the real amount. True if more is left.
 * The pass does not follow new entries, so it ends under any load. */
bool entry_log_verify(struct entry_log *l, struct log_pass *pass,
                      uint64_t *bytes);
/* Writes the journals' entries again from memory. The log's owner only; also
 * during a move. ERR_NOSPACE, ERR_IO. */
int entry_log_rewrite_journals(struct entry_log *l);

/* Private to storage: the part of entry_log_verify() that is in LMDB. */
bool log_verify_entries(struct env *env, struct log_pass *pass,
                        uint64_t *bytes);

#endif
