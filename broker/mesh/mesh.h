/* The mesh: messages for transient receivers on other nodes. Each worker has
 * one connection to each other live node (to one of its workers), so that bulk
 * traffic never passes the cluster thread and one publisher's messages keep
 * their order. Small messages of other publishers and topics may overtake large
 * ones (bulk.h).
 *
 * Frames are numbered per (sender incarnation, worker, receiver incarnation),
 * kept until acknowledged cumulatively, resent after a reconnect, and given up
 * only when the receiver leaves the live set. QoS 0 frames are numbered too
 * but may be shed (counted) when a link is full.
 * Owner: the worker. */
#ifndef BROKER_ROUTE_MESH_H
#define BROKER_ROUTE_MESH_H

#include "base/bytes.h"
#include "base/dial/dialer.h"
#include "broker/mqtt/lag_notice.h"
#include "broker/mqtt/message.h"

#include <stdbool.h>
#include <stdint.h>

/* The `group` of a frame that is a probe; see forward_probe(). */
#define MESH_PROBE_GROUP (UINT64_MAX - 1)

struct channel_context;
struct event_base;
struct mesh;
struct exchange_nodes;
struct exchange_mesh;

struct mesh_events {
    /* A frame arrived, in order, once: give the message to the subscriptions
     * of this node (conn 0) or to a member of a group. `after`: the receiver
     * holds this and everything behind it on the link until its node has
     * applied that log index; return false to be called again after
     * mesh_resume(). */
    bool (*received)(void *ctx, struct message *m, uint64_t group,
                     uint64_t member, uint64_t after);
    /* All nodes that a frame with this ticket went to have it, or left. */
    void (*acked)(void *ctx, uint64_t ticket);
    /* A node left before it acknowledged a message for a member of a group:
     * another may have it. `sent`: that member perhaps has it as well. Comes
     * before `acked`. */
    void (*lost)(void *ctx, struct message *m, uint64_t group, uint64_t member,
                 bool sent);
    /* A link that was full has room again. */
    void (*room)(void *ctx);
    /* Another node has called mesh_report_lag(). */
    void (*lag)(void *ctx, const struct lag_notice *notice);
    /* No link to a live node for D ms. The time in which the current
     * handshake has advanced does not count. */
    void (*timed_out)(void *ctx, uint64_t node, uint64_t incarnation);
    void *ctx;
};

struct mesh_options {
    struct event_base *base;
    unsigned worker;
    size_t link_bytes_max;       /* unacknowledged per link; beyond: full */
    unsigned unreachable_ms;     /* D */
    struct channel_context *tls; /* for what is dialled; NULL: none */
    struct dialer_hello dialer;
    struct mesh_events events;
};

struct mesh *mesh_create(const struct mesh_options *opt);
void mesh_destroy(struct mesh *m);
/* Replaces link_bytes_max; > 0. */
void mesh_set_link_limit(struct mesh *m, size_t bytes);
/* For connections that are dialled from now on. */
void mesh_set_tls(struct mesh *m, struct channel_context *tls);

/* The live set changed: dial, drop, forget. The same news twice changes
 * nothing. While no incarnation of our own is open (0) there are no links. */
void mesh_nodes(struct mesh *m, const struct exchange_nodes *nodes);
/* An accepted connection from a peer's worker. */
void mesh_accept(struct mesh *m, const struct exchange_mesh *conn);

/* Sends to all nodes in `nodes` (bits). `ticket` 0: nobody waits (QoS 0);
 * else events.acked(ticket) once. `group`, `member` 0: every subscription.
 * Returns false (nothing sent) when a needed link is full: the caller stops
 * reading that publisher until events.room; at QoS 0 the message is shed for
 * full links, counted, and true is returned. */
bool mesh_send(struct mesh *m, uint64_t nodes, struct message *msg,
               uint64_t group, uint64_t member, uint64_t after,
               uint64_t ticket);
/* A link lags while it has more unacknowledged bytes than TCP usually has in
 * flight, or than a quarter of its limit. Returns by how many bytes the link to
 * `node` exceeds that. Negative if it does not lag, or does not exist. */
int64_t mesh_excess(const struct mesh *m, uint64_t node);
/* Sends a notice to every worker whose frames arrive here. It travels against
 * the messages, so none of them delays it. It is not acknowledged, and is lost
 * if a connection is down or is not read. Needs MESH_LAG_LEVEL. */
void mesh_report_lag(struct mesh *m, const struct lag_notice *notice);
/* No later message overtakes those sent so far. Call it when a connection's
 * messages get another origin. */
void mesh_fence(struct mesh *m);
/* Retries what events.received refused. */
void mesh_resume(struct mesh *m);
/* Writes what gathered: once per turn, when other workers have what was
 * received for them. */
void mesh_flush(struct mesh *m);
/* Have the live nodes acknowledged every frame? */
bool mesh_is_idle(const struct mesh *m);

#endif
