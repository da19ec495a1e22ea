/* The IP address at the other end of each cluster link that is up. The mesh
 * and snapshots dial it when a name server is slow, fails or gives an old
 * address, so that a healthy node is not declared down. Behind NAT, it may not
 * lead to that node, which the handshake detects.
 *
 * Node ids are below LINKED_HOSTS_MAX. Owner: any thread. */
#ifndef BASE_NET_LINKED_HOSTS_H
#define BASE_NET_LINKED_HOSTS_H

#include "base/net/resolver.h"

#include <stdbool.h>
#include <stdint.h>

#define LINKED_HOSTS_MAX 64U

/* Notes the peer of a connected socket. Anything but IP counts as unknown. */
void linked_host_set(uint64_t node, int fd);
void linked_host_clear(uint64_t node);
/* Returns false if it is unknown. `port` is in host byte order. */
bool linked_host_get(uint64_t node, uint16_t port, struct endpoint *out);

#endif
