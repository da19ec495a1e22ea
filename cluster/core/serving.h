/* The serving level: the lowest feature level at which a node becomes live.
 * Below it, a node only votes and applies, until the leader has raised the
 * level. Meanwhile it must not lead peers of older versions, because they would
 * serve clients under a leader that does none of its duties. In a minority it
 * follows them, and so learns when they raise the level. In a majority it
 * refuses them, so that a node of this version is elected.
 * Private to cluster/core. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_SERVING_H
#define CLUSTER_CORE_SERVING_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct core;
struct core_options;

/* One bit per node id, for the current links. */
struct serving {
    uint64_t current; /* peers with at least this node's serving level */
    uint64_t older;   /* peers with a lower one */
    uint64_t barred;  /* `older`, while the stored level is too low */
    uint64_t refused; /* those of them whose Raft link is closed */
};

bool serving_is_reached(const struct core *c);
/* `peer_level` is the serving level in the peer's greeting, or 0. */
void serving_greeted(struct core *c, uint64_t node, uint32_t peer_level);
/* Updates `barred` after this node's data has changed. Logs each new peer. */
void serving_review(struct core *c);
/* Updates `refused` after links, voters or the role have changed. Cheap. */
void serving_settle(struct core *c);
/* True if only greetings may pass between this node and `node`. */
bool serving_refuses(const struct core *c, uint64_t node);
/* False for a Raft message by which a barred peer would elect this node. */
bool serving_admits_message(const struct core *c, uint64_t node,
                            struct bytes body);
void serving_link_down(struct core *c, uint64_t node);

/* The error for a cluster whose `level` is above the one that a node offers. */
#define SERVING_TEXT_SIZE 256U
void serving_describe_excess(const struct core_options *opt, uint64_t level,
                             char *out);

#endif
