/* The tenants' Prometheus metrics. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_PROMETHEUS_TENANTS_H
#define ADMIN_HTTP_MONITORING_PROMETHEUS_TENANTS_H

#include "admin/http/core/request.h"

/* Appends to the struct buf in q->state, and calls `then`. */
void prometheus_tenants(struct request *q, void (*then)(struct request *q));

#endif
