/* The alarms about the names of time-outs. Owner: the cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_TIMEOUTS_H
#define ADMIN_HTTP_MONITORING_CHECKS_TIMEOUTS_H

#include "admin/http/monitoring/findings/finding.h"

struct machine;

/* `now_ms` is cluster time. */
void timeout_checks_sample(struct findings *out, const struct machine *m,
                           uint64_t now_ms);

#endif
