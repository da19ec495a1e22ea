/* Groups that clients have left behind, which an operator may delete.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_UNCLAIMED_H
#define BROKER_STATE_GROUND_GROUPS_UNCLAIMED_H

#include "broker/state/ground/groups/groups.h"

/* It has no member, and no policy keeps it. */
static inline bool group_is_unclaimed(const struct group *g)
{
    return g->member_count == 0 && !g->policy.declared &&
           (g->left_ms == 0 || group_is_vacant(g));
}

#endif
