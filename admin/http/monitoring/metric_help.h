/* The descriptions of counters and gauges, for Prometheus HELP lines. Pure. */
#ifndef ADMIN_HTTP_MONITORING_METRIC_HELP_H
#define ADMIN_HTTP_MONITORING_METRIC_HELP_H

/* `name` is that of a counter (base/counter.h) or of a gauge in GET /stats.
 * Returns NULL if it has no description; a unit test checks that none lacks
 * one. */
const char *metric_help(const char *name);

#endif
