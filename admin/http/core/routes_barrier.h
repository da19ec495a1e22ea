/* A message that is published after a response must reach the sink or stream
 * that the request has created. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_ROUTES_BARRIER_H
#define ADMIN_HTTP_CORE_ROUTES_BARRIER_H

struct request;

/* Calls `then` once every live node routes by what this node has applied,
 * unless the request's deadline comes first. */
void routes_barrier_wait(struct request *q, void (*then)(struct request *q));

#endif
