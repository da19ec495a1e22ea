/* The oldest job goes first. So in a group without a back-off or a limit of
 * attempts, jobs that keep failing would occupy all members for ever. From
 * level 4 on, they yield to the jobs that they hold up.
 *
 * From LOSS_YIELD_LEVEL on, so do jobs that keep being lost with a connection.
 * All jobs on that connection use an attempt, and if they all yielded, they
 * would return and be lost together again. So only the likeliest cause gets a
 * strike, and its lead is counted in strikes.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_YIELD_H
#define BROKER_STATE_GROUND_GROUPS_YIELD_H

#include "broker/state/ground/groups/groups.h"

/* The delay of a job that has just failed, and is neither assigned nor waiting.
 * Below a minute; 0: it is retried at once. */
uint64_t groups_yield_ms(const struct group_entry *e);

/* The id of one of the jobs that the member was sent; 0 if there is none. */
uint64_t groups_job_to_strike(const struct group_member *m);
/* Call once the jobs of a lost connection have been taken back, with the id
 * from before that. Does nothing unless that job waits or is in a back-off. A
 * back-off gets longer only if another job would return at the same time. */
void groups_strike(const struct group_member *m, uint64_t id);
/* Call before a member goes offline or leaves. */
void groups_yield_note_end(const struct group_member *m);
/* A member has come online, and has not been served yet. If it is the only one,
 * the delays have passed unused, so jobs with strikes yield again. They do so
 * only if such a job has ended the last connection. Otherwise a consumer that
 * always leaves before the delay is over would never get them. */
void groups_yield_again(struct group *g);

#endif
