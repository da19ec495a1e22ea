/* The calls of POST /request that wait for a reply on this node. A call makes
 * its keys (broker/route/awaited.h) known to the cluster, and then gets the
 * first message that has one of them. The HTTP API bounds their number and
 * their time. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_CALLS_H
#define BROKER_REPLICA_CALLS_H

#include "base/list.h"
#include "broker/mqtt/message.h"
#include "broker/route/awaited.h"

struct replica;
struct replica_call;

struct replica_call_options {
    struct bytes response_topic, correlation;
    bool accepts_uncorrelated; /* a reply without Correlation Data */
    /* How long to wait for nodes that do not know the call's keys yet. */
    uint32_t patience_ms;
    /* Called at most once: the message may be sent now. Every node passes the
     * reply on, or will once it has applied the log up to `index`. */
    void (*subscribed)(void *ctx, uint64_t index);
    /* Called once, and last; the call is then invalid. `reply` is borrowed, or
     * NULL if the call was cancelled or the node was declared down. `ambiguous`
     * means that a reply without Correlation Data was ignored, because several
     * calls waited on its topic. */
    void (*ended)(void *ctx, struct message *reply, bool ambiguous);
    void *ctx;
};

/* Calls no callback before it returns. NULL: the node has no quorum. */
struct replica_call *replica_call_begin(struct replica *r,
                                        const struct replica_call_options *opt);
void replica_call_cancel(struct replica_call *call);
/* How many of machine_counts.routes are keys of calls, not topic filters. */
size_t replica_calls_route_count(const struct replica *r);

/* ---- private to broker/replica */
struct replica_calls {
    struct awaited awaited;      /* on all nodes */
    struct filter_index *by_key; /* of struct replica_call * */
    struct filter_index *topics; /* of struct call_topic */
    /* Of struct replica_call: */
    struct list pending;   /* waits for the log, or for its reply */
    struct list applied;   /* until the end of this iteration */
    struct list spreading; /* waits for a barrier */
    struct event *timer;   /* ends the sleep when such a wait is over */
    /* Removals wait for the next call's command, to save a commit. */
    struct buf changes;
    uint32_t change_count;
    uint64_t changes_due_ms; /* boot time */
    uint64_t concerned;      /* nodes with a reply in the current log entry */
};

void replica_calls_init(struct replica *r);
/* These nodes now wait for `key`. An empty key stands for all, with 0. */
void replica_calls_set_nodes(struct replica *r, struct bytes key,
                             uint64_t nodes);
/* Ends the call that `m` answers, if any. Returns true if `m` has the
 * Correlation Data of a call on any node. `logged`: it is being applied. */
bool replica_calls_offer(struct replica *r, struct message *m, bool logged);
/* In each event-loop iteration, after replica_effects_flush(). */
void replica_calls_step(struct replica *r);
/* The incarnation has closed: ends all calls. */
void replica_calls_abort(struct replica *r);
void replica_calls_close(struct replica *r);

#endif
