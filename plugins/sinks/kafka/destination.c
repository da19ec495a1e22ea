/* The Kafka destination: one record for each message. A message is delivered
 * when all in-sync replicas have its record. */
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/sinks/common/chunks.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"
#include "plugins/sinks/kafka/producer.h"

#include <stdatomic.h>

#define POLL_MS              50
#define METADATA_WAIT_MAX_MS 2000
/* librdkafka keeps state for every topic that it has used. A producer is
 * replaced when it has more than these. */
#define TOPICS_MAX 1000u

struct kafka_sink {
    json_t *json;
    struct kafka_settings settings;
    struct kafka_producer producer;
    struct sink_chunks chunks;
    atomic_bool interrupted;
    rd_kafka_resp_err_t reports[SINK_BATCH_MAX]; /* by position in the chunk */
};

static int validate(const json_t *settings, char *error)
{
    struct kafka_settings parsed;
    return kafka_settings_read(&parsed, settings, error);
}

/* Kafka reports these for a whole record batch, if one record is at fault. */
static bool is_caused_by_message(const struct kafka_sink *sink,
                                 rd_kafka_resp_err_t code)
{
    return code == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
           code == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE ||
           code == RD_KAFKA_RESP_ERR_INVALID_RECORD ||
           (code == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION &&
            sink_template_has_placeholder(sink->settings.topic));
}

static int prepare_producer(struct kafka_sink *sink, bool ordered, char *error)
{
    struct kafka_producer *producer = &sink->producer;
    if (atomic_load(&sink->interrupted)) {
        return sink_error(error, SINK_INTERRUPTED);
    }
    if (producer->handle != NULL) {
        /* Discard the error events of the idle time. */
        (void)rd_kafka_poll(producer->handle, 0);
        producer->last_error[0] = '\0';
        if (!producer->all_brokers_down && producer->ordered == ordered &&
            json_object_size(producer->topics) <= TOPICS_MAX &&
            !rd_kafka_fatal_error(producer->handle, NULL, 0)) {
            return 0;
        }
        kafka_producer_stop(producer);
    }
    return kafka_producer_start(producer, &sink->settings, ordered, error);
}

/* Returns SINK_CHUNK_WRITTEN if waiting should continue. */
static enum sink_chunk_status check_wait(const struct kafka_sink *sink,
                                         uint64_t start_ms, char *error)
{
    const struct kafka_producer *producer = &sink->producer;
    char fatal[SINK_ERROR_SIZE];
    if (atomic_load(&sink->interrupted)) {
        (void)sink_error(error, SINK_INTERRUPTED);
        return SINK_CHUNK_FAILED;
    }
    if (rd_kafka_fatal_error(producer->handle, fatal, sizeof fatal)) {
        (void)sink_error(error, "Kafka: %s", fatal);
        return SINK_CHUNK_FAILED;
    }
    /* A producer that has worked gets time to reconnect, because only its own
     * retries are free of duplicates. */
    if (producer->all_brokers_down && !producer->has_delivered) {
        (void)sink_error(error, "%s", producer->last_error);
        return SINK_CHUNK_FAILED;
    }
    if (clock_mono_ms() - start_ms >= sink->settings.timeout_ms) {
        (void)sink_error(error, "Kafka did not confirm within %u s%s%s",
                         sink->settings.timeout_ms / 1000,
                         producer->last_error[0] != '\0' ? ": " : "",
                         producer->last_error);
        return SINK_CHUNK_TIMED_OUT;
    }
    return SINK_CHUNK_WRITTEN;
}

/* Such a message failed because of another one, or because the wait ended. */
static bool is_abandoned(rd_kafka_resp_err_t code)
{
    return code == RD_KAFKA_RESP_ERR__IN_PROGRESS ||
           code == RD_KAFKA_RESP_ERR__PURGE_QUEUE ||
           code == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT ||
           code == RD_KAFKA_RESP_ERR__FATAL;
}

/* Has the message chosen a topic that cannot be written now? */
static bool is_caused_by_topic(const struct kafka_sink *sink,
                               rd_kafka_resp_err_t code)
{
    return sink_template_has_placeholder(sink->settings.topic) &&
           (code == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC ||
            code == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION ||
            code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
            code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED);
}

static void report_failure(const struct kafka_sink *sink,
                           const struct sink_batch *batch, size_t index,
                           rd_kafka_resp_err_t code, char *error)
{
    struct buf topic = {0};
    struct sink_values values;
    sink_values_init(&values, batch, index);
    (void)sink_template_expand(&topic, sink->settings.topic, &values,
                               SINK_ENCODE_DOTS, NULL);
    sink_values_close(&values);
    (void)sink_error(error, "Kafka topic %.*s: %s", (int)topic.len,
                     (const char *)topic.data, rd_kafka_err2str(code));
    buf_close(&topic);
}

