/* A position in a stream, as people write it. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_STREAM_OFFSET_H
#define ADMIN_HTTP_CORE_STREAM_OFFSET_H

#include "admin/http/core/request.h"

/* Accepts "earliest", "latest", a message's ts, or any time of base/units.h.
 * The result is an offset of broker/mqtt/stream_filter.h. Returns false after
 * answering 400. */
bool stream_offset_read(struct request *q, struct bytes text, uint64_t *out);
/* Returns false after answering 400 if `offset` is more than a minute in the
 * future, where no reader may start. */
bool stream_offset_check_start(struct request *q, uint64_t offset);

#endif
