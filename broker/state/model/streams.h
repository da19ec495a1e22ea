/* Streams in the state machine. A stream is a setting, STREAM_SETTING + name,
 * which declares the group `$share/$stream.NAME/FILTER`. That group has no
 * entries: its messages are appended to a lane, which only retention shortens.
 *
 *   publish --> stream's lane -- REFILL (copies) --> head of a reader
 *      '------- the reader has caught up, and has room ---^
 *
 * A reader is a durable group whose filter is `$stream/NAME[/FILTER]`. A plain
 * subscription gets a private group, `$share/$reader.SESSION/...`.
 *
 *   streams.c                 definitions, retention, and reading the state
 *   stream_readers.c          appending, and the positions of readers
 *   commands/streams.c        SETTING, SUBSCRIBE and SEEK
 *   backlog/stream_copy.c    what the leader reads for readers that are behind
 *
 * All of this needs machine level STREAM_LEVEL. Views last until the next
 * apply. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_STREAMS_H
#define BROKER_STATE_MODEL_STREAMS_H

#include "broker/mqtt/stream_filter.h"
#include "broker/state/ground/groups/origin.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/events.h"

#define STREAM_SETTING       "stream/"
#define STREAM_READER_PREFIX "$reader."
#define STREAM_RESERVED_PREFIX                                                 \
    "avocet." /* of the names of built-in streams                              \
               */

#define STREAMS_MAX                64U   /* without the built-in one */
#define STREAM_READERS_MAX         1000U /* of all streams together */
#define STREAM_SESSION_READERS_MAX 32U   /* that one session subscribes to */
#define STREAM_FILTER_MAX          1024U /* bytes */

#define STREAM_RETENTION_DEFAULT_MS (UINT64_C(7) * 86400 * 1000)
#define STREAM_RETENTION_MIN_MS     UINT64_C(1000)
#define STREAM_RETENTION_MAX_MS     (UINT64_C(3660) * 86400 * 1000)
#define STREAM_BYTES_DEFAULT        (UINT64_C(1) << 30)
#define STREAM_BYTES_MIN            UINT64_C(1024)
#define STREAM_BYTES_MAX            (UINT64_C(1) << 40)

/* ---- definitions */

/* The hidden stream of quota/history_budget.h. No client can write its name.
 * The `origin` of each message is its number in the history. */
#define STREAM_HISTORY_RESERVE "avocet:reserve"
/* Another hidden stream, with the records of steps' jobs. Its lane is the spare
 * one (lanes.h): it shrinks as the other lanes fill the disk. */
#define STREAM_HISTORY_STEPS "avocet:steps"

/* The value of the setting. */
struct stream_record {
    struct bytes filter;
    uint64_t retention_ms;
    uint64_t max_bytes;  /* of message_size() */
    struct bytes tenant; /* empty: none; otherwise it needs machine level 4 */
};

enum stream_refusal {
    STREAM_ACCEPTED,
    STREAM_NEEDS_LEVEL,
    STREAM_BAD_NAME,      /* see stream_name_valid() */
    STREAM_RESERVED_NAME, /* it starts with STREAM_RESERVED_PREFIX */
    STREAM_BAD_FILTER,    /* invalid, too long, or under $SYS, $share, $queue,
                             $delayed, $events or $stream */
    STREAM_BAD_RETENTION,
    STREAM_BAD_BYTES,
    STREAM_FILTER_IS_FIXED, /* the stream exists with another filter */
    STREAM_TOO_MANY,
    STREAM_NO_DISK, /* max_bytes grows beyond stream_bytes_available() */
};
/* Why the state machine would ignore this definition. */
enum stream_refusal stream_check(const struct machine *m, struct bytes name,
                                 const struct stream_record *record);
/* The highest max_bytes that this stream can get: half of max_queue_disk, less
 * the limits of the other streams. */
uint64_t stream_bytes_available(const struct machine *m, struct bytes name);
/* Appends the COMMAND_SETTING that stores a stream; NULL deletes it. Its result
 * is `ignored` if stream_check() refuses it, or there is nothing to delete. */
void stream_propose_record(struct buf *out, struct bytes name,
                           const struct stream_record *record);

/* ---- reading */

/* A stream numbers its messages from 0 on. It holds those from `first` up to,
 * but not including, `next`. */
struct stream_info {
    struct bytes name;
    struct stream_record record;
    bool built_in;
    uint64_t messages, bytes;
    uint64_t first, next;
    uint64_t last_ts; /* of the newest message that it ever had; 0: none */
    uint32_t readers;
    const struct lane *lane; /* NULL while it is empty */
    const struct stream_marks *marks;
};
/* False if there is no such stream. STREAM_HISTORY always exists from
 * STREAM_LEVEL on. */
bool stream_find(const struct machine *m, struct bytes name,
                 struct stream_info *out);
/* The messages from this offset on that retention has deleted; see
 * stream_marks.h. 0 for STREAM_EARLIEST and STREAM_LATEST. */
uint64_t stream_deleted_since(const struct stream_info *s, uint64_t offset);
/* Visits the built-in stream, and then the others in order of name. */
typedef void stream_visit_fn(void *ctx, const struct stream_info *stream);
void stream_each(const struct machine *m, stream_visit_fn *fn, void *ctx);

struct stream_reader_info {
    const struct group *group; /* groups_full() is its name for COMMAND_SEEK */
    bool is_private;
    struct bytes client_id; /* of a private reader */
    /* Messages that it has not finished: those in its group, and `unread`. */
    uint64_t lag;
    /* Still only in the stream. This and `skipped` include messages that the
     * reader's own filter would leave out. */
    uint64_t unread;
    uint64_t skipped; /* retention has deleted them before it read them */
    bool seeking;     /* its position is not known yet; `unread` is too high */
};
/* Visits a stream's readers, the oldest first. */
typedef void stream_reader_fn(void *ctx, const struct stream_reader_info *r);
void stream_each_reader(const struct machine *m, struct bytes name,
                        stream_reader_fn *fn, void *ctx);

/* One record of a stream's lane. The message is as it was published. */
struct stream_message {
    uint64_t id; /* of the message */
    uint64_t ts; /* UNIX microseconds; rises strictly within a stream */
    struct group_origin origin;
    /* The payload is an encoded history_record, which readers must not see.
     * Only stream_append_history() stores this mark, outside the message. */
    bool is_history;
    struct message_parts message;
};
/* False if the record is malformed. */
bool stream_message_decode(struct stream_message *out,
                           const struct lane_record *record);
/* For a record of an unknown lane: does it have the form of the history's? */
bool stream_is_history_record(const struct lane_record *record);
/* Makes it the message that readers get. The history's JSON is appended to
 * `json`, and the payload is then a view of that. */
void stream_message_render(struct stream_message *message, struct buf *json);

/* A binary search for the first message with at least this `ts`. It has ended
 * when `low` equals `high`; no such message has a number below `low`. */
struct stream_search {
    uint64_t ts;
    uint64_t low, high;
};
/* The position in the lane of the message with this number, and the reverse. */
uint32_t stream_position(const struct stream_info *s, uint64_t number);
uint64_t stream_number(const struct stream_info *s, uint32_t position);
/* Sets the next range to read. False if the search has ended. */
bool stream_search_next(struct stream_search *search,
                        const struct stream_info *s, struct lane_range *range);
/* Takes that range once it is fetched, in the same epoch. Returns 0 or
 * ERR_CORRUPT. */
int stream_search_narrow(struct stream_search *search,
                         const struct stream_info *s,
                         const struct lane_read *read,
                         const struct lane_range *range);

#endif
