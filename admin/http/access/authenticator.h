/* The built-in database as EMQX's API presents it: the only authenticator and
 * the only authorization source. Both always exist. The option user_database
 * decides whether listeners use them. Owner: the admin thread. */
#ifndef ADMIN_HTTP_ACCESS_AUTHENTICATOR_H
#define ADMIN_HTTP_ACCESS_AUTHENTICATOR_H

#include "admin/http/core/job.h"
#include "plugins/passwd/import.h"

#define AUTHENTICATOR_ID "password_based:built_in_database"

/* Answers 404 and returns false unless path parameter 0 is AUTHENTICATOR_ID. */
bool authenticator_check_id(struct request *q);

/* Reads the stored password_hash_algorithm, which describes imported hashes.
 * `done` gets a struct setting_rows for record_only(). */
void authenticator_read(struct request *q, job_done_fn *done);

/* The result points into `algorithm`, a password_hash_algorithm object. */
struct record_emqx authenticator_hash(const json_t *algorithm);

#endif
