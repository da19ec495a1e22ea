/* Disk and memory across the cluster. Each node reports its capacity and its
 * pressure at the end of its lease request. The leader combines the reports and
 * returns the summary at the end of each answer. Nothing here is
 * replicated state.
 * Owner: the cluster thread. */
#ifndef CLUSTER_CORE_RESOURCES_H
#define CLUSTER_CORE_RESOURCES_H

#include "cluster/common/types.h"

#define RESOURCE_MEMORY_HIGH_PERCENT 70u
#define RESOURCE_MEMORY_FULL_PERCENT 95u

/* What a node says of itself. */
struct resource_report {
    uint64_t storage_capacity; /* bytes; 0: unknown */
    uint64_t disk_budget;      /* see cluster/disk_budget.h; 0: unknown */
    uint64_t snapshot_room;    /* see cluster/space.h */
    uint64_t memory_capacity;  /* bytes; 0: unknown */
    uint64_t memory_free;      /* bytes of that; not sent to peers */
    bool busy;                 /* it is halfway to being behind */
    bool behind;               /* its checkpoints lag */
    bool disk_low;             /* it has only its disk reserve left */
    bool memory_low;           /* it is near its memory budget */
    bool memory_high;          /* it uses RESOURCE_MEMORY_HIGH_PERCENT of it */
    bool memory_full;          /* it uses RESOURCE_MEMORY_FULL_PERCENT of it */
};

/* What holds for the cluster. Sets of nodes have one bit per id. */
struct resource_summary {
    uint64_t storage_capacity; /* smallest of the voters; 0: unknown */
    uint64_t memory_capacity;
    uint64_t disk_budget; /* that a majority of the voters has; 0: unknown */
    uint64_t busy;        /* nodes that background work waits for; not sent */
    uint64_t behind;      /* nodes that publishers wait for */
    uint64_t disk_low;    /* nodes whose disks make the cluster refuse work */
    uint64_t memory_low;  /* nodes whose memory makes the cluster refuse work */
};

/* These four leave out disk_budget and snapshot_room, which end a frame. */
void resource_report_encode(const struct resource_report *r, struct buf *out);
void resource_summary_encode(const struct resource_summary *s, struct buf *out);
/* Errors set in->failed. */
void resource_report_decode(struct resource_report *r, struct reader *in);
void resource_summary_decode(struct resource_summary *s, struct reader *in);

/* Updates *s from `reports`, which is indexed by node id. The pressure of the
 * `live` nodes counts; health.h leaves out those that hold the others back.
 *
 * Capacities: while a voter has not reported, they do not rise.
 * Memory: one live node that is low refuses work everywhere, because every node
 * holds the same state.
 * Disk: a minority of the voters may run out and drop out. Work is refused when
 * the others are no majority. A low node that cannot keep up may never catch
 * up, so publishers wait for it only if it is `omissible`, which bounds the
 * wait. Otherwise work is refused. */
void resource_summarize(struct resource_summary *s,
                        const struct resource_report *reports, uint64_t voters,
                        uint64_t live, uint64_t omissible);

#endif
