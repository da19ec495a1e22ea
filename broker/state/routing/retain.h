/* Gives a message to the retained store, within its limits. Private to
 * broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_RETAIN_H
#define BROKER_STATE_ROUTING_RETAIN_H

#include "broker/state/routing/deliver.h"
#include "broker/state/routing/route.h"

/* Would a limit keep it from being retained? Counted if so. */
bool retain_refuses(struct routing *r, const struct route_context *context);
/* Sets or deletes the topic's value, if the message has the retain flag. False,
 * and counted, if a limit prevents that. */
bool retain_route(struct routing *r, const struct route_context *context);

#endif
