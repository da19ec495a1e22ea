/* Prometheus metrics of bridges. Only the leader has samples.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_PROMETHEUS_BRIDGES_H
#define ADMIN_HTTP_MONITORING_PROMETHEUS_BRIDGES_H

#include "admin/http/core/context.h"

/* Appends them to the request's state, a struct buf, then calls `then`. */
void prometheus_bridges(struct request *q, void (*then)(struct request *q));

#endif
