/* Sockets between nodes. Nothing here blocks. */
#ifndef BASE_NET_ENDPOINT_H
#define BASE_NET_ENDPOINT_H

#include "base/net/resolver.h"

#include <stdbool.h>
#include <stdint.h>

bool endpoint_is_loopback(const struct endpoint *e);

#define ENDPOINT_HOST_SIZE 64U
/* Writes the IP address of a connected socket's peer into ENDPOINT_HOST_SIZE
 * bytes; an IPv4-mapped one as IPv4. False if the connection is gone. */
bool endpoint_peer_host(int fd, char *host);

/* The first address that this host has. If it has none, returns NULL, and lists
 * them all in `tried`, which is truncated to ENDPOINT_LIST_SIZE bytes. */
#define ENDPOINT_LIST_SIZE 128U
const struct endpoint *endpoint_first_local(const struct endpoints *all,
                                            char *tried);
/* A non-blocking listening socket, or -1 with errno. */
int endpoint_listen(const struct endpoint *e);
/* A non-blocking socket that is connecting (or connected), or -1 with errno. */
int endpoint_dial(const struct endpoint *e);
/* Once that socket is writable: 0 if it has connected, or an errno value. */
int endpoint_dial_error(int fd);
/* For connections between nodes: no delay; the kernel gives up a peer that
 * acknowledges nothing, or is silent, for about dead_ms. */
void endpoint_tune(int fd, unsigned dead_ms);
/* The socket accepts no more writes while it holds this many unsent bytes. */
void endpoint_limit_unsent(int fd, unsigned bytes);

#endif
