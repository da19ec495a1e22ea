/* Requests that must see what was done before on any node.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_FRESH_H
#define ADMIN_HTTP_CORE_FRESH_H

#include "admin/http/core/context.h"

/* Whether the request is refused unless this node's data is current. */
bool fresh_is_required(const struct request *q);

/* Waits until this node has applied what the cluster has committed, sets
 * q->freshness, refreshes the members, and calls `then`. If stale data could
 * make the request fail, it waits until shortly before the deadline, and
 * otherwise for under a second. A second call does not wait again. */
void fresh_confirm(struct request *q, void (*then)(struct request *q));

/* For logins, which also work with stale data: waits for under a second, and
 * leaves q->freshness unchanged. */
void fresh_wait(struct request *q, void (*then)(struct request *q));

/* A load balancer sends requests to a restarted node as soon as it listens.
 * This lets such a node catch up for a moment, and then calls `then`. */
void fresh_await_start(struct request *q, void (*then)(struct request *q));

#endif
