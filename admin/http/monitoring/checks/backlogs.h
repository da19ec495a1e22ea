/* Warns before a backlog loses a message to a bound, and names the receivers.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_BACKLOGS_H
#define ADMIN_HTTP_MONITORING_CHECKS_BACKLOGS_H

#include "admin/http/monitoring/checks/backlog_survey.h"
#include "admin/http/monitoring/checks/tenants.h"

/* Zero-initialised is valid. It must outlive the server's jobs. */
struct backlog_checks {
    /* The caller sets these from a sample of the state machine. */
    bool may_have_risks; /* see space_may_have_risks() */

    struct backlog_survey survey; /* the last complete one */
    bool surveying;
    uint64_t due_ms; /* boot time of the next one */
};

void backlogs_check(struct backlog_checks *c, struct http *h,
                    struct tenant_holders *holders, struct findings *out);

#endif
