/* A message as the API lists it, retained or delayed: a row travels as bytes
 * from the thread that holds the messages to the administration's.
 * Owner: any thread. */
#ifndef ADMIN_HTTP_MESSAGE_ROW_H
#define ADMIN_HTTP_MESSAGE_ROW_H

#include "base/bytes.h"

#include <jansson.h>

struct message_row {
    uint64_t id, published_ms;
    uint64_t due_ms; /* of a delayed one */
    uint8_t qos;
    struct bytes topic, client_id, username, payload;
};

void message_row_put(struct buf *out, const struct message_row *row);
/* False at the end. Views point into what is read. */
bool message_row_next(struct reader *r, struct message_row *out);
/* What both kinds show, in EMQX's names; without the payload. */
json_t *message_row_json(const struct message_row *row);

#endif
