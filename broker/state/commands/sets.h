/* The life of a job set: see broker/mqtt/job_set.h and ground/job_sets.h.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_SETS_H
#define BROKER_STATE_COMMANDS_SETS_H

#include "broker/state/ground/delayed.h"
#include "broker/state/history/history_record.h"
#include "broker/state/model/events.h"
#include "broker/state/timeouts/timeout_names.h"

/* For a step with a set. Returns false if it is answered, and its message is
 * not to be published. A job's set is returned in *id. */
bool sets_begin_step(struct machine *m, const struct command_publish *p,
                     uint64_t *id, struct machine_result *result);
/* After its message was accepted. */
void sets_end_step(struct machine *m, const struct command_publish *p,
                   uint64_t id, const struct machine_result *result);

/* Cancels the set of this time-out, which stays to publish the follow-up.
 * `record` says who has asked for that. False if it has no set. */
bool sets_cancel(struct machine *m, const struct delayed_view *v,
                 struct history_record record);
/* For EXPIRE: drops up to `max` waiting jobs of cancelled sets. */
void sets_sweep(struct machine *m, size_t max);
/* At the end of a command: makes the sets due whose last job has ended. */
void sets_review(struct machine *m);

/* Appends the properties of the follow-up. False if the time-out has no set. */
bool sets_describe(const struct machine *m, const struct delayed_view *v,
                   struct buf *properties);
/* Appends the same as a sentence for the history, if the time-out has a set. */
void sets_summarize(const struct machine *m, uint64_t id, struct buf *text);
/* timeout_ending_finish(), which also ends a set, and remembers its counts. */
void sets_finish_ending(struct machine *m, const struct timeout_ending *ending,
                        enum timeout_state state,
                        const struct command_publish *by);
/* Ends the set of a time-out that is lost. */
void sets_end(struct machine *m, uint64_t id);

/* False if the time-out has no set. */
bool machine_set_counts(const struct machine *m, uint64_t id,
                        struct job_set_counts *out);

#endif
