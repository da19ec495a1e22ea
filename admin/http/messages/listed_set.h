/* The job set of a listed job. The cluster thread encodes it, and the admin
 * thread makes JSON of that. */
#ifndef ADMIN_HTTP_MESSAGES_LISTED_SET_H
#define ADMIN_HTTP_MESSAGES_LISTED_SET_H

#include "base/bytes.h"
#include "broker/mqtt/job_set.h"

#include <jansson.h>

struct machine;

/* Appends to a response's rows. `id` is the job's mark, and may be 0. */
void listed_set_put(struct buf *rows, struct machine *m, uint64_t id);
/* Reads what that has appended. Sets job_set_name and job_set in `object`,
 * unless the job is in no set, or that has ended. */
void listed_set_read(json_t *object, struct reader *rows);

json_t *listed_set_counts_json(const struct job_set_counts *counts);

#endif
