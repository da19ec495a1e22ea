/* Which users may join a group whose policy names a tenant with MQTT users. The
 * client's permissions can exempt it, so apply does not enforce this: the
 * proposer of a SUBSCRIBE does, and the worker for each job. Below
 * TENANT_QUEUES_LEVEL every user may.
 *
 * Users of other tenants that consume when the cluster reaches that level are
 * recorded as guests of the group, until it gets another tenant or their login
 * is purged. The upgrade's restart may have ended their sessions. So a group
 * that has ever had such a consumer also accepts new guests for
 * QUEUE_GUESTS_GRACE_MS. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_QUEUE_ACCESS_H
#define BROKER_STATE_MODEL_QUEUE_ACCESS_H

#include "broker/mqtt/topic.h"

#define QUEUE_GUESTS_GRACE_MS 600000U

struct group;
struct group_member;
struct machine;

/* Call when the level reaches TENANT_QUEUES_LEVEL. Linear in the groups. */
void queue_access_begin(struct machine *m);
/* The group need not exist. `user` is empty for an anonymous client. */
bool queue_access_admits(const struct machine *m, const struct topic_filter *t,
                         struct bytes user, uint64_t now_ms);
/* The same for a member. True if it has no session, like a sink's. */
bool queue_access_admits_member(const struct machine *m,
                                const struct group_member *member);
/* The user has joined through the log. */
void queue_access_note_member(struct machine *m, const struct group *g,
                              struct bytes user);
/* The user is no longer a guest of any group. */
void queue_access_forget(struct machine *m, struct bytes user);

#endif
