/* Collects the jobs that end in this command and may owe an answer: on their
 * result topic, or to a call of POST /request. Every path on which a job ends
 * must report it here. routing/answers.h publishes the answers at the end of
 * the command. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_JOB_ENDS_H
#define BROKER_STATE_MODEL_JOB_ENDS_H

#include "broker/state/model/machine_internal.h"

/* The job has ended without a result. `g` is NULL if it has reached no group.
 * `reason` is a public name in static storage; `error` may be empty. */
void job_ends_note_failure(struct machine *m, const struct group *g,
                           struct message *job, const char *reason,
                           struct bytes error);
/* The same for a job that is not a message of its own yet. */
void job_ends_note_stored_failure(struct machine *m, const struct group *g,
                                  const struct message_parts *job,
                                  const char *reason, struct bytes error);
/* A consumer has acknowledged the job. */
void job_ends_note_success(struct machine *m, const struct group *g,
                           struct message *job);
/* This command's step completes a job with `result`, which must stay valid
 * until the command ends. It is the job's answer if it goes to the job's result
 * topic, or if it is a further job that takes that topic over. */
void job_ends_note_result(struct machine *m,
                          const struct message_parts *result);

#endif
