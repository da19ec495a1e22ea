/* The leader's duty to store the automatic limits; bound_rules.h has the rules.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_BOUNDS_H
#define BROKER_REPLICA_BOUNDS_H

#include "cluster/cluster.h"

struct replica;

/* Zero-initialised is valid. Sets of nodes have one bit per id. */
struct replica_bounds {
    uint64_t due_ms;                /* cluster time of the next review */
    struct cluster_stores reviewed; /* as of the last one */
    uint64_t voters;                /* 0 on a follower */
    uint64_t departed;              /* since the last review */
    unsigned in_flight;
};

/* Call in each iteration of the event loop. */
void replica_bounds_step(struct replica *r);
/* The same on the leader. `now_ms` is cluster time. */
void replica_bounds_lead(struct replica *r, uint64_t now_ms);

#endif
