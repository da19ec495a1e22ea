/* Gives the bridge plugin access to the replicated state
 * (plugins/api/bridge_node.h), and delays the first logins after a start until
 * the bridges have subscribed to their outgoing topics. Without that delay, a
 * message published right after the first start would not be forwarded.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_BRIDGES_H
#define BROKER_REPLICA_BRIDGES_H

struct replica;
struct replica_bridges;

/* Returns NULL if no bridge is configured; adding the first one requires a
 * restart. Call it before clients can connect. */
struct replica_bridges *replica_bridges_create(struct replica *r);
void replica_bridges_destroy(struct replica_bridges *b); /* accepts NULL */

#endif
