/* Tells job sets and `latest_only` what happens to the jobs that have their
 * marks (ground/store/job_marks.h). Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_MARKS_H
#define BROKER_STATE_MODEL_MARKS_H

#include "broker/state/ground/groups/groups.h"

struct machine;

/* For struct groups_events and lanes_on_marks(). `ctx` is the machine. */
void marks_on_move(void *ctx, struct group_entry *e, enum group_place from,
                   enum group_place to);
bool marks_is_obsolete(void *ctx, const struct group_entry *e,
                       enum group_drop *why);
void marks_on_record(void *ctx, const struct lane *lane, uint32_t position,
                     struct job_marks marks, bool is_added);
/* For a salvage, before it reports all records again. */
void marks_forget_records(struct machine *m);

/* Counts and records the end of a job that is not an entry. */
void marks_drop_job(struct machine *m, struct group *g, const struct body *body,
                    struct job_marks marks, enum group_drop why);

#endif
