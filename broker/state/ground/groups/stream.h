/* What a group has if it is a stream's, or a reader of one; see
 * broker/state/model/streams.h. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_STREAM_H
#define BROKER_STATE_GROUND_GROUPS_STREAM_H

#include "base/list.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/state/ground/store/ordered.h"

struct group;
struct groups;
struct lane;
struct stream_marks;

/* How the true number relates to a count. For a sum, combine them with `|`. */
enum count_bound {
    BOUND_EXACT = 0,
    BOUND_AT_LEAST = 1,
    BOUND_AT_MOST = 2,
    BOUND_UNKNOWN = BOUND_AT_LEAST | BOUND_AT_MOST,
};

/* Part of the group's row. */
struct group_position {
    /* The number of the next message that a stream stores, or a reader takes.
     */
    uint64_t next;
    /* A stream's last `ts`. A reader leaves out the messages before its own. */
    uint64_t ts;
    /* These are a reader's. `serial` changes with each seek, and is never 0. */
    uint64_t serial;
    uint64_t skipped;    /* messages that retention has taken from it */
    uint64_t unreported; /* of those; its next message will tell */
    bool seeking;        /* the leader has yet to find `ts` */
    bool no_local;       /* it leaves out its session's messages; level 4 */
    uint8_t skipped_bound, unreported_bound; /* enum count_bound; level 4 */
    /* Messages for it that the stream could not store, and the offsets that the
     * first and the last one would have had. Level 4. */
    uint64_t missed, first_missed_ts, last_missed_ts;
};

struct group_stream {
    struct group_position at;
    struct stream_marks *marks; /* a stream's; in its row from level 4 on */

    /* Derived from the rows. */
    struct lane *lane;      /* a stream's; NULL while it is empty */
    struct ordered readers; /* a stream's, by id */
    bool reads;             /* it is a reader, so these two are set */
    struct stream_filter filter;
    struct group *source; /* NULL while its stream does not exist */

    /* Not replicated: the leader's read for a reader, and its search. */
    uint64_t planned_serial;
    uint64_t search_serial, search_low, search_high;
};

/* Makes the group a reader. False if its filter names no stream. */
bool groups_reader_begin(struct groups *gs, struct group *g);
/* Connects a reader to a stream's group, or with NULL to none. */
void groups_reader_connect(struct group *g, struct group *source);
/* All readers, by id. */
const struct ordered *groups_readers(const struct groups *gs);
/* The position of the first group in such a set that has at least this id. */
struct ordered_pos groups_reader_seek(const struct ordered *set, uint64_t id);

/* ---- private to this folder */

/* Call before the group is freed. */
void groups_stream_end(struct groups *gs, struct group *g);
bool groups_position_is_set(const struct group_position *at);
void groups_position_encode(struct buf *out, const struct group_position *at);
void groups_position_decode(struct reader *r, struct group_position *out);

#endif
