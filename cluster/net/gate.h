/* The gate: the listener of the cluster room, and the connections that have
 * not yet said who they are. Whoever passes the handshake and the hello is
 * handed over; why others are refused is counted, and logged once in a while.
 *
 * It runs on a background thread (base/sched/background.h), so unauthenticated
 * peers delay neither elections nor commits.
 *
 * Owner: the thread that opens it. Limits: GATE_GUESTS_MAX connections before
 * acceptance (for a new one the oldest of the address that has most is
 * dropped), HELLO_TIMEOUT_MS each, GATE_INPUT_MAX bytes each. Runs out of
 * descriptors: pauses, never spins. */
#ifndef CLUSTER_GATE_H
#define CLUSTER_GATE_H

#include "base/inbox.h"
#include "base/net/endpoint.h"
#include "base/tls/channel.h"
#include "cluster/net/hello.h"

#include <stdatomic.h>

#define GATE_GUESTS_MAX 64u
#define GATE_INPUT_MAX  1024u

struct gate;

struct gate_options {
    const char *listen;
    const struct hello_self *self;
    const _Atomic uint64_t *incarnation; /* of this node */
    unsigned dead_ms;                    /* see endpoint_tune() */
    struct channel_context *tls;         /* NULL: none */
    struct inbox *arrived;               /* gets struct gate_arrival */
};

/* A peer came; posted as CLUSTER_ARRIVED. */
struct gate_arrival {
    struct inbox_item item;
    struct channel channel; /* tuned */
    struct hello_intro intro;
    struct buf rest; /* read behind the hello */
};
/* Closes the channel, unless it was taken out (fd -1). */
void gate_arrival_free(struct gate_arrival *a);

/* ERR_INVALID, ERR_DENIED (neither certificates nor a secret, and not
 * loopback), ERR_IO; a sentence in error (256 bytes). */
int gate_open(struct gate **out, const struct gate_options *opt, char *error);
/* For those that come from now on. */
void gate_set_tls(struct gate *g, struct channel_context *tls);
/* Nothing is posted after it. */
void gate_close(struct gate *g); /* accepts NULL */

#endif
