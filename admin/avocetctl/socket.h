/* One blocking connection to a node, with TLS or without. */
#ifndef ADMIN_AVOCETCTL_SOCKET_H
#define ADMIN_AVOCETCTL_SOCKET_H

#include "base/bytes.h"

#include <stdbool.h>

#define SOCKET_ERROR_SIZE 512u
#define SOCKET_TIMEOUT_S  15 /* for connecting, and without any progress */

struct node_address {
    char host[256]; /* name or address, no brackets */
    char port[8];
    bool tls;
};

struct node_socket;

/* With TLS the node's certificate has to be for that host, and signed by one in
 * `cafile` (NULL: by one that the system trusts). NULL with a sentence in error
 * (SOCKET_ERROR_SIZE). */
struct node_socket *node_socket_open(const struct node_address *to,
                                     const char *cafile, char *error);
bool node_socket_send(struct node_socket *s, struct bytes b);
/* What is there next: 1, 0 when the node closed, or -1. */
int node_socket_read(struct node_socket *s, struct buf *in);
void node_socket_close(struct node_socket *s);

#endif
