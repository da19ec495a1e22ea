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

#endif
