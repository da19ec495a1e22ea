/* Numbered commands on their way into the log. The proposing node keeps each
 * until it was applied here; the leader takes only the next number of each
 * node, so that a repeat cannot double and a gap cannot lose.
 * Owner: the cluster thread. Bounded by count and bytes (ERR_FULL). */
#ifndef CLUSTER_PROPOSER_H
#define CLUSTER_PROPOSER_H

#include "cluster/common/types.h"

/* ---- at the node that proposes */
struct proposal {
    uint8_t *data;
    size_t len;
    uint64_t cookie;
    uint64_t made_ms; /* on the core's clock */
};

struct proposer {
    uint64_t incarnation; /* 0: closed */
    struct proposal *ring;
    size_t cap;      /* power of two, or 0 */
    uint64_t first;  /* number of the oldest not applied */
    uint64_t next;   /* number of the next to be made */
    uint64_t cursor; /* number of the next to be sent */
    size_t bytes;
    size_t bytes_max, count_max;
};

void proposer_init(struct proposer *p, size_t bytes_max, size_t count_max);
void proposer_destroy(struct proposer *p);
void proposer_open(struct proposer *p, uint64_t incarnation);
/* Ends the incarnation; everything unapplied is lost, told in order. */
void proposer_close(struct proposer *p,
                    void (*lost)(void *ctx, uint64_t cookie), void *ctx);
/* 0, ERR_CLOSED or ERR_FULL; copies the payload. One proposal is admitted
 * whatever its size. */
int proposer_add(struct proposer *p, struct bytes payload, uint64_t cookie,
                 uint64_t now_ms);
/* Proposal `number`, which is not applied yet. */
const struct proposal *proposer_get(const struct proposer *p, uint64_t number);
/* It was applied; returns its cookie. */
uint64_t proposer_applied(struct proposer *p, uint64_t number);
/* The leader wants to go on from `number`. */
void proposer_rewind(struct proposer *p, uint64_t number);
/* From the cursor on: how many to send so that they take at most `bytes` (but
 * at least one, if there is one). */
size_t proposer_batch(const struct proposer *p, size_t bytes);

/* ---- at the leader */
enum intake_verdict {
    INTAKE_TAKE,
    INTAKE_OLD, /* in the log already */
    INTAKE_GAP, /* something before it is missing */
};

struct intake {
    struct intake_node {
        uint64_t incarnation;
        uint64_t last; /* number last put into the log */
        bool gap_told;
    } nodes[CLUSTER_NODES_MAX + 1];
};

/* What the log holds of this node, all of it applied. */
void intake_set(struct intake *in, uint64_t node, uint64_t incarnation,
                uint64_t last);
enum intake_verdict intake_judge(const struct intake *in, uint64_t node,
                                 uint64_t incarnation, uint64_t number);
void intake_took(struct intake *in, uint64_t node, uint64_t number);

#endif
