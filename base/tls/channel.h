/* A connection between nodes: a socket, over which TLS 1.3 runs where the
 * cluster has certificates. Both sides then prove with theirs, signed by the
 * cluster's authority, which node they are, before anything else is said.
 *
 * Used like a non-blocking socket, with two differences: the handshake comes
 * first, and input may be left that no descriptor tells of (channel_more()).
 *
 * Owner: one thread at a time; it may be handed on between two calls. */
#ifndef BROKER_TLS_CHANNEL_H
#define BROKER_TLS_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* ---- what the cluster's certificates make up: immutable, reference counted,
 * any thread. No context (NULL) means plain sockets everywhere below. */
struct channel_context;

struct channel_options {
    const char *certfile, *keyfile; /* of this node, PEM */
    const char *cafile;             /* who signs the nodes' certificates */
    uint64_t self;                  /* this node's id, 1 to 63 */
    uint64_t records_max; /* under one key; 0: what AES-GCM is good for */
};

/* 0 or an ERR_* with a sentence in error (256 bytes), which names the options
 * cluster_certfile, cluster_keyfile and cluster_cafile. */
int channel_context_open(struct channel_context **out,
                         const struct channel_options *opt, char *error);
struct channel_context *channel_context_ref(struct channel_context *c);
void channel_context_unref(struct channel_context *c); /* both accept NULL */

/* ---- one connection */
struct channel {
    int fd;                  /* -1: none */
    struct channel_tls *tls; /* NULL: the socket as it is */
};

/* Both take a connected, non-blocking socket. The dialer wants to meet `node`,
 * and nobody else. */
struct channel channel_dial(int fd, struct channel_context *c, uint64_t node);
struct channel channel_accept(int fd, struct channel_context *c);
void channel_close(struct channel *ch); /* accepts one that has no socket */

/* 1: done; 0: to be called again when the socket is readable; ERR_DENIED;
 * ERR_CLOSED: the peer went away. channel_why() tells. */
int channel_handshake(struct channel *ch);
/* Which nodes the peer may say it is: bit n for node n. */
uint64_t channel_nodes(const struct channel *ch);

/* As recv(2) and send(2). What was not sent has to come first in the next call,
 * which offers no less. */
ssize_t channel_recv(struct channel *ch, void *to, size_t size);
ssize_t channel_send(struct channel *ch, const void *from, size_t size);
/* After channel_recv(): the next call gives more, whatever the socket says. */
bool channel_more(const struct channel *ch);

/* Why the last call failed, as a part of a sentence; valid until the next. */
const char *channel_why(const struct channel *ch);

#endif
