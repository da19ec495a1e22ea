/* The live set: which incarnation of each node is open, and the last command
 * number it has applied. Replicated: changed by log entries only, equal on all
 * nodes at equal index.
 * Owner: the cluster thread. */
#ifndef CLUSTER_ROSTER_H
#define CLUSTER_ROSTER_H

#include "cluster/common/types.h"

struct roster {
    struct roster_node {
        uint64_t incarnation; /* last one seen, 0: none */
        uint64_t last_number; /* of its commands, applied or passed over */
        bool live;
    } nodes[CLUSTER_NODES_MAX + 1];
    uint64_t live; /* bit per node */
    uint32_t level;
    uint32_t lease_max_ms; /* no running lease is longer; 0: not recorded */
};

/* Opens an incarnation. False: it is not newer than the last one (a repeated
 * or late request). *closed is the incarnation that this ended, or 0. */
bool roster_up(struct roster *r, uint64_t node, uint64_t incarnation,
               uint64_t *closed);
/* Closes it; false when it was not open. */
bool roster_down(struct roster *r, uint64_t node, uint64_t incarnation);
/* Takes a command's number: true when it is the next one of the open
 * incarnation, and the command is to be applied. */
bool roster_take(struct roster *r, uint64_t node, uint64_t incarnation,
                 uint64_t number);
bool roster_is_live(const struct roster *r, uint64_t node);
/* The open incarnation, or 0. */
uint64_t roster_open(const struct roster *r, uint64_t node);

void roster_encode(const struct roster *r, struct buf *out);
/* 0 or ERR_CORRUPT. */
int roster_decode(struct roster *r, struct reader *in);

#endif
