/* Delivers a batch in chunks, to a destination at which one bad message makes
 * others fail too: a transaction, or a Kafka record batch.
 *
 * A destination that knows which message has failed names it. A chunk that is
 * only refused is halved, until the message is refused alone. A chunk that
 * times out is halved as well, so that a slow destination still makes progress.
 * Owner: the sink's thread. */
#ifndef PLUGINS_SINKS_COMMON_CHUNKS_H
#define PLUGINS_SINKS_COMMON_CHUNKS_H

#include "plugins/sinks/sink.h"

enum sink_chunk_status {
    SINK_CHUNK_WRITTEN,
    SINK_CHUNK_REFUSED, /* because of the content of some message */
    SINK_CHUNK_TIMED_OUT,
    SINK_CHUNK_FAILED,
};

struct sink_chunk {
    const struct sink_batch *batch;
    struct sink_result *result;
    const size_t *indexes; /* of the chunk's messages in the batch, ascending */
    size_t count;
    struct sink_chunk_progress *progress; /* of the whole batch */
};

/* ---- for write(); `index` is a position in the batch */

/* Is the message still to be written? In an ordered batch, it is not after an
 * earlier one with its topic has failed. */
bool sink_chunk_is_pending(const struct sink_chunk *chunk, size_t index);
/* Gives the message SINK_FAILED. */
void sink_chunk_fail(const struct sink_chunk *chunk, size_t index,
                     const char *cause);
/* Have the failures become so many or so slow that the batch should end? */
bool sink_chunk_should_stop(const struct sink_chunk *chunk);

struct sink_chunks {
    /* Sets the outcome of each message that it delivers, rejects or names as
     * failed. After SINK_CHUNK_WRITTEN, that is at least one, and the others
     * come again. Any other status comes with an error. */
    enum sink_chunk_status (*write)(void *context,
                                    const struct sink_chunk *chunk,
                                    char *error);
    void *context;
    unsigned timeout_ms; /* of one write */
    size_t limit;        /* messages in a chunk; start with SINK_BATCH_MAX */
};

/* Implements sink_destination.deliver(). */
void sink_chunks_deliver(struct sink_chunks *chunks,
                         const struct sink_batch *batch,
                         struct sink_result *result);

#endif
