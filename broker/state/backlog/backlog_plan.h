/* The leader's side of backlogs. One round is: backlog_plan(),
 * lane_read_fetch() on another thread, backlog_propose(). Begin the next when
 * that proposal is applied. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_BACKLOG_PLAN_H
#define BROKER_STATE_BACKLOG_BACKLOG_PLAN_H

#include "broker/state/commands/propose.h"
#include "broker/state/model/backlog.h"

/* While a node is busy with its checkpoint, no round moves a hot key's jobs
 * from one lane to another. Not replicated. */
void backlog_set_busy(struct machine *m, bool busy);
/* NULL if no lane needs to be read. `now_ms` is cluster time. */
struct lane_read *backlog_plan(struct machine *m, uint64_t now_ms);
/* Appends the REFILL for a fetched read, unless that is outdated or has found
 * nothing to do. Returns 0, or ERR_CORRUPT if the store is damaged. `judge`
 * authorizes the publishers of replayed messages, and may be NULL. */
int backlog_propose(struct machine *m, const struct lane_read *read,
                    uint64_t now_ms, struct machine_judge *judge,
                    struct buf *out);
/* Appends a SHELVE_BLOCKED if blocked jobs take up a group's head, or else a
 * SHELVE if the heads take too much memory. Either ends the epoch, so it goes
 * after the REFILL of a round, or into a round without one. */
void backlog_propose_shelve(struct machine *m, uint64_t now_ms,
                            struct buf *out);

#endif
