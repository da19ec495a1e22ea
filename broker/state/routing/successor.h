/* A safety check for `avocetctl queues move`, which gives the jobs of an old
 * queue to a new one, its successor.
 *
 * If deploys have replaced queue A by B and then B by C, A and B hold copies of
 * the same jobs. Moving both directly to C would run those twice, so A must be
 * moved to B first. The HTTP API uses this check to detect the wrong order.
 *
 * It only samples jobs and groups, so apply must not use it.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_SUCCESSOR_H
#define BROKER_STATE_ROUTING_SUCCESSOR_H

#include <stdbool.h>

struct group;
struct machine;

/* After several deploys: has a third queue without consumers, older than the
 * successor, received some of this group's jobs too? Moving both to the
 * successor would repeat those. */
bool successor_skips_link(const struct machine *m, const struct group *g,
                          const struct group *successor);

#endif
