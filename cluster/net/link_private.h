/* What link.c and link_address.c share. Owner: the cluster thread. */
#ifndef CLUSTER_NET_LINK_PRIVATE_H
#define CLUSTER_NET_LINK_PRIVATE_H

#include "base/rand.h"
#include "cluster/net/link.h"
#include "cluster/net/link_host.h"

enum link_state {
    LINK_IDLE,       /* no connection; due: when to dial, UINT64_MAX never */
    LINK_RESOLVING,  /* due: give up */
    LINK_CONNECTING, /* due: give up */
    LINK_SECURING,   /* due: give up */
    LINK_HELLO,      /* due: give up */
    LINK_UP,         /* due: next look at silence on either side */
};

struct link {
    struct links *links;
    uint64_t node;
    bool member;
    char address[sizeof((struct cluster_member *)0)->address];
    char fallback[CLUSTER_ADDRESS_SIZE]; /* "": none */
    char hint[CLUSTER_ADDRESS_SIZE];     /* "": none */
    bool dials_hint;                     /* in this attempt, or the next */
    enum link_state state;
    bool broken;       /* while up: to be reset at the next flush */
    unsigned failures; /* whose turn it is, of several addresses */
    uint64_t reasons[ENDPOINTS_MAX]; /* hashes of the last that were logged */
    unsigned logged;                 /* reasons why it does not come up */
    struct channel channel;
    struct event *readable;
    struct event *writable;
    bool writing; /* waits for writable */
    struct endpoint_lookup *lookup;
    struct cluster_hello *hello;
    struct buf in; /* the beginning of a frame */
    struct link_queue queue;
    uint64_t due;
    uint64_t dialed_ms, heard_ms, spoke_ms;
    unsigned backoff_ms;
    struct link_host host;
};

struct links {
    struct links_options opt;
    struct rand rand;
    struct link *link[CLUSTER_NODES_MAX + 1]; /* by id; NULL: never seen */
    uint8_t *scratch;
    bool used_fallback;
};

/* ---- link_address.c */
/* The number of configured addresses: 1, or 2 with a differing fallback. */
unsigned link_address_count(const struct link *k);
/* The address of this attempt: `address`, `fallback` or `hint` itself. */
const char *link_dialed_address(const struct link *k);
/* Whether there is a hint, and no two hosts compete for the node's id. */
bool link_can_dial_hint(const struct link *k);
/* Announces this end's features and hints on a link that has just come up. */
void link_announce(struct link *k);
/* Receives the hints of a link, which is `ctx`. */
void link_receive_hints(void *ctx, struct bytes list);

#endif
