/* Prometheus metrics of streams and their readers. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_PROMETHEUS_STREAMS_H
#define ADMIN_HTTP_MONITORING_PROMETHEUS_STREAMS_H

#include "admin/http/core/context.h"

/* Appends the metrics to the request's state, a struct buf, then calls `then`.
 */
void prometheus_streams(struct request *q, void (*then)(struct request *q));

#endif
