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
/* The same as GROUP_DROP_CANCELLED or GROUP_DROP_REPLACED. */
void groups_discard(struct groups *gs, struct group_entry *e,
                    enum group_drop why);

/* ---- side lanes */

/* The first position in g->deferred whose entry stays in its back-off beyond
 * this time. */
struct ordered_pos groups_deferred_after(const struct group *g, uint64_t ms);
/* Appends a waiting entry's history: attempts, back-off, earlier consumers. */
void groups_history_encode(const struct groups *gs, const struct group_entry *e,
                           struct buf *out);
/* The sessions that may have had the entry. Returns their number, which is at
 * most 16. */
uint32_t groups_late_sessions(const struct group_entry *e,
                              const uint64_t **sessions);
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

/* A key lane has returned this waiting entry. It counts towards the lane's
 * queue until it is assigned or blocked. Nothing of this is replicated. */
void groups_note_refilled(struct group_entry *e);
/* The queue of the member, or of all members, that a key lane's jobs would go
 * to. NULL while its key is at max_inflight_per_key. The lane is woken when the
 * answer changes. */
struct lane_queue *groups_refill_queue(struct group *g,
                                       const struct lane *lane);

/* ---- keys */

/* The key of a message: an exact hash, or below level 4 its bucket. */
uint64_t groups_message_key(const struct group *g, const struct message *msg,
                            uint32_t publisher);
/* Its text. Empty with hash_clientid, for which only a hash is stored. */
struct bytes groups_key_text(const struct group *g, const struct message *msg);
/* The bucket of a key; see broker/mqtt/share_key.h. */
uint64_t groups_bucket(const struct group *g, uint64_t key);
/* The serving member that a hash strategy prefers for a bucket, or NULL. */
struct group_member *groups_home(struct group *g, uint64_t bucket);
/* The group has keys, and none of them is free for any member to take. */
bool groups_keys_are_blocked(const struct group *g);
/* These two need a waiting entry with a `key`. The key's waiting entry before
 * it, or NULL. */
struct group_entry *groups_key_previous(const struct group_entry *e);
/* May it go to its key's lane, once the later ones have? */
bool groups_key_may_move(const struct group_entry *e);
/* The jobs of one key that are in memory. */
struct key_load {
    uint64_t key;
    uint64_t count, bytes; /* the waiting ones, and their message_size() */
    uint64_t inflight;
    uint64_t supplied; /* see groups_note_refilled(); not replicated */
    bool is_at_limit;  /* of max_inflight_per_key */
    const struct group_member *member; /* that they wait for; NULL: any */
    struct group_entry *first, *last;  /* of the waiting ones; NULL: none */
};
/* These three need a group with `keys`. */
size_t groups_key_count(const struct group *g);
/* All zeros for a key without jobs. */
struct key_load groups_key_load(const struct group *g, uint64_t key);
/* Visits the keys in no order: start with *cursor = 0. False at the end. */
bool groups_key_load_next(const struct group *g, size_t *cursor,
                          struct key_load *out);

/* What the waiting jobs exceed max_messages and max_bytes by. */
struct group_excess {
    uint64_t count, bytes;
};
struct group_excess group_excess(const struct group *g);
/* The waiting entry that would be dropped first; NULL if there is none. */
struct group_entry *groups_oldest(const struct group *g);
/* The side lane that has older jobs than the head and all other side lanes, or
 * NULL. overflow=drop_oldest drops from there first. */
const struct lane *group_oldest_side(const struct group *g);

/* ---- private to this folder */

/* These two count the entries of groups_note_refilled(). */
void groups_supply_add(struct group *g, struct lane_queue *queue, uint64_t jobs,
                       uint64_t bytes);
void groups_supply_remove(struct group *g, struct lane_queue *queue,
                          uint64_t jobs, uint64_t bytes);
/* An entry with `refilled` or `awaited` has stopped waiting. */
void groups_lanes_unwait(struct group_entry *e);
/* Continues groups_retry_all() for at most `max` entries; returns how many. */
size_t groups_retry_slice(struct groups *gs, struct group *g, size_t max);
/* The earlier of `ms` and the publishing time of the side lanes' oldest job; 0
 * stands for none. */
uint64_t group_oldest_with_sides(const struct group *g, uint64_t ms);
/* Ends an entry that has waited too long: as a dead letter if on_max_age says
 * so, else as a drop. */
void groups_entry_age_out(struct groups *gs, struct group_entry *e,
                          enum group_drop why);

#endif
