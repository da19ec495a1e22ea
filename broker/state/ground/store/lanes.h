/* Lanes: first-in, first-out runs of messages in the state environment. A lane
 * costs memory for its counters only, whatever its length.
 *
 *   ROW_LANE        lane number              counters; key 0: the totals
 *                   from 1 << 32 on          the journal (lane_buffer.h)
 *   ROW_RECORD      number << 32 | position  one message, or its shelf id
 *   ROW_SHELF       shelf id                 a message that records share
 *   ROW_SHELF_REFS  shelf id                 how many records refer to it
 *
 * Apply never reads a lane. Appending is a blind write, and a command that
 * removes records carries everything that was read about them (lane_read.h).
 * Such a command is valid only in the epoch in which it was read. A new row
 * stays in memory until a checkpoint has it; which rows those are differs
 * between replicas and never changes a result.
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANES_H
#define BROKER_STATE_GROUND_STORE_LANES_H

#include "base/wheel.h"
#include "broker/mqtt/message.h"
#include "broker/state/ground/store/job_marks.h"
#include "broker/state/ground/store/lane_meter.h"
#include "broker/state/ground/store/lane_side.h"
#include "broker/state/ground/store/rows.h"

/* Messages in one lane. Positions are 32 bits wide and wrap. */
#define LANE_COUNT_MAX (UINT32_C(1) << 31)
/* A smaller message (bytes) is copied into every record instead of shared. */
#define LANE_SHARE_MIN 256u
/* The limits of a pinned tail: records, and bytes of one message. */
#define LANE_TAIL_COUNT_MAX 4096u
#define LANE_TAIL_SIZE_MAX  (64u << 10)
/* Pending requests of a named lane, and of a group's lane. */
#define LANE_REQUESTS_MAX 1024u
#define LANE_SEARCHES_MAX 16u

struct lanes;

enum lane_kind {
    LANE_ORPHAN,  /* its owner has ended; the records are being deleted */
    LANE_SESSION, /* the backlog of a persistent session */
    LANE_GROUP,   /* the backlog of a durable group */
    LANE_NAMED,   /* dead letters; it belongs to a name, not to an object */
    LANE_SIDE,    /* blocked jobs of a group; needs machine level 3 */
    LANE_STREAM,  /* a stream, which its group owns; needs machine level 3 */
    LANE_KINDS
};

/* An operator's request to replay or delete the records of some positions. On
 * a group's lane it is a search for one job, and `replay` means to retry it. */
struct lane_request {
    uint32_t from, span;
    bool replay;
    uint64_t id;     /* a search: the job or message id; 0 once it is found */
    uint64_t ticket; /* not replicated; see broker/state/model/tickets.h */
};

/* A lane's last records while they wait to be written; see lane_buffer.h. */
struct lane_buffer {
    struct list link; /* unless it is empty */
    uint8_t *values;
    size_t length;
    uint32_t count;
    uint32_t end;                /* the position after its last record */
    uint64_t journal_key;        /* of the page with its first record */
    uint64_t dirty_generation;   /* when the lane's rows last changed */
    uint64_t flushed_generation; /* when records last left the buffer */
};

struct lane {
    struct row row; /* key: the lane number */
    struct lanes *lanes;
    enum lane_kind kind;
    uint64_t owner;         /* id of the session or group */
    struct lane **slot;     /* the owner's pointer to this lane; may be NULL */
    struct buf name;        /* LANE_NAMED, or see routing/incoming_lanes.h */
    struct lane_side *side; /* LANE_SIDE */
    uint64_t topic_key;     /* LANE_SESSION: 0, or see model/held_topics.h */
    /* Records are at positions [front, back). A session's lane has no holes. */
    uint32_t front, back;
    uint32_t count;
    uint32_t timed;   /* records that have a time_ms */
    uint64_t bytes;   /* sum of message_size() */
    uint64_t crc_sum; /* lets the state hash cover the records */
    /* While a lane is pinned, every replica keeps the records from `pin` on in
     * memory, so that apply may use them. */
    bool pinned;
    uint32_t pin;
    struct list pinned_rows;
    struct lane_request *requests; /* the oldest first */
    uint32_t request_count;
    struct lane_meter meter;

    /* Not replicated: when the leader looks at this lane. */
    struct list work;
    struct wheel_item timer;
    bool timer_runs;
    bool trim_due;
    bool trimming; /* the last look found only records to trim */
    bool searched; /* the last look was for a request */
    bool cancels;  /* the last refill ended with a job of a cancelled set */

    struct lane_buffer buffer; /* not replicated */
};

