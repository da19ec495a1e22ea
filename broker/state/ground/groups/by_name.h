/* All groups in order of name and filter, so that a walk can pause while groups
 * come and go. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_BY_NAME_H
#define BROKER_STATE_GROUND_GROUPS_BY_NAME_H

#include "broker/state/ground/groups/groups.h"

/* Visits the groups from this name and filter on, until `fn` returns false. It
 * must not add or remove a group. */
void groups_list_from(const struct groups *gs, struct bytes name,
                      struct bytes filter,
                      bool (*fn)(void *ctx, struct group *g), void *ctx);

/* How many groups come before this one. */
size_t groups_rank(const struct groups *gs, const struct group *g);
/* NULL if there are no more groups than `rank`. */
struct group *groups_at_rank(const struct groups *gs, size_t rank);

/* For groups.c, when a group begins and ends. */
void groups_sorted_add(struct groups *gs, struct group *g);
void groups_sorted_remove(struct groups *gs, const struct group *g);

#endif
