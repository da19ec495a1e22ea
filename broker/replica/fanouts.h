/* Fan-outs on the cluster thread: the leader's pacing, and the publishers on
 * this node that wait for their acknowledgements. Private to broker/replica.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_FANOUTS_H
#define BROKER_REPLICA_FANOUTS_H

#include "base/hashmap.h"
#include "broker/replica/replica.h"

struct replica_fanouts {
    struct u64map waiting; /* struct fanout_waiter by message id */
    struct buf done;       /* by the entry that is being applied */
    unsigned in_flight;    /* FANOUT commands */
};

/* The leader's duty, once in a turn. */
void replica_fanouts_lead(struct replica *r);

/* Command `i` of this batch has become a fan-out, with a provisional result.
 * Its worker gets an EXCHANGE_FANOUT when that has ended. */
void replica_fanouts_await(struct replica *r, const struct exchange_batch *b,
                           size_t i, const struct machine_result *result);
/* machine_events.fanout_done */
void replica_fanout_done(void *replica, uint64_t id, bool matched, bool missed);
/* Answers for those that have ended. Call it after an entry's results were
 * handled, because a fan-out can begin and end in one entry. */
void replica_fanouts_answer(struct replica *r, uint64_t index);
/* This node will not see them end: their outcome is unknown. */
void replica_fanouts_drop(struct replica *r);

#endif
