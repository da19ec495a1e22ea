/* The job options of a SUBSCRIBE. Private to broker/session. Owner: the worker.
 */
#ifndef BROKER_SESSION_CONTROL_JOB_TERMS_H
#define BROKER_SESSION_CONTROL_JOB_TERMS_H

#include "broker/mqtt/share_job.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/session_state.h"

struct job_terms {
    struct job_options options;
    const char *error; /* a reason string; NULL: the options are valid */
};

struct job_terms job_terms_read(const struct session *s,
                                struct bytes properties);
/* Why this filter cannot have the options, or NULL. */
const char *job_terms_refusal(const struct session *s,
                              const struct job_terms *terms,
                              const struct topic_filter *parsed, uint8_t qos);

#endif
