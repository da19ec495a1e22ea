/* A message that is published after a response must reach the sink or stream
 * that the request has created. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_ROUTES_BARRIER_H
#define ADMIN_HTTP_CORE_ROUTES_BARRIER_H

struct request;

/* Calls `then` once every live node routes by what this node has applied,
 * unless the request's deadline comes first. It ends the request's turn, so
 * that a node that lags does not block other changes. */
void routes_barrier_wait(struct request *q, void (*then)(struct request *q));

/* For a committed change of users, keys or rules, because the caller's next
 * connection may reach any node. It waits likewise, but calls `then` after half
 * a second even if a node lags. */
void routes_barrier_wait_briefly(struct request *q,
                                 void (*then)(struct request *q));

#endif
