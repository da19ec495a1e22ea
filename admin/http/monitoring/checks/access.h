/* Checks this node's certificates, authentication backends and access rules.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_ACCESS_H
#define ADMIN_HTTP_MONITORING_CHECKS_ACCESS_H

#include "admin/http/monitoring/checks/counter_watch.h"
#include "admin/http/monitoring/findings/finding.h"

/* Zero-initialised is valid. */
struct access_checks {
    struct counter_watch authentication, deny_rules, revocations;
    struct counter_watch password_file, psk_file;
};

void access_checks_run(struct access_checks *c, struct findings *out);

#endif
