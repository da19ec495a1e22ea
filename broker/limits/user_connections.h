/* Divides the connections of a node, and of each listener with a limit, among
 * the users: each may have a share of what the others leave. A listener is
 * divided only once a second user has used it.
 * Owner: any thread. */
#ifndef BROKER_LIMITS_USER_CONNECTIONS_H
#define BROKER_LIMITS_USER_CONNECTIONS_H

#include "base/bytes.h"

#define USER_CONNECTIONS_LISTENERS 288U
#define USER_CONNECTIONS_CLOCKS    8192U

struct admission;
struct user_connections;

struct user_connections *user_connections_create(void);
void user_connections_destroy(struct user_connections *all);
/* Those of the node; they live as long as `a`. */
struct user_connections *admission_users(struct admission *a);

/* USER_CONNECTIONS_CLOCKS times, at first 0, with which the workers limit a
 * rate over all connections of a user; see session/publish/refusal_pace.h. */
_Atomic uint64_t *user_connections_clocks(struct user_connections *all);

/* At 100 percent, which is the initial value, connections are only counted. */
void user_connections_set_share(struct user_connections *all, unsigned percent);

/* The connections that the limit on open files allows. 0, which is the initial
 * value of this and the next two: no limit. */
void user_connections_set_files_max(struct user_connections *all, uint32_t max);
/* global_max_connections, for user_connections_survey(). */
void user_connections_set_global_max(struct user_connections *all,
                                     uint32_t max);
/* Call for a new listener. It has had no users. */
void user_connections_set_listener_max(struct user_connections *all,
                                       unsigned listener, uint32_t max);

struct user_connection {
    struct bytes user, client_id;
    uint16_t listener; /* USER_CONNECTIONS_LISTENERS: one without a limit */
};

/* Counts a connection on a node that takes `max` (0: any number), and returns
 * NULL. If the user is at its share, it returns the static name of the limit.
 * A takeover of the user's own connection may exceed the share. This call can
 * change c->listener; leave with the new value, and with the same user and
 * client id. */
const char *user_connections_enter(struct user_connections *all,
                                   struct user_connection *c, uint32_t max);
void user_connections_leave(struct user_connections *all,
                            const struct user_connection *c);

/* Listeners forget the users that have no connection there, unless `is_present`
 * says that they still hold something. It must not call this module. */
void user_connections_forget(struct user_connections *all,
                             bool (*is_present)(void *ctx, struct bytes user),
                             void *ctx);

struct connection_share {
    struct bytes user;
    const char *limit; /* static */
    uint32_t use, bound;
    bool applies; /* else it would with a second user */
};
/* Visits the largest user of each limit, with a share of `percent`. `visit`
 * must not call this module. */
typedef void connection_share_fn(void *ctx, const struct connection_share *s);
void user_connections_survey(struct user_connections *all, unsigned percent,
                             connection_share_fn *visit, void *ctx);

struct open_sockets {
    unsigned listener;
    uint32_t of_listener, of_node; /* with or without a user */
};

/* True if shares apply, and sockets without a user hold more than half of what
 * the users leave, of the listener or of a node that takes `max`. */
bool user_connections_is_crowded(const struct user_connections *all,
                                 struct open_sockets sockets, uint32_t max);

/* If a connection was refused since the last call, appends the latest such
 * user, names the limit and returns the user's bound. Otherwise it returns 0.
 */
uint32_t user_connections_poll_refusal(struct user_connections *all,
                                       struct buf *user, const char **limit);

#endif
