/* The time of the last backup that a client has verified. It is a setting, so
 * all nodes report it, also after a restart. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_LAST_BACKUP_H
#define ADMIN_HTTP_MONITORING_LAST_BACKUP_H

#include "admin/http/core/job.h"

void api_last_backup_get(struct request *q);
void api_last_backup_record(struct request *q);

void last_backup_read(struct request *q, job_done_fn *done);
/* For that `done`: UNIX time in seconds, or 0 if there was no backup. */
uint64_t last_backup_time_s(const struct job *j);

#endif
