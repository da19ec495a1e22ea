/* Limits an API key or API user to the topics of its tenant. A tenant without
 * topics limits nothing. Owner: the admin thread. */
#ifndef ADMIN_HTTP_DISPATCH_SCOPE_H
#define ADMIN_HTTP_DISPATCH_SCOPE_H

#include "admin/http/core/request.h"

/* Set in the record of a login that has been limited to a tenant's topics.
 * Without such a tenant the login is refused, so it never gains the whole
 * cluster. */
#define SCOPE_FIELD "scoped"

struct machine;
struct tenant;

/* The declared tenant of this login, or NULL. On the cluster thread. */
const struct tenant *tenant_of_api_login(const struct machine *m, bool by_key,
                                         struct bytes name);
/* The same, but only if the tenant limits the login. */
const struct tenant *scope_of(const struct machine *m, bool by_key,
                              struct bytes name);

/* Checks the route, path and query of a limited caller. Answers 403, or sets
 * q->scope and calls `then`. */
typedef void scope_fn(struct request *q);
void scope_authorize(struct request *q, scope_fn *then);
/* Checks the parsed body. Returns false after answering 403. */
bool scope_authorize_body(struct request *q);

#endif
