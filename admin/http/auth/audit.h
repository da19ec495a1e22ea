/* The audit log of the API. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_AUDIT_H
#define ADMIN_HTTP_AUTH_AUDIT_H

#include "admin/http/core/context.h"

struct audit *audit_create(void);
void audit_destroy(struct audit *a);
/* Before a request is answered with this status. */
void audit_note(struct request *q, int status);

/* Rises with every entry. */
uint64_t audit_revision(const struct audit *a);
void audit_encode(const struct audit *a, struct buf *out);
/* Adds stored entries. False if the data is malformed. */
bool audit_decode(struct audit *a, struct bytes data);

#endif
