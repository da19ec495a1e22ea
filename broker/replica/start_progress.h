/* Tells whether a starting node is on its way into a working cluster: it hears
 * a leader, and has recently come closer to that leader's state.
 *
 * A node that has reached that state and still gets no lease, for example
 * because it cannot reach a third node, makes no progress by applying more.
 * No I/O or clock. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_START_PROGRESS_H
#define BROKER_REPLICA_START_PROGRESS_H

#include "cluster/cluster.h"

/* Longer than an election, which must not end the catch-up. */
#define START_PROGRESS_SILENCE_MS 3000U
#define START_PROGRESS_STALL_MS   10000U

/* All zeros is the initial state. */
struct start_progress {
    bool hears_leader;
    bool advances; /* only with hears_leader */
    bool was_current;
    uint64_t entries, snapshot_bytes; /* the highest so far */
    uint64_t progress_ms;
};

/* Returns whether `hears_leader` or `advances` has changed. */
bool start_progress_note(struct start_progress *c,
                         const struct cluster_progress *p, uint64_t now_ms);

#endif
