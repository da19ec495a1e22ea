/* The time for which a group outlives its last member: linger_s, or else the
 * default of share_defaults.h. Any client can cause the latter, so such vacant
 * groups are bounded. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_LINGER_H
#define BROKER_STATE_GROUND_GROUPS_LINGER_H

#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/holdings.h"

/* Beyond either bound, one of the oldest vacant groups ends early. */
#define GROUP_VACANT_MAX        10000U
#define GROUP_VACANT_NAME_BYTES (16U << 20) /* their names and filters */

/* The member has been taken out of its group. May free other groups, but only
 * vacant ones. */
void groups_linger_leave(struct groups *gs, const struct group_member *m);
/* The group has a member again, or is deleted. */
void groups_linger_cancel(struct groups *gs, struct group *g);
/* The group has been loaded, or its policy has changed. */
void groups_linger_review(struct groups *gs, struct group *g);
/* The group has neither members nor messages. */
void groups_linger_drained(struct groups *gs, struct group *g);
/* Cluster time at which to call groups_linger_end(); UINT64_MAX: never. */
uint64_t groups_linger_due(const struct group *g);
/* The group takes no more messages. The caller serves it, which turns its
 * backlog into dead letters. */
void groups_linger_end(struct groups *gs, struct group *g);
/* Ends a vacant group before its time. May free it. */
void groups_linger_end_vacant(struct groups *gs, struct group *g);
/* Ends the least needed vacant group that reads a stream, if there is one, so
 * that it does not keep a new reader out. */
void groups_linger_evict_reader(struct groups *gs,
                                const struct holder *tenant /* NULL: any */);

#endif
