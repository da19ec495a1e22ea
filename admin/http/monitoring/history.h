/* Recent history of the metrics. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_HISTORY_H
#define ADMIN_HTTP_MONITORING_HISTORY_H

#include "admin/http/core/context.h"

struct gaps;
struct monitor;

struct history *history_create(void);
void history_destroy(struct history *y);
/* Once a second, after metrics_sample(). */
void history_tick(struct http *h);
struct monitor *history_monitor(struct history *y);
/* The sums of all nodes, for the times at which this node had a lease. */
struct monitor *history_cluster_monitor(struct history *y);
struct gaps *history_gaps(struct history *y);

/* Reads the query parameter `latest`. Returns false after answering 400. */
bool history_parse_latest(struct request *q, uint64_t *latest_s);
/* The last `latest_s` seconds of any history as an array of rows. `names` has
 * one field name for each of its `count` values. With `only_sampled`, a row's
 * interval leaves out the time without samples, in which the values went on. */
json_t *history_rows(const struct http *h, const struct monitor *m,
                     uint64_t latest_s, const char *const *names,
                     unsigned count, bool only_sampled);

#endif
