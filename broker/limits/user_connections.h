/* Divides a node's global_max_connections among its users: each may have a
 * share of what the others leave. Owner: any thread. */
#ifndef BROKER_LIMITS_USER_CONNECTIONS_H
#define BROKER_LIMITS_USER_CONNECTIONS_H

#include "base/bytes.h"

struct admission;
struct user_connections;

struct user_connections *user_connections_create(void);
void user_connections_destroy(struct user_connections *all);
/* Those of the node; they live as long as `a`. */
struct user_connections *admission_users(struct admission *a);

/* At 100 percent, which is the initial value, connections are only counted. */
void user_connections_set_share(struct user_connections *all, unsigned percent);

/* Counts a connection on a node that takes `max`. Returns the ticket to leave
 * with, or 0 if the user is at its share. */
uint64_t user_connections_enter(struct user_connections *all, struct bytes user,
                                uint32_t max);
void user_connections_leave(struct user_connections *all, uint64_t ticket);

/* If a connection was refused since the last call, appends the latest such user
 * and returns its bound. Otherwise it returns 0. */
uint32_t user_connections_poll_refusal(struct user_connections *all,
                                       struct buf *user);

#endif
