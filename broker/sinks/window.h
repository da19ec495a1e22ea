/* The messages that a sink's thread holds, and which of them it writes next.
 * They are references to entries that still wait in the sink's group.
 *
 * The window keeps one rule for all destinations: a message that would be
 * accepted is delivered in bounded time, whatever happens to the others.
 *
 * - A message is fresh until an attempt fails, and is then held with a back-off
 *   of its own. In an ordered sink, only the messages with its key follow it.
 * - Held messages take no room from fresh ones. Beyond a limit they leave the
 *   window, and the owner moves them to disk.
 * - Retries that fail get a small share of the time. Each back-off length has
 *   its own queue, so a new failure does not wait behind the old ones.
 * - Failures that take time change the order of the fresh messages. Those of a
 *   topic that keeps failing count as retries, and if none succeeds, the newest
 *   ones go first.
 * - Messages that have given way like this also get the sink's idle time until
 *   their first attempt, as long as each failure is quick.
 * - If the destination names no message as the cause of a failure, the window
 *   pauses and starts again with one message, from either end in turn. That
 *   probes an outage, and finds a bad message without the destination's help.
 * - A topic that the destination throttles waits as a whole, and is probed with
 *   one message. Many such topics in a row are an outage, which is probed with
 *   other topics. The pause that they were given never applies to those.
 *
 * Several batches can be in flight. Retries take at most half of them, and an
 * ordered key is in one at a time.
 *
 * The policy of the sink's group may limit the rate and the messages in flight.
 * Retries count towards the rate.
 *
 * Pure: times are arguments, in milliseconds. Owner: the sink's thread. */
#ifndef BROKER_SINKS_WINDOW_H
#define BROKER_SINKS_WINDOW_H

#include "base/hashmap.h"
#include "base/list.h"
#include "broker/sinks/rate.h"
#include "broker/state/backlog/sink_hold.h"
#include "plugins/sinks/sink.h"

#define SINK_BATCH_BYTES (4u << 20) /* one message may exceed it */
/* The longest pause during an outage, unless retry_min_ms is longer. */
#define SINK_PROBE_MS 1000U
/* The same while throttled topics may keep others out of the window. */
#define SINK_BACKLOG_PROBE_MS 100U
/* Failures are slow once they have held up fresh messages for so long. */
#define SINK_SLOW_MS 500U
/* Time that is spent on failures is followed by so many times as much for other
 * messages, up to retry_max_ms. */
#define SINK_SHARE_FACTOR 31U
/* Lengths of back-off: none, and 1 ms doubled up to SINK_RETRY_AFTER_MAX_MS. */
#define SINK_LEVELS 24U
/* Topics whose failures it remembers. A collision makes it forget one. */
#define SINK_SUSPECTS 4096U
/* Likewise, topics whose last delivery it remembers. */
#define SINK_ACCEPTED 4096U
/* Likewise, branches of the topic tree that have a throttled topic. */
#define SINK_BRANCHES 1024U
/* Throttled topics. The messages of a further one back off one by one. */
#define SINK_THROTTLES_MAX 16384U
/* Beside a batch in flight, one that is not full gathers messages so long. */
#define SINK_GATHER_MS 100U

struct sink_item {
    uint64_t entry;          /* id of the group's entry */
    uint64_t id;             /* of the message */
    struct message *message; /* a reference */
    uint16_t attempt;        /* from a side lane: see sink_retry; else 0 */
    uint32_t failures;       /* so far; the window sets it */
};

struct sink_window_options {
    bool ordered;
    uint32_t batch_size, retry_min_ms, retry_max_ms;
    uint32_t max_attempts; /* 0: no limit; else at least 2 */
    uint32_t concurrency;  /* batches in flight; at least 1 */
    uint32_t interval_ms;  /* between fresh batches that are not full */
};

/* A retry that has left the window for the disk. */
struct sink_spill {
    struct sink_retry retry;
    size_t bytes; /* its message_size() */
};

enum sink_source { SINK_OLDEST, SINK_NEWEST, SINK_RETRIES, SINK_SOURCES };

/* Holds back the fresh messages, or the retries. */
struct sink_gate {
    uint64_t due_ms;   /* no batch before this time */
    uint32_t delay_ms; /* the last pause of an outage; 0: no outage */
};

/* A batch in flight. Zero-initialized is valid, and it can be used again. */
struct sink_flight {
    /* The messages are valid until sink_window_finish(), and the rest until the
     * next sink_window_begin(). */
    struct sink_item *items;
    bool *exhausted; /* once finished: the message has reached max_attempts */
    size_t count;

    /* Private. */
    struct sink_slot **slots;
    size_t cap;
    enum sink_source source;
    unsigned level; /* whose turn it was, if it has retries */
    uint64_t begin_ms;
    uint64_t serial;  /* of the attempt at its first message */
    bool is_probe;    /* it began during an outage */
    bool is_extra;    /* retries in idle time, beyond their share */
    bool is_doubtful; /* it has retries, or a topic that keeps failing */
};

