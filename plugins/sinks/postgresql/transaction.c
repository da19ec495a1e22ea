#include "plugins/sinks/postgresql/transaction.h"

#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"
#include "plugins/sinks/postgresql/failure.h"
#include "plugins/sinks/postgresql/session.h"

#define BYTEA_OID 17u
/* The server closes the connection if a protocol message reaches 1 GiB. */
#define PARAMETER_BYTES_MAX (512u << 20)

/* A segment has at least so many messages. The savepoints of shorter ones cost
 * more than they save, and much more if the statement is prepared after each.
 */
#define SEGMENT_MIN        10U
#define POOLED_SEGMENT_MIN 32U
/* A round trip ends after so many messages, because those behind a failure are
 * sent again. */
#define PIPELINE_MESSAGES 40U
/* With more than 64 subtransactions, all of the server's snapshots get slower.
 */
#define SEGMENTS_MAX 60U

struct transaction {
    struct postgresql_session *session;
    const struct sink_chunk *chunk;
    /* Positions in the chunk. The messages before `written` are in the
     * transaction, and those from `end` on stay out of it. */
    size_t written, end;
    bool has_failure;
    bool is_aborted; /* the last segment has failed */
    size_t segment_size;
    /* The current pipeline: where it ends, the position of each message that
     * was sent, and the index of the first one's command. */
    size_t queued;
    size_t sent[SINK_BATCH_MAX];
    size_t sent_count, first_command;
    size_t stride; /* commands from one segment to the next */
};

/* Adds the message to the pipeline. Returns -1 with an error if it cannot be
 * expressed in the parameters' types. */
static int queue_message(struct postgresql_session *session,
                         struct sink_values *message, struct buf *scratch,
                         char *error)
{
    size_t offsets[SINK_ITEMS_MAX];
    int lengths[SINK_ITEMS_MAX];
    int is_binary[SINK_ITEMS_MAX];
    const char *values[SINK_ITEMS_MAX];
    const int count = session->parameter_count;
    buf_clear(scratch);
    for (int i = 0; i < count; i++) {
        offsets[i] = scratch->len;
        bool present = sink_template_expand(scratch, session->parameters[i],
                                            message, SINK_ENCODE_NONE, NULL);
        if (message->failed) {
            return sink_error(error, "%s", message->error);
        }
        if (scratch->len > PARAMETER_BYTES_MAX) {
            return sink_error(error, "the parameters exceed %u bytes",
                              PARAMETER_BYTES_MAX);
        }
        size_t size = scratch->len - offsets[i];
        buf_add_u8(scratch, 0);
        lengths[i] = present ? (int)size : -1;
        is_binary[i] = session->types[i] == BYTEA_OID;
        /* libpq would cut a text at the NUL. */
        if (present && !is_binary[i] &&
            strlen((char *)scratch->data + offsets[i]) != size) {
            return sink_error(error,
                              "the value for $%d contains a NUL byte, which "
                              "only the type bytea can store",
                              i + 1);
        }
    }
    for (int i = 0; i < count; i++) {
        values[i] = lengths[i] < 0 ? NULL : (char *)scratch->data + offsets[i];
    }
    postgresql_count(&session->connection,
                     PQsendQueryPrepared(session->connection.pq, "", count,
                                         values, lengths, is_binary, 0));
    return 0;
}

static void start_pipeline(struct transaction *t)
{
    t->queued = t->written;
    t->sent_count = 0;
    t->first_command = t->session->connection.queued;
    t->stride = SIZE_MAX;
}

static void queue_segment(struct transaction *t)
{
    const struct sink_chunk *chunk = t->chunk;
    char error[SINK_ERROR_SIZE];
    struct buf scratch = {0};
    const size_t command = t->session->connection.queued;
    if (t->sent_count == 0) {
        t->first_command = command;
    } else if (t->sent_count == t->segment_size) {
        t->stride = command - t->first_command;
    }
    const size_t full = t->sent_count + t->segment_size;
    size_t at = t->queued;
    for (; at < t->end && t->sent_count < full; at++) {
        size_t index = chunk->indexes[at];
        if (!sink_chunk_is_pending(chunk, index)) {
            continue;
        }
        struct sink_values message;
        sink_values_init(&message, chunk->batch, index);
        if (queue_message(t->session, &message, &scratch, error) == 0) {
            t->sent[t->sent_count++] = at;
        } else {
            sink_result_reject(chunk->result, index, error);
        }
        sink_values_close(&message);
    }
    t->queued = at;
    buf_close(&scratch);
}

