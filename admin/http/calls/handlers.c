/* The JSON formats of a call and of its reply. */
#include "admin/http/calls/handlers.h"

#include "admin/http/calls/call.h"
#include "admin/http/core/context.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/publish.h"
#include "admin/http/messages/publish_timing.h"
#include "base/rand.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/topic.h"
#include "broker/route/awaited.h"
#include "broker/state/model/tenants.h"

#define CALL_TIMEOUT_DEFAULT_MS 10000U
#define CALL_TIMEOUT_MAX_MS     60000U
#define REQUEST_ID_MAX          128U /* bytes */

/* ---- the reply */

static void put_property(json_t *all, const struct property *p)
{
    if (p->id == PROPERTY_PAYLOAD_FORMAT) {
        json_object_set_new(all, "payload_format_indicator",
                            json_uint(p->number));
    } else if (p->id == PROPERTY_CONTENT_TYPE) {
        json_object_set_new(all, "content_type", json_bytes(p->value));
    } else if (p->id == PROPERTY_RESPONSE_TOPIC) {
        json_object_set_new(all, "response_topic", json_bytes(p->value));
    } else if (p->id == PROPERTY_CORRELATION_DATA) {
        json_object_set_new(all, "correlation_data", json_bytes(p->value));
    } else if (p->id == PROPERTY_USER) {
        if (json_object_get(all, "user_properties") == NULL) {
            json_object_set_new(all, "user_properties", json_object());
        }
        json_object_setn_new(json_object_get(all, "user_properties"),
                             (const char *)p->value.p, p->value.len,
                             json_bytes(p->pair));
    }
}

static json_t *properties_of(const struct message *m)
{
    json_t *all = json_object();
    struct reader r = reader_of(message_properties(m));
    struct property p;
    while (property_next(&r, &p)) {
        put_property(all, &p);
    }
    return all;
}

static json_t *format_reply(const struct message *m, struct bytes request_id)
{
    struct bytes payload = message_payload(m);
    bool is_text = utf8_valid(payload);
    return json_pack("{s:o,s:o,s:s,s:i,s:o}", "topic",
                     json_bytes(message_topic(m)), "payload",
                     is_text ? json_bytes(payload) : json_base64(payload),
                     "payload_encoding", is_text ? "plain" : "base64", "qos",
                     m->qos, "properties", properties_of(m));
}

static json_t *format_emqx_reply(const struct message *m,
                                 struct bytes request_id)
{
    json_t *properties = properties_of(m);
    json_t *answer =
        json_pack("{s:s,s:s,s:{s:o,s:o,s:s,s:o,s:O*}}", "code", "OK", "message",
                  "OK", "response", "topic", json_bytes(message_topic(m)),
                  "request_id", json_bytes(request_id), "payload_encoding",
                  "base64", "payload", json_base64(message_payload(m)),
                  "content_type", json_object_get(properties, "content_type"));
    json_decref(properties);
    return answer;
}

/* ---- the call */

static const char *check_response_topic(struct bytes topic,
                                        const struct api_limits *limits)
{
    if (topic.len == 0) {
        return "response_topic is required: the topic on which the reply comes";
    }
    if (topic.len > AWAITED_TOPIC_MAX || topic_name_check(topic) != 0 ||
        topic.p[0] == '$') {
        return "response_topic must be a topic of at most 1024 bytes, without "
               "wildcards, that does not begin with $";
    }
    if ((limits->topic_length_max != 0 &&
         topic.len > limits->topic_length_max) ||
        (limits->topic_levels_max != 0 &&
         topic_levels(topic) > limits->topic_levels_max)) {
        return "response_topic exceeds max_topic_length or max_topic_levels";
    }
    return NULL;
}

/* They are added before the message is parsed, and count for its limits. */
static const char *add_properties(json_t *message, struct call_options *opt)
{
    json_t *all = json_object_get(message, "properties");
    if (json_object_get(all, "response_topic") != NULL ||
        json_object_get(all, "correlation_data") != NULL) {
        return "remove response_topic and correlation_data from properties: "
               "the broker sets both";
    }
    if (!json_is_object(all)) {
        all = json_object();
        json_object_set_new(message, "properties", all);
    }
    uint8_t random[AWAITED_CORRELATION_SIZE / 2];
    struct buf text = {0};
    rand_secret(random, sizeof random);
    hex_encode(&text, bytes_of(random, sizeof random));
    json_object_set_new(all, "correlation_data", json_bytes(buf_bytes(&text)));
    json_object_set_new(all, "response_topic", json_bytes(opt->response_topic));
    buf_close(&text);
    opt->correlation = json_get_bytes(all, "correlation_data");
    return NULL;
}

