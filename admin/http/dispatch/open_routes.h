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
    SCOPE_FILTERED,    /* nothing: the handler applies visible.h */
    SCOPE_TOPIC_LIST,  /* the same, and ?topic= if it is given */
    SCOPE_PATH_TOPIC,
    SCOPE_DELAYED, /* the topic of the delayed message in the path */
    SCOPE_GROUP,
    SCOPE_GROUP_COUNTS, /* the same, but GROUP_COUNTS_ONLY is enough */
    SCOPE_STREAM,
    SCOPE_USAGE, /* ?name= if it is given */
};
enum scope_check route_scope_check(const struct route *route);

/* The routes that are open to the role monitor return no payload. */
bool route_is_open_to_role(const struct route *route, enum role role);

#endif
