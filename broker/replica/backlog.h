/* Backlogs on the cluster thread: the leader's rounds of reading lanes and
 * proposing REFILL, and listing a lane for the API. */
#ifndef BROKER_REPLICA_BACKLOG_H
#define BROKER_REPLICA_BACKLOG_H

#include "broker/replica/replica.h"
#include "broker/state/ground/store/lane_read.h"

/* Listings that may wait for the disk at one time. */
#define REPLICA_LISTINGS_MAX 16u
/* Positions that one listing covers. */
#define REPLICA_LISTING_SPAN 4096u

struct lane_listing {
    uint32_t lane; /* its number */
    uint32_t from; /* position; the lane's front if that is later */
    uint32_t span; /* positions to read; 0: REPLICA_LISTING_SPAN */
    /* Called for each record in order, until it returns false. The item is
     * borrowed for the call. */
    lane_item_fn *item;
    /* Called once at the end, perhaps before replica_list_lane() returns.
     * Status: 0, or ERR_BUSY to try again later. With `more`, the lane goes on
     * at position `next`: a listing also ends at LANE_READ_BYTES. */
    void (*done)(void *ctx, int status, bool more, uint32_t next);
    void *ctx;
};
/* Lists the records of a lane on any node, without blocking the thread. */
void replica_list_lane(struct replica *r, const struct lane_listing *listing);

/* ---- private to broker/replica */

/* The reader runs while the state environment is open. */
void replica_backlog_start(struct replica *r);
void replica_backlog_stop(struct replica *r);
/* Reports the lanes' pages in the last checkpoint to the cluster. */
void replica_backlog_measure(struct replica *r);
/* Call in each iteration of the event loop. Asks for a checkpoint if the lanes'
 * pages should be measured again, and continues the history's index. */
void replica_backlog_step(struct replica *r);
/* The leader's duty, once in a turn. */
void replica_backlog_lead(struct replica *r, uint64_t now_ms);
/* Rows that wait for a checkpoint are so many that it must not be put off.
 * Otherwise the node would stay busy, which holds up broadcasts. */
bool replica_backlog_needs_checkpoint(struct replica *r);
/* How much waits for a checkpoint, in percent of its limit. Fan-outs stop
 * first, then publishers, and at last this node stops applying. */
#define REPLICA_LOAD_BUSY   50u
#define REPLICA_LOAD_BEHIND 100u
#define REPLICA_LOAD_STOP   200u
unsigned replica_backlog_load(struct replica *r);

#endif
