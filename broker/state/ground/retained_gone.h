/* Deferred deletion of the rows of retained messages: see store/removals.h.
 *
 * One id names a row of ROW_RETAINED and the row of its body. A queue may share
 * that body, or bring it back from a backlog. So a body that is in memory
 * survives the sweep, and a load reads a listed body when another row refers to
 * it. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_RETAINED_GONE_H
#define BROKER_STATE_GROUND_RETAINED_GONE_H

#include "broker/state/ground/store/bodies.h"
#include "broker/state/ground/store/pairs.h"
#include "broker/state/ground/store/removals.h"

struct retained_gone {
    struct rows *rows;
    struct bodies *bodies;
    struct removals *removals;
    struct pairs ids; /* id, the pages of both rows */
};

/* Borrows `rs` and `bodies`. */
void retained_gone_init(struct retained_gone *g, struct rows *rs,
                        struct bodies *bodies);

/* True if a load must skip this row of ROW_BODY or ROW_RETAINED, which is then
 * left to the sweep. The journal must have been loaded. */
bool retained_gone_skips(struct retained_gone *g, enum row_table table,
                         uint64_t key);

/* Call before rows_remove() of a retained message's row, and before it releases
 * its body. Leaves the stored rows to the sweep if that saves pages. */
void retained_gone_add(struct retained_gone *g, struct row *row,
                       struct body *body);

/* As removals_step(). `live` is the number of retained messages. */
bool retained_gone_step(struct retained_gone *g, size_t live, uint64_t now_ms);

void retained_gone_close(struct retained_gone *g);

#endif
