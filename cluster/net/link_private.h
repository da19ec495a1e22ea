/* What link.c and link_hints.c share. Owner: the cluster thread. */
#ifndef CLUSTER_NET_LINK_PRIVATE_H
#define CLUSTER_NET_LINK_PRIVATE_H

#include "base/rand.h"
#include "cluster/net/hello_dialer.h"
#include "cluster/net/link.h"
#include "cluster/net/link_host.h"

#define LINK_REASONS_MAX 8U

enum link_state {
    LINK_IDLE,    /* no connection; due: when to dial, UINT64_MAX never */
    LINK_DIALING, /* due: give up */
    LINK_UP,      /* due: next look at silence on either side */
};

struct link {
    struct links *links;
    uint64_t node;
    bool member;
    char address[sizeof((struct cluster_member *)0)->address];
    char fallback[CLUSTER_ADDRESS_SIZE]; /* "": none */
    char hint[ENDPOINT_HOST_SIZE];       /* an IP address; "": none */
    enum link_state state;
    bool broken;         /* while up: to be reset at the next flush */
    bool dials_fallback; /* in this attempt, or the next */
    uint64_t reasons[LINK_REASONS_MAX]; /* hashes of the last logged failures */
    unsigned logged;                    /* failures since it was last up */
    struct channel channel;
    struct event *readable;
    struct event *writable;
    bool writing; /* waits for writable */
    struct dialer *dialer;
    struct buf in; /* the beginning of a frame */
    struct link_queue queue;
    uint64_t due;
    uint64_t heard_ms, spoke_ms;
    unsigned backoff_ms;
    struct link_host host;
};

struct links {
    struct links_options opt;
    struct hello_origin origin;
    struct rand rand;
    struct link *link[CLUSTER_NODES_MAX + 1]; /* by id; NULL: never seen */
    uint64_t seen;                            /* the ids that have one */
    uint8_t *scratch;
    bool used_fallback;
};

/* ---- link_hints.c */
/* Gives the dialer the hint, unless two hosts compete for the node's id. */
void link_dial_hint(struct link *k);
/* Announces this end's features and hints on a link that has just come up. */
void link_announce(struct link *k);
/* Receives the hints of a link, which is `ctx`. */
void link_receive_hints(void *ctx, struct bytes list);

#endif
