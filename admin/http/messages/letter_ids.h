/* Checks that dead letters exist. Only the disk knows which positions of a lane
 * are holes, so this may read it. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_LETTER_IDS_H
#define ADMIN_HTTP_MESSAGES_LETTER_IDS_H

#include "admin/http/core/request.h"

/* Calls `then` if the group `name` has all `ids`, and otherwise answers 404.
 * A letter that the caller may not see counts as missing.
 * `ids` holds 1 to LANE_REQUESTS_MAX distinct 64-bit numbers. `name` must
 * outlive the request. */
void letter_ids_require(struct request *q, struct bytes name, struct bytes ids,
                        void (*then)(struct request *q));

#endif
