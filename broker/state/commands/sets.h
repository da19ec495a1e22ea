/* The life of a job set: see broker/mqtt/job_set.h and ground/job_sets.h.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_SETS_H
#define BROKER_STATE_COMMANDS_SETS_H

#include "broker/state/ground/delayed.h"
#include "broker/state/model/events.h"

/* For a step with a set. Returns false if it is answered, and its message is
 * not to be published. A job's set is returned in *id. */
bool sets_begin_step(struct machine *m, const struct command_publish *p,
                     uint64_t *id, struct machine_result *result);
/* After its message was accepted. */
void sets_end_step(struct machine *m, const struct command_publish *p,
                   uint64_t id, const struct machine_result *result);

/* Cancels the set of this time-out, which stays to publish the follow-up.
 * False if it has no set. */
bool sets_cancel(struct machine *m, uint64_t id);
/* For EXPIRE: drops up to `max` waiting jobs of cancelled sets. */
void sets_sweep(struct machine *m, size_t max);
/* At the end of a command: makes the sets due whose last job has ended. */
void sets_review(struct machine *m);

/* Appends the properties of the follow-up. False if the time-out has no set. */
bool sets_describe(const struct machine *m, const struct delayed_view *v,
                   struct buf *properties);
/* The time-out is being removed. */
void sets_end(struct machine *m, uint64_t id);

/* False if the time-out has no set. */
bool machine_set_counts(const struct machine *m, uint64_t id,
                        struct job_set_counts *out);

#endif
