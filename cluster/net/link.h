/* Control links: one connection per pair of nodes, used in both
 * directions. link_queue.h states the order in which frames arrive.
 *
 * Who dials: the node with the smaller id at once, the other one only after
 * the pair was without a link for LINK_YIELD_MS; so the two do not collide, a
 * node that knows nobody's address (blank, waiting to be added) is reached by
 * its members, and a pair connects also if only one side can reach the other.
 * An accepted connection replaces what there was: the peer would not have
 * dialed if its end of the old one were alive. link_host.h has the exception.
 * An address from link_hint.h is dialed beside those of the member's name.
 * Nodes that are no members are not dialed, but may dial.
 *
 * Owner: the cluster thread. Limits: LINK_OUT_MAX bytes wait per link, then it
 * is reset; input is bounded by WIRE_FRAME_MAX. */
#ifndef CLUSTER_LINK_H
#define CLUSTER_LINK_H

#include "cluster/common/types.h"
#include "cluster/net/hello.h"
#include "cluster/net/link_queue.h"

#include <stdatomic.h>

#define LINK_YIELD_MS       1000u
#define LINK_BACKOFF_MIN_MS 50u
#define LINK_BACKOFF_MAX_MS 1000u

struct event_base;
struct links;

/* Never called from within links_send(). From within them all functions may
 * be called but links_destroy() and links_adopt(). */
struct links_events {
    void (*up)(void *ctx, uint64_t node);
    void (*down)(void *ctx, uint64_t node);
    /* WIRE_PING is not handed up. Body borrowed for the call. False: the peer
     * does not keep to the protocol; the link is reset. */
    bool (*frame)(void *ctx, uint64_t node, const struct wire_frame *f);
    /* A fragment of an ordered frame has arrived. May be NULL. */
    void (*progress)(void *ctx, uint64_t node);
};

struct links_options {
    struct event_base *base;
    const struct hello_self *self;
    const _Atomic uint64_t *incarnation; /* of this node */
    struct channel_context *tls;         /* NULL: none */
    unsigned dead_ms; /* silence after which a link is given up; pings go out
                         at a quarter of it */
    const struct links_events *events;
    void *ctx;
};

struct links *links_create(const struct links_options *opt);
/* Closes all; no events. */
void links_destroy(struct links *l);
/* For connections that are dialed from now on. */
void links_set_tls(struct links *l, struct channel_context *tls);

/* Who is to be dialed, and where (self is skipped). Cheap when unchanged. */
void links_members(struct links *l, const struct cluster_member *m, size_t n);
/* Second addresses, which are dialed in turn with those of links_members(). */
void links_fallbacks(struct links *l, const struct cluster_member *m, size_t n);
/* Whether a member was ever reached at a differing second address. */
bool links_used_fallback(const struct links *l);
/* A connection that passed the gate; takes the channel. */
void links_adopt(struct links *l, struct channel *channel, uint64_t node,
                 struct bytes rest);

bool links_up(const struct links *l, uint64_t node);
/* Where a node is: the member's address; NULL: unknown. */
const char *links_address(const struct links *l, uint64_t node);

/* Queue a frame until links_flush(); dropped when the link is not up, or too
 * full (then it is reset). The second form begins with a number. */
void links_send(struct links *l, uint64_t node, enum wire_kind kind,
                struct bytes body);
void links_send_numbered(struct links *l, uint64_t node, enum wire_kind kind,
                         uint64_t number, struct bytes body);
/* The same for a small frame that may overtake those of links_send(). */
void links_send_control(struct links *l, uint64_t node, enum wire_kind kind,
                        struct bytes body);
/* The link's backlog in bytes: see link_queue_backlog(). */
size_t links_waiting(const struct links *l, uint64_t node);
/* Writes what gathered, one write per link. */
void links_flush(struct links *l);

/* When links_tick() wants to be called (clock_mono_ms), UINT64_MAX: never. */
uint64_t links_next(const struct links *l);
void links_tick(struct links *l, uint64_t now_ms);

#endif
