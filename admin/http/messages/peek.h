/* Lists queued messages without consuming them: the backlog of a shared group,
 * or dead letters. Reads from disk do not block the cluster thread.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_PEEK_H
#define ADMIN_HTTP_MESSAGES_PEEK_H

#include "admin/http/core/request.h"

/* Both answer the request with {data, meta}, honoring page, limit, payload and
 * max_payload_bytes. `name` is a subscription such as $share/g/f and must
 * outlive the request. */
void peek_backlog(struct request *q, struct bytes name);
/* Also honors cursor and the filters of letter_filter.h. A search that runs out
 * of time returns a short page with a cursor. `name` may be LETTERS_UNMATCHED.
 */
void peek_dead_letters(struct request *q, struct bytes name);

#endif
