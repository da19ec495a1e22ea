/* The routes that are open to restricted callers. Any other route is closed to
 * them, and so is a new one. Pure. */
#ifndef ADMIN_HTTP_DISPATCH_OPEN_ROUTES_H
#define ADMIN_HTTP_DISPATCH_OPEN_ROUTES_H

#include "admin/http/core/router.h"

/* The part of a request that must belong to the caller's tenant. */
enum scope_check {
    SCOPE_CLOSED,
    SCOPE_SELF,        /* nothing: the route acts on the caller's login */
    SCOPE_OWN_NAME,    /* the login that the path names is the caller */
    SCOPE_MESSAGES,    /* each destination in the body, and no ?username= */
    SCOPE_QUERY_TOPIC, /* ?topic= */
    SCOPE_PATH_TOPIC,
    SCOPE_GROUP,
    SCOPE_LETTERS, /* the group, and all its dead letters */
    SCOPE_STREAM,
    SCOPE_USAGE, /* ?name= */
};
enum scope_check route_scope_check(const struct route *route);

/* Is it open to the role monitor? Such a route returns no payload. */
bool route_is_monitoring(const struct route *route);

#endif
