/* Detects a move in the wrong order. It samples, so apply must not use it.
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
