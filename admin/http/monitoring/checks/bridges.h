/* Checks the bridges that this node runs. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_BRIDGES_H
#define ADMIN_HTTP_MONITORING_CHECKS_BRIDGES_H

#include "admin/http/monitoring/checks/counter_watch.h"
#include "admin/http/monitoring/findings/finding.h"

struct replica;

/* Zero-initialised is valid. */
struct bridge_checks {
    struct counter_watch discards;
};

void bridges_check(struct bridge_checks *c, struct findings *out);
/* On the cluster thread. */
void bridge_alarms_sample(struct findings *out, struct replica *r);

#endif
