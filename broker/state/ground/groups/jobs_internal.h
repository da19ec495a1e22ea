/* What the files named in jobs.h offer to the rest of this folder. Owner: the
 * machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_JOBS_INTERNAL_H
#define BROKER_STATE_GROUND_GROUPS_JOBS_INTERNAL_H

#include "broker/state/ground/groups/jobs.h"
#include "broker/state/ground/groups/life_cycle.h"

/* Why an entry comes back from its member. */
enum group_cause {
    GROUP_CAUSE_UNSENT,  /* as if it was never assigned */
    GROUP_CAUSE_FAILED,  /* rejected or timed out: it uses an attempt */
    GROUP_CAUSE_EXCUSED, /* it may have been sent, but uses no attempt */
    GROUP_CAUSE_LOST,    /* with its connection; see group_member.end */
};

/* ---- pace.c */
/* May the member be assigned another entry, provided that it serves? */
bool groups_member_window_is_open(const struct group_member *m);
/* May it be assigned a job of a burst, even beyond its allowance? */
bool groups_member_takes_burst(const struct group_member *m);
/* Updates `is_free` and `recallable`, after `has_room`. */
void groups_pace_review(struct group_member *m);
/* Numbers an assignment, or the claim of an offer. job_move() must follow. */
void groups_number(struct groups *gs, struct job_place *place);
/* Forgets what the member's connection has reported. Its row is touched. */
void groups_pace_reset(struct group_member *m);
/* Asks the member's worker for its reservations, if it may have any. */
void groups_recall(struct groups *gs, struct group_member *m);
/* The group's policy has changed: notifies the workers, and recalls all
 * reservations if the group is paused. */
void groups_announce_policy(struct groups *gs, struct group *g);
/* Nothing more can be assigned. If a member is free, this recalls a stalled
 * one. Returns a parked entry that waits again and should go to *to, or NULL.
 */
struct group_entry *groups_rebalance(struct groups *gs, struct group *g,
                                     struct group_member **to);
/* Does nothing unless the member has been assigned or offered a job. */
void groups_notify(struct groups *gs, const struct group_member *m,
                   enum group_notice notice);

/* ---- overtaken.c */
/* Call when the member's jobs or `recallable` have changed. */
void groups_overtaken_review(const struct group_member *m);
/* The entry is about to end, because it was finished. */
void groups_recall_overtaken(struct groups *gs, const struct group_entry *e);

/* ---- suspects.c */
static inline bool groups_is_suspect(const struct group_entry *e)
{
    return e->losses == GROUP_SUSPECT;
}
/* Call before an acknowledged job ends. */
void groups_suspects_clear(struct groups *gs, const struct group_entry *e);
/* Is the entry a suspect, and does the member's session hold as many as it may?
 */
bool groups_suspect_bars(const struct group_entry *e,
                         const struct group_member *m);
/* The entry has entered group.waiting, or is about to leave it. */
void groups_suspects_wait(struct group_entry *e);
void groups_suspects_unwait(struct group_entry *e);
void groups_suspects_give(struct group_entry *e);
void groups_suspects_ungive(struct group_entry *e);
/* The position in group.waiting of the first entry that is not a suspect. */
struct ordered_pos groups_suspects_skip(struct group *g);
/* Call when the member's connection has ended, before groups_pace_reset(). True
 * if its client lost the connection with a job that it had resumed, in a group
 * with max_deliveries. More grace would repeat a poison job without end. */
bool groups_member_may_be_crashing(const struct group_member *m);
/* The effect on an entry when its consumer's connection is lost. */
struct group_loss {
    uint8_t losses;   /* its new count; 0: unchanged */
    bool is_refunded; /* it uses no attempt, and has no back-off */
    bool is_spared;   /* even if it has no attempt left */
};
struct group_loss groups_loss_of(const struct group_entry *e,
                                 enum group_end end);

/* ---- refusals.c */
/* Only refusals of this generation count. It is 0 below level 3. */
uint32_t groups_refusal_generation(const struct group *g);
/* Has the entry a refusal that has not lapsed? */
bool groups_is_refused(const struct group_entry *e);
/* Records a refusal. The entry's row is touched. */
void groups_refusal_note(struct groups *gs, struct group_entry *e,
                         uint64_t session);
void groups_refusals_lapse(struct groups *gs, struct group *g);

/* ---- leaving.c */
/* When the member has to leave; GROUP_NEVER if it need not. */
uint64_t groups_leave_deadline(const struct group_member *m);
/* Ends the state of leaving, if the member is in it. Its row is touched. */
void groups_leaving_end(struct groups *gs, struct group_member *m);
/* The caller has touched the member's row. */
void groups_leaving_begin(struct groups *gs, struct group_member *m);
/* groups.c: takes it out of its session's list, and files it under this id. */
void groups_member_set_session(struct groups *gs, struct group_member *m,
                               uint64_t session);

/* ---- returns.c */
/* As groups_entry_take_back(), with an explicit cause. */
void groups_entry_return(struct groups *gs, struct group_entry *e, bool gone,
                         enum group_cause cause);

#endif
