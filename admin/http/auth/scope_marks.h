/* Keeps a change of tenants from widening what a login may do. Before each
 * change, all logins that a tenant limits are marked with SCOPE_FIELD.
 * Owner: the admin thread of the leader, during the request's turn. */
#ifndef ADMIN_HTTP_AUTH_SCOPE_MARKS_H
#define ADMIN_HTTP_AUTH_SCOPE_MARKS_H

#include "admin/http/core/job.h"

/* A key of admin_api_key_file has no record, so its mark is one of this kind.
 */
#define SCOPE_FILE_KEY_KIND "scoped_file_key"

/* Calls `done` for each mark that it has proposed, with a struct submit, or
 * once with NULL if no mark is missing. */
void scope_marks_store(struct request *q, job_done_fn *done);

/* Removes the mark from a login's record if the body sets it to false. */
void scope_marks_lift(json_t *record, const json_t *body);

#endif
