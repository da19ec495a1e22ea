/* Answers with status 503 for requests that are known to have had no effect.
 * They have "refused": true, which an unknown outcome never has. Owner: the
 * admin thread. */
#ifndef ADMIN_HTTP_CORE_REFUSAL_H
#define ADMIN_HTTP_CORE_REFUSAL_H

#include "admin/http/core/request.h"
#include "broker/mqtt/reason.h"

/* Adds "refused" to an answer that has its "reason_code" already. */
void refusal_mark(json_t *answer);
/* Adds "routed": receivers may have got the refused message all the same. */
void refusal_mark_routed(json_t *answer);
/* A new error object. `reason` is an MQTT reason code: REASON_QUOTA_EXCEEDED at
 * a limit on stored data, REASON_SERVER_BUSY at a limit on requests, and else
 * REASON_SERVER_UNAVAILABLE. */
json_t *refusal_json(uint8_t reason, const char *message);

/* Answers with that object. A bulk deletion adds how far it has come. */
void request_refuse(struct request *q, uint8_t reason, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* The same, after job_may_submit() has returned false. */
void request_refuse_change(struct request *q);
#define REFUSAL_BUSY_TEXT                                                      \
    "too many changes are waiting for a quorum; retry later"

/* A new error object for a request with FRESHNESS_STALE. */
json_t *refusal_stale_json(void);

#endif
