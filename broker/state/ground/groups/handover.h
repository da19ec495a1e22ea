/* An operator ends a group that has no members. It takes no more messages, and
 * disposes of its backlog in slices, like a group whose wait has ended. Jobs
 * can go to a successor, as fast as that has room. A new member or a
 * declaration revives the group with what is left. Needs QUEUE_LIFE_LEVEL.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_HANDOVER_H
#define BROKER_STATE_GROUND_GROUPS_HANDOVER_H

#include "broker/state/ground/groups/groups.h"

enum handover_refusal {
    HANDOVER_ALLOWED,
    HANDOVER_NO_GROUP,
    HANDOVER_OF_SINK_OR_STREAM, /* either group belongs to one */
    HANDOVER_HAS_MEMBERS,
    HANDOVER_DECLARED,
    HANDOVER_NO_SUCCESSOR,
    HANDOVER_SAME_GROUP,
    HANDOVER_READS_STREAM, /* either group of a move */
    HANDOVER_TRANSIENT_SUCCESSOR,
    HANDOVER_OTHER_TENANT,
    HANDOVER_AWAITS_JOBS, /* only from end_group_check() */
    HANDOVER_REFUSALS
};
/* Either group may be NULL. The second function includes the first. With
 * `undeclares`, the caller removes the declaration after handover_begin(). */
enum handover_refusal handover_check_end(const struct group *g,
                                         bool undeclares);
enum handover_refusal handover_check_move(const struct group *g,
                                          const struct group *successor,
                                          bool undeclares);
/* Have both one tenant, or has the group's latest worker created the other? */
bool handover_is_within_tenant(const struct group *g,
                               const struct group *successor);
/* Did both have workers for longer than a deploy takes? They may then belong to
 * two services, of which each must run every job. */
bool handover_has_worked_beside(const struct group *g,
                                const struct group *other);

enum handover_fate {
    HANDOVER_MOVES, /* it was accepted before the successor began */
    HANDOVER_COPY,  /* the successor has received it too, so it is dropped */
    HANDOVER_REST,  /* it does not suit the successor, or that is uncertain */
    HANDOVER_FATES
};
/* `id` is the number of the message's body. `successor` may be NULL.
 * `keeps_copies` is handover_has_worked_beside() at the start of the move. */
enum handover_fate handover_fate_of(const struct group *successor,
                                    bool keeps_copies, uint64_t id,
                                    const struct message_parts *message);
/* Is the entry's group in a handover, in which its fate is HANDOVER_COPY? */
bool handover_is_copy(const struct group_entry *e);
/* The groups that are in a handover, by id. */
const struct ordered *handover_groups(const struct groups *gs);

/* Needs HANDOVER_ALLOWED. Call groups_settle() afterwards. */
void handover_begin(struct group *g,
                    const struct group *successor /* or NULL */, bool discards);
/* The member has joined through the log. */
void handover_note_member(const struct group_member *m, struct holder_id login);
/* The group has lost a job that no worker has finished. */
void handover_note_gap(struct group *g);
/* The same, because it was too full to store a new message. */
void handover_note_missed(struct group *g);

/* ---- private to this folder */

/* The group has become durable, which cancels a handover. */
void handover_note_durable(struct group *g);
/* Does nothing unless a handover is active. */
void handover_cancel(struct group *g);
/* Must the next job wait, for room or for an older job's back-off to end? */
bool handover_waits(const struct group *g);
/* Disposes of a waiting entry, or makes handover_waits() true. */
void handover_entry(struct groups *gs, struct group_entry *e);

#endif
