/* Whether a node that has started is reached by its peers.
 * Owner: the cluster thread. */
#ifndef CLUSTER_CONNECTED_H
#define CLUSTER_CONNECTED_H

#include <stdbool.h>

struct cluster;
struct cluster_status;

/* True if each other live member has a control link to this node, and its mesh
 * has connected since the start. `status` is the cluster's present one. */
bool cluster_is_connected(const struct cluster *c,
                          const struct cluster_status *status);

#endif
