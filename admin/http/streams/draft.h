/* A stream's definition in the body of a request. Owner: the admin thread. */
#ifndef ADMIN_HTTP_STREAMS_DRAFT_H
#define ADMIN_HTTP_STREAMS_DRAFT_H

#include "admin/http/core/request.h"
#include "broker/state/model/streams.h"

/* Sets the fields that the body has, and zeroes the others. The filter points
 * into the body. Returns false after answering 400. */
bool stream_draft_read(struct request *q, struct stream_record *out);

/* Answers the request with the reason. `available_bytes` is the result of
 * stream_bytes_available(). */
void stream_draft_refuse(struct request *q, struct bytes name,
                         enum stream_refusal refusal, uint64_t available_bytes);

#endif
