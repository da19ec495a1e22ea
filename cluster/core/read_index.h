/* Raft's read index (section 6.4 of Ongaro's thesis), in one round trip from
 * any node. The reader asks all voters for their terms, and the leader adds its
 * commit index. If a majority is still in that leader's term, no other leader
 * had committed anything when the read began. A lease cannot show that, because
 * it can outlast an election. Reads of the same turn share a round.
 * Private to the core. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_READ_INDEX_H
#define CLUSTER_CORE_READ_INDEX_H

#include "cluster/common/read.h"
#include "cluster/common/types.h"

struct core;

struct read_reply {
    uint64_t round, term;
    uint64_t commit, voters; /* 0 unless the node leads and is ready */
};

struct read_index {
    struct list asking;   /* struct cluster_read, by round */
    struct list applying; /* those that know their index */
    uint64_t round;       /* the latest that was sent */
    bool round_due;
    struct read_reply replies[CLUSTER_NODES_MAX + 1]; /* the latest, by id */
};

void read_index_init(struct read_index *x);
void read_index_receive_request(struct core *c, uint64_t node,
                                struct reader *in);
void read_index_receive_reply(struct core *c, uint64_t node, struct reader *in);
/* After entries were applied: sends a round, and completes reads. */
void read_index_step(struct core *c);
/* Fails the reads that cannot wait any longer, and asks again for the rest. */
void read_index_tick(struct core *c);

#endif
