/* A node with the real replica and sessions, at default limits and without
 * access rules. One thread. */
#ifndef TESTS_SIM_DEFAULT_NODE_H
#define TESTS_SIM_DEFAULT_NODE_H

#include "tests/sim/sim_mqtt.h"

/* `n` is zeroed. `rows` is the stored state, and may be empty. */
void default_node_open(struct mq_node *n, struct sim_node *node,
                       struct bytes rows);
/* `conns` are all connections of the run; this node's lose their node. */
void default_node_close(struct mq_node *n, struct mq_conn **conns,
                        size_t count);

/* Members of struct sim_machine, for a machine that is a struct mq_node. */
void *default_node_load(struct sim_node *node, struct bytes saved);
void *default_node_create(struct sim_node *node);
void default_node_save(const void *m, struct buf *out);
void default_node_install(void *m, struct bytes saved);
uint64_t default_node_hash(const void *m);
void default_node_run(void *m, unsigned thread);

#endif