static void fail_message(const struct kafka_sink *sink,
                         const struct sink_chunk *chunk, size_t index,
                         rd_kafka_resp_err_t code)
{
    char error[SINK_ERROR_SIZE];
    report_failure(sink, chunk->batch, index, code, error);
    sink_chunk_fail(chunk, index, error);
}

/* Returns the number of messages that it has handled. It stops at an error of
 * the producer, so that no later message overtakes that one. */
static size_t send_messages(struct kafka_sink *sink,
                            const struct sink_chunk *chunk)
{
    char error[SINK_ERROR_SIZE];
    for (size_t i = 0; i < chunk->count; i++) {
        size_t index = chunk->indexes[i];
        sink->reports[i] = RD_KAFKA_RESP_ERR__PURGE_QUEUE;
        if (!sink_chunk_is_pending(chunk, index)) {
            continue;
        }
        struct sink_values values;
        sink_values_init(&values, chunk->batch, index);
        kafka_producer_send(&sink->producer, &sink->settings, &values,
                            &sink->reports[i], error);
        sink_values_close(&values);
        if (sink->reports[i] == RD_KAFKA_RESP_ERR__BAD_MSG) {
            sink_result_reject(chunk->result, index, error);
        } else if (sink->reports[i] == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE) {
            (void)sink_error(error, "the record exceeds max_message_bytes (%u)",
                             sink->settings.max_message_bytes);
            sink_result_reject(chunk->result, index, error);
        } else if (is_caused_by_topic(sink, sink->reports[i])) {
            fail_message(sink, chunk, index, sink->reports[i]);
        } else if (sink->reports[i] != RD_KAFKA_RESP_ERR__IN_PROGRESS) {
            return i + 1;
        }
    }
    return chunk->count;
}

/* Sets the outcomes that concern single messages. A message that times out
 * while others are confirmed has a partition that is unavailable. */
static void read_outcomes(const struct kafka_sink *sink,
                          const struct sink_chunk *chunk, size_t count,
                          const char *timeout_error)
{
    bool confirmed = false;
    for (size_t i = 0; i < count; i++) {
        if (sink->reports[i] == RD_KAFKA_RESP_ERR_NO_ERROR) {
            chunk->result->outcomes[chunk->indexes[i]] = SINK_DELIVERED;
            confirmed = true;
        }
    }
    for (size_t i = 0; i < count; i++) {
        size_t index = chunk->indexes[i];
        if (!sink_chunk_is_pending(chunk, index)) {
            continue;
        }
        if (is_caused_by_topic(sink, sink->reports[i])) {
            fail_message(sink, chunk, index, sink->reports[i]);
        } else if (confirmed && timeout_error != NULL &&
                   is_abandoned(sink->reports[i])) {
            sink_chunk_fail(chunk, index, timeout_error);
        }
    }
}

/* `status` and `error` say how the wait ended. A broker's own error for a
 * message is more precise, and replaces them. */
static enum sink_chunk_status
read_reports(const struct kafka_sink *sink, const struct sink_chunk *chunk,
             size_t count, enum sink_chunk_status status, char *error)
{
    bool complete = count == chunk->count;
    bool explained = false;
    read_outcomes(sink, chunk, count,
                  status == SINK_CHUNK_TIMED_OUT ? error : NULL);
    for (size_t i = 0; i < count; i++) {
        size_t index = chunk->indexes[i];
        rd_kafka_resp_err_t code = sink->reports[i];
        if (sink_chunk_is_pending(chunk, index)) {
            complete = false;
            if (!explained && (!is_abandoned(code) || error[0] == '\0')) {
                explained = !is_abandoned(code);
                report_failure(sink, chunk->batch, index, code, error);
                status = is_caused_by_message(sink, code) ? SINK_CHUNK_REFUSED
                                                          : SINK_CHUNK_FAILED;
            }
        }
    }
    return complete ? SINK_CHUNK_WRITTEN : status;
}

