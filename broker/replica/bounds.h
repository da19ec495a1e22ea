/* The leader's duty to store the automatic limits; bound_rules.h has the rules.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_BOUNDS_H
#define BROKER_REPLICA_BOUNDS_H

#include "cluster/cluster.h"

struct replica;
struct tables_view;

/* Zero-initialised is valid. Sets of nodes have one bit per id. */
struct replica_bounds {
    uint64_t due_ms;                /* cluster time of the next review */
    struct cluster_stores reviewed; /* as of the last one */
    uint64_t voters;                /* 0 on a follower */
    uint64_t departed;              /* since the last review */
    bool is_full;                   /* the leader has found the disks full */
    uint64_t backlogs_max; /* while they are, no time-out fires above this */
    uint64_t state_pages;  /* bytes, as of the last checkpoint */
    unsigned in_flight;
};

/* Call in each iteration of the event loop. */
void replica_bounds_step(struct replica *r);
/* The same on the leader. `now_ms` is cluster time. */
void replica_bounds_lead(struct replica *r, uint64_t now_ms);
/* Call after each checkpoint, and for a state that has been loaded. */
void replica_bounds_measure(struct replica *r, const struct tables_view *view);
/* For the leader. On full disks, a time-out waits for its own receivers (see
 * FULL_DISKS_SETTING). True if the others have used up their part of the
 * reserve, so that all must wait until there is room again. */
bool replica_bounds_hold_timeouts(struct replica *r);

#endif
