/* Packs the workers' commands into proposals, and returns their results.
 * Private to broker/replica. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_PROPOSE_H
#define BROKER_REPLICA_PROPOSE_H

#include "base/list.h"
#include "broker/replica/replica.h"

/* A proposal is cut at this size or count; several may be in flight. */
#define REPLICA_PROPOSAL_BYTES    (64u << 10)
#define REPLICA_PROPOSAL_COMMANDS 1000u

enum replica_part_kind {
    REPLICA_PART_BATCH,     /* exchange_batch */
    REPLICA_PART_COMMAND,   /* OPEN or CLOSED; the owner is a counter or NULL */
    REPLICA_PART_SUBSCRIBE, /* struct subscribing */
    REPLICA_PART_SUBMIT,    /* replica_submit() */
    REPLICA_PART_DUTY,      /* the leader's own: ctx is the counter to lower */
};

/* Whose commands a proposal holds, in order. */
struct replica_part {
    enum replica_part_kind kind;
    uint32_t count; /* commands */
    void *owner;    /* by kind */
    replica_done_fn *done;
};

struct replica_proposal {
    struct replica_proposal *next; /* in the queue of those not yet taken */
    struct list link;              /* in `flying` once taken */
    struct buf commands;
    uint32_t count;
    struct replica_part *parts;
    size_t part_count, part_cap;
    uint64_t drawn_bytes; /* by messages up to this proposal; see shortage.h */
    /* Boot time since which its publishers wait; 0: they were not paused. */
    uint64_t paused_at_ms;
};

struct replica_proposals {
    struct replica_proposal *building;
    struct replica_proposal *queue_first, *queue_last;
    struct list flying; /* taken by the cluster, not applied */
    struct machine_result *results;
    size_t results_cap;
    struct buf results_reasons;
};

void replica_take_batch(struct replica *r, struct exchange_batch *b);
void replica_take_command(struct replica *r, struct exchange_command *c);
/* Ends a connection, or refuses its CONNECT. */
void replica_refuse(struct replica *r, uint64_t conn, uint8_t reason);
/* Adds commands to the proposal being built. */
void replica_propose_part(struct replica *r, enum replica_part_kind kind,
                          struct bytes commands, uint32_t count, void *owner,
                          replica_done_fn *done);
/* End of turn: proposes the claims of this node's group members. */
void replica_propose_claims(struct replica *r);
/* End of turn: hands what was built to the cluster. */
void replica_propose_flush(struct replica *r);
/* What a worker needs of a result. */
void replica_copy_result(struct exchange_result *to,
                         const struct machine_result *result);
/* The payload was applied with these results. */
void replica_proposal_applied(struct replica *r, struct replica_proposal *p,
                              uint64_t index, size_t results);
void replica_proposal_lost(struct replica *r, struct replica_proposal *p);
/* Everything that was not applied: its outcome is unknown. */
void replica_proposals_drop(struct replica *r);
bool replica_proposals_pending(const struct replica *r);
/* The longest wait of publishers that were paused, and now await a commit,
 * including that pause; 0: none. Linear in the number of pending proposals. */
uint64_t replica_paused_wait_ms(const struct replica *r);
/* Applies a batch that needs no log (cluster of one). */
int replica_apply_volatile(struct replica *r, struct bytes batch,
                           struct machine_result *results, size_t max);

#endif
