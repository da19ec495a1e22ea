/* The disk budget, and who may spend it.
 *
 * A node's budget is its room (cluster/space.h), less the worst-case growth of
 * the changes that no checkpoint has written yet. The cluster's budget is what
 * a majority of the voters has. Work is proposed only while that is above the
 * floor of its class.
 *
 * New messages have the highest floor, which is the reserve. Each node checks
 * that one itself (space_verdict.low), and the history gives way there too.
 * Acknowledgements and deletions have no floor.
 * Pure. All sizes are in bytes. */
#ifndef CLUSTER_DISK_BUDGET_H
#define CLUSTER_DISK_BUDGET_H

#include <stdint.h>

/* Nothing is left. The value 0 means that a node has not reported. */
#define DISK_BUDGET_NONE UINT64_C(1)
/* Enough for deliveries, which free space, and for no other class. */
#define DISK_BUDGET_TRICKLE (UINT64_C(128) << 10)
/* A larger budget is reported as this. */
#define DISK_BUDGET_AMPLE (UINT64_C(2) << 30)

/* In the order in which they stop. */
enum disk_class {
    DISK_RESULT,         /* that takes more space than its job frees */
    DISK_TIMEOUT,        /* firing it */
    DISK_PAYMENT,        /* also a new persistent session */
    DISK_AWAITED_RESULT, /* a larger result whose queues are empty */
    DISK_DEAD_LETTER,    /* further jobs for a queue that keeps failing */
    DISK_REPLAY,         /* of dead letters */
    DISK_DELIVERY,       /* of a message that waits on disk */
    DISK_CLASSES
};

struct disk_budget {
    uint64_t bytes;
    uint64_t drain_bytes; /* for consumers to drain the data at full speed */
};

/* `bytes` and the smallest voter's `reserve` may be 0 for unknown. `data` is
 * the size of the state. */
struct disk_budget disk_budget_of(uint64_t bytes, uint64_t reserve,
                                  uint64_t data);
/* What the class may still spend; 0: it must wait. */
uint64_t disk_budget_spare(struct disk_budget budget, enum disk_class kind);
/* The value to report: not 0, and at most an eighth lower, so that it changes
 * seldom. */
uint64_t disk_budget_round(uint64_t bytes);

#endif
