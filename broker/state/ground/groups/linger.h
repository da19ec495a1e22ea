/* The time for which a group outlives its last member: linger_s, or else the
 * default of share_defaults.h. Any client can cause the latter, so such vacant
 * groups are bounded.
 *
 * A group that is not lasting ends after an hour. A lasting one passes these
 * stages, from QUEUE_LIFE_LEVEL on:
 *
 *   10 minutes  if it was full, it still refuses publishers, unless it has
 *               missed jobs since it was last empty
 *   1 hour      it stores like an offline session
 *   1 week      it is dormant: it stores only while the disk has ample room,
 *               or while it is small
 *
 * The week counts only while jobs wait. After it, the queue is a leftover.
 * Below NO_AGE_LIMIT_LEVEL it ends instead, and remains as a transient group,
 * which stores only time-outs and results of steps.
 *
 * If it never had a member at QoS 1 or 2, its wait is over after the hour, and
 * it ends then if it is empty. A paused group does not end, and its wait starts
 * anew when it is resumed.
 *
 * From KEPT_END_LEVEL on, a new policy never shortens the wait of a group that
 * has jobs. It applies once a member has joined, or the jobs are gone.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_LINGER_H
#define BROKER_STATE_GROUND_GROUPS_LINGER_H

#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/holdings.h"

/* Beyond either bound, one of the oldest vacant groups ends early. */
#define GROUP_VACANT_MAX        10000U
#define GROUP_VACANT_NAME_BYTES (16U << 20) /* their names and filters */

#define GROUP_FULL_GRACE_MS 600000U

/* A leftover is a vacant group whose consumers may never return: any that is
 * not lasting, and a lasting one whose wait is over. It stores messages, but
 * refuses no publisher, is not the receiver that a message requires, and is the
 * first to give way. There are none below SHARED_QUEUES_LEVEL. */
bool group_is_leftover(const struct group *g);
/* The leftover stops storing ordinary messages until a member joins. It keeps
 * its backlog, and still gets time-outs and the results of steps. */
void groups_linger_shed(struct groups *gs, struct group *g);
/* Is it a lasting queue with the default wait, and without members? */
bool group_is_unattended(const struct group *g);
/* Is it an undeclared queue with the default wait that has had a member at
 * QoS 1 or 2, and has no connected member now? */
bool group_awaits_worker(const struct group *g);
/* Is it a queue whose members have all subscribed at QoS 0? */
bool group_had_only_observers(const struct group *g);
/* Does it miss the messages beyond max_messages and max_bytes that its policy
 * would refuse? group_keeps_refusing() takes precedence. */
bool group_skips_at_limits(const struct group *g);
/* Has its week ended, so that it becomes transient once it is empty? */
bool group_is_expiring(const struct group *g);
/* These two tell the stage at a cluster time. */
bool group_keeps_refusing(const struct group *g, uint64_t now_ms);
bool group_is_dormant(const struct group *g, uint64_t now_ms);

/* The cluster is about to reach QUEUE_LIFE_LEVEL. */
void groups_linger_upgrade(struct groups *gs);
/* The member has joined, or has new options. */
void groups_linger_join(struct groups *gs, const struct group_member *m);
/* A member has gone offline, and its jobs have returned. */
void groups_linger_disconnect(struct groups *gs, const struct group_member *m);
/* The group's pause is about to end. */
void groups_linger_resume(struct groups *gs, struct group *g);
/* The member has been taken out of its group. May free other groups, but only
 * vacant ones. */
void groups_linger_leave(struct groups *gs, const struct group_member *m);
/* A job is about to be added to the group. */
void groups_linger_note_job(struct group *g);
/* The group's policy no longer declares it. A queue with jobs starts its wait;
 * an empty one is left to be deleted. May free other groups, but only vacant
 * ones. */
void groups_linger_undeclare(struct groups *gs, struct group *g);
/* The group is deleted. */
void groups_linger_cancel(struct groups *gs, struct group *g);
/* The group has been loaded, or its policy has changed. */
void groups_linger_review(struct groups *gs, struct group *g);
/* Call these two before and after a change of policy. The first returns the
 * cluster time until which the group's jobs can count on it, or 0. */
uint64_t groups_linger_promised_ms(const struct group *g);
void groups_linger_keep_promise(struct groups *gs, struct group *g,
                                uint64_t promised_ms);
/* The group has neither members nor messages. Returns whether it stays. */
bool groups_linger_drained(struct groups *gs, struct group *g);
/* Cluster time at which to call groups_linger_expire(); UINT64_MAX: never. */
uint64_t groups_linger_due(const struct group *g);
/* The same for operators: 0 if the group will not end, because it has no such
 * time, waits for a job, or keeps the backlog of a persistent session. */
uint64_t groups_linger_end_ms(const struct group *g);
/* Unless it waits for a job, the group takes no more messages. The caller
 * serves it, which turns its backlog into dead letters. */
void groups_linger_expire(struct groups *gs, struct group *g);
/* Ends a vacant group before its time. May free it. */
void groups_linger_end_vacant(struct groups *gs, struct group *g);
/* Ends the least needed vacant group that reads a stream, if there is one, so
 * that it does not keep a new reader out. */
void groups_linger_evict_reader(struct groups *gs,
                                const struct holder *tenant /* NULL: any */);

#endif
