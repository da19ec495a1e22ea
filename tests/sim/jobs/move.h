/* A phase of a jobs run: a queue's jobs move to its successor while nodes
 * crash. The successor must end up with each accepted job once. */
#ifndef TESTS_SIM_JOBS_MOVE_H
#define TESTS_SIM_JOBS_MOVE_H

#include "broker/state/machine/machine.h"

struct jobs;

/* Call each of these, in this order, until it returns true. */
bool move_strand_jobs(struct jobs *j);
bool move_collect_copies(struct jobs *j);
bool move_until_full(struct jobs *j);
bool move_finish(struct jobs *j);
/* For each command of the log. True if it is a job of this phase. */
bool move_note(struct jobs *j, const struct command *c,
               const struct machine_result *result);

#endif
