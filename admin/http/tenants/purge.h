/* DELETE /tenants/{name}/{resource}: deletes the sessions, groups or stored
 * messages of a tenant or of one login. It proposes only commands that a full
 * cluster accepts. Owner: the admin thread. */
#ifndef ADMIN_HTTP_TENANTS_PURGE_H
#define ADMIN_HTTP_TENANTS_PURGE_H

#include "admin/http/core/request.h"

void api_tenant_purge(struct request *q);

#endif
