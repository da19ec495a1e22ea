/* The alarms for messages that are stored but undelivered: new dead letters,
 * dead letters that may soon be deleted, and held delayed messages. */
#ifndef ADMIN_HTTP_MONITORING_UNDELIVERED_H
#define ADMIN_HTTP_MONITORING_UNDELIVERED_H

#include "admin/http/monitoring/alarms.h"

struct machine;

/* On the cluster thread: appends the alarms. `now_ms` is cluster time. */
void undelivered_sample(struct buf *out, struct machine *m, uint64_t now_ms);
/* On the admin thread: calls alarms_see() for each alarm of a sample. */
void undelivered_check(struct bytes sample, struct alarms *alarms);

#endif
