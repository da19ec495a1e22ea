/* Backups over HTTP. Owner: the admin thread. */
#ifndef ADMIN_HTTP_OPERATIONS_EXPORT_H
#define ADMIN_HTTP_OPERATIONS_EXPORT_H

#include "admin/http/core/context.h"

/* Breaks off the one that runs. */
void export_stop(struct http *h);

#endif
