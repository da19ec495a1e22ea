#include "plugins/sinks/common/chunks.h"

#include "base/clock.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

static size_t select_pending(const struct sink_chunk *chunk, size_t limit,
                             size_t *indexes)
{
    size_t count = 0;
    for (size_t i = 0; i < chunk->batch->count && count < limit; i++) {
        if (chunk->result->outcomes[i] == SINK_RETRY) {
            indexes[count++] = i;
        }
    }
    return count;
}

static void retry_successors(const struct sink_batch *batch,
                             struct sink_result *result)
{
    size_t next[SINK_BATCH_MAX];
    bool rejected = false;
    sink_batch_link_topics(batch, next);
    for (size_t i = 0; i < batch->count; i++) {
        if (result->outcomes[i] == SINK_RETRY && next[i] != 0) {
            result->outcomes[next[i]] = SINK_RETRY;
        }
        rejected |= result->outcomes[i] == SINK_REJECTED;
    }
    if (!rejected) {
        result->reject_error[0] = '\0';
    }
}

/* Returns false if the destination is unavailable. */
static bool write_chunk(struct sink_chunks *chunks,
                        const struct sink_chunk *chunk)
{
    char error[SINK_ERROR_SIZE] = "";
    uint64_t start_ms = clock_mono_ms();
    enum sink_chunk_status status =
        chunks->write(chunks->context, chunk, error);
    if (status == SINK_CHUNK_WRITTEN) {
        assert(chunk->result->outcomes[chunk->indexes[0]] != SINK_RETRY);
        if (chunk->count == chunks->limit &&
            clock_mono_ms() - start_ms < chunks->timeout_ms / 4) {
            chunks->limit *= 2;
        }
        return true;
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
    struct sink_chunk chunk = {batch, result, indexes, 0};
    assert(chunks->limit > 0);
    sink_result_init(result, batch);
    do {
        chunk.count = select_pending(&chunk, chunks->limit, indexes);
    } while (chunk.count > 0 && write_chunk(chunks, &chunk));

    if (select_pending(&chunk, 1, indexes) == 0) {
        result->retry_error[0] = '\0';
    } else if (batch->ordered) {
        retry_successors(batch, result);
    }
}
