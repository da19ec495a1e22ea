/* Converts JSON between the shapes of EMQX 4 and EMQX 5. Pure. */
#ifndef ADMIN_HTTP_V4_SHAPES_H
#define ADMIN_HTTP_V4_SHAPES_H

#include <jansson.h>

/* Appends one /api/v5 message per topic of a version 4 message. Returns NULL,
 * or why the message is refused. */
const char *v4_add_messages(json_t *messages, json_t *message);

/* Each modifies a row of an /api/v5 response in place, or builds a new one, and
 * returns a new reference to the version 4 row. */
json_t *v4_client(json_t *row);
json_t *v4_node(json_t *row);
json_t *v4_broker(json_t *row);
json_t *v4_stats(json_t *row);
json_t *v4_metrics(json_t *row);
json_t *v4_ban(json_t *row);
json_t *v4_user(json_t *row);

#endif
