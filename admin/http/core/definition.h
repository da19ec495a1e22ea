/* Previews, stores or deletes a definition, such as that of a sink or a stream.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_DEFINITION_H
#define ADMIN_HTTP_CORE_DEFINITION_H

#include "admin/http/core/job.h"

/* True if the request has dry_run=true, and its route supports that. */
bool definition_is_dry_run(const struct request *q);
/* Answers a dry run. Takes the definition as GET would then show it, and `more`
 * fields for the response, which may be NULL. */
void definition_preview(struct request *q, json_t *shown, json_t *more);

/* Proposes one encoded command, or answers that too many are pending. */
void definition_submit(struct request *q, struct bytes command,
                       job_done_fn *done);
/* For that `done`: true if the caller is to answer with the stored definition.
 * Otherwise this has answered. `plural` names the kind in an error. */
bool definition_is_stored(struct request *q, const struct job *j,
                          const char *plural);

#endif
