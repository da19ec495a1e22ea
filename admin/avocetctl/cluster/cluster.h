/* avocetctl status, nodes and cluster: node state and cluster membership.
 * Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_CLUSTER_CLUSTER_H
#define ADMIN_AVOCETCTL_CLUSTER_CLUSTER_H

#include "admin/avocetctl/call.h"

int ctl_status(const struct control *c);
int ctl_nodes(const struct control *c);
int ctl_cluster_status(const struct control *c);
int ctl_cluster_confirm_time(const struct control *c);
int ctl_cluster_unfreeze(const struct control *c);

#endif
