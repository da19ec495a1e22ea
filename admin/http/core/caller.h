/* API users and API keys as owners of delayed messages, and the deletion of an
 * account. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_CALLER_H
#define ADMIN_HTTP_CORE_CALLER_H

#include "admin/http/core/job.h"

enum account_kind { ACCOUNT_MQTT_USER, ACCOUNT_API_USER, ACCOUNT_API_KEY };

/* Appends "key:NAME" or "user:NAME" for the caller of this request. */
void caller_put(struct buf *out, const struct request *q);

/* Proposes to remove the account's setting. The same
 * command cancels its repeating messages. `done` gets a struct submit. */
void caller_delete_account(struct request *q, enum account_kind kind,
                           struct bytes name, job_done_fn *done);

#endif
