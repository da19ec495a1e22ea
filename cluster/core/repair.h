/* A node whose data has a fault (enum cluster_data_fault) keeps that data until
 * a whole snapshot from a healthy leader replaces it.
 *
 * - A damaged state leaves the log intact, so the node goes on voting. The
 *   snapshot replaces only the state.
 * - An old copy has forgotten votes and entries. The node presents itself as
 *   empty, so the leader takes its vote away before it sends the snapshot.
 *
 * A snapshot also replaces a state whose checkpoint does not fit.
 *
 * Private to cluster/core. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_REPAIR_H
#define CLUSTER_CORE_REPAIR_H

#include "cluster/common/types.h"

struct core;

/* Between the snapshots for a full node, until it has joined again. */
struct repair_pause {
    uint64_t until_ms;
    unsigned doublings;
};

struct repair {
    enum cluster_data_fault fault;
    bool keeps_log; /* the snapshot that is being installed */
    bool overtook;  /* it is stuck, and the last snapshot was too old */
    /* The leader's next attempts, in boot_ms. */
    uint64_t hand_over_at;
    uint64_t send_at[CLUSTER_NODES_MAX + 1];
    struct repair_pause stuck[CLUSTER_NODES_MAX + 1];
};

/* The node neither applies entries nor serves clients. */
bool repair_suspends(const struct core *c);
/* The node applies no entries, so that the next snapshot is not too old. */
bool repair_awaits_snapshot(const struct core *c);
/* The node takes no part in Raft. */
bool repair_isolates(const struct core *c);
/* Those of these peers (bit per id) that report no fault. */
uint64_t repair_intact(const struct core *c, uint64_t nodes);
void repair_tick(struct core *c);

#endif
