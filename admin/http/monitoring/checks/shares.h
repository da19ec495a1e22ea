/* The alarm tenant_share_high, which precedes the refusals of a share or of a
 * tenant's limit. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_SHARES_H
#define ADMIN_HTTP_MONITORING_CHECKS_SHARES_H

#include "admin/http/monitoring/findings/finding.h"

struct http;

/* Zero-initialised is valid. */
struct share_checks {
    struct findings found; /* by the last complete survey */
    bool reading;
    uint64_t due_ms; /* boot time */
};

/* Reports the last survey, and starts the next one. */
void shares_check(struct share_checks *c, struct http *h, struct findings *out);
void share_checks_close(struct share_checks *c);

#endif
