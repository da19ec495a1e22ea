/* Addresses and sockets between nodes: "host:port", "[ipv6]:port" or ":port"
 * (any address, for listening). Nothing here blocks but endpoint_resolve(). */
#ifndef CLUSTER_ENDPOINT_H
#define CLUSTER_ENDPOINT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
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

/* Blocks on name service: at start only. At least one, or ERR_INVALID or
 * ERR_NOTFOUND. */
int endpoint_resolve(const char *text, struct endpoints *out);
/* Numeric addresses only, never blocks; ERR_INVALID when it is a name. */
int endpoint_numeric(const char *text, struct endpoint *out);
bool endpoint_is_loopback(const struct endpoint *e);

/* A non-blocking listening socket, or -1 with errno. */
int endpoint_listen(const struct endpoint *e);
/* A non-blocking socket that is connecting (or connected), or -1 with errno. */
int endpoint_dial(const struct endpoint *e);
/* For connections between nodes: no delay; the kernel gives up a peer that
 * acknowledges nothing, or is silent, for about dead_ms. */
void endpoint_tune(int fd, unsigned dead_ms);

/* Resolves without blocking: `done` is called from the base's loop, once,
 * unless the lookup was cancelled. `rc` as endpoint_resolve(). Of several
 * addresses each has its `turn`, round and round: who counts its failures there
 * tries them all. */
typedef void endpoint_lookup_fn(void *ctx, int rc, const struct endpoint *e);
struct endpoint_lookup;
/* NULL when descriptors have run out. */
struct endpoint_lookup *endpoint_lookup_start(struct event_base *base,
                                              const char *text, unsigned turn,
                                              endpoint_lookup_fn *done,
                                              void *ctx);
/* Also frees a lookup that is done; accepts NULL. Also from `done`. */
void endpoint_lookup_cancel(struct endpoint_lookup *l);

#endif
