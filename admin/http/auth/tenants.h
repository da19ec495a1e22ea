/* /tenants: declares tenants; see broker/state/model/tenants.h. Changes are
 * made on the leader, one at a time. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_TENANTS_H
#define ADMIN_HTTP_AUTH_TENANTS_H

#include "admin/http/core/settings.h"

/* `done` gets a struct setting_rows with all tenants. */
void tenants_read(struct request *q, job_done_fn *done);
/* Proposes the API key as a member of an existing tenant, with
 * record_changed() as its `done`. Returns false after answering. */
bool tenants_add_key(struct request *q, const struct setting_rows *all,
                     struct bytes tenant, struct bytes key);

#endif
