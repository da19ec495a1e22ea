/* The policy `latest_only`. A topic has at most one job in its queue, the
 * *queued* job, so two of its jobs neither overlap nor overtake each other.
 * One *newer* job can wait in the topic's row, in memory. It goes on when the
 * queued job:
 *
 *   waits in the head         at once, in that job's place
 *   waits in a lane           in that job's place, when REFILL returns it
 *   is held by a member       when it ends or comes back
 *   waits after an attempt    at once, at the end of the queue
 *
 * So a topic keeps its turn however often it changes. The exception is a large
 * job for which there is no memory: it goes to the end of the queue. A topic's
 * row also outlasts its last job, and its group, while a replay could bring
 * back an older job.
 *
 * A job of a set is as old as that set, so a producer that resumes after a
 * crash replaces no newer job. Therefore a row is also *kept* while an older
 * set lacks jobs. If too many are, the oldest such set becomes too old, and its
 * further jobs are refused.
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_LATEST_ONLY_H
#define BROKER_STATE_MODEL_LATEST_ONLY_H

#include "broker/state/ground/groups/groups.h"

struct lane_job;
struct machine;

/* The leader gives a sink its entries by id, so they must not change. */
static inline bool latest_only_applies(const struct group *g)
{
    return g->policy.latest_only && g->durable && !g->policy.sink &&
           !g->stream.reads;
}

/* For each job that such a group gets. True if the caller is to queue it, with
 * the mark that `origin` then has. Otherwise it has been dealt with. */
bool latest_only_admit(struct machine *m, struct group *g, struct body *body,
                       struct group_origin *origin);
/* Would latest_only_admit() drop a replay of the dead letter with this id?
 * `g` may be NULL. */
bool latest_only_outdates_letter(const struct machine *m, const struct group *g,
                                 struct bytes topic, uint64_t letter);
/* `job` is leaving a lane. If a newer job takes its place, this changes `job`,
 * and returns a reference to the newer body; otherwise NULL. */
struct body *latest_only_exchange(struct machine *m, struct group *g,
                                  const struct body *body,
                                  struct lane_job *job);
/* For a purge: drops the newer jobs that wait for one that a member holds. */
void latest_only_purge(struct machine *m, const struct group *g);
/* Has a newer job replaced the one with this mark? */
bool latest_only_is_replaced(const struct machine *m, uint64_t mark);

/* Visits one row for each call, in no order: start with *cursor = 0. *body is
 * its newer job if that is of this group, or else NULL. False at the end. Rows
 * that change between calls may be missed. */
bool latest_only_next_newer(const struct machine *m, const struct group *g,
                            size_t *cursor, const struct body **body);

/* These do nothing if the mark has no row. */
void latest_only_note_entry(struct machine *m, struct group_entry *e,
                            enum group_place to);
void latest_only_note_record(struct machine *m, uint64_t mark,
                             const struct lane *lane, uint32_t position,
                             bool is_added);
/* After its dead letter is stored. */
void latest_only_note_letter(struct machine *m, const struct group_entry *e);

/* At the end of a command: moves the newer jobs that can go on. */
void latest_only_review(struct machine *m);

/* For EXPIRE: removes up to `max` kept rows that no job set needs. */
bool latest_only_needs_sweep(const struct machine *m);
void latest_only_sweep(struct machine *m, size_t max);

/* After the groups and the job sets. Returns 0 or ERR_CORRUPT. */
int latest_only_load(struct machine *m, uint64_t id, struct bytes value);
/* For a salvage that has lost the message of this row's newer job. */
void latest_only_forget_newer(struct machine *m, uint64_t mark);

#endif
