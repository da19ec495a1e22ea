/* Alarms and status texts for data that is damaged, outdated, deleted or from
 * another cluster. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_DATA_HEALTH_H
#define ADMIN_HTTP_MONITORING_CHECKS_DATA_HEALTH_H

#include "cluster/common/types.h"

struct findings;
struct http;

/* Why its data keeps this node from serving: a static clause, or NULL. */
const char *data_health_obstacle(const struct cluster_status *s);
/* Whether an alarm of this module explains why that node does not serve. */
bool data_health_explains(const struct cluster_status *s, uint64_t node);
/* Whether to show the member as live. Without a quorum no node can be declared
 * down, so m->live may be outdated. */
bool data_health_is_live(const struct cluster_status *s,
                         const struct cluster_member *m);
/* This node's `storage` in /status: a static word. It is never "ok" while the
 * node has a data_fault. */
const char *data_health_storage(const struct http *h,
                                const struct cluster_status *s);
void data_health_check(struct http *h, struct findings *out);

#endif
