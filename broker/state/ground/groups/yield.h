/* The oldest job goes first. So in a group without a back-off or a limit of
 * attempts, jobs that keep failing would occupy all members for ever. From
 * level 4 on, they yield to the jobs that they hold up.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_YIELD_H
#define BROKER_STATE_GROUND_GROUPS_YIELD_H

#include "broker/state/ground/groups/groups.h"

/* The delay of a job that has just failed, and is neither assigned nor waiting.
 * Below a minute; 0: it is retried at once. */
uint64_t groups_yield_ms(const struct group_entry *e);

#endif
