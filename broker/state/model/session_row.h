/* What a salvage needs of the row of a session. Pure. */
#ifndef BROKER_STATE_MODEL_SESSION_ROW_H
#define BROKER_STATE_MODEL_SESSION_ROW_H

#include "base/bytes.h"

struct session_links {
    uint64_t attached;
    uint64_t will; /* the id of its body; 0: none */
};
struct session_links session_row_peek(struct bytes row);
/* Appends the row of an offline session that never expires, and whose unsent
 * entries have the sequence numbers 1 to `entries`. */
void session_substitute_row(struct buf *out, struct bytes client_id,
                            uint64_t entries);

#endif
