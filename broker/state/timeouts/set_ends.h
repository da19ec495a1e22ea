/* The final counts of job sets. They are a second entry among the ended names,
 * and so have the same owners, limit and lifetime as the end of the set's name.
 *
 * Needs JOB_SETS_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_SET_ENDS_H
#define BROKER_STATE_TIMEOUTS_SET_ENDS_H

#include "broker/mqtt/job_set.h"
#include "broker/state/timeouts/timeout_names.h"

/* Only for apply. */
void set_ends_put(struct machine *m, const struct timeout_name *name,
                  const struct job_set_counts *counts);
/* Of the last set with this name. False if none is remembered. They are
 * nearly always in the same row as the name's end. `now_ms` is cluster time. */
bool set_ends_get(const struct machine *m, const struct timeout_name *name,
                  uint64_t now_ms, struct job_set_counts *out);

#endif
