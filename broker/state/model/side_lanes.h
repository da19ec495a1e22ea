/* Side lanes: jobs that cannot be assigned now move from a group's head to
 * further lanes on disk, so that the jobs after them get into memory.
 *
 *   main lane -- REFILL --> head -- SET_ASIDE --> retry lanes -- REFILL -->
 * head
 *       '--- jobs of a key that has a lane ----> key lanes   -- REFILL --> head
 *
 * A retry lane holds jobs of an unordered group that are in a back-off, in
 * order of their due times. A job joins the lane whose last due time is closest
 * before its own, which takes at most one lane for each length of back-off.
 *
 * A key lane holds jobs of one key, or of one bucket of keys. The key's older
 * jobs are in memory, and any that are newer still are in the main lane. All
 * later jobs of the key go to its lane until that is empty. A key's own lane
 * takes precedence, so none opens while its bucket has one.
 *
 * A job keeps its id and its history. A sink's message gets a new id when it
 * returns, because the leader reads a sink's head in order of id. Side lanes
 * need machine level 3. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SIDE_LANES_H
#define BROKER_STATE_MODEL_SIDE_LANES_H

#include "broker/state/ground/groups/origin.h"
#include "broker/state/model/events.h"

struct body;
struct lane;

/* Of one group. One policy has at most so many lengths of back-off. */
#define SIDE_RETRY_LANES_MAX 32u
/* Below level 4: the key lanes of one group, and of one sink. */
#define SIDE_KEY_LANES_MAX  16u
#define SIDE_SINK_LANES_MAX 256u
/* A retry returns to the head this long before it is due. */
#define SIDE_LOOKAHEAD_MS 100u

/* What a record of a group's lane says about its job. */
struct lane_job {
    struct group_origin origin;
    uint64_t id;          /* 0 in the main lane: it has none yet */
    uint64_t due_ms;      /* the end of its back-off; 0: none */
    struct bytes history; /* see groups_history_encode(); may be empty */
};
/* For the main lane and for side lanes. False if the note is malformed. */
bool lane_job_decode(struct lane_job *out, const struct lane *lane,
                     struct bytes note);

/* ---- private to broker/state */

/* These two return NULL unless the key or its bucket has a lane. */
struct lane *side_lane_of_key(const struct group *g, uint64_t key);
struct lane *side_lane_of_message(const struct group *g,
                                  const struct message *msg,
                                  const struct group_origin *origin);
/* The number of the group's key lanes, or of its retry lanes. */
unsigned side_lane_count(const struct group *g, bool has_key);
/* Is a job of this side lane with this due time free to go at that time? */
bool side_lane_is_due(const struct lane *lane, uint64_t due_ms,
                      uint64_t now_ms);

/* Appends a job that has not been in the head to its key's lane. */
void side_lane_append(struct machine *m, struct lane *lane,
                      const struct body *body, const struct lane_job *job);
/* Finds the retry lane for a job with this due time. *out is NULL if it needs a
 * new one. False if it needs one too many. */
bool side_lane_for_retry(const struct group *g, uint64_t due_ms,
                         struct lane **out);
/* Moves an entry in a back-off to the end of that lane. */
void side_lane_shelve_retry(struct machine *m, struct group_entry *e,
                            struct lane *lane);
struct key_move {
    uint64_t key;
    uint64_t previous; /* the key's waiting entry before this one; 0: none */
    uint64_t due_ms;   /* the end of its back-off; 0: none */
    bool exact;        /* a new lane is the key's own, not its bucket's */
};
/* Moves the newest waiting entry of a key to the front of the key's lane. */
void side_lane_shelve_key(struct machine *m, struct group_entry *e,
                          const struct key_move *move);
/* Moves a sink's entry to a retry lane. Without a lane that fits, it goes to
 * the one in which it is least late. */
void side_lane_hold_retry(struct machine *m, struct group_entry *e,
                          uint64_t due_ms);
/* Call first for a job that leaves this side lane. True if it ends here,
 * because a consumer has acknowledged it meanwhile. */
bool side_lane_drop_finished(struct machine *m, const struct lane *lane,
                             const struct body *body,
                             const struct lane_job *job);
/* Adds a job of this side lane to the head, and assigns nothing. `early` ends
 * its back-off. A job whose id or history is unusable starts anew. */
void side_lane_restore(struct machine *m, struct lane *lane, struct body *body,
                       const struct lane_job *job, bool early);

/* ---- all lanes of a group; see broker/state/ground/store/lane_sweeps.h */

/* Ends the back-off of all jobs in the group's side lanes. Returns their
 * number. */
uint64_t side_lanes_release(struct group *g);
/* Whether COMMAND_JOBS_RETRY_ALL has slices left in the side lanes or the head
 * of the group with this subscription. False if there is no such group. */
bool side_lanes_release_is_pending(const struct machine *m, struct bytes name);
/* Drops the group's side lanes, and counts nothing. */
void side_lanes_discard(struct group *g);
/* Whether side_lanes_sweep(), which is part of REFILL, has a slice to do. */
bool side_lanes_can_sweep(const struct machine *m);
void side_lanes_sweep(struct machine *m);

#endif
