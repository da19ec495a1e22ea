/* Checks the bridges that this node runs. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_BRIDGES_H
#define ADMIN_HTTP_MONITORING_CHECKS_BRIDGES_H

#include "admin/http/monitoring/checks/counter_watch.h"
#include "admin/http/monitoring/findings/finding.h"

/* Zero-initialised is valid. */
struct bridge_checks {
    struct counter_watch discards, stalls;
};

void bridges_check(struct bridge_checks *c, struct findings *out);

#endif
