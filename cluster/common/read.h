/* A request to confirm that this node's state is current. */
#ifndef CLUSTER_COMMON_READ_H
#define CLUSTER_COMMON_READ_H

#include "base/list.h"

#include <stdbool.h>
#include <stdint.h>

/* The caller owns it, and must keep it until `done` is called or the cluster
 * is closed. */
struct cluster_read {
    uint64_t deadline_ms; /* boot time; checked with the core's next tick */
    /* Called once on the cluster thread, never from within core_read().
     * `current`: this node has applied every entry that was committed before
     * that call. It is false at the deadline, or without a leader. */
    void (*done)(struct cluster_read *r, bool current);

    /* Private to the core. */
    struct list link;
    uint64_t round, index;
};

#endif
