/* Frees the space that deletions have left inside pages.
 *
 * LMDB merges a page only when it is less than a quarter full, and new rows
 * have higher keys, so they never fill the gaps. A repack writes the rows of
 * sparse pages again. It changes no content, so a crash loses nothing.
 *
 * Owner: the thread that writes the tables. */
#ifndef STORAGE_REPACK_H
#define STORAGE_REPACK_H

#include "storage/table.h"

/* The progress of a repack; all zero if it has nothing to do. */
struct repack {
    uint64_t pending; /* the caller sets a bit for each table to visit */
    bool visiting;
    uint8_t table;
    uint64_t next_key;
};

static inline bool repack_has_work(const struct repack *r)
{
    return r->pending != 0 || r->visiting;
}

/* One transaction, which reads up to 8,192 pages and rewrites about `pages` of
 * them: between 32 and 1,024. Returns as tables_commit(). After an error, the
 * next step goes on behind those pages. */
int repack_step(struct repack *r, struct tables *t, uint64_t pages);

#endif