static const char *check_message(const struct api_message *m,
                                 struct bytes response_topic)
{
    const struct command_publish *p = &m->command.publish;
    if (p->message.retain || p->delayed || !step_is_empty(&m->step.request)) {
        return "a request cannot be retained, delayed or deduplicated, or "
               "cancel a time-out; use POST /publish";
    }
    if (p->expiry_s == 0) {
        return "message_expiry_interval must be at least 1; omit it to use the "
               "timeout";
    }
    return bytes_equal(p->message.topic, response_topic)
               ? "response_topic must differ from topic"
               : NULL;
}

static const char *parse_times(struct api_message *m, const json_t *body,
                               struct call_options *opt)
{
    opt->timeout_ms = CALL_TIMEOUT_DEFAULT_MS;
    if (json_object_get(body, "timeout") != NULL &&
        api_duration_parse(body, "timeout", &opt->timeout_ms, m->error) !=
            NULL) {
        return m->error;
    }
    uint64_t expiry_ms = m->command.publish.expiry_s * UNITS_SECOND_MS;
    opt->expiry_ms = expiry_ms < opt->timeout_ms ? expiry_ms : opt->timeout_ms;
    return opt->timeout_ms == 0 || opt->timeout_ms > CALL_TIMEOUT_MAX_MS
               ? "timeout must be from 1ms to 60s; an integer means seconds"
               : NULL;
}

static const char *parse(struct api_message *m, const struct request *q,
                         json_t *message, struct call_options *opt)
{
    const struct api_limits *limits = &q->http->limits;
    opt->response_topic = json_get_bytes(message, "response_topic");
    opt->has_qos = json_object_get(message, "qos") != NULL;
    const char *error = check_response_topic(opt->response_topic, limits);
    if (error == NULL) {
        error = add_properties(message, opt);
    }
    if (error == NULL) {
        error = api_message_parse(m, message, limits);
    }
    if (error == NULL) {
        error = check_message(m, opt->response_topic);
    }
    opt->message = m->command.publish.message;
    return error != NULL ? error : parse_times(m, q->body, opt);
}

/* Returns false after answering 403. */
static bool authorize(struct request *q, struct bytes topic)
{
    if (scope_has_topic(q->scope, topic)) {
        return true;
    }
    request_error(q, 403, "UNAUTHORIZED_TENANT",
                  "\"%s\" is not a topic of tenant \"%s\"; nothing was "
                  "published",
                  BYTES_TEXT(topic), BYTES_TEXT(q->scope->name));
    return false;
}

static void start(struct request *q, json_t *message, struct call_options *opt)
{
    struct api_message m = {0};
    const char *error = parse(&m, q, message, opt);
    if (error != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
    } else if (authorize(q, opt->message.topic) &&
               authorize(q, opt->response_topic)) {
        call_start(q, opt);
    }
    api_message_close(&m);
}

void api_request_post(struct request *q)
{
    if (request_wants_object(q)) {
        start(q, q->body, &(struct call_options){.format = format_reply});
    }
}

void api_request_post_emqx(struct request *q)
{
    json_t *message = json_object_get(q->body, "request");
    struct call_options opt = {.format = format_emqx_reply,
                               .request_id =
                                   json_get_bytes(message, "request_id")};
    if (opt.request_id.p == NULL || opt.request_id.len > REQUEST_ID_MAX) {
        request_error(q, 400, "BAD_REQUEST",
                      "request.request_id is required: a string of at most %u "
                      "bytes",
                      REQUEST_ID_MAX);
        return;
    }
    json_object_set_new(message, "properties",
                        json_pack("{s:O*}", "content_type",
                                  json_object_get(message, "content_type")));
    start(q, message, &opt);
}
