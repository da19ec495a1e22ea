/* A connection that never blocks: TCP, a unix socket, or TLS over TCP.
 * Owner: one thread. */
#ifndef PLUGINS_BRIDGE_LINK_H
#define PLUGINS_BRIDGE_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct ssl_st;
struct ssl_ctx_st;

struct link_tls {
    const char *cafile, *capath, *certfile, *keyfile, *alpn, *ciphers,
        *ciphersuites, *version;
    const char *identity, *psk; /* hex */
    bool system_certs, require_ocsp;
    bool insecure; /* the host name is not checked; the CA still is */
};

struct link {
    int fd; /* -1: closed */
    bool connected, ready;
    unsigned choices; /* addresses that the name has */
    short wants;      /* poll(2) events that TLS waits for */
    struct ssl_st *ssl;
    const char *error; /* static; why link_step() failed */
};

/* NULL with a sentence in error. `tls` must outlive it. */
struct ssl_ctx_st *link_context(const struct link_tls *tls, char *error,
                                size_t error_size);

struct link_target {
    const char *host, *port;    /* "/path": a unix socket */
    const char *bind_address;   /* an IP address; NULL: any */
    unsigned choice;            /* of the addresses that the name has, from 0 */
    struct ssl_ctx_st *context; /* NULL: no TLS */
    bool check_name;            /* … of the certificate */
};
/* Begins to connect. Names are looked up here, which may take a while. NULL, or
 * why it fails. */
const char *link_open(struct link *l, const struct link_target *to);
void link_close(struct link *l); /* idempotent */
/* Goes on connecting: 1 ready, 0 not yet, -1 failed. */
int link_step(struct link *l);
/* Bytes, 0: none now, -1: it is over. */
ssize_t link_read(struct link *l, void *to, size_t size);
ssize_t link_write(struct link *l, const void *from, size_t size);
/* Bytes that were written, and that the other host has not acknowledged. */
size_t link_unsent(const struct link *l);
/* Is there input that poll(2) does not know of? */
bool link_pending(const struct link *l);

#endif
