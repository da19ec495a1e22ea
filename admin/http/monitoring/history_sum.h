/* Adds up the nodes' histories for GET /monitor. Pure. */
#ifndef ADMIN_HTTP_MONITORING_HISTORY_SUM_H
#define ADMIN_HTTP_MONITORING_HISTORY_SUM_H

#include <jansson.h>
#include <stdint.h>

/* `nodes` has an array of points for each node, oldest first, which cover the
 * `latest_s` seconds before the date `now_ms`. Returns a new array.
 *
 * The nodes take their samples, and answer, at slightly different times. So the
 * newest point is withheld for up to MONITOR_FINE_S while a node lacks it, and
 * the oldest is left out once it has left a node's range. */
json_t *history_sum(const json_t *nodes, uint64_t now_ms, uint64_t latest_s);

#endif
