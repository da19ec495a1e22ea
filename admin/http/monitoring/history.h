/* Recent history of the metrics. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_HISTORY_H
#define ADMIN_HTTP_MONITORING_HISTORY_H

#include "admin/http/core/context.h"

struct history *history_create(void);
void history_destroy(struct history *y);
/* Once a second, after metrics_sample(). */
void history_tick(struct http *h);

#endif
