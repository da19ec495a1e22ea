/* The periodic alarm checks. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_WATCH_H
#define ADMIN_HTTP_MONITORING_WATCH_H

#include "admin/http/core/context.h"

struct alarms;
struct watch *watch_create(struct http *h);
void watch_destroy(struct watch *w);
/* Once a second. */
void watch_tick(struct http *h);
struct alarms *watch_alarms(const struct http *h);

#endif
