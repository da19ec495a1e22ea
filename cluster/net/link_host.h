/* Chooses between two hosts that connect with the same node id, as when a
 * replaced host starts again. The host that answered at the member's address
 * wins. Hosts are compared only after two have competed, because a single host
 * may connect from another address than it listens on.
 *
 * Owner: the cluster thread. Times are monotonic, in ms. */
#ifndef CLUSTER_NET_LINK_HOST_H
#define CLUSTER_NET_LINK_HOST_H

#include "base/net/endpoint.h"

#include <stdint.h>

/* Zero it at first, and when the member's address changes. */
struct link_host {
    char confirmed[ENDPOINT_HOST_SIZE]; /* "": none has answered */
    uint64_t contested_until_ms, next_log_ms;
    unsigned refusals; /* since the confirmation */
};

enum link_host_verdict {
    LINK_HOST_ACCEPT,
    LINK_HOST_REFUSE,
    LINK_HOST_REDIAL, /* refuse, close the link, and dial the member's address
                       */
};

/* `fd` has reached the node at the member's address. */
void link_host_confirm(struct link_host *h, int fd);
/* Judges an accepted socket. `linked_fd` is -1 while the link is down. Logs
 * repeated refusals once a minute. */
enum link_host_verdict link_host_check(struct link_host *h, uint64_t node,
                                       int linked_fd, int accepted_fd,
                                       uint64_t now_ms);

#endif
