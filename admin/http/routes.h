/* The route table of the HTTP API. */
#ifndef ADMIN_HTTP_ROUTES_H
#define ADMIN_HTTP_ROUTES_H

#include "admin/http/core/router.h"

extern const struct route http_routes[];
extern const size_t http_route_count;

#endif
