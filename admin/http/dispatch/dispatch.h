/* Authorizes an authenticated request and calls its handler.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_DISPATCH_DISPATCH_H
#define ADMIN_HTTP_DISPATCH_DISPATCH_H

#include "admin/http/core/context.h"

/* Checks the role, parses the body, fetches what the route needs, and calls the
 * handler. Answers the request itself when one of these steps fails. */
void request_route(struct request *q);

/* True on the leader. Otherwise forwards the request there, or answers it. For
 * ROUTE_FRESH handlers that must check something before forwarding. */
bool request_is_on_leader(struct request *q);

#endif
