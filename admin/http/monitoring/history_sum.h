/* Adds up the nodes' histories for GET /monitor. Pure. */
#ifndef ADMIN_HTTP_MONITORING_HISTORY_SUM_H
#define ADMIN_HTTP_MONITORING_HISTORY_SUM_H

#include <jansson.h>
#include <stdint.h>

/* `nodes` has an array of points for each node, oldest first, which cover the
 * `latest_s` seconds before the date `now_ms`. A point that none of them has is
 * taken from `recorded`, which may be NULL. Returns a new array.
 *
 * The nodes take their samples, and answer, at slightly different times. So the
 * newest point is withheld for up to MONITOR_FINE_S while a node lacks it, and
 * the oldest is left out once it has left a node's range. */
json_t *history_sum(const json_t *nodes, const json_t *recorded,
                    uint64_t now_ms, uint64_t latest_s);

/* Whether one of the points begins at the date `stamp_ms`. */
bool history_sum_has(const json_t *points, uint64_t stamp_ms);

/* The sum of the nodes' points that begin at the date `stamp_ms`, or NULL if
 * there is none. Returns a new object. */
json_t *history_sum_at(const json_t *nodes, uint64_t stamp_ms);

/* Combines the sums that two nodes have recorded: all points of both, each with
 * the higher values. Consumes `recorded`, and returns a new array. `other` may
 * be NULL. */
json_t *history_sum_highest(json_t *recorded, const json_t *other);

/* Corrects `sum`, the result of history_sum(), with the cluster's points that
 * were `recorded` at the time.
 *
 * A recorded point can lack a node or a sample, so it only raises values. A
 * gauge of a point with several samples is the exception: `sum` adds up each
 * node's own peak, which is too high if a client has moved. It becomes the
 * highest value that was recorded, or that one node had. Such a point is
 * withheld for up to MONITOR_FINE_S until it is recorded. */
void history_sum_correct(json_t *sum, const json_t *nodes,
                         const json_t *recorded, uint64_t now_ms);

/* Removes the points of which `gaps` cover more than a tenth. So a restart does
 * not cost a week's chart half an hour. Each gap is a point of MONITOR_FINE_S
 * that needs only its time_stamp. Both are in the order of time. */
void history_sum_remove_gaps(json_t *sum, const json_t *gaps);

#endif
