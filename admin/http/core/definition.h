/* Stores or deletes the definition of a sink or a stream, which the leader has
 * derived from the stored one. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_DEFINITION_H
#define ADMIN_HTTP_CORE_DEFINITION_H

#include "admin/http/core/job.h"

/* Proposes one encoded command, or answers that too many are pending. */
void definition_submit(struct request *q, struct bytes command,
                       job_done_fn *done);
/* For that `done`: true if the caller is to answer with the stored definition.
 * Otherwise this has answered. `plural` names the kind in an error. */
bool definition_is_stored(struct request *q, const struct job *j,
                          const char *plural);

#endif