static enum sink_chunk_status
write_chunk(void *instance, const struct sink_chunk *chunk, char *error)
{
    struct kafka_sink *sink = instance;
    struct kafka_producer *producer = &sink->producer;
    if (prepare_producer(sink, chunk->batch->ordered, error) != 0) {
        return SINK_CHUNK_FAILED;
    }
    uint64_t start_ms = clock_mono_ms();
    size_t count = send_messages(sink, chunk);
    enum sink_chunk_status status = SINK_CHUNK_WRITTEN;
    while (producer->in_flight > 0 && status == SINK_CHUNK_WRITTEN) {
        (void)rd_kafka_flush(producer->handle, POLL_MS);
        status = check_wait(sink, start_ms, error);
    }
    if (producer->in_flight > 0) {
        kafka_producer_stop(producer);
    }
    status = read_reports(sink, chunk, count, status, error);
    if (status == SINK_CHUNK_WRITTEN) {
        producer->all_brokers_down = false;
    } else if (status != SINK_CHUNK_REFUSED) {
        /* This also forgets that a topic was unknown or forbidden. */
        kafka_producer_stop(producer);
    }
    return status;
}

static void close_sink(void *instance)
{
    struct kafka_sink *sink = instance;
    kafka_producer_stop(&sink->producer);
    json_decref(sink->json);
    mem_free(sink);
}

static void *open_sink(const char *name, const json_t *json, char *error)
{
    struct kafka_sink *sink = mem_zalloc(1, sizeof *sink);
    struct kafka_settings *settings = &sink->settings;
    sink->json = json_deep_copy(json);
    if (kafka_settings_read(settings, sink->json, error) != 0 ||
        sink_field_check_file("cafile", settings->cafile, error) != 0 ||
        sink_field_check_file("certfile", settings->certfile, error) != 0 ||
        sink_field_check_file("keyfile", settings->keyfile, error) != 0) {
        close_sink(sink);
        return NULL;
    }
    sink->chunks = (struct sink_chunks){.write = write_chunk,
                                        .context = sink,
                                        .timeout_ms = settings->timeout_ms,
                                        .limit = SINK_BATCH_MAX};
    return sink;
}

static void deliver(void *instance, const struct sink_batch *batch,
                    struct sink_result *result)
{
    struct kafka_sink *sink = instance;
    sink_chunks_deliver(&sink->chunks, batch, result);
}

static int find_topic(const struct rd_kafka_metadata *metadata,
                      const char *name, char *error)
{
    for (int i = 0; i < metadata->topic_cnt; i++) {
        const struct rd_kafka_metadata_topic *topic = &metadata->topics[i];
        if (strcmp(topic->topic, name) == 0) {
            return topic->err == RD_KAFKA_RESP_ERR_NO_ERROR
                       ? 0
                       : sink_error(error, "Kafka topic %s: %s", name,
                                    rd_kafka_err2str(topic->err));
        }
    }
    return sink_error(error,
                      "connected, but the Kafka topic %s does not exist yet or "
                      "is not visible to this user",
                      name);
}

/* Lists all topics, because a request for one topic could create it. */
static int check_metadata(struct kafka_sink *sink, char *error)
{
    const char *topic = sink->settings.topic;
    uint64_t start_ms = clock_mono_ms();
    /* A request cannot be interrupted, so each one is short. */
    int wait_ms = METADATA_WAIT_MAX_MS / 8;
    do {
        const struct rd_kafka_metadata *metadata;
        if (rd_kafka_metadata(sink->producer.handle, 1, NULL, &metadata,
                              wait_ms) == RD_KAFKA_RESP_ERR_NO_ERROR) {
            int status = sink_template_has_placeholder(topic)
                             ? 0
                             : find_topic(metadata, topic, error);
            rd_kafka_metadata_destroy(metadata);
            return status;
        }
        wait_ms = wait_ms < METADATA_WAIT_MAX_MS ? wait_ms * 2 : wait_ms;
        (void)rd_kafka_poll(sink->producer.handle, POLL_MS);
    } while (check_wait(sink, start_ms, error) == SINK_CHUNK_WRITTEN);
    return -1;
}

static int test(void *instance, char *error)
{
    struct kafka_sink *sink = instance;
    kafka_producer_stop(&sink->producer);
    if (prepare_producer(sink, false, error) != 0) {
        return -1;
    }
    int status = check_metadata(sink, error);
    kafka_producer_stop(&sink->producer);
    return status;
}

static void interrupt(void *instance)
{
    struct kafka_sink *sink = instance;
    atomic_store(&sink->interrupted, true);
}

static const char *const address_fields[] = {"bootstrap_servers", "tls",
                                             "cafile", "sasl_mechanism", NULL};

const struct sink_destination avocet_sink_destination = {
    .version = SINK_INTERFACE_VERSION,
    .type = "kafka",
    /* Each partition of a batch takes a request of its own. */
    .default_batch_size = SINK_BATCH_MAX,
    .address_fields = address_fields,
    .validate = validate,
    .redact = kafka_settings_redact,
    .open = open_sink,
    .deliver = deliver,
    .test = test,
    .interrupt = interrupt,
    .close = close_sink,
};
