/* Readers that are behind their stream. The leader reads its lane in a round of
 * backlog_plan.h, and REFILL carries copies of the messages. Applying them
 * moves the reader and removes nothing. Private to this folder. */
#ifndef BROKER_STATE_BACKLOG_STREAM_COPY_H
#define BROKER_STATE_BACKLOG_STREAM_COPY_H

#include "broker/state/model/backlog_private.h"

/* ---- on the leader; nothing here changes replicated state */

/* True if the queues took all of the last round, so that this one is the
 * readers' alone. Call it once for each round. */
bool stream_copy_takes_round(struct machine *m);
/* Adds ranges with the purpose REFILL_COPY to *read, which may be NULL. In a
 * `contended` round they are a quarter as large. Beside a queue that drains
 * fast, readers get a quarter as many records as that does. */
void stream_copy_plan(struct machine *m, uint64_t now_ms, bool contended,
                      struct lane_read **read);
/* Appends to the list command_refill.copies for these ranges. `used` bytes of
 * the command are taken already. Returns 0 or ERR_CORRUPT. */
int stream_copy_propose(struct machine *m, const struct lane_read *read,
                        size_t used, struct buf *copies);
/* If the range is a stream's, adds the marks of its first `count` records,
 * which the same command trims. */
void stream_copy_mark(const struct machine *m, const struct lane_read *read,
                      const struct lane_range *range, uint32_t count,
                      struct buf *copies);

/* ---- apply */

/* A copy is void if its reader has moved since it was planned. */
void stream_copy_apply(struct machine *m, struct bytes copies);

#endif
