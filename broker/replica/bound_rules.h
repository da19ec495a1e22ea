/* The defaults of max_queue_disk, and of the limits that follow from it.
 *
 * Messages are deleted and skipped at percentages of the disk bound. So it
 * rises with the space that a majority has, and never falls with it: a full
 * disk refuses new messages instead (cluster/space.h). Only the capacity of a
 * founding or new voter lowers it, once, and only if that costs nothing.
 *
 * A lower limit of ended names forgets names, so one node's memory does not
 * lower it. The other limits delete nothing, and follow the smallest voter.
 * The names' disk space (ground/ended/ended.h) follows the disk bound, so no
 * shortage forgets a name.
 *
 * Sizes are in bytes, and 0 stands for unknown. Sets of nodes have one bit per
 * id. Pure. */
#ifndef BROKER_REPLICA_BOUND_RULES_H
#define BROKER_REPLICA_BOUND_RULES_H

#include "cluster/cluster.h"

/* A new voter lowers the bound only to so many times the stored data. */
#define BOUND_STORED_FACTOR 10U

/* Each is a replicated setting, so that a new leader continues with them. */
struct bounds {
    uint64_t disk;
    uint64_t heads, names, keys; /* the memory that these may take */
    uint64_t names_disk;
    /* The smallest disk's bound when all voters had last reported. */
    uint64_t ceiling;
    /* The nodes whose capacity has been considered. A backup has them too, so
     * the nodes that rejoin after a restore are not new. */
    uint64_t fitted;
};

struct bound_facts {
    uint64_t voters;
    uint64_t current;  /* the voters whose reports are recent */
    uint64_t departed; /* nodes that have lost their vote, with their disk */
    bool has_standby;  /* a further voter is catching up */
    uint64_t storage[CLUSTER_NODES_MAX + 1]; /* capacities by id */
    uint64_t memory[CLUSTER_NODES_MAX + 1];
    /* Of all voters, also as far as an earlier leader knew them; not 0. */
    uint64_t least_storage, least_memory;
    uint64_t usable; /* a majority has at least this much */
    uint64_t stored; /* all data */
    /* Would this disk bound delete a message? */
    bool (*deletes)(const void *ctx, uint64_t disk);
    const void *ctx;
};

struct bounds bounds_next(const struct bounds *old,
                          const struct bound_facts *f);

#endif
