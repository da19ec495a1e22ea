/* Deletes an MQTT user together with its sessions and its rules.
 *
 * Nothing is deleted if its sessions have messages, unless the query has
 * discard=true. If the name may also belong to another source of logins, only
 * the user is deleted, and warnings list the rest. A request that fails halfway
 * can be repeated, although the user is gone. Owner: the admin thread. */
#ifndef ADMIN_HTTP_ACCESS_LOGIN_PURGE_H
#define ADMIN_HTTP_ACCESS_LOGIN_PURGE_H

#include "admin/http/core/job.h"

/* Answers a request that has its turn. `user` must live as long as that. */
void login_purge(struct request *q, struct bytes user);

#endif
