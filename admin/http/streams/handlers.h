/* The routes of streams. Owner: the admin thread. */
#ifndef ADMIN_HTTP_STREAMS_HANDLERS_H
#define ADMIN_HTTP_STREAMS_HANDLERS_H

#include "base/bytes.h"

#include <jansson.h>

struct request;
struct stream_sample;

void api_streams_list(struct request *q);
void api_streams_get(struct request *q);
void api_streams_messages(struct request *q);
void api_streams_seek(struct request *q);

/* Returns a new object, without the readers. */
json_t *stream_json(const struct stream_sample *s);
/* Responds with this stream, as this node has it. */
void streams_reply_one(struct request *q, struct bytes name);
/* Responds with 404. */
void streams_reply_missing(struct request *q, struct bytes name);

/* These run on the leader. */
void api_streams_create(struct request *q);
void api_streams_update(struct request *q);
void api_streams_delete(struct request *q);

#endif
