/* Gauges and counters as the API reports them. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_METRICS_H
#define ADMIN_HTTP_MONITORING_METRICS_H

#include "admin/http/core/context.h"

void metrics_sample(struct http *h);
/* Brings `now` and `highest` up to date, then calls `then`. */
void metrics_refresh(struct request *q, void (*then)(struct request *q));
/* Starts that update. With q == NULL, it runs in the background. */
void metrics_count(struct http *h, struct request *q);
json_t *metrics_stats_json(const struct http *h);
json_t *metrics_counters_json(void);
json_t *metrics_monitor_json(const struct http *h);
/* Adds one node's metrics to the sum. Cluster-wide gauges, which every node
 * reports, are not added up; with `counters`, all values are. Pure. */
void metrics_add(json_t *sum, const json_t *part, bool counters);

#endif
