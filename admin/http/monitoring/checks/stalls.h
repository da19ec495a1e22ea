/* The alarms about bugs that the state machine has contained. Owner: the
 * cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_STALLS_H
#define ADMIN_HTTP_MONITORING_CHECKS_STALLS_H

#include "admin/http/monitoring/findings/finding.h"

struct machine;

/* `now_ms` is cluster time. */
void stall_alarms_sample(struct findings *out, const struct machine *m,
                         uint64_t now_ms);

#endif
