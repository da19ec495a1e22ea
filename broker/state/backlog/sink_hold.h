/* SINK_HOLD moves the messages that a sink cannot write now to side lanes
 * (broker/state/model/side_lanes.h), so that later ones get into the head. Only
 * the leader knows which they are. The command has two lists:
 *
 *   retries   Failed messages of an unordered sink. Each goes to a retry lane,
 *             and returns with the number of its next attempt as `deliveries`.
 *   blockers  Ids (uvarints) of failed messages of one ordered sink. Each stays
 *             in the head. The later messages with its key go to a key lane,
 *             and return when it is finished. A command moves the newest of
 *             them, so the leader repeats it until none is left.
 *
 * It needs machine level 3, and SET_ASIDE replaces it at level 4. Owner: the
 * machine's thread. */
#ifndef BROKER_STATE_BACKLOG_SINK_HOLD_H
#define BROKER_STATE_BACKLOG_SINK_HOLD_H

#include "broker/state/model/sinks.h"

/* The limits of one command. One message may exceed the bytes. */
#define SINK_HOLD_ENTRIES_MAX 1000U
#define SINK_HOLD_BYTES_MAX   (4U << 20) /* of message_size() */

struct sink_retry {
    uint64_t entry;
    uint32_t delay_ms;
    uint16_t attempt; /* the next one; at least 1 */
};
void sink_retry_encode(struct buf *list, const struct sink_retry *retry);
/* Errors fail the reader. */
struct sink_retry sink_retry_decode(struct reader *list);

/* ---- on the leader; nothing here changes replicated state */

/* What a sink does with the messages that it cannot write now. */
struct sink_hold_limit {
    bool may_move;      /* false: the disk is full */
    bool has_key_lanes; /* they wait until their blockers leave the head */
    /* So many stay in memory, with so many bytes of message_size(). */
    uint32_t count, bytes;
};
struct sink_hold_limit sink_hold_limit(const struct machine *m,
                                       const struct group *g);
/* Tells REFILL how much of the head those messages take. */
void sink_hold_note(struct group *g, uint64_t count, uint64_t bytes);

#endif
