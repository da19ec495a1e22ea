/* The side lanes of one group (broker/state/model/side_lanes.h), indexed so
 * that no job has to visit them all. The index is derived from the lanes' rows.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_SIDE_H
#define BROKER_STATE_GROUND_STORE_LANE_SIDE_H

#include "base/bytes.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "broker/state/ground/store/ordered.h"

/* A lane stores this many bytes of its key's text. */
#define LANE_LABEL_MAX 128U
/* About the memory of one side lane, with its label and its indexes. */
#define LANE_SIDE_BYTES 640U

struct lane;
struct lanes;

/* Job ids from `min` to `max`; none if `max` is 0. */
struct lane_ids {
    uint64_t min, max;
};

struct lane_sums {
    uint64_t count, bytes, span; /* as in struct lane */
    uint64_t backoffs;           /* jobs that came with a back-off */
};

/* It exists while its group has a side lane. */
struct lane_sides {
    struct lane_sides **slot; /* the group's pointer to it */
    struct ordered all;       /* by number */
    struct list in_order;     /* the same, of struct lane_side.link */
    struct ordered retries;   /* the lanes without a key, by number */
    struct ordered by_age;    /* all lanes, by after_id and number */
    struct u64map by_key;
    struct lane_sums sums;
    /* Not replicated: what is left for the leader's round to drop, and where.
     */
    struct {
        uint64_t round, next_lane, count, bytes;
    } overflow;
};

/* Key lanes that wait for the same consumers, in order of arrival. Only the
 * first is woken. Nothing here is replicated. */
struct lane_queue {
    struct list lanes; /* struct lane_side.queue_link */
    size_t length;
    /* What lanes have returned to the head for those consumers. */
    uint64_t keys, jobs, bytes;
    /* What the leader's round adds to that. Valid only while it is planned. */
    uint64_t round, planned_jobs, planned_bytes;
    const struct lane *last_planned;
};

struct lane_side {
    struct lane *lane;
    struct lane_sides *sides; /* NULL until it is linked */
    struct list link;
    bool has_key;      /* else it is a retry lane */
    bool is_exact;     /* from level 4 on: `key` is a hash, not a bucket */
    uint32_t backoffs; /* from level 4 on, of a key lane: see lane_sums */
    uint64_t key;
    char *label; /* the start of an exact key's text; may be NULL */
    /* The newest job that it last left in the head, or else its first job. */
    uint64_t after_id;
    uint64_t last_due_ms; /* the latest due time of any of its jobs */
    uint64_t released_ms; /* an operator has ended the back-offs up to this */
    uint64_t oldest_ms;   /* about when its first job was published */
    /* Of the jobs that a consumer may have had: `older` covers the positions
     * before `older_end`, and `newer` the rest. See lanes_side_may_hold(). */
    struct lane_ids older, newer;
    uint32_t older_end;
    struct list ranged; /* in the list of lanes with such ids, or in none */
    struct lane_sums counted; /* its part of lane_sides.sums */

    /* Not replicated: what the leader knows. */
    uint64_t front_due_ms;    /* its first job is not due before this */
    bool draining;            /* the last read found only jobs that were due */
    uint64_t streak;          /* jobs that have left since one last came back */
    struct lane_queue *queue; /* NULL: it is in none */
    struct list queue_link;
};

/* A new, empty lane for this key, or a retry lane if `key` is NULL. A record
 * must be added in the same command. */
struct lane *lanes_open_side(struct lanes *ls, uint64_t owner,
                             struct lane_sides **slot, const uint64_t *key);
/* Indexes a side lane that was loaded. False if its key has one already. */
bool lane_side_link(struct lane *lane, struct lane_sides **slot);
/* Call before changing a replicated member of lane->side, which it returns. */
struct lane_side *lane_side_change(struct lane *lane);
/* Only this may change `after_id`. */
void lane_side_set_after(struct lane *lane, uint64_t id);

/* ---- finding lanes; `sides` may be NULL, and NULL means that there is none */

struct lane *lane_sides_find(const struct lane_sides *sides, uint64_t key);
/* The lane with the lowest number above this one. */
struct lane *lane_sides_after(const struct lane_sides *sides, uint64_t number);
/* The same, after a side lane, in constant time; start with NULL. */
struct lane *lane_sides_next(const struct lane_sides *sides,
                             const struct lane *lane);
struct lane *lane_sides_retry(const struct lane_sides *sides, size_t index);
/* The lane after this one in `by_age`; start with NULL. */
struct lane *lane_sides_by_age(const struct lane_sides *sides,
                               const struct lane *lane);
static inline struct lane_sums lane_sides_sums(const struct lane_sides *sides)
{
    return sides != NULL ? sides->sums : (struct lane_sums){0};
}

/* ---- waking lanes; `sides` may be NULL */

void lane_sides_wake_all(const struct lane_sides *sides);
/* Those with this after_id. */
void lane_sides_wake_after(const struct lane_sides *sides, uint64_t id);

void lane_queue_init(struct lane_queue *queue);
/* Moves the lane to the end of a queue, unless it is in that one already. With
 * NULL it only leaves its queue. */
void lane_queue_set(struct lane *lane, struct lane_queue *queue);
/* The lane after this one; start with NULL. NULL at the end. */
struct lane *lane_queue_next(const struct lane_queue *queue,
                             const struct lane *lane);
void lane_queue_wake_first(const struct lane_queue *queue);
/* Wakes all its lanes, and empties it. */
void lane_queue_flush(struct lane_queue *queue);

/* ---- jobs that a consumer may have had, and that have no stub (lane_stubs.h)
 */

/* Call when such a job is prepended or appended. */
void lane_side_note_job(struct lane *lane, uint64_t id, bool prepended);
/* False if no side lane holds such a job with this id. True is a guess from
 * ranges of ids. Linear in lanes_ranged_count(). */
bool lanes_side_may_hold(const struct lanes *ls, uint64_t id);
size_t lanes_ranged_count(const struct lanes *ls);
size_t lanes_side_count(const struct lanes *ls);

#endif
