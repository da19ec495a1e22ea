/* Operations on the waiting jobs of a group, for operators and for side lanes
 * (broker/state/model/side_lanes.h). None of them assigns a job: call
 * groups_settle() afterwards. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_WAITING_H
#define BROKER_STATE_GROUND_GROUPS_WAITING_H

#include "broker/state/ground/groups/groups.h"

/* The entry with this job id or message id, whether it waits or a member holds
 * it. NULL if it is not in memory. A message id costs a scan of the head. */
struct group_entry *groups_find_job(const struct groups *gs,
                                    const struct group *g, uint64_t id);
/* Does the entry wait for a retry? An unconfirmed QoS 2 delivery does not. */
bool groups_is_in_backoff(const struct group_entry *e);
/* Was the entry refused, and is no serving member left to take it? */
bool groups_is_unwanted(const struct group_entry *e);
/* The number of jobs in a back-off, including those in side lanes. */
uint64_t group_backoff_count(const struct group *g);

/* Ends the back-off of an entry that is in one. */
void groups_retry(struct groups *gs, struct group_entry *e);
/* The same for the whole head: `max` entries now, and the rest in the slices of
 * groups_expire(). Returns how many entries were in a back-off. */
uint64_t groups_retry_all(struct groups *gs, struct group *g, size_t max);
/* Drops a waiting entry as GROUP_DROP_DRAINED. */
void groups_delete(struct groups *gs, struct group_entry *e);

/* ---- side lanes */

/* The first position in g->deferred whose entry stays in its back-off beyond
 * this time. */
struct ordered_pos groups_deferred_after(const struct group *g, uint64_t ms);
/* Appends a waiting entry's history: attempts, back-off, earlier consumers. */
void groups_history_encode(const struct groups *gs, const struct group_entry *e,
                           struct buf *out);
/* Removes a waiting entry that has moved to a side lane. */
void groups_shelve(struct groups *gs, struct group_entry *e);
/* Stores the number of the next attempt in a sink's waiting entry. Returns
 * false, and ends the entry, if it has expired or reached max_age_s. */
bool groups_note_attempt(struct groups *gs, struct group_entry *e,
                         uint16_t attempt);
/* Adds it to the head again, under the same id. NULL if the history is
 * malformed or the id is in use. */
struct group_entry *groups_unshelve(struct groups *gs, struct group *g,
                                    uint64_t id, const struct body *body,
                                    struct bytes history);

/* The key of a message in an ordered group. */
uint64_t groups_message_key(const struct group *g, const struct message *msg,
                            uint32_t publisher);
/* The jobs of one key that are in memory. */
struct key_load {
    uint64_t key;
    uint64_t count, bytes; /* the waiting ones, and their message_size() */
    uint64_t inflight;
    struct group_entry *last; /* the newest waiting one; NULL: none */
};
/* These two need an ordered group. All zeros for a key without jobs. */
struct key_load groups_key_load(const struct group *g, uint64_t key);
/* Visits the keys in no order: start with *cursor = 0. False at the end. */
bool groups_key_load_next(const struct group *g, size_t *cursor,
                          struct key_load *out);

/* What the waiting jobs exceed max_messages and max_bytes by. */
struct group_excess {
    uint64_t count, bytes;
};
struct group_excess group_excess(const struct group *g);
/* The side lane that has older jobs than the head and all other side lanes, or
 * NULL. overflow=drop_oldest drops from there first. */
const struct lane *group_oldest_side(const struct group *g);

/* ---- private to this folder */

/* Continues groups_retry_all() for at most `max` entries; returns how many. */
size_t groups_retry_slice(struct groups *gs, struct group *g, size_t max);
/* The earlier of `ms` and the publishing time of the side lanes' oldest job; 0
 * stands for none. */
uint64_t group_oldest_with_sides(const struct group *g, uint64_t ms);
/* Ends an entry that has waited too long and is no longer in the queue: as a
 * dead letter if on_max_age says so, else as a drop. */
void groups_entry_age_out(struct groups *gs, struct group_entry *e,
                          enum group_drop why);

#endif
