/* Connects to another node. Control links, snapshots and the mesh all use it.
 *
 * An attempt has one list of candidates: the addresses of the node's name, and
 * then, because DNS may be slow or stale, the host of its control link
 * (linked_hosts.h) and any hints. The next candidate is dialed as soon as one
 * fails, or after DIALER_STAGGER_MS. Earlier connections stay open, and the
 * first that completes TLS and the hello wins. While any is pending, failed
 * candidates and the lookup are repeated.
 *
 * The caller limits the time of an attempt, and starts the next one.
 * Owner: the thread of the event base. Never blocks. */
#ifndef BASE_DIAL_DIALER_H
#define BASE_DIAL_DIALER_H

#include "base/bytes.h"
#include "base/tls/channel.h"

/* The shortest connection attempt delay that RFC 8305 recommends. */
#define DIALER_STAGGER_MS 100U

struct dialer;
struct event_base;

/* The byte exchange that authenticates a connection after TLS. */
struct dialer_hello {
    void *(*begin)(void *ctx, uint64_t node, uint32_t worker);
    /* Consumes from `in`, and appends to `out`. The first call has no input.
     * Returns 1 if the peer has accepted, 0 for more, or a negative number. */
    int (*step)(void *hello, struct buf *in, struct buf *out);
    /* Static text; called only after `step` has failed. */
    const char *(*why)(const void *hello);
    void (*end)(void *hello);
    void *ctx;
};

struct dialer_result {
    struct channel channel; /* fd -1: every candidate has failed */
    struct bytes rest;      /* input after the hello */
    bool is_at_address;     /* not at a hint, or at the control link's host */
};

/* Takes the channel, and borrows the rest. It must call dialer_destroy(). */
typedef void dialer_done_fn(void *ctx, struct dialer_result *result);

struct dialer_options {
    struct event_base *base;
    const char *address;         /* HOST:PORT; read by dialer_create() only */
    uint64_t node;               /* whom the peer must prove to be */
    uint32_t worker;             /* for the hello */
    struct channel_context *tls; /* NULL: none; the dialer takes a reference */
    unsigned dead_ms;            /* see endpoint_tune() */
    struct dialer_hello hello;
    dialer_done_fn *done; /* called once, and only from the event loop */
    void *ctx;
};

/* Starts an attempt. */
struct dialer *dialer_create(const struct dialer_options *opt);
/* Adds an IP address as a candidate. Ignored if the node's address is numeric,
 * which is never stale. */
void dialer_hint(struct dialer *d, const char *ip);
/* Whether a candidate is connected, so that the peer may be accepting it. */
bool dialer_is_connected(const struct dialer *d);
/* The time from the start to the last step of a handshake, not counting
 * repeated candidates. A distant peer needs up to five round trips. */
uint64_t dialer_progress_ms(const struct dialer *d);
/* Why the node's own address has not worked so far: the failure of the
 * connection that got furthest, or a time-out. Valid until the next call. */
const char *dialer_why(const struct dialer *d);
/* Closes every connection but the winner. Accepts NULL. */
void dialer_destroy(struct dialer *d);

#endif
