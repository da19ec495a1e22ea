/* Deferred deletion of the rows of delayed messages.
 *
 * Time-outs are cancelled in random order, so deleting each row at once would
 * rewrite a page for it. Instead its id is appended to a journal, the table
 * ROW_DELAYED_GONE, and a load skips the rows that the journal lists. When a
 * third of the rows are gone, or after DELAYED_GONE_AGE_MS, a sweep deletes
 * them in order of key. It then deletes the journal up to where the sweep
 * began. Ids are never reused, so an id that outlasts its row is harmless.
 *
 * The journal differs between nodes, and is not part of the replicated state.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_GONE_H
#define BROKER_STATE_GROUND_DELAYED_GONE_H

#include "broker/state/ground/delayed_ids.h"
#include "broker/state/ground/store/rows.h"

#define DELAYED_GONE_LEVEL  4u
#define DELAYED_GONE_AGE_MS 600000u
/* A larger row is deleted at once, because few others share its page. */
#define DELAYED_GONE_BYTES_MAX 1024u

/* Borrows both arguments. */
struct delayed_gone *delayed_gone_create(struct rows *rs,
                                         struct delayed_ids *ids);

/* Loads a page of the journal, in order of key. Returns 0 or ERR_CORRUPT. */
int delayed_gone_load(struct delayed_gone *g, uint64_t key, struct bytes value);
/* Does the loaded journal list this row? Valid until delayed_gone_loaded(). */
bool delayed_gone_lists(const struct delayed_gone *g, uint64_t id);
void delayed_gone_loaded(struct delayed_gone *g);

/* Removes a message from `ids`, and leaves its stored row to the sweep. */
void delayed_gone_add(struct delayed_gone *g, uint64_t id, size_t row_bytes);

/* Sweeps a slice if that is due. Returns true if more can be done at once. */
bool delayed_gone_step(struct delayed_gone *g, uint64_t now_ms);
/* True if the sweep continues only when the next checkpoint has begun. */
bool delayed_gone_awaits_checkpoint(const struct delayed_gone *g);

void delayed_gone_destroy(struct delayed_gone *g);

#endif
