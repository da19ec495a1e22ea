/* What the machine's other files need of backlogs. Private to broker/state. */
#ifndef BROKER_STATE_MODEL_BACKLOG_PRIVATE_H
#define BROKER_STATE_MODEL_BACKLOG_PRIVATE_H

#include "broker/state/model/backlog.h"
#include "broker/state/model/machine_internal.h"

/* A number of waiting messages and their message_size(). A head is full when
 * it has reached either. */
struct head_size {
    uint64_t count, bytes;
};

/* Call when m->limits has changed, and once for a new machine. */
void backlog_review_limits(struct machine *m);

/* A consumer or a sink takes its jobs. */
static inline bool group_is_consumed(const struct group *g)
{
    return groups_is_served(g) && !groups_gate_is_paused(g);
}

/* A fair group sorts its whole backlog by key, to find the keys that wait. */
static inline bool group_is_fair(const struct group *g)
{
    return g->policy.fair && g->keys != NULL;
}

/* May a new message go straight to this head? `served`: a client reads it. */
bool backlog_head_has_room(const struct machine *m, struct head_size head,
                           bool served);

void backlog_append_session(struct machine *m, struct session *s,
                            const struct queue_new *n);
/* The session may have waiting messages that SHELVE can move. */
void backlog_note_idle(struct machine *m, struct session *s);
/* False if the session's max_queued_messages was only the old default. */
bool backlog_count_limit_applies(const struct machine *m,
                                 const struct session *s);

enum backlog_outcome {
    BACKLOG_QUEUED,   /* or dropped as the group's policy demands */
    BACKLOG_MISSED,   /* at a built-in bound: only this group misses it */
    BACKLOG_REJECTED, /* by overflow=reject */
};
enum backlog_admission {
    BACKLOG_NEW,      /* its publisher can still be refused */
    BACKLOG_ADMITTED, /* it has passed the check for overflow=reject */
    BACKLOG_ACCEPTED, /* it was acknowledged earlier */
    BACKLOG_PROMISED, /* admission_has_room() was true for it */
};
enum backlog_outcome backlog_enqueue_group(struct machine *m, struct group *g,
                                           struct body *body,
                                           const struct group_origin *origin,
                                           enum backlog_admission admission);
/* The same for a job that the group has already received. */
enum backlog_outcome backlog_place_job(struct machine *m, struct group *g,
                                       struct body *body,
                                       const struct group_origin *origin,
                                       enum backlog_admission admission);

/* Appends a record for a message that has not been in a head. */
void backlog_append(struct machine *m, struct lane *lane,
                    const struct lane_record *record);

/* This source's share of the heads' memory bound, in bytes. */
uint64_t backlog_fanouts_max(const struct machine *m,
                             enum fanout_source source);
bool backlog_fanouts_are_full(const struct machine *m,
                              enum fanout_source source);
/* Would its dead letters add to fan-outs that are full? It then refuses
 * publishers, and keeps all other messages on disk. */
bool backlog_holds_group(const struct machine *m, const struct group *g);
/* May this persistent session resume with a will, although the fan-outs of
 * wills are full? On a full disk they end only after consumers have freed
 * space, so a consumer may use another eighth of the memory bound. */
bool backlog_reserves_will(const struct machine *m, const struct session *s);

/* The size up to which REFILL fills a head. */
struct head_size backlog_refill_size(const struct machine *m);
struct head_size backlog_group_refill_size(const struct machine *m,
                                           const struct group *g);
/* A member could take a job, but all jobs in the head are blocked: their keys
 * are busy, or they wait for a retry. Others may be in the lane. */
bool backlog_group_is_starved(const struct machine *m, const struct group *g);
/* That size for a group that is not starved, and for one that is. */
struct head_size backlog_group_base_size(const struct machine *m,
                                         const struct group *g);
struct head_size backlog_group_lookahead_size(const struct machine *m,
                                              const struct group *g);
/* Are there jobs beyond its head? */
bool backlog_group_has_more(const struct group *g);
/* The next three are for the leader, and apply must not depend on them. The
 * head without the jobs of groups_note_refilled(), which have their own bound.
 */
struct head_size backlog_group_own_head(const struct group *g);
/* Do blocked jobs take more than half of the head? In a fair group, every job
 * is blocked until its key's turn. */
bool backlog_group_is_crowded(const struct machine *m, const struct group *g);
/* Its head has twice the largest size, so even its side lanes must wait. */
bool backlog_group_is_overfull(const struct machine *m, const struct group *g);
/* What the head of a queue holds, measured against that size. */
struct head_size backlog_session_head(const struct machine *m,
                                      const struct session *s);
struct head_size backlog_group_head(const struct machine *m,
                                    const struct group *g);
bool backlog_wants_shelving(const struct machine *m);

/* Convert between queue entries and lane records. The record and `note` live
 * until the next call; the decoder returns false for a malformed note. For a
 * group's notes, see lane_job_decode(). */
struct lane_record backlog_session_record(struct machine *m,
                                          const struct queue_new *n);
bool backlog_session_note(struct machine *m, struct bytes note,
                          struct queue_new *out);
/* With the node in a group record's note: group_origin.due_ms follows. */
#define BACKLOG_NOTE_HAS_DUE 0x80u
struct lane_record backlog_group_record(struct machine *m,
                                        const struct body *body,
                                        const struct group_origin *origin);
struct lane *backlog_session_lane(struct machine *m, struct session *s);
struct lane *backlog_group_lane(struct machine *m, struct group *g);

#endif
