/* Job delivery from feature level 3 on. The groups decide who holds a job. Only
 * the member's worker thread knows whether it was sent, so the worker owns the
 * window and the clock, and these functions apply what it reports (see
 * command_report.h).
 *
 *   pace.c      windows, numbered assignments, recalls and returns
 *   overtaken.c recalls of reservations that later jobs have passed
 *   suspects.c  lost connections, and jobs that may crash their consumer
 *   refusals.c  refusals that lapse
 *   leaving.c   members that have unsubscribed and still hold jobs
 *
 * Unless it says so, no function assigns a job. The caller ends a series of
 * reports with groups_member_resume(), so that a job which one report returns
 * does not overtake a job which the next one returns.
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_JOBS_H
#define BROKER_STATE_GROUND_GROUPS_JOBS_H

#include "broker/mqtt/share_job.h"
#include "broker/state/ground/groups/groups.h"

/* `sticky`, and below level 4 a hash strategy, lets a member hold at least this
 * many jobs, or its Receive Maximum if that is lower. */
#define GROUP_AFFINITY_JOBS 20U
/* A member holds at most this many jobs that its node's failure would turn into
 * dead letters, unless `prefetch` is set. See also limits_qos2() in pace.c. */
#define GROUP_FRAGILE_JOBS 20U
/* A group's refusals lapse this long after the first one, or after the last one
 * that renews a lapsed refusal. */
#define GROUP_REFUSAL_MS 60000U
/* Without ack_timeout_s, a member keeps its jobs this long after UNSUBSCRIBE.
 */
#define GROUP_LEAVE_MS 300000U

/* ---- what the worker is told */

/* The member's epoch and its group's policy, for a notice. */
struct share_job groups_job_terms(const struct group_member *m);
/* The same for an assigned entry. All zero if the groups time it themselves. */
struct share_job groups_job_of(const struct group_entry *e);
/* The `assign` event could not hand the entry to the member's connection: the
 * session's queue is behind, or the node is down. The entry is parked. Below
 * level 3, it counts as handed over at QoS 0, and uses no attempt. */
void groups_note_unreached(struct groups *gs, struct group_entry *e);
/* The entry is being handed to the connection. */
void groups_unpark(struct group_entry *e);

/* ---- what it reports */

/* Ignored unless its serial number is above the last one's. */
void groups_pace(struct groups *gs, struct group_member *m,
                 const struct group_pace *pace);
/* Takes back the assignments above `sent` without using an attempt. Returns the
 * number above which nothing was sent by this connection or an earlier one. */
uint64_t groups_return_unsent(struct groups *gs, struct group_member *m,
                              uint64_t sent);
/* Begins the member's next epoch. False if `epoch` is not its present one. */
bool groups_end_epoch(struct groups *gs, struct group_member *m,
                      uint32_t epoch);
/* Takes back an assigned entry, and in an ordered group the member's later ones
 * of the same key. The member is held. */
void groups_time_out(struct groups *gs, struct group_entry *e, bool excused);
/* The same for SHARE_DEFAULT_ACK_TIMEOUT_S, which uses no attempt. MQTT 5.0
 * forbids sending a message again on its connection [MQTT-4.4.0-1], so with
 * `is_mqtt5` the member counts as having refused the entry. Such an `overdue`
 * entry waits even if all members have refused it. When the refusal has lapsed,
 * the member's worker renews it, unless the client has reconnected. */
void groups_default_time_out(struct groups *gs, struct group_entry *e,
                             bool is_mqtt5);
/* The member's access rules have changed: its refusals lapse. */
void groups_rights_changed(struct groups *gs, struct group_member *m);
/* Assigns what can be assigned in the member's group. Frees a leaving member
 * that holds nothing, and then its group if that has nothing left. */
void groups_member_resume(struct groups *gs, struct group_member *m);

/* ---- connections and subscriptions */

/* Call before the members of a session go offline. `memberships` links their
 * session_link. `excused`: the client is not to blame. */
void groups_connection_ends(struct groups *gs, struct list *memberships,
                            bool excused);
/* The member gets nothing new. It leaves now if it holds nothing, as
 * groups_leave(), and else once it has finished its jobs. */
void groups_unsubscribe(struct groups *gs, struct group_member *m);
/* Restarts GROUP_LEAVE_MS if the member is leaving. */
void groups_extend_leaving(struct groups *gs, struct group_member *m);

/* The new, waiting entry was sent to `session` at `qos` while its group was in
 * memory. It is assigned to `m` without a number and without another delivery.
 * If `m` is NULL, that consumer has left, and the entry is retried or becomes
 * a dead letter. Call groups_settle() afterwards. */
void groups_adopt_sent(struct groups *gs, struct group_entry *e,
                       struct group_member *m, uint64_t session, uint8_t qos);

#endif
