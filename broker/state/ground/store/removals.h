/* Deferred deletion of rows that are removed in random order.
 *
 * Deleting each row at once would rewrite a page for it. Instead its id is
 * appended to a journal, and a load skips the rows that the journal lists. When
 * half of the rows are gone, after REMOVALS_AGE_MS, or after a load, a sweep
 * deletes them in order of key. It then deletes the journal up to where it
 * began. Ids are never reused, so an id that outlasts its row is harmless.
 *
 * The journal differs between nodes, and is not part of the replicated state.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_REMOVALS_H
#define BROKER_STATE_GROUND_STORE_REMOVALS_H

#include "broker/state/ground/store/pairs.h"
#include "broker/state/ground/store/rows.h"

#define REMOVALS_AGE_MS 600000u
/* A larger row is deleted at once, because few others share its page. */
#define REMOVALS_ROW_BYTES_MAX 1024u

struct removals_sweep {
    uint64_t next_id, last_id; /* the range that is left */
    uint64_t pages, pages_max; /* changed in this generation */
};

/* What the owner of the rows passes to each step. */
struct removals_owner {
    size_t gone, live;       /* rows */
    const struct pairs *ids; /* includes each row that is gone, id in `high` */
    /* Deletes some rows that are gone, until `pages` reaches its limit, and
     * updates next_id. Returns false at the end of the range. */
    bool (*sweep)(void *ctx, struct removals_sweep *s);
    void *ctx;
};

/* `journal` is a table for this object alone. Borrows `rs`. */
struct removals *removals_create(struct rows *rs, enum row_table journal);

/* Loads a page of the journal, in order of key. Returns 0 or ERR_CORRUPT. */
int removals_load(struct removals *r, uint64_t key, struct bytes value);
/* Does the loaded journal list this id? False after removals_loaded(). */
bool removals_lists(const struct removals *r, uint64_t id);
void removals_loaded(struct removals *r);

/* If `urgent`, a sweep begins at once. A sweep changes at most `pages` in a
 * generation, unless it is far behind; 0 pauses it. */
void removals_set_pace(struct removals *r, bool urgent, uint64_t pages);
/* The number of stored pages that a checkpoint has the space to copy. At first
 * there is no limit. */
void removals_set_space(struct removals *r, uint64_t pages);
/* If true, the caller deletes a row instead of calling removals_add(): space is
 * needed urgently, and the next checkpoint can still copy the row's page. */
bool removals_is_urgent(const struct removals *r);

/* Each id may be added once. */
void removals_add(struct removals *r, uint64_t id);

/* Sweeps a slice if that is due. Returns true if more can be done at once. */
bool removals_step(struct removals *r, const struct removals_owner *owner,
                   uint64_t now_ms);
/* True if the sweep needs a checkpoint to continue, or to free space. */
bool removals_awaits_checkpoint(const struct removals *r);

void removals_destroy(struct removals *r);

#endif
