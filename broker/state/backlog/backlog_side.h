/* When jobs move to side lanes, and when REFILL brings them back. See
 * broker/state/model/side_lanes.h. Private to this folder. */
#ifndef BROKER_STATE_BACKLOG_BACKLOG_SIDE_H
#define BROKER_STATE_BACKLOG_BACKLOG_SIDE_H

#include "broker/state/model/backlog_private.h"

/* What one of that many side lanes has in the head at a time. Together they
 * take half of what REFILL fills a head to. A sink's lanes start small, because
 * its messages stay in the head while further lanes open. */
struct head_size backlog_side_share(const struct machine *m,
                                    const struct group *g, unsigned lanes);

/* ---- on the leader; nothing here changes replicated state */

/* Call for each of a group's lanes that is awake. It notes one group for each
 * round whose head is taken up by blocked jobs. True if the lane must stay
 * awake, because its group has to wait for a later round. */
bool backlog_side_notice(struct machine *m, struct lane *lane, uint64_t now_ms);
/* The same for a reader that is behind its stream. */
void backlog_side_notice_reader(struct machine *m, const struct group *g,
                                uint64_t now_ms);
/* Appends a command that moves jobs of the group that was noted. False if there
 * is none, or none of its jobs can move. */
bool backlog_side_propose(struct machine *m, uint64_t now_ms, struct buf *out);
/* Sets the size and purpose of a range that covers this side lane. False if
 * none of its jobs is needed in the head now. */
bool backlog_side_plan(const struct machine *m, struct lane *lane,
                       uint64_t now_ms, struct lane_range *range);

#endif
