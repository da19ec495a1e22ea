/* Describes slow, small and hung nodes to operators, in alarms and at /status.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_NODE_HEALTH_H
#define ADMIN_HTTP_MONITORING_CHECKS_NODE_HEALTH_H

#include "admin/http/monitoring/findings/finding.h"
#include "cluster/common/types.h"

struct http;

/* The node responds, but the leader gives it no lease. */
bool node_health_is_dropped(const struct cluster_status *s, uint64_t node);

/* Log entries have waited on this node for 5 s, and none was applied. */
bool node_health_is_stalled(const struct cluster_status *s);

/* Publishers have been under backpressure for 2 s. */
bool node_health_is_paused(const struct cluster_status *s);

/* Appends a line for each of this node's problems. */
void node_health_describe(const struct cluster_status *s, struct buf *out);

/* Reports node_degraded, link_down and cluster_slow. */
void node_health_check(struct http *h, struct findings *out);

#endif
