#include "plugins/sinks/kafka/producer.h"

#include "base/clock.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <assert.h>
#include <stdio.h>

#define HEADER_PREFIX "avocet-"
/* Older versions repeat the client's nonce in SCRAM, against RFC 5802. */
#define SCRAM_VERSION_MIN 0x02060100 /* 2.6.1 */

static void on_report(rd_kafka_t *handle, const rd_kafka_message_t *message,
                      void *opaque)
{
    struct kafka_producer *producer = opaque;
    rd_kafka_resp_err_t *report = message->_private;
    assert(producer->in_flight > 0);
    producer->in_flight--;
    producer->has_delivered |= message->err == RD_KAFKA_RESP_ERR_NO_ERROR;
    *report = message->err;
}

static void on_error(rd_kafka_t *handle, int code, const char *reason,
                     void *opaque)
{
    struct kafka_producer *producer = opaque;
    bool all_down = code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
    producer->all_brokers_down |= all_down;
    /* That event only follows others, which have the cause. */
    if (code == RD_KAFKA_RESP_ERR__AUTHENTICATION && producer->has_bad_nonce) {
        (void)sink_error(producer->last_error,
                         "SCRAM with Kafka 4 needs librdkafka 2.6.1 or later, "
                         "and this node has %s; upgrade it, or use PLAIN with "
                         "TLS: %s",
                         rd_kafka_version_str(), reason);
    } else if (!all_down || producer->last_error[0] == '\0') {
        (void)sink_error(producer->last_error, "%s", reason);
    }
}

static const char *protocol_of(const struct kafka_settings *settings)
{
    if (settings->sasl_mechanism != NULL) {
        return settings->tls ? "sasl_ssl" : "sasl_plaintext";
    }
    return settings->tls ? "ssl" : "plaintext";
}

static int configure(rd_kafka_conf_t *conf,
                     const struct kafka_settings *settings, bool ordered,
                     char *error)
{
    char max_bytes[16];
    (void)snprintf(max_bytes, sizeof max_bytes, "%u",
                   settings->max_message_bytes);
    const char *const properties[][2] = {
        {"bootstrap.servers", settings->bootstrap_servers},
        {"client.id", "avocet"},
        {"acks", "all"},
        {"enable.idempotence", "true"},
        {"enable.gapless.guarantee", ordered ? "true" : "false"},
        {"message.timeout.ms", "0"},
        /* Report an unknown topic at once. The sink retries its messages, and
         * the rest of the batch does not wait. */
        {"topic.metadata.propagation.max.ms", "0"},
        {"partitioner", "murmur2_random"}, /* as in the Java client */
        {"compression.codec", settings->compression},
        {"message.max.bytes", max_bytes},
        {"socket.keepalive.enable", "true"},
        {"socket.nagle.disable", "true"},
        {"security.protocol", protocol_of(settings)},
        {"ssl.endpoint.identification.algorithm", "https"},
        {"ssl.ca.location", settings->cafile},
        {"ssl.certificate.location", settings->certfile},
        {"ssl.key.location", settings->keyfile},
        {"sasl.mechanisms", settings->sasl_mechanism},
        {"sasl.username", settings->username},
        {"sasl.password", settings->password},
    };
    for (size_t i = 0; i < sizeof properties / sizeof properties[0]; i++) {
        char detail[SINK_ERROR_SIZE];
        if (properties[i][1] != NULL &&
            rd_kafka_conf_set(conf, properties[i][0], properties[i][1], detail,
                              sizeof detail) != RD_KAFKA_CONF_OK) {
            return sink_error(error, "librdkafka: %s", detail);
        }
    }
    return 0;
}

int kafka_producer_start(struct kafka_producer *producer,
                         const struct kafka_settings *settings, bool ordered,
                         char *error)
{
    assert(producer->handle == NULL);
    const char *mechanism = settings->sasl_mechanism;
    *producer = (struct kafka_producer){
        .ordered = ordered,
        .has_bad_nonce = mechanism != NULL &&
                         strstr(mechanism, "SCRAM") != NULL &&
                         rd_kafka_version() < SCRAM_VERSION_MIN};
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, producer);
    rd_kafka_conf_set_dr_msg_cb(conf, on_report);
    rd_kafka_conf_set_error_cb(conf, on_error);
    rd_kafka_conf_set_log_cb(conf, NULL);
    if (configure(conf, settings, ordered, error) == 0) {
        char detail[SINK_ERROR_SIZE];
        producer->handle =
            rd_kafka_new(RD_KAFKA_PRODUCER, conf, detail, sizeof detail);
        if (producer->handle != NULL) { /* it now owns `conf` */
            producer->topics = json_object();
            return 0;
        }
        (void)sink_error(error, "librdkafka: %s", detail);
    }
    rd_kafka_conf_destroy(conf);
    return -1;
}

/* librdkafka takes NULL for an absent value, which differs from an empty one.
 */
static void *non_null(struct bytes value)
{
    return value.len > 0 ? (void *)value.p : (void *)"";
}

static void add_header(rd_kafka_headers_t *headers, struct bytes name,
                       struct bytes value)
{
    (void)rd_kafka_header_add(headers, non_null(name), (ssize_t)name.len,
                              non_null(value), (ssize_t)value.len);
}

