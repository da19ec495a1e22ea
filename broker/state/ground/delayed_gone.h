/* Deferred deletion of the rows of delayed messages: see store/removals.h.
 * The rows that are gone are marked among the ids of all messages.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_GONE_H
#define BROKER_STATE_GROUND_DELAYED_GONE_H

#include "broker/state/ground/delayed_ids.h"
#include "broker/state/ground/store/removals.h"

struct delayed_gone {
    struct rows *rows;
    struct delayed_ids *ids;
    struct removals *removals;
    size_t row_bytes;  /* moving average */
    size_t page_bytes; /* that the sweep has visited on its current page */
    bool page_dirty;
};

/* Borrows `rs` and `ids`. */
void delayed_gone_init(struct delayed_gone *g, struct rows *rs,
                       struct delayed_ids *ids);

/* Removes a message from `ids`, and leaves its stored row to the sweep. */
void delayed_gone_add(struct delayed_gone *g, uint64_t id, size_t row_bytes);

/* As removals_step(). */
bool delayed_gone_step(struct delayed_gone *g, uint64_t now_ms);

void delayed_gone_close(struct delayed_gone *g);

#endif
