/* What each node measures of its store, and what the leader concludes for the
 * cluster. Both travel at the end of the lease frames.
 * Pure; nothing here is replicated state. */
#ifndef CLUSTER_CORE_STORE_REPORT_H
#define CLUSTER_CORE_STORE_REPORT_H

#include "cluster/common/types.h"

struct store_report {
    /* Bytes that the node can use beyond its reserve; 0: unknown. */
    uint64_t usable;
    /* Pages that backlogs occupy, in percent of their estimate; 0: unknown. */
    uint16_t page_percent;
    bool snapshot_no_space; /* the last snapshot for it did not fit */
    bool snapshot_paused;   /* it accepts no snapshot for now */
    /* It holds no snapshot, and could install one. Never set up to 0.7.0. */
    bool snapshot_ready;
};

void store_report_encode(const struct store_report *r, struct buf *out);
/* Errors set in->failed. */
void store_report_decode(struct store_report *r, struct reader *in);

/* Followers learn only snapshot_no_space. */
void store_summary_encode(const struct cluster_stores *s, struct buf *out);
void store_summary_decode(struct cluster_stores *s, struct reader *in);

/* `reports` is indexed by node id. `voters` has one bit per id, and so has
 * `current`, the nodes that have reported lately. */
struct cluster_stores
store_summarize(const struct store_report reports[CLUSTER_NODES_MAX + 1],
                uint64_t voters, uint64_t current);

#endif
