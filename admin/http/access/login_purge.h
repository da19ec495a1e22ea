/* Deletes an MQTT user together with its sessions, its rules and its place in a
 * tenant.
 *
 * Nothing is deleted if its sessions have messages, unless the query has
 * discard=true. If the name may also belong to another source of logins, only
 * the user is deleted, and warnings list the rest, unless the query has
 * force=true. A request that fails halfway can be repeated, although the user
 * is gone. Owner: the admin thread. */
#ifndef ADMIN_HTTP_ACCESS_LOGIN_PURGE_H
#define ADMIN_HTTP_ACCESS_LOGIN_PURGE_H

#include "admin/http/core/job.h"

/* Answers a request that has its turn. `user` must live as long as that. */
void login_purge(struct request *q, struct bytes user);
/* Before a user is created: adds warnings if its name has rules or sessions,
 * and calls `then`. The request has no state before, or in `then`. */
void login_purge_warn_of_rest(struct request *q, struct bytes user,
                              void (*then)(struct request *q));

#endif
