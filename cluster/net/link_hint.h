/* The IP addresses at which a peer has its own links. Two nodes that have both
 * moved may each get the other's old address from a DNS cache. A third node
 * that is linked to both knows the new ones, and sends them to each new link.
 * A hint is only an address to dial: the handshake proves who answers there.
 *
 * A list is a sequence of: u8 node id, u8 length, the IP address as text. Pure.
 */
#ifndef CLUSTER_NET_LINK_HINT_H
#define CLUSTER_NET_LINK_HINT_H

#include "base/bytes.h"
#include "base/net/endpoint.h"
#include "cluster/common/types.h"

struct link_hint {
    uint64_t node; /* 1 to CLUSTER_NODES_MAX */
    char host[ENDPOINT_HOST_SIZE];
};

void link_hint_encode(struct buf *list, const struct link_hint *hint);
/* Reads the next hint. Returns false at the end, or if the rest is invalid. */
bool link_hint_decode(struct reader *list, struct link_hint *out);

#endif
