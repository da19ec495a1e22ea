/* Checks disk space, memory, file descriptors and the bounds on keys. Owner:
 * the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_RESOURCES_H
#define ADMIN_HTTP_MONITORING_CHECKS_RESOURCES_H

#include "admin/http/core/context.h"
#include "admin/http/monitoring/checks/backlogs.h"
#include "admin/http/monitoring/checks/counter_watch.h"
#include "admin/http/monitoring/checks/tenants.h"

/* Zero-initialised is valid. It must outlive the server's jobs. */
struct resource_checks {
    struct backlog_checks backlogs;
    struct counter_watch memory;
    /* At the previous check: */
    uint64_t disk_shortages, memory_shortages;
    uint64_t refusals;     /* for lack of memory on any node */
    bool another_was_full; /* another node lacked memory */
    struct tenant_holders holders;
};

void resources_check(struct resource_checks *c, struct http *h,
                     struct findings *out);
void resource_checks_close(struct resource_checks *c);

#endif