struct sink_window {
    /* The owner sets these. `ordered` must not change after the first message.
     */
    struct sink_window_options options;
    struct sink_hold_limit hold_limit;
    bool has_backlog; /* further messages wait to be added */

    /* The owner reads these. Sizes are those of message_size(). */
    size_t held, held_bytes; /* retries, and the messages that follow one */
    uint32_t flights;        /* batches in flight */
    /* The owner reads and resets these. */
    size_t released, released_bytes; /* messages that have left */
    struct sink_spill *spills;       /* those of them that go to disk */
    size_t spill_count;

    /* Private. */
    size_t spill_cap;
    struct list all; /* in order of entry */
    struct list fresh;
    struct list leaving;
    struct list retries[SINK_LEVELS]; /* each in order of due time */
    struct u64map blocked;            /* struct blocked_key, if ordered */
    struct u64map newest;             /* each key's last slot, if ordered */
    struct u64map throttles;          /* struct sink_throttle */
    uint64_t throttles_due_ms;        /* no throttle ends before this time */
    uint32_t doubtful;                /* flights */
    uint32_t throttle_streak;         /* new throttles in a row */
    size_t count, bytes;              /* of all messages */
    size_t sent;                      /* messages in flight */
    size_t sent_fresh, sent_fresh_bytes;
    struct sink_suspect {
        uint32_t key, failures;
    } suspects[SINK_SUSPECTS];
    struct sink_accepted {
        uint64_t key, serial;
    } accepted[SINK_ACCEPTED];
    uint32_t branches[SINK_BRANCHES]; /* hashes, from the current streak */
    struct sink_gate fresh_gate, retry_gate;
    uint64_t pause_end_ms;   /* that the destination has asked for */
    uint64_t retry_turn_ms;  /* until then, retries have had their share */
    uint64_t fresh_begin_ms; /* of the last fresh batch */
    uint8_t doublings[SINK_SOURCES]; /* a batch has at most 2^n messages */
    unsigned next_level;
    uint64_t turn_spent_ms; /* on retries since a level last lost its turn */
    bool retry_succeeded;   /* the last batch of retries has */
    bool probes_branch;     /* on every second choice of a probe */
    bool newest_first;
    uint64_t untried;        /* messages that have given way, here or on disk */
    uint64_t extra_failures; /* that idle time may still be spent on */
    uint64_t extra_due_ms;   /* no extra batch before this time */
    uint64_t newest_until_ms;
    uint64_t stuck_ms; /* spent on fresh batches since one has made progress */
    /* Attempts are numbered in the order in which they begin. */
    uint64_t serial, delivered_serial, health_serial;
    bool healthy; /* no first attempt has failed since the last batch with a
                     delivery */
    uint64_t cluster_ms, next_expiry_ms; /* cluster time */
    struct sink_rate rate;
    uint32_t max_inflight;   /* 0: no limit */
    enum sink_source source; /* of the last batch */
};

/* The window must not move afterwards. */
void sink_window_init(struct sink_window *w);

/* ---- the group. A message in flight is released when its batch finishes. */

/* Sets the limits; 0 means none. */
void sink_window_limit(struct sink_window *w, uint64_t interval_ns,
                       uint32_t max_inflight, uint64_t now_ms);
/* Takes the item's reference. Entry ids must rise. */
void sink_window_add(struct sink_window *w, const struct sink_item *item);
/* Releases what the group no longer has: entries below `first_entry`, and
 * messages that have expired at cluster time `now_ms`. */
void sink_window_prune(struct sink_window *w, uint64_t first_entry,
                       uint64_t now_ms);
/* Releases all entries but these, which are in ascending order. */
void sink_window_retain(struct sink_window *w, const uint64_t *entries,
                        size_t count);
/* Appends, as struct sink_retry, the failed messages that should go to disk
 * with their followers. None of them is sent until sink_window_retain(), which
 * must follow. True if another look is needed soon. Linear in the blocked keys.
 */
bool sink_window_leavers(struct sink_window *w, uint64_t now_ms,
                         struct buf *out);
/* When to call sink_window_begin(); UINT64_MAX if that needs a new message or
 * the end of a batch. */
uint64_t sink_window_due(const struct sink_window *w);

/* ---- a batch */

/* Begins a batch and returns its size; 0 if none is due. */
size_t sink_window_begin(struct sink_window *w, struct sink_flight *f,
                         uint64_t now_ms);
/* Releases the batch's delivered, rejected and exhausted messages. */
void sink_window_finish(struct sink_window *w, struct sink_flight *f,
                        const struct sink_result *result, uint64_t now_ms);
void sink_flight_close(struct sink_flight *f);

/* No batch may be in flight. */
void sink_window_close(struct sink_window *w);

#endif
