/* The offsets of the messages that retention has deleted from a stream. They
 * tell a reader that starts at an old offset how many it has missed.
 *
 * The last STREAM_MARKS_EXACT messages all have a mark. Older marks are thinned
 * out, so that a count is too low by at most one part in
 * STREAM_MARKS_PRECISION. Pure. */
#ifndef BROKER_STATE_GROUND_GROUPS_STREAM_MARKS_H
#define BROKER_STATE_GROUND_GROUPS_STREAM_MARKS_H

#include "base/bytes.h"

#define STREAM_MARKS_EXACT     1000U
#define STREAM_MARKS_PRECISION 20U
#define STREAM_MARKS_MAX       3072U

struct stream_mark {
    uint64_t number, ts; /* of a message */
};

/* NULL is empty and valid. Free it with mem_free(). */
struct stream_marks;

/* A list has each mark as its difference from the one before. `last` is zero at
 * the start of a list. */
void stream_mark_encode(struct buf *list, struct stream_mark *last,
                        struct stream_mark mark);
/* Adds those marks of a list that are newer than all so far. Returns false if
 * the list is malformed. Accepts any input. */
bool stream_marks_add(struct stream_marks **marks, struct bytes list);
/* Appends their list as a blob. */
void stream_marks_encode(struct buf *out, const struct stream_marks *marks);
/* How many messages with a number below `end` had at least this `ts`. */
uint64_t stream_marks_count(const struct stream_marks *marks, uint64_t ts,
                            uint64_t end);
/* False if that count may be too low. */
bool stream_marks_are_exact(const struct stream_marks *marks, uint64_t ts);
/* The `ts` of the newest mark with a number below `end`; 0: there is none. */
uint64_t stream_marks_last_ts(const struct stream_marks *marks, uint64_t end);

#endif
