/* The rows that a salvage writes when a group or a member is lost. Pure. */
#ifndef BROKER_STATE_GROUND_GROUPS_SUBSTITUTE_H
#define BROKER_STATE_GROUND_GROUPS_SUBSTITUTE_H

#include "base/bytes.h"

/* Appends the row of a group that keeps its backlog without members. */
void groups_substitute_row(struct buf *out, struct bytes name,
                           struct bytes filter);
/* The member that has this entry; 0 if it waits. */
uint64_t groups_entry_row_member(struct bytes row);
/* Appends an assigned entry's row, changed so that loading requeues it. */
void groups_requeued_row(struct buf *out, struct bytes row);

#endif
