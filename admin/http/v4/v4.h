/* The commonly used endpoints of EMQX 4's API, under /api/v4.
 *
 * A request is rewritten to its /api/v5 equivalent, which is authorized,
 * validated and handled as usual. The response is rewritten to
 * {"code": 0, "data": ...}. An error keeps its HTTP status and gets one of
 * EMQX 4's numeric codes. Owner: the admin thread. */
#ifndef ADMIN_HTTP_V4_V4_H
#define ADMIN_HTTP_V4_V4_H

#include "admin/http/core/request.h"

/* If the path is under /api/v4, sets the request's dialect, and rewrites its
 * path and query. Returns false after answering, if there is no such endpoint.
 * Call it before routing. */
bool v4_translate(struct request *q);

#endif
