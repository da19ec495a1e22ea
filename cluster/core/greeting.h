/* The body of CORE_FRAME_MEET, the first frame on each link.
 * Pure. Owner: any thread. */
#ifndef CLUSTER_CORE_GREETING_H
#define CLUSTER_CORE_GREETING_H

#include "cluster/core/formation.h"
#include "cluster/core/identity.h"

/* What a node says of itself, and of the other, when a link comes up. */
struct greeting {
    uint64_t own;   /* the latest incarnation that its disk knows of */
    uint64_t yours; /* the latest of the other's that it has seen */
    uint64_t term;
    uint64_t match; /* as the leader of that term: what the other had durable */
    bool blank;     /* it has no log and state that count */
    struct formation_greeting formation;
    struct data_report data;
    uint32_t serving_level; /* 0: the previous release, which sends none */
};

void greeting_encode(const struct greeting *g, struct buf *out);
/* False if the input is truncated. */
bool greeting_decode(struct greeting *g, struct reader *in);

#endif
