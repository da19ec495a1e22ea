/* Keeps the replicated calendar in step with the voters' clocks.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_CLOCK_H
#define BROKER_REPLICA_CLOCK_H

#include "base/bytes.h"
#include "cluster/cluster.h"

struct replica;

struct replica_clock {
    unsigned in_flight;
    /* Cluster times; 0: never. */
    uint64_t looked_ms, differs_since_ms;
    int64_t skew_ms; /* that the clocks have shown since then */
};

/* cluster_events.calendar; `ctx` is the replica. */
struct cluster_calendar replica_clock_calendar(void *ctx, uint64_t now_ms);
/* Call for each setting that is stored or loaded. */
void replica_clock_changed(struct bytes name, struct bytes value);
/* Leader: appends a CLOCK command, if one is due. */
void replica_clock_propose(struct replica *r, uint64_t now_ms, struct buf *out);

#endif
