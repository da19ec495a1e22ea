/* Names the object of a change for the audit log. Pure. */
#ifndef ADMIN_HTTP_AUTH_AUDIT_TARGET_H
#define ADMIN_HTTP_AUTH_AUDIT_TARGET_H

#include "base/bytes.h"

#include <jansson.h>

#define AUDIT_TARGET_MAX 256U /* bytes; a longer text ends in "..." */

/* Fills the empty buffer with the fields of a request's body that name its
 * object or grant access, such as "name=ops role=viewer". They never hold a
 * secret or a payload. `body` may be NULL. */
void audit_target_describe(struct buf *out, const char *route_pattern,
                           json_t *body);

#endif
