/* Names tenants in alarms. Owner: the admin thread, except where stated. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_TENANTS_H
#define ADMIN_HTTP_MONITORING_CHECKS_TENANTS_H

#include "admin/http/monitoring/findings/finding.h"
#include "admin/http/tenants/usage.h"

/* On the cluster thread. `now_ms` is cluster time. */
void tenant_alarms_sample(struct findings *out, const struct machine *m,
                          uint64_t now_ms);

/* The largest holders of each bound. Finding them visits all tenants, so that
 * happens only while an alarm asks. Zero-initialised is valid. */
struct tenant_holders {
    char *texts[QUOTA_BOUNDS];
    bool wanted, reading;
    uint64_t due_ms; /* boot time */
};
/* A clause to end a summary with. It is empty until a refresh has finished. */
const char *tenant_holders_text(struct tenant_holders *holders,
                                enum quota_bound bound);
void tenant_holders_refresh(struct tenant_holders *holders, struct http *h);
void tenant_holders_close(struct tenant_holders *holders);

#endif
