/* Names tenants in alarms and in Prometheus metrics.
 * Owner: the admin thread, except where stated. */
#ifndef ADMIN_HTTP_MONITORING_TENANTS_H
#define ADMIN_HTTP_MONITORING_TENANTS_H

#include "admin/http/monitoring/alarms.h"
#include "admin/http/tenants/usage.h"

/* On the cluster thread: appends the tenants' alarms, in the form that
 * undelivered_check() reads. */
void tenant_alarms_sample(struct buf *out, const struct machine *m,
                          uint64_t now_ms);

/* The largest holders of each bound. Finding them visits all tenants, so that
 * happens only while an alarm asks. Zero-initialised is valid. */
struct tenant_holders {
    char *texts[QUOTA_BOUNDS];
    bool wanted, reading;
    uint64_t due_ms; /* boot time */
};
/* A clause to end an alarm with. It is empty until a refresh has finished. */
const char *tenant_holders_text(struct tenant_holders *holders,
                                enum quota_bound bound);
void tenant_holders_refresh(struct tenant_holders *holders, struct http *h);
void tenant_holders_close(struct tenant_holders *holders);

/* Appends to the struct buf in q->state, and calls `then`. */
void prometheus_tenants(struct request *q, void (*then)(struct request *q));

#endif
