/* The broker's own answers to jobs that have ended (model/job_ends.h).
 *
 * On the job's result topic, it retains a failure, or `null` if the job was
 * acknowledged without a result. Neither replaces a result. A group that may
 * only be watching the jobs of another queue does not answer.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_ANSWERS_H
#define BROKER_STATE_ROUTING_ANSWERS_H

#include "broker/state/model/machine_internal.h"

/* A job with these properties was accepted: removes its result topic's value.
 */
void answers_remove_old(struct machine *m, struct bytes properties);
/* Such a job was replayed: removes that value only if it is a failure. */
void answers_remove_failure(struct machine *m, struct bytes properties);
/* Publishes the answer, and releases what `end` owns. This can end more jobs.
 */
void answers_publish(struct machine *m, struct machine_job_end end);

#endif
