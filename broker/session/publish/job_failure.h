/* A consumer's PUBLISH to $job/retry/JOB-ID or $job/fail/JOB-ID. It concerns
 * only deliveries that this connection has not acknowledged, and reaches no
 * subscriber, so it needs no permission. The delivery ends at once, and the
 * request is acknowledged after its commit.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_JOB_FAILURE_H
#define BROKER_SESSION_PUBLISH_JOB_FAILURE_H

#include "broker/session/publish/publishing.h"

/* Returns TAKEN, or a negated reason code that ends the connection. */
int job_failure_handle(struct publishing *w);
/* If this refused PUBLISH names a held job as failed, the job's acknowledgement
 * will return it instead of completing it. */
void job_failure_note_refusal(const struct publishing *w,
                              enum step_refusal refusal);

#endif
