/* The serving level: the lowest feature level at which a node becomes live.
 * Below it, a node only votes and applies, until the leader has raised the
 * level. Meanwhile it refuses peers of older versions, because they would serve
 * clients under a leader that does none of its duties.
 * Private to cluster/core. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_SERVING_H
#define CLUSTER_CORE_SERVING_H

#include <stdbool.h>
#include <stdint.h>

struct core;

/* One bit per node id, for the current links. */
struct serving {
    uint64_t older;   /* peers with a lower serving level */
    uint64_t refused; /* those of them with which only greetings pass */
};

bool serving_is_reached(const struct core *c);
/* `peer_level` is the serving level in the peer's greeting, or 0. */
void serving_greeted(struct core *c, uint64_t node, uint32_t peer_level);
/* Updates `refused` after this node's data has changed. Logs each refusal. */
void serving_review(struct core *c);
bool serving_refuses(const struct core *c, uint64_t node);
void serving_link_down(struct core *c, uint64_t node);

#endif
