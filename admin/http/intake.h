/* Accepts requests from HTTP clients and from other nodes, and enforces their
 * deadlines. Owner: the admin thread. */
#ifndef ADMIN_HTTP_INTAKE_H
#define ADMIN_HTTP_INTAKE_H

#include "admin/http/core/context.h"

#include <event2/util.h>

/* The evhttp callback for a client request; `arg` is the struct http. */
void intake_on_request(struct evhttp_request *client, void *arg);
/* Handles an RPC from another node and frees `question`. */
void intake_on_question(struct http *h, struct question *question);
/* The callback of the deadline timer; `arg` is the struct http. */
void intake_on_deadline(evutil_socket_t fd, short what, void *arg);
/* Answers 503 to every request whose deadline is at or before `now_ms`. */
void intake_expire(struct http *h, uint64_t now_ms);

#endif
