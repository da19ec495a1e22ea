/* The audit log of the API. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_AUDIT_H
#define ADMIN_HTTP_AUTH_AUDIT_H

#include "admin/http/core/context.h"

struct audit *audit_create(void);
void audit_destroy(struct audit *a);
/* Before a request is answered with this status. */
void audit_note(struct request *q, int status);

#endif
