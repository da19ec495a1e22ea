#include "plugins/sinks/common/chunks.h"

#include "base/clock.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

struct sink_chunk_progress {
    uint64_t slow_ms; /* a failure after this time ends the batch */
    bool stops;
    size_t failures, last_failure; /* a run of failed messages, and its end */
    bool is_linked;                /* `next` and `waits` are valid */
    size_t next[SINK_BATCH_MAX];   /* see sink_batch_link_topics() */
    bool waits[SINK_BATCH_MAX];    /* for a failed message with its topic */
};

static void link_topics(const struct sink_chunk *chunk)
{
    struct sink_chunk_progress *p = chunk->progress;
    if (!p->is_linked) {
        sink_batch_link_topics(chunk->batch, p->next);
        memset(p->waits, 0, sizeof p->waits);
        p->is_linked = true;
    }
}

static bool waits(const struct sink_chunk_progress *p, size_t index)
{
    return p->is_linked && p->waits[index];
}

bool sink_chunk_is_pending(const struct sink_chunk *chunk, size_t index)
{
    return chunk->result->outcomes[index] == SINK_RETRY &&
           !waits(chunk->progress, index);
}

void sink_chunk_fail(const struct sink_chunk *chunk, size_t index,
                     const char *cause)
{
    struct sink_chunk_progress *p = chunk->progress;
    size_t before = index;
    while (before > 0 && waits(p, before - 1)) {
        before--;
    }
    p->failures = before == p->last_failure + 1 ? p->failures + 1 : 1;
    p->last_failure = index;
    p->stops |=
        p->failures >= SINK_FAILURES_MAX || clock_mono_ms() > p->slow_ms;
    sink_result_fail(chunk->result, index, cause);
    if (chunk->batch->ordered) {
        link_topics(chunk);
        for (size_t i = p->next[index]; i != 0 && !p->waits[i];
             i = p->next[i]) {
            p->waits[i] = true;
        }
    }
}

bool sink_chunk_should_stop(const struct sink_chunk *chunk)
{
    return chunk->progress->stops;
}

static size_t select_pending(const struct sink_chunk *chunk, size_t limit,
                             size_t *indexes)
{
    size_t count = 0;
    for (size_t i = 0; i < chunk->batch->count && count < limit; i++) {
        if (sink_chunk_is_pending(chunk, i)) {
            indexes[count++] = i;
        }
    }
    return count;
}

static bool is_unfinished(enum sink_outcome outcome)
{
    return outcome == SINK_RETRY || outcome == SINK_FAILED;
}

static void retry_successors(const struct sink_chunk *chunk)
{
    struct sink_result *result = chunk->result;
    const size_t *next = chunk->progress->next;
    bool rejected = false;
    link_topics(chunk);
    for (size_t i = 0; i < chunk->batch->count; i++) {
        if (is_unfinished(result->outcomes[i]) && next[i] != 0) {
            result->outcomes[next[i]] = SINK_RETRY;
        }
        rejected |= result->outcomes[i] == SINK_REJECTED;
    }
    if (!rejected) {
        result->reject_error[0] = '\0';
    }
}

static size_t count_pending(const struct sink_chunk *chunk)
{
    size_t count = 0;
    for (size_t i = 0; i < chunk->count; i++) {
        count += sink_chunk_is_pending(chunk, chunk->indexes[i]);
    }
    return count;
}

/* Returns false if the batch ends. */
static bool write_chunk(struct sink_chunks *chunks,
                        const struct sink_chunk *chunk)
{
    char error[SINK_ERROR_SIZE] = "";
    uint64_t start_ms = clock_mono_ms();
    enum sink_chunk_status status =
        chunks->write(chunks->context, chunk, error);
    if (status == SINK_CHUNK_WRITTEN) {
        assert(count_pending(chunk) < chunk->count);
        if (chunk->count == chunks->limit &&
            clock_mono_ms() - start_ms < chunks->timeout_ms / 4) {
            chunks->limit *= 2;
        }
        return !sink_chunk_should_stop(chunk);
    }
    assert(error[0] != '\0');
    if (status != SINK_CHUNK_FAILED) {
        chunks->limit = (chunk->count + 1) / 2;
    }
    if (status != SINK_CHUNK_REFUSED) {
        sink_result_explain_retry(chunk->result, error);
        return false;
    }
    if (chunk->count == 1) {
        sink_result_reject(chunk->result, chunk->indexes[0], error);
    }
    return true;
}

void sink_chunks_deliver(struct sink_chunks *chunks,
                         const struct sink_batch *batch,
                         struct sink_result *result)
{
    size_t indexes[SINK_BATCH_MAX];
    struct sink_chunk_progress progress; /* its arrays are set when needed */
    struct sink_chunk chunk = {batch, result, indexes, 0, &progress};
    progress.slow_ms = clock_mono_ms() + chunks->timeout_ms / 2;
    progress.stops = false;
    progress.failures = 0;
    progress.last_failure = 0;
    progress.is_linked = false;
    assert(chunks->limit > 0);
    sink_result_init(result, batch);
    do {
        chunk.count = select_pending(&chunk, chunks->limit, indexes);
    } while (chunk.count > 0 && write_chunk(chunks, &chunk));

    size_t i = 0;
    while (i < batch->count && !is_unfinished(result->outcomes[i])) {
        i++;
    }
    if (i == batch->count) {
        result->retry_error[0] = '\0';
    } else if (batch->ordered) {
        retry_successors(&chunk);
    }
}
