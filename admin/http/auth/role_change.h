/* A tenant without topics does not limit its logins, so a new key or a higher
 * role would reach the messages of other tenants. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_ROLE_CHANGE_H
#define ADMIN_HTTP_AUTH_ROLE_CHANGE_H

#include "admin/http/core/job.h"

/* For a PUT of the API key or user in the path. Answers 400 if the body raises
 * the role of such a login, unless it also has scoped=false. Otherwise calls
 * `done` with the login's record, as records_read() does. The body then has a
 * tenant only if that is a user's new one. */
void role_change_read_login(struct request *q, bool is_key, job_done_fn *done);

/* For the POST of an API key. Answers 400 if the key would be in such a tenant,
 * unless the body has scoped=false. Otherwise calls `done` as tenants_read()
 * does. */
void role_change_admit_key(struct request *q, job_done_fn *done);

#endif
