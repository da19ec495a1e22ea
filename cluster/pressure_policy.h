/* The decisions that follow from a node's disk and memory: what the node
 * reports to the leader, and whether it pauses or refuses publishers.
 *
 * No I/O, clock or global state: cluster/pressure.c measures a real node, and
 * the simulator supplies its own figures. In each event-loop iteration, call
 * space_assess(), pressure_steer_log() and pressure_decide(), in this order.
 * Owner: the thread that owns the core. */
#ifndef CLUSTER_PRESSURE_POLICY_H
#define CLUSTER_PRESSURE_POLICY_H

#include "cluster/core/core.h"
#include "cluster/disk_budget.h"
#include "cluster/space.h"

/* What a node measures of itself, apart from its disk space. */
struct pressure_sample {
    uint64_t node;
    uint64_t memory_limit, memory_used; /* bytes */
    bool memory_low;                    /* as budget_is_tight() */
    bool busy;                          /* see cluster_set_busy() */
    bool behind;                        /* see cluster_set_behind() */
    bool state_full;                    /* a checkpoint waits for disk space */
    bool log_full;                      /* a log write waits for disk space */
    bool log_stuck;                     /* see cluster_full() */
};

struct pressure_decision {
    enum cluster_refusal refusal;
    uint64_t refusal_node; /* a node that causes the refusal, else 0 */
    uint64_t full_nodes;   /* all whose disks cause it, bit per id */
    bool paused;           /* see cluster_paused() */
};

/* Limits the log to the disk space, and requests a checkpoint if one would free
 * space. *reclaim_ms is when a low disk gets its next one; initially 0. */
void pressure_steer_log(struct core *core, const struct space_verdict *disk,
                        uint64_t *reclaim_ms, uint64_t now_ms);

/* Reports the node's state to the core, and decides from the cluster's summary
 * how to treat this node's publishers. */
struct pressure_decision pressure_decide(struct core *core,
                                         const struct space_verdict *disk,
                                         const struct pressure_sample *sample);

/* See cluster_any_busy(). */
bool pressure_any_busy(const struct core *core);
/* See cluster_disk_budget(). `data` is the size of this node's state. Its `own`
 * budget applies while too few nodes have reported theirs. */
struct disk_budget pressure_disk_budget(const struct core *core, uint64_t own,
                                        uint64_t data);

#endif
