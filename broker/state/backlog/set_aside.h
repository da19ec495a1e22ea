/* SET_ASIDE moves blocked jobs of one group or sink from its head to side lanes
 * (broker/state/model/side_lanes.h), so that later jobs get into memory.
 *
 * The leader chooses the jobs (set_aside_plan.c). Apply checks only that each
 * key keeps its order, and skips what no longer fits the state. So a change of
 * the choice needs no new feature level. The result's id is the number of jobs
 * that have moved. It needs level 4. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_SET_ASIDE_H
#define BROKER_STATE_BACKLOG_SET_ASIDE_H

#include "broker/state/model/events.h"

/* The limits of one command. One message may exceed the bytes. Sinks rely on
 * them being at least those of SINK_HOLD. */
#define SET_ASIDE_JOBS_MAX  1000U
#define SET_ASIDE_BYTES_MAX (4U << 20) /* of message_size() */

/* Stored by number. */
enum aside_lane {
    ASIDE_RETRY, /* the job goes to a retry lane */
    /* The job and all later ones of its key go to the key's lane, the newest
     * first. If it has none, one opens for the key, or for its bucket. */
    ASIDE_KEY,
    ASIDE_BUCKET,
    ASIDE_LANES
};

/* The command's body is a list of these. */
struct aside_item {
    uint64_t entry;
    enum aside_lane lane;
    /* Of a sink's failed message, whose back-off only the leader knows. */
    uint32_t delay_ms;
    uint16_t attempt; /* the next one; 0: it has not failed */
};
void aside_item_encode(struct buf *list, const struct aside_item *item);

/* ---- on the leader; nothing here changes replicated state */

/* Appends an item for each struct sink_retry of a list. */
void set_aside_list_retries(const struct machine *m, struct bytes retries,
                            bool with_followers, struct buf *items);
/* Appends a command for a crowded group. False if none of its jobs can move. */
bool set_aside_propose(const struct machine *m, const struct group *g,
                       uint64_t now_ms, struct buf *out);

#endif
