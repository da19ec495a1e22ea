/* Gauges and counters as the API reports them. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_METRICS_H
#define ADMIN_HTTP_MONITORING_METRICS_H

#include "admin/http/core/context.h"

void metrics_sample(struct http *h);
/* Brings `now` and `highest` up to date, then calls `then`. */
void metrics_refresh(struct request *q, void (*then)(struct request *q));
/* The same for nobody: `now` is up to date soon. */
void metrics_count(struct http *h, struct request *q);
json_t *metrics_stats_json(const struct http *h);
json_t *metrics_counters_json(void);
json_t *metrics_monitor_json(const struct http *h);
/* Adds what one node said to the sum; what each says of the whole cluster is
 * not added (`counters`: everything is). Pure. */
void metrics_add(json_t *sum, const json_t *part, bool counters);

#endif
