/* Decides whether the cluster can spare a node for a restart. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_QUORUM_H
#define ADMIN_AVOCETCTL_DEPLOY_QUORUM_H

#include <jansson.h>
#include <stdbool.h>

/* `cluster` is a node's answer to GET /cluster. True if the cluster has a
 * quorum only with that node. False with fewer than three voters, because no
 * order of restarts keeps their quorum. */
bool quorum_needs_node(const json_t *cluster);

#endif
