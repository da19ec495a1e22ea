/* The alarms about the names of time-outs. */
#ifndef ADMIN_HTTP_MONITORING_TIMEOUT_CHECKS_H
#define ADMIN_HTTP_MONITORING_TIMEOUT_CHECKS_H

#include "admin/http/monitoring/alarms.h"

struct machine;

/* The alarms' messages; empty: no alarm. Zero-initialised is valid. */
struct timeout_checks {
    struct buf horizon, mismatch;
};

/* On the cluster thread. `now_ms` is cluster time. */
void timeout_checks_sample(struct timeout_checks *out, const struct machine *m,
                           uint64_t now_ms);
/* On the admin thread. */
void timeout_checks_report(const struct timeout_checks *c,
                           struct alarms *alarms);
void timeout_checks_close(struct timeout_checks *c);

#endif