static rd_kafka_headers_t *headers_of(const struct sink_values *values,
                                      struct bytes content_type)
{
    const struct sink_message *message = values->message;
    const char *original_id = sink_values_original_id(values);
    char time[32];
    rd_kafka_headers_t *headers =
        rd_kafka_headers_new(message->user_property_count + 4);
    add_header(headers, bytes_str(HEADER_PREFIX "message-id"),
               bytes_str(message->id));
    if (strcmp(original_id, message->id) != 0) {
        add_header(headers, bytes_str(HEADER_PREFIX "original-id"),
                   bytes_str(original_id));
    }
    add_header(headers, bytes_str(HEADER_PREFIX "topic"), message->topic);
    add_header(headers, bytes_str(HEADER_PREFIX "published-at"),
               bytes_str(clock_rfc3339(message->published_ms, time)));
    if (content_type.len > 0) {
        add_header(headers, bytes_str("content-type"), content_type);
    }
    struct buf renamed = {0};
    for (size_t i = 0; i < message->user_property_count; i++) {
        struct bytes name = message->user_properties[i].name;
        /* A publisher must not be able to forge the id or the topic. */
        if (name.len >= strlen(HEADER_PREFIX) &&
            memcmp(name.p, HEADER_PREFIX, strlen(HEADER_PREFIX)) == 0) {
            buf_clear(&renamed);
            buf_add_str(&renamed, "user-");
            buf_add(&renamed, name.p, name.len);
            name = buf_bytes(&renamed);
        }
        add_header(headers, name, message->user_properties[i].value);
    }
    buf_close(&renamed);
    return headers;
}

static rd_kafka_resp_err_t produce(struct kafka_producer *producer,
                                   const struct kafka_settings *settings,
                                   struct sink_values *values,
                                   rd_kafka_resp_err_t *report, char *error)
{
    struct bytes value = values->message->payload;
    struct bytes content_type = values->message->content_type;
    struct buf *key = &producer->text;
    buf_clear(key);
    bool has_key = settings->key == NULL ||
                   sink_template_expand(key, settings->key, values,
                                        SINK_ENCODE_NONE, NULL);
    if (settings->key == NULL) {
        struct bytes order_key = sink_message_order_key(
            values->message, values->publisher.client_id);
        buf_add(key, order_key.p, order_key.len);
    }
    if (values->failed) {
        (void)sink_error(error, "%s", values->error);
        return RD_KAFKA_RESP_ERR__BAD_MSG;
    }
    if (settings->body.template != NULL) {
        buf_clear(&producer->body);
        if (sink_body_write(&producer->body, &settings->body, values, false,
                            error) != 0) {
            return RD_KAFKA_RESP_ERR__BAD_MSG;
        }
        value = buf_bytes(&producer->body);
        content_type = bytes_str(sink_body_content_type(&settings->body));
    }
    rd_kafka_headers_t *headers = headers_of(values, content_type);
    rd_kafka_resp_err_t code = rd_kafka_producev(
        producer->handle, RD_KAFKA_V_RKT(producer->topic),
        RD_KAFKA_V_KEY(has_key ? non_null(buf_bytes(key)) : NULL,
                       has_key ? key->len : 0),
        RD_KAFKA_V_VALUE(non_null(value), value.len),
        RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
        RD_KAFKA_V_OPAQUE(report), RD_KAFKA_V_END);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) {
        rd_kafka_headers_destroy(headers); /* only success takes ownership */
        return code;
    }
    producer->in_flight++;
    return RD_KAFKA_RESP_ERR__IN_PROGRESS;
}

static void release_topic(struct kafka_producer *producer)
{
    if (producer->topic != NULL) {
        rd_kafka_topic_destroy(producer->topic);
        producer->topic = NULL;
    }
}

/* Makes producer->topic the topic that producer->text names. */
static rd_kafka_resp_err_t select_topic(struct kafka_producer *producer)
{
    struct buf *text = &producer->text;
    if (producer->topic != NULL &&
        bytes_equal(buf_bytes(text),
                    bytes_str(rd_kafka_topic_name(producer->topic)))) {
        return RD_KAFKA_RESP_ERR_NO_ERROR;
    }
    if (!kafka_topic_is_valid(buf_bytes(text))) {
        return RD_KAFKA_RESP_ERR__BAD_MSG;
    }
    buf_add_u8(text, 0);
    const char *name = (const char *)text->data;
    (void)json_object_set_new_nocheck(producer->topics, name, json_null());
    release_topic(producer);
    producer->topic = rd_kafka_topic_new(producer->handle, name, NULL);
    return producer->topic != NULL ? RD_KAFKA_RESP_ERR_NO_ERROR
                                   : rd_kafka_last_error();
}

void kafka_producer_send(struct kafka_producer *producer,
                         const struct kafka_settings *settings,
                         struct sink_values *values,
                         rd_kafka_resp_err_t *report, char *error)
{
    buf_clear(&producer->text);
    *report = sink_template_expand(&producer->text, settings->topic, values,
                                   SINK_ENCODE_DOTS, NULL)
                  ? select_topic(producer)
                  : RD_KAFKA_RESP_ERR__BAD_MSG;
    if (*report == RD_KAFKA_RESP_ERR_NO_ERROR) {
        *report = produce(producer, settings, values, report, error);
    } else if (*report == RD_KAFKA_RESP_ERR__BAD_MSG) {
        (void)sink_error(error, "%s",
                         values->failed
                             ? values->error
                             : "a value for a placeholder in topic is missing "
                               "or invalid: " KAFKA_TOPIC_RULE);
    }
}

void kafka_producer_stop(struct kafka_producer *producer)
{
    if (producer->handle == NULL) {
        return;
    }
    (void)rd_kafka_purge(producer->handle,
                         RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
    (void)rd_kafka_poll(producer->handle, 0);
    release_topic(producer);
    rd_kafka_destroy(producer->handle);
    buf_close(&producer->text);
    buf_close(&producer->body);
    json_decref(producer->topics);
    producer->handle = NULL;
}
