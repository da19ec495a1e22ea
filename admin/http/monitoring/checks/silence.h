/* Finds clients that have not acknowledged for consumer_silence_alarm seconds:
 * members of groups that hold jobs, and subscribers whose window is full. Each
 * node watches its own clients. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_SILENCE_H
#define ADMIN_HTTP_MONITORING_CHECKS_SILENCE_H

#include "admin/http/core/context.h"
#include "admin/http/monitoring/findings/finding.h"

/* Zero-initialised is valid. It must outlive the server's jobs. */
struct silence {
    struct silence_worker *workers;
    unsigned count;
};

/* Reports what the workers have found, and lets them continue. */
void silence_check(struct silence *s, struct http *h, struct findings *out);
void silence_close(struct silence *s);

#endif
