/* The caller of a request that may have passed through reverse proxies.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_FORWARDED_H
#define ADMIN_HTTP_CORE_FORWARDED_H

#include "admin/http/core/request.h"

/* Sets q->address of a request from an HTTP client. */
void forwarded_find_caller(struct request *q);

/* Adds a warning with the remedy if the request has evidently passed through a
 * proxy, but the caller's address is unknown. */
void forwarded_warn(struct request *q);

#endif
