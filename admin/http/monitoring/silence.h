/* The alarm for members of shared groups that hold jobs, and have neither
 * acknowledged nor extended one for consumer_silence_alarm seconds. Each node
 * watches its own clients. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_SILENCE_H
#define ADMIN_HTTP_MONITORING_SILENCE_H

#include "admin/http/core/context.h"
#include "admin/http/monitoring/alarms.h"

#define SILENCE_ALARMS_MAX 32U /* on one node at one time */

/* Zero-initialised is valid. It must outlive the server's jobs. */
struct silence {
    struct buf found;      /* by the last complete round of the workers */
    struct buf collecting; /* by the current one */
    unsigned pending;      /* workers that have not answered yet */
};

/* Reports what the last round has found, and starts the next one. */
void silence_check(struct silence *s, struct http *h, struct alarms *alarms);
void silence_close(struct silence *s);

#endif
