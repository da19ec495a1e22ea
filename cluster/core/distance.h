/* Round-trip times to other nodes, and whether another voter would commit much
 * faster than this one.
 *
 * A node's distance is the shortest of its last few round trips: load delays
 * some probes, but a long or slow link delays all of them.
 * No I/O or clock. Times are milliseconds. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_DISTANCE_H
#define CLUSTER_CORE_DISTANCE_H

#include "cluster/common/types.h"

#define DISTANCE_UNKNOWN UINT32_MAX
#define DISTANCE_SAMPLES 4u
/* Older samples do not count towards the time to reach a majority. */
#define DISTANCE_FRESH_MS 2000u
/* A node is distant if it takes longer than this to reach a majority, and also
 * DISTANCE_FACTOR times as long as another voter. */
#define DISTANCE_FAR_MS 100u
#define DISTANCE_FACTOR 3u

/* All zeros is the initial state. */
struct distance {
    struct distance_peer {
        uint32_t samples[DISTANCE_SAMPLES]; /* a ring */
        uint64_t count;
        uint64_t sampled_ms;
    } peers[CLUSTER_NODES_MAX + 1];
};

/* A probe that was sent at `sent_ms` has returned. One from the future is
 * ignored. */
void distance_note(struct distance *d, uint64_t node, uint64_t sent_ms,
                   uint64_t now_ms);

/* The round trip to a node, however old the samples are; 0 without any. */
uint32_t distance_to(const struct distance *d, uint64_t node);

/* The round trip to the nearest majority of `voters` (one bit per id), or
 * DISTANCE_UNKNOWN if too few of them have fresh samples. */
uint32_t distance_to_majority(const struct distance *d, uint64_t voters,
                              uint64_t self, uint64_t now_ms);

/* Compares two results of distance_to_majority(). False if one is unknown. */
bool distance_is_far(uint32_t own_ms, uint32_t other_ms);

#endif