/* Returns SINK_CHUNK_WRITTEN if the failure is now the outcome of a message. */
static enum sink_chunk_status read_failure(struct transaction *t,
                                           const struct postgresql_reply *reply,
                                           char *error)
{
    enum sink_outcome outcome = postgresql_failure_outcome(
        reply->failure, t->session->settings->statement != NULL);
    (void)postgresql_report_failure(reply->failure, error);
    if (outcome == SINK_RETRY || reply->failure_index < t->first_command) {
        return SINK_CHUNK_FAILED;
    }
    const size_t command = reply->failure_index - t->first_command;
    const size_t stride = t->stride;
    const size_t first = command / stride * t->segment_size; /* its segment's */
    const size_t number = first + command % stride;
    /* A savepoint or the commit names no message. */
    if (command % stride >= t->segment_size || number >= t->sent_count) {
        return outcome == SINK_REJECTED ? SINK_CHUNK_REFUSED
                                        : SINK_CHUNK_FAILED;
    }
    t->written = t->sent[first];
    size_t index = t->chunk->indexes[t->sent[number]];
    if (outcome == SINK_REJECTED) {
        sink_result_reject(t->chunk->result, index, error);
    } else {
        sink_chunk_fail(t->chunk, index, error);
    }
    if (sink_chunk_should_stop(t->chunk)) {
        t->end = t->sent[number];
    }
    t->has_failure = true;
    return SINK_CHUNK_WRITTEN;
}

/* Waits for the pipeline, and with `commits` for the end of the transaction. */
static enum sink_chunk_status run_pipeline(struct transaction *t, bool commits,
                                           char *error)
{
    struct postgresql_connection *connection = &t->session->connection;
    struct postgresql_reply reply;
    if ((commits ? postgresql_finish(connection, "COMMIT", &reply, error)
                 : postgresql_sync(connection, &reply, error)) != 0) {
        return connection->timed_out ? SINK_CHUNK_TIMED_OUT : SINK_CHUNK_FAILED;
    }
    t->is_aborted = reply.failure != NULL;
    enum sink_chunk_status status = SINK_CHUNK_WRITTEN;
    if (t->is_aborted) {
        status = read_failure(t, &reply, error);
    } else {
        t->written = t->queued;
    }
    postgresql_reply_clear(&reply);
    return status;
}

static enum sink_chunk_status run_with_savepoints(struct transaction *t,
                                                  char *error)
{
    size_t size = t->chunk->count / SEGMENTS_MAX + 1;
    enum sink_chunk_status status = SINK_CHUNK_WRITTEN;
    if (postgresql_session_begin(t->session, error) != 0) {
        return SINK_CHUNK_FAILED;
    }
    size_t min = t->session->is_pooled ? POOLED_SEGMENT_MIN : SEGMENT_MIN;
    t->segment_size = size > min ? size : min;
    t->is_aborted = false;
    t->written = 0;
    while (status == SINK_CHUNK_WRITTEN &&
           (t->written < t->end || t->is_aborted)) {
        start_pipeline(t);
        do {
            postgresql_session_savepoint(t->session, t->is_aborted);
            t->is_aborted = false;
            queue_segment(t);
        } while (t->sent_count < PIPELINE_MESSAGES && t->queued < t->end);
        status = run_pipeline(t, false, error);
    }
    if (status != SINK_CHUNK_WRITTEN) {
        return status;
    }
    start_pipeline(t);
    return run_pipeline(t, true, error);
}

static enum sink_chunk_status run_at_once(struct transaction *t, char *error)
{
    if (postgresql_session_begin(t->session, error) != 0) {
        return SINK_CHUNK_FAILED;
    }
    t->segment_size = SINK_BATCH_MAX;
    start_pipeline(t);
    queue_segment(t);
    return run_pipeline(t, true, error);
}

enum sink_chunk_status postgresql_write_chunk(void *session,
                                              const struct sink_chunk *chunk,
                                              char *error)
{
    struct transaction t = {
        .session = session, .chunk = chunk, .end = chunk->count};
    enum sink_chunk_status status = SINK_CHUNK_WRITTEN;
    if (!t.session->uses_savepoints) {
        status = run_at_once(&t, error);
    }
    if (t.session->uses_savepoints || t.has_failure) {
        status = run_with_savepoints(&t, error);
    }
    t.session->uses_savepoints = t.has_failure;
    if (status == SINK_CHUNK_FAILED) {
        /* The server may now be a standby. */
        postgresql_disconnect(&t.session->connection);
    }
    for (size_t at = 0; status == SINK_CHUNK_WRITTEN && at < t.written; at++) {
        if (sink_chunk_is_pending(chunk, chunk->indexes[at])) {
            chunk->result->outcomes[chunk->indexes[at]] = SINK_DELIVERED;
        }
    }
    return status;
}
