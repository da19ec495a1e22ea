/* How an empty node comes to be a member. All nodes have the same member list.
 * An empty node learns from its peers' greetings what they hold:
 *
 * - If every listed node is empty and has the same list, no cluster exists, and
 *   all of them write the same first configuration. A majority is not enough:
 *   the absent node may be the one that has the data.
 * - If a peer has already written that configuration and has never seen this
 *   node live, this node writes it too.
 * - Otherwise it stays empty and asks to join. The leader adds it.
 *
 * Pure. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_FORMATION_H
#define CLUSTER_CORE_FORMATION_H

#include "cluster/raft/consensus.h"

/* A part of the greeting. */
struct formation_greeting {
    /* Of an empty node. */
    uint32_t list_hash; /* of its member list if it may found a cluster, or 0 */
    bool replica;       /* it is not to vote */
    char join_address[CLUSTER_ADDRESS_SIZE]; /* "": it does not ask to join */
    /* Of a node with data. */
    struct cluster_holdings holdings;
};

struct formation_peer {
    struct formation_greeting said;
    bool present;    /* it has greeted on the current link */
    uint32_t origin; /* of its cluster; 0: it has none */
    bool knows_us;   /* its cluster has seen this node live */
};

struct formation {
    struct consensus_config list; /* sorted by id; n is 0 without a list */
    uint32_t list_hash;
    uint64_t self;
    uint64_t replicas; /* nodes that said that they are not to vote */
    bool may_found;    /* this node has never been in any cluster */
    bool cluster_seen; /* some peer has had a cluster since this node started */
    struct formation_peer peers[CLUSTER_NODES_MAX + 1];
};

void formation_greeting_encode(const struct formation_greeting *g,
                               struct buf *out);
/* Errors set in->failed. */
void formation_greeting_decode(struct formation_greeting *g, struct reader *in);

void formation_init(struct formation *f, const struct consensus_config *list,
                    uint64_t self, bool replica, bool may_found);
void formation_heard(struct formation *f, uint64_t node,
                     const struct formation_peer *peer);
void formation_link_down(struct formation *f, uint64_t node);

/* True if this node is to write the first configuration now. Sets *first and
 * *origin, which identifies the cluster. */
bool formation_founds(const struct formation *f, struct consensus_config *first,
                      uint32_t *origin);
/* Listed nodes that keep a cluster from being founded: they have not greeted,
 * or not as empty nodes with the same list. One bit per id. */
uint64_t formation_missing(const struct formation *f);

#endif
