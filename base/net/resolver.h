/* The one resolver for links between nodes: getaddrinfo(), with no cache of its
 * own, so that every dial sees the current /etc/hosts and DNS.
 *
 * Text is as for address_parse(); ":PORT" means any local address.
 * Owner: any thread; a lookup belongs to the thread of its event base. */
#ifndef BASE_NET_RESOLVER_H
#define BASE_NET_RESOLVER_H

#include "base/address.h"

#include <stddef.h>
#include <sys/socket.h>

struct event_base;

struct endpoint {
    struct sockaddr_storage addr;
    socklen_t len;
};

/* The addresses of a name, the preferred one first. */
#define ENDPOINTS_MAX 8u
struct endpoints {
    struct endpoint v[ENDPOINTS_MAX];
    size_t count;
};

/* Blocks, so not for event loops. Returns 0 with at least one address,
 * ERR_INVALID or ERR_NOTFOUND. */
int endpoint_resolve(const char *text, struct endpoints *out);
/* Neither blocks. They return ERR_INVALID unless the host is an IP address. */
int endpoint_numeric(const char *text, struct endpoint *out);
int endpoint_of_ip(const struct host_port *address, struct endpoint *out);

/* Resolves on another thread, and calls `done` once from the base's loop unless
 * the lookup is cancelled first. `found` is empty if it has failed. Returns
 * NULL with errno set if no descriptor or thread is available. */
typedef void endpoint_lookup_fn(void *ctx, const struct endpoints *found);
struct endpoint_lookup;
struct endpoint_lookup *endpoint_lookup_start(struct event_base *base,
                                              const struct host_port *address,
                                              endpoint_lookup_fn *done,
                                              void *ctx);
/* Frees a lookup, finished or not. May be called from `done`, and with NULL. */
void endpoint_lookup_cancel(struct endpoint_lookup *l);

#endif
