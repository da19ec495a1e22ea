/* Best-effort read index. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_FRESH_H
#define ADMIN_HTTP_CORE_FRESH_H

#include "admin/http/core/context.h"

/* After nodes_refresh(): lets this node catch up with what is committed, then
 * calls `then`. */
void fresh_wait(struct request *q, void (*then)(struct request *q));

/* A load balancer sends requests to a restarted node as soon as it listens.
 * This lets such a node catch up for a moment, and then calls `then`. */
void fresh_await_start(struct request *q, void (*then)(struct request *q));

void api_commit_internal(struct request *q);

#endif