/* One message in a lane. When decoded, the views point into the row's value. */
struct lane_record {
    uint64_t id;       /* of the message */
    uint64_t time_ms;  /* cluster time that trimming compares; 0: never */
    struct bytes note; /* what the lane's owner knows about this delivery */
    uint64_t shelf;    /* 0, or where `message` is; appending ignores it */
    struct message_parts message;
    struct job_marks marks;
};

/* What must be known about a record to remove it without reading it. */
struct lane_receipt {
    uint32_t position;
    uint32_t size;      /* message_size() */
    uint32_t length;    /* of the row's value */
    uint32_t tag_bytes; /* of that length; see lane_tag_bytes() */
    uint32_t crc;
    bool timed;
    uint64_t shelf; /* 0: none */
    struct job_marks marks;
};
/* The same for a shared message. */
struct shelf_receipt {
    uint64_t id;
    uint32_t refs;
    uint32_t length, tag_bytes, crc;
};

struct lanes_totals {
    uint64_t lanes;
    uint64_t queued;       /* records of sessions and groups */
    uint64_t disk_bytes;   /* estimate of what all rows take in the file */
    uint64_t tag_bytes;    /* the tags of steps, which that leaves out */
    uint64_t pinned_bytes; /* values in pinned tails */
    uint64_t memory_bytes; /* rows that wait for a checkpoint; not replicated */
};

struct lanes *lanes_create(struct rows *rs);
void lanes_destroy(struct lanes *ls);
/* `fn` is called when a record with marks is added or removed. */
typedef void lane_marks_fn(void *ctx, const struct lane *lane,
                           uint32_t position, struct job_marks marks,
                           bool is_added);
void lanes_on_marks(struct lanes *ls, lane_marks_fn *fn, void *ctx);

/* The cluster has reached machine level 2. Until then no row is written, and
 * none of the functions that change a lane may be called. */
void lanes_enable(struct lanes *ls, uint64_t now_ms);
/* Cluster time of that moment; 0 at level 1. */
uint64_t lanes_enabled_ms(const struct lanes *ls);
const struct lanes_totals *lanes_totals(const struct lanes *ls);
/* One lane can be the spare one. It uses only disk space that the others leave
 * free, so no bound counts it. This is not stored: its owner names it again
 * after a load. lanes_spare() returns NULL once it has ended. */
void lane_set_spare(struct lane *lane);
struct lane *lanes_spare(const struct lanes *ls);
/* No bound counts the tags of steps (broker/mqtt/step_tag.h). Instead, a
 * message is stored without its tag while all tags take so many bytes. */
void lanes_set_tag_limit(struct lanes *ls, uint64_t bytes);
/* What the message's tag adds to its row. */
uint32_t lane_tag_bytes(const struct message_parts *message);
/* lanes_totals.disk_bytes without the spare lane. */
uint64_t lanes_counted_bytes(const struct lanes *ls);
/* The epoch ends with every command that removes or prepends records. */
uint64_t lanes_epoch(const struct lanes *ls);
void lanes_next_epoch(struct lanes *ls);

/* These return NULL if there is no such lane. */
struct lane *lanes_get(const struct lanes *ls, uint32_t number);
struct lane *lanes_find(const struct lanes *ls, struct bytes name);
/* All lanes in no order: start with *cursor = 0. */
struct lane *lanes_next(const struct lanes *ls, size_t *cursor);
/* Named lanes in order of name. */
size_t lanes_named_count(const struct lanes *ls);
struct lane *lanes_named_at(const struct lanes *ls, size_t index);

/* A new, empty lane; a record must be added in the same command. *slot points
 * to it until it ends or is orphaned. */
struct lane *lanes_open(struct lanes *ls, enum lane_kind kind, uint64_t owner,
                        struct lane **slot);
struct lane *lanes_open_named(struct lanes *ls, struct bytes name);
/* Detaches the lane from its owner or name. */
void lane_orphan(struct lane *lane);

/* The lane must have fewer than LANE_COUNT_MAX positions in use. These wake it,
 * except for a session's record without a time: most such sessions are offline.
 */
void lane_append(struct lane *lane, const struct lane_record *record);
void lane_prepend(struct lane *lane, const struct lane_record *record);
/* Call at the end of each command: later records share nothing with these. */
void lanes_end_command(struct lanes *ls);

/* Removes a record at or after the front. The caller releases its shelf, and
 * calls lane_advance() when it has removed all that it wants to. */
