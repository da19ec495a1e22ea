/* The node's side of the bridge plugin (plugins/api/bridge_node.h). Its files
 * are in the folder bridges:
 *
 *   poll.c     polls the plugin, and delays the first logins after a start
 * until the bridges have subscribed, so that no message is missed serve.c one
 * bridge's requests and its replicated record scan.c     its retained messages
 *   retire.c   what each node's file has, and what ends when none has it
 *   view.c     the functions below for operators
 *
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_BRIDGES_H
#define BROKER_REPLICA_BRIDGES_H

#include "broker/state/model/bridges.h"
#include "plugins/api/bridge_port.h"

struct replica;
struct replica_bridges;

/* Call it before clients can connect. */
struct replica_bridges *replica_bridges_create(struct replica *r);
/* The configuration was reloaded. Accepts NULL. */
void replica_bridges_reload(struct replica_bridges *b);
void replica_bridges_destroy(struct replica_bridges *b); /* accepts NULL */

/* Valid during one call of a bridge_view_fn. */
struct bridge_view {
    struct bytes name, local_id;
    struct bytes remote_id;             /* empty without `status` */
    const struct bridge_status *status; /* NULL: not in this node's file */
    uint64_t session;                   /* 0: it has none */
    struct bridge_backlog backlog;
    struct bridge_incoming incoming;
    uint64_t missed; /* messages that its sessions have dropped */
    struct bytes letters_name;
    uint64_t letters;
    /* Blobs: the session's subscriptions that this node's file does not have.
     */
    struct bytes leftovers;
    /* One bit for each voter that has one of them, or is absent or older. */
    uint64_t kept_by;
};
typedef void bridge_view_fn(void *ctx, const struct bridge_view *view);
/* Visits the cluster's bridges in order of name. Only the leader has any. */
void replica_bridges_each(struct replica *r, bridge_view_fn *fn, void *ctx);

#endif
