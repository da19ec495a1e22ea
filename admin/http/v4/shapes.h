/* Converts JSON between the shapes of EMQX 4 and EMQX 5. Pure. */
#ifndef ADMIN_HTTP_V4_SHAPES_H
#define ADMIN_HTTP_V4_SHAPES_H

#include <jansson.h>

/* Gives an array of version 4 messages the shape of /api/v5, in place. Returns
 * a new array with each message's comma-separated "topics", or null if it had
 * none. Returns NULL if an element is not an object. */
json_t *v4_take_topics(json_t *messages);

/* Returns a new array with one message per topic, or NULL if the lists expand
 * beyond 1000 messages. `lists` is from v4_take_topics(), and `spec` is the API
 * description. */
json_t *v4_expand_topics(const json_t *spec, const json_t *messages,
                         const json_t *lists);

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
