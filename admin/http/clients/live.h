/* Completes a page of clients with the figures that only their workers know,
 * such as packet and byte counters. It asks each worker and each node once.
 * The figures of a node that does not respond in time are omitted.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CLIENTS_LIVE_H
#define ADMIN_HTTP_CLIENTS_LIVE_H

#include "admin/http/core/request.h"

/* Answers with {data, meta}. Takes `rows`, made by client_put(), and `meta`.
 * Uses the request's state. */
void live_reply(struct request *q, struct buf rows, json_t *meta);

#endif
