/* The sink that a request's path and body describe. Owner: the admin thread. */
#ifndef ADMIN_HTTP_SINKS_DRAFT_H
#define ADMIN_HTTP_SINKS_DRAFT_H

#include "admin/http/sinks/sample.h"

/* Validates the name and the body. `stored` is the sink of that name, or NULL.
 * `out` points into `value`, which the caller closes. Returns false after
 * answering 400. */
bool sink_draft_read(struct request *q, const struct sink_sample *stored,
                     struct buf *value, struct sink_record *out);

#endif
