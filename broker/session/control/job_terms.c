#include "broker/session/control/job_terms.h"

#include "broker/mqtt/job_request.h"
#include "broker/session/session.h"
#include "broker/state/ground/digest.h"

struct job_terms job_terms_read(const struct session *s,
                                struct bytes properties)
{
    struct job_terms terms = {0};
    struct bytes token = {0};
    terms.error = job_options_parse(&terms.options, properties);
    if (terms.error == NULL) {
        terms.error = job_token_parse(&token, properties);
    }
    if (token.len > 0) {
        const struct delayed_owner user = {.name = session_username(s)};
        terms.options.claim = digest_of(user, (struct bytes){0}, token).high;
    }
    return terms;
}

const char *job_terms_refusal(const struct session *s,
                              const struct job_terms *terms,
                              const struct topic_filter *parsed, uint8_t qos)
{
    if (terms->error != NULL || !job_options_are_set(terms->options)) {
        return terms->error;
    }
    if (terms->options.claim != 0 && (qos != 1 || s->durable)) {
        return "job-token requires QoS 1 and a session expiry of 0";
    }
    return parsed->group.len > 0 && qos > 0
               ? NULL
               : "job-properties and job-concurrency require a $queue or "
                 "$share subscription at QoS 1 or 2";
}