void lane_remove(struct lane *lane, const struct lane_receipt *receipt);
/* Sets the references of a shared message; 0 deletes it. */
void lanes_set_shelf(struct lanes *ls, const struct shelf_receipt *shelf);
/* No record is left in [from, from + span). Moves the front if it is in that
 * range. Frees an empty lane and returns false then. */
bool lane_advance(struct lane *lane, uint32_t from, uint32_t span);

/* Under steady traffic a lane would never become empty, because new records
 * arrive while each refill is being committed. So a lane that is nearly
 * drained is pinned, and the refill that reaches the pin takes the rest from
 * memory. A lane unpins itself at the LANE_TAIL limits. */
void lane_pin(struct lane *lane);
void lane_unpin(struct lane *lane);
/* The value of a record at or after the pin. */
struct bytes lane_pinned_value(const struct lane *lane, uint32_t position);

/* False if LANE_REQUESTS_MAX are pending. */
bool lane_request_add(struct lane *lane, const struct lane_request *request);
/* The oldest request is done up to (not including) this position. */
void lane_request_advance(struct lane *lane, uint32_t position);
/* Ends the oldest request, wherever it is. */
void lane_request_end(struct lane *lane);
/* The job of this search was found. The request ends at the next look. */
void lane_request_spend(struct lane *lane, uint32_t index);

/* Appends the value of a row; the message only if record->shelf is 0. */
void lane_record_encode(struct buf *out, const struct lane_record *record);
/* False if the value is malformed. */
bool lane_record_decode(struct lane_record *out, struct bytes value);
bool lane_shelf_decode(struct message_parts *out, struct bytes value);
/* `record` is the decoded `value`, with its message. */
struct lane_receipt lane_receipt_of(uint32_t position, struct bytes value,
                                    const struct lane_record *record);
static inline uint64_t lane_key(const struct lane *lane, uint32_t position)
{
    return lane->row.key << 32 | position;
}
static inline bool lane_is_of_group(const struct lane *lane)
{
    return lane->kind == LANE_GROUP || lane->kind == LANE_SIDE;
}
static inline bool lane_is_queue(const struct lane *lane)
{
    return lane->kind == LANE_SESSION || lane_is_of_group(lane);
}
static inline bool lane_may_pin(const struct lane *lane)
{
    return lane_is_queue(lane) || lane->kind == LANE_STREAM;
}
static inline uint32_t lane_span(const struct lane *lane)
{
    return lane->back - lane->front;
}

/* The lane's part of lanes_totals.disk_bytes, if its messages are of about the
 * same size and none is shared. */
uint64_t lane_disk_bytes(const struct lane *lane);

/* ---- upkeep on each node; nothing here is replicated */

/* Puts the lane on the list of lanes that may need the leader. */
void lane_wake(struct lane *lane);
/* That list, of struct lane.work. Lanes whose timer is due join it. */
struct list *lanes_awake(struct lanes *ls, uint64_t now_ms);
/* Counts the calls of lanes_awake(), and so the leader's rounds. */
uint64_t lanes_round(const struct lanes *ls);
/* Sets trim_due and wakes the lane no later than this cluster time. */
void lane_trim_at(struct lane *lane, uint64_t due_ms);
/* Bytes of records that may wait in write buffers (lane_buffer.h), and how far
 * the buffers are beyond that until lanes_step() has caught up. */
void lanes_set_buffer_limit(struct lanes *ls, uint64_t bytes);
uint64_t lanes_buffer_excess(const struct lanes *ls);
/* The number of lanes of which the next checkpoint must rewrite a page. */
uint64_t lanes_dirty_count(const struct lanes *ls);
/* Flushes some write buffers, and frees some rows that a checkpoint has
 * written. True if more can be done now. */
bool lanes_step(struct lanes *ls);

/* ---- loading and hashing */

/* Loads one row of ROW_LANE, in order of key. Returns 0 or ERR_CORRUPT. */
int lanes_load(struct lanes *ls, uint64_t key, struct bytes value);
/* Then checks the write buffers and reads the pinned tails. Returns 0,
 * ERR_CORRUPT or an error of the view. */
int lanes_load_tails(struct lanes *ls, struct tables_view *view);
/* What all lanes take in a checkpoint: their pages, and their estimate
 * (lanes_totals.disk_bytes). Both are 0 if it has no lanes. */
struct lanes_footprint {
    uint64_t page_bytes, estimated_bytes;
};
struct lanes_footprint lanes_measure(struct tables_view *view);
/* Visits the replicated rows of ROW_LANE. */
void lanes_rows(const struct lanes *ls, rows_visit_fn *fn, void *ctx);

#endif
