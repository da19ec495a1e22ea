/* Groups that clients have left behind, which an operator may delete.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_LEFTOVER_H
#define BROKER_STATE_GROUND_GROUPS_LEFTOVER_H

#include "broker/state/ground/groups/groups.h"

/* From feature level 4 on, DRAIN with this `max` is ignored unless the group is
 * a leftover. It drops up to DRAIN_LEFTOVER_JOBS from memory and all from the
 * disk, and deletes the group once it is empty. */
#define DRAIN_LEFTOVER      (UINT32_MAX - 1)
#define DRAIN_LEFTOVER_JOBS 256U

/* It has no member, and no policy keeps it. */
static inline bool group_is_leftover(const struct group *g)
{
    return g->member_count == 0 && !g->policy.declared &&
           (g->left_ms == 0 || group_is_vacant(g));
}

#endif
