/* The conditions that raise alarms. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_CHECKS_H
#define ADMIN_HTTP_MONITORING_CHECKS_CHECKS_H

#include "admin/http/core/context.h"
#include "admin/http/monitoring/findings/finding.h"

struct checks;

struct checks *checks_create(void);
void checks_destroy(struct checks *c);

/* Adds a finding for every condition that holds. Call it once a second. */
void checks_run(struct checks *c, struct http *h, struct findings *out);

#endif
