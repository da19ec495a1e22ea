/* The field `paused` of a client: why its connection is not read. */
#ifndef ADMIN_HTTP_CLIENTS_PAUSED_H
#define ADMIN_HTTP_CLIENTS_PAUSED_H

#include <jansson.h>

struct session;

/* A new array of {reason, message}, empty if the client is read. Call it on the
 * session's worker. */
json_t *paused_json(const struct session *s);

#endif
