/* Checks the quorum, the members and the clocks. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_CLUSTER_H
#define ADMIN_HTTP_MONITORING_CHECKS_CLUSTER_H

#include "admin/http/core/context.h"
#include "admin/http/monitoring/findings/finding.h"

void cluster_check(struct http *h, struct findings *out);

#endif
