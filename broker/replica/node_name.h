/* Stores this node's name in the state machine, which puts it into presence
 * events. Nothing is stored until a sink wants them.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_NODE_NAME_H
#define BROKER_REPLICA_NODE_NAME_H

struct replica;

/* Call it in each turn. It proposes at most once in an incarnation. */
void replica_node_name_step(struct replica *r);

#endif
