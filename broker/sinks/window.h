/* The messages that a sink's thread holds, and which of them it writes next.
 * They are references to entries that still wait in the sink's group.
 *
 * A message is fresh until an attempt fails, and is then held for a retry. Each
 * kind has its own exponential back-off, so a message that keeps failing does
 * not delay the others. In an ordered sink, later messages with its topic are
 * held behind it.
 *
 * Pure: times are arguments, in milliseconds. Owner: the sink's thread. */
#ifndef BROKER_SINKS_WINDOW_H
#define BROKER_SINKS_WINDOW_H

#include "broker/mqtt/message.h"
#include "plugins/sinks/sink.h"

#define SINK_BATCH_BYTES (4u << 20) /* one message may exceed it */

struct sink_item {
    uint64_t entry;          /* id of the group's entry */
    uint64_t id;             /* of the message */
    struct message *message; /* a reference */
};

struct sink_line {
    struct sink_item *items;
    size_t count, cap;
    uint64_t due_ms;   /* no batch before this time */
    uint32_t delay_ms; /* the last back-off; 0 after a success */
};

/* Set the first four fields and zero the rest. */
struct sink_window {
    bool ordered;
    uint32_t batch_size, retry_min_ms, retry_max_ms;
    struct sink_line fresh, held;
    struct sink_line *writing; /* has the current batch at its front, or NULL */
    size_t writing_count;
    /* Messages that have left, and their message_size(); the owner resets them.
     */
    size_t released, released_bytes;
};

/* Takes the item's reference. Entry ids must rise. Not during a batch. */
void sink_window_add(struct sink_window *w, const struct sink_item *item);
/* Releases what the group no longer has: entries below `first_entry`, and
 * messages that have expired at cluster time `now_ms`. Not during a batch. */
void sink_window_prune(struct sink_window *w, uint64_t first_entry,
                       uint64_t now_ms);

/* When the next batch is due; UINT64_MAX if the window is empty. */
uint64_t sink_window_due(const struct sink_window *w);
/* Begins a batch and returns its size; 0 if none is due. The items are valid
 * until sink_window_finish(). */
size_t sink_window_begin(struct sink_window *w, uint64_t now_ms,
                         const struct sink_item **items);
/* Releases the batch's delivered and rejected messages, and holds the others.
 */
void sink_window_finish(struct sink_window *w, const struct sink_result *result,
                        uint64_t now_ms);

void sink_window_close(struct sink_window *w);

#endif
