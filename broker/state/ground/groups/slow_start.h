/* A job is finished as soon as it is sent at QoS 0. A client that reads one
 * message and exits would so destroy a whole window of them. Therefore a member
 * at QoS 0 that finds a backlog gets one job, and the others after a pause.
 * Private to this folder. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_SLOW_START_H
#define BROKER_STATE_GROUND_GROUPS_SLOW_START_H

#include "broker/state/ground/groups/groups.h"

#define SLOW_START_PAUSE_MS 250U
/* group_member.slow_start_ms until the first job; then the end of the pause. */
#define SLOW_START_WAITING UINT64_MAX

/* The member has joined, come online, gone offline or changed its QoS. The
 * caller has touched its row, and reviews it afterwards. */
void slow_start_reset(struct groups *gs, struct group_member *m);
/* The member is about to be given a job. */
void slow_start_note_job(struct groups *gs, struct group_member *m);
/* Ends the pause, and serves the group. */
void slow_start_end(struct groups *gs, struct group_member *m);

/* Cluster time at which the pause ends; UINT64_MAX outside of a pause. */
static inline uint64_t slow_start_due(const struct group_member *m)
{
    return m->slow_start_ms != 0 ? m->slow_start_ms : UINT64_MAX;
}
static inline bool slow_start_is_pausing(const struct group_member *m)
{
    return slow_start_due(m) != UINT64_MAX;
}

#endif
