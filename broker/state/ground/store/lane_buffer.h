/* Write buffers of lanes. A checkpoint rewrites at least one page for each lane
 * that has changed, and holds all those pages in memory. So when many lanes
 * grow slowly, their newest records wait in a buffer, and are flushed to
 * ROW_RECORD several at a time, the oldest buffer first.
 *
 * A journal makes the buffers durable: rows of ROW_LANE from LANE_JOURNAL_KEY
 * on, of one page each. It has an entry for each buffered record and for each
 * flush, and loading replays it. Pages before the oldest buffer are deleted.
 *
 * Nothing here is replicated, and nothing changes the result of a command.
 * Private to the lane files. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_BUFFER_H
#define BROKER_STATE_GROUND_STORE_LANE_BUFFER_H

#include "broker/state/ground/store/lanes.h"

#define LANE_JOURNAL_KEY (UINT64_C(1) << 32)

struct lane_buffers {
    struct list oldest; /* of struct lane.buffer.link */
    uint64_t bytes;     /* memory of all buffers */
    uint64_t limit;     /* beyond it, the oldest are flushed */
    /* The journal has the keys [first_key, next_key). */
    uint64_t first_key, next_key;
    struct list pages; /* its last pages, until a checkpoint has them */
    /* The number of lanes whose rows have changed in that generation. */
    uint64_t generation, dirty_lanes;
    uint64_t flushed; /* records, since the last step */
};

void lane_buffers_init(struct lane_buffers *b);
/* Frees the journal's pages. A buffer is freed with its lane. */
void lane_buffers_close(struct lane_buffers *b);

/* Takes a copy of the record that has just become the lane's last. False if it
 * is better written to ROW_RECORD at once. */
bool lane_buffer_add(struct lane *lane, struct bytes value);
/* Moves the lane's buffered records to the row cache, and counts the page that
 * the checkpoint will rewrite. Call it before any change to the lane's rows. */
void lane_buffer_flush(struct lane *lane);
/* Flushes some buffers if they exceed the limit and the next checkpoint has
 * room, and shortens the journal. True if more can be done now. */
bool lane_buffers_step(struct lanes *ls);

void lane_journal_encode(const struct row *row, struct buf *out);
/* Replays one page, in order of key and after all lanes. Returns 0 or
 * ERR_CORRUPT. */
int lane_journal_load(struct lanes *ls, uint64_t key, struct bytes value);
/* After the last page: false if the buffer does not fit its lane. */
bool lane_buffer_is_consistent(const struct lane *lane);

#endif
