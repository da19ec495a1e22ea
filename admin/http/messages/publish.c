/* POST /publish and /publish/bulk. Every message goes through the log, so that
 * an answer of 200 holds what a PUBACK does. */
#include "admin/http/messages/publish.h"

#include "admin/http/core/caller.h"
#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/publish_timing.h"
#include "base/base64.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/typos.h"
#include "broker/session/delayed.h"
#include "broker/session/step.h"
#include "broker/state/model/presence_sinks.h"

#include <stdio.h>
#include <string.h>

#define EXPIRY_NEVER UINT32_MAX
#define BULK_MAX     1000u
#define BYTES_MAX    (15u << 20) /* a log entry holds 16 MiB */

struct api_limits api_limits_of(const struct config *cfg)
{
    const struct session_limits *l = &cfg->limits;
    size_t packet = l->packet_size_max;
    return (struct api_limits){
        .packet_size_max = packet < BYTES_MAX ? packet : BYTES_MAX,
        .message_size_max = l->message_size_max,
        .topic_levels_max = l->topic_levels_max,
        .topic_length_max = l->topic_length_max,
        .queued_max = l->queued_max,
        .queued_bytes_max = l->queued_bytes_max,
        .retain_available = cfg->retain_available,
        .delayed_expiry_from_publish = l->delayed_expiry_from_publish,
    };
}

/* ---- parsing */

static bool is_beyond(size_t value, size_t max)
{
    return max != 0 && value > max;
}

static const char *parse_topic(struct topic_publish *t, struct bytes topic,
                               const struct api_limits *limits)
{
    if (topic.len == 0) {
        return "topic is required";
    }
    if (topic_name_check(topic) != 0) {
        return "invalid topic: it has a wildcard or a control character, or is "
               "too long";
    }
    if (topic_publish_parse(t, topic) != 0) {
        return topic_delayed_error(topic);
    }
    if (typo_splits_name(t)) {
        return TYPO_SPLIT_NAME;
    }
    if (t->kind == TOPIC_RESERVED || topic_is_brokers(t->topic)) {
        return "this topic is reserved for the broker";
    }
    if (is_beyond(t->topic.len, limits->topic_length_max)) {
        return "the topic is longer than max_topic_length";
    }
    if (limits->topic_levels_max != 0 &&
        is_beyond(topic_levels(t->topic), limits->topic_levels_max)) {
        return "the topic has more levels than max_topic_levels";
    }
    return NULL;
}

static const char *parse_payload(struct api_message *out, const json_t *object)
{
    struct bytes text = json_get_bytes(object, "payload");
    struct bytes encoding = json_get_bytes(object, "payload_encoding");
    struct command_publish *p = &out->command.publish;
    if (text.p == NULL) {
        return "payload is required; use an empty string for an empty message";
    }
    if (encoding.p == NULL || bytes_equal_str(encoding, "plain")) {
        p->message.payload = text;
        return NULL;
    }
    if (!bytes_equal_str(encoding, "base64")) {
        return "payload_encoding must be plain or base64";
    }
    if (!base64_decode(&out->payload, text)) {
        return "payload is not valid Base64, but payload_encoding is base64";
    }
    p->message.payload = buf_bytes(&out->payload);
    return NULL;
}

static const char *parse_user_properties(struct buf *out, const json_t *pairs)
{
    const char *key;
    json_t *value;
    if (pairs != NULL && !json_is_object(pairs)) {
        return "user_properties must be an object";
    }
    json_object_foreach((json_t *)(uintptr_t)pairs, key, value)
    {
        struct bytes k = bytes_str(key);
        struct bytes v =
            bytes_of(json_string_value(value), json_string_length(value));
        if (!json_is_string(value) || k.len > UINT16_MAX ||
            v.len > UINT16_MAX || !utf8_valid(v)) {
            return "user_properties must have strings as values";
        }
        property_put_pair(out, k, v);
    }
    return NULL;
}

/* A string property, when it is there. */
static const char *parse_string(struct buf *out, const json_t *properties,
                                const char *name, enum property_id id)
{
    const json_t *value = json_object_get(properties, name);
    struct bytes text = json_get_bytes(properties, name);
    if (value == NULL) {
        return NULL;
    }
    bool valid = id == PROPERTY_CORRELATION_DATA || utf8_valid(text);
    if (text.p == NULL || text.len > UINT16_MAX || !valid) {
        return "content_type, response_topic and correlation_data must be "
               "strings of at most 65535 bytes";
    }
    if (id == PROPERTY_RESPONSE_TOPIC && !topic_name_valid(text)) {
        return "response_topic must be a topic without wildcards";
    }
    property_put_bytes(out, id, text);
    return NULL;
}

static const char *parse_format(struct api_message *out,
                                const json_t *properties)
{
    const json_t *format =
        json_object_get(properties, "payload_format_indicator");
    json_int_t value = json_integer_value(format);
    if (format == NULL) {
        return NULL;
    }
    if (!json_is_integer(format) || value < 0 || value > 1) {
        return "payload_format_indicator must be 0 or 1";
    }
    if (value == 1 && !utf8_valid(out->command.publish.message.payload)) {
        out->reason = REASON_PAYLOAD_FORMAT_INVALID;
        return "payload is not valid UTF-8, but payload_format_indicator is 1";
    }
    property_put_u8(&out->properties, PROPERTY_PAYLOAD_FORMAT, (uint8_t)value);
    return NULL;
}

static const char *parse_expiry(struct command_publish *p,
                                const json_t *properties)
{
    const json_t *expiry =
        json_object_get(properties, "message_expiry_interval");
    json_int_t value = json_integer_value(expiry);
    p->expiry_s = EXPIRY_NEVER;
    if (expiry == NULL) {
        return NULL;
    }
    if (!json_is_integer(expiry) || value < 0 || value >= UINT32_MAX) {
        return "message_expiry_interval must be a number of seconds";
    }
    p->expiry_s = (uint32_t)value;
    return NULL;
}

static const char *parse_properties(struct api_message *out,
                                    const json_t *properties)
{
    struct buf *to = &out->properties;
    if (properties != NULL && !json_is_object(properties)) {
        return "properties must be an object";
    }
    const char *wrong = parse_expiry(&out->command.publish, properties);
    if (wrong == NULL) {
        wrong = parse_format(out, properties);
    }
    if (wrong == NULL) {
        wrong =
            parse_string(to, properties, "content_type", PROPERTY_CONTENT_TYPE);
    }
    if (wrong == NULL) {
        wrong = parse_string(to, properties, "response_topic",
                             PROPERTY_RESPONSE_TOPIC);
    }
    if (wrong == NULL) {
        wrong = parse_string(to, properties, "correlation_data",
                             PROPERTY_CORRELATION_DATA);
    }
    if (wrong == NULL) {
        wrong = parse_user_properties(
            to, json_object_get(properties, "user_properties"));
    }
    out->command.publish.message.properties = buf_bytes(to);
    return wrong;
}

/* What the topic says, and for a delayed message the user properties. */
static const char *set_schedule(struct api_message *out,
                                struct topic_publish *t,
                                const struct api_limits *limits)
{
    struct command_publish *p = &out->command.publish;
    const struct properties list = {.present = UINT64_C(1) << PROPERTY_USER,
                                    .raw = buf_bytes(&out->properties)};
    p->message.topic = t->topic;
    if (t->kind != TOPIC_DELAYED) {
        return NULL;
    }
    if (!schedule_take_properties(t, &list)) {
        out->reason = REASON_TOPIC_NAME_INVALID;
        return "a delayed-* user property is malformed, or conflicts with "
               "another one or with the topic";
    }
    if (t->cron.len > 0) {
        const char *error = delayed_compile_cron(&out->cron, t->cron,
                                                 t->timezone, clock_wall_ms());
        if (error != NULL) {
            out->reason = REASON_TOPIC_NAME_INVALID;
            return error;
        }
        p->cron = buf_bytes(&out->cron);
    }
    const char *too_old =
        schedule_check_time(t, p->message.payload, clock_wall_ms());
    if (too_old != NULL) {
        out->reason = REASON_TOPIC_NAME_INVALID;
        return too_old;
    }
    if (t->id.len > 0) { /* it may stand in what is stripped now */
        memcpy(out->delayed_id, t->id.p, t->id.len);
        p->delayed_id = bytes_of(out->delayed_id, t->id.len);
    }
    schedule_strip_properties(&out->properties);
    p->message.properties = buf_bytes(&out->properties);
    p->delayed = true;
    p->delay_absolute = t->absolute;
    p->delay = t->delay;
    p->naming.once = t->once;
    out->reuses_name = t->reuse;
    p->every_s = t->every_s;
    p->times = t->times;
    p->until_ms = t->until_ms;
    p->expiry_from_publish = limits->delayed_expiry_from_publish;
    return NULL;
}

static const char *parse_flags(struct command_publish *p, const json_t *object)
{
    const json_t *qos = json_object_get(object, "qos");
    const json_t *retain = json_object_get(object, "retain");
    json_int_t level = json_integer_value(qos);
    if (qos != NULL && (!json_is_integer(qos) || level < 0 || level > 2)) {
        return "qos must be 0, 1 or 2";
    }
    if (retain != NULL && !json_is_boolean(retain)) {
        return "retain must be true or false";
    }
    p->message.qos = (uint8_t)level;
    p->message.retain = json_is_true(retain);
    return NULL;
}

static size_t size_of(const struct api_message *message)
{
    const struct message_parts *m = &message->command.publish.message;
    return m->topic.len + m->properties.len + m->payload.len;
}

static const char *check_limits(struct api_message *out,
                                const struct api_limits *limits)
{
    const struct message_parts *m = &out->command.publish.message;
    if (m->retain && !limits->retain_available) {
        out->reason = REASON_RETAIN_NOT_SUPPORTED;
        return "retained messages are disabled by retain_available";
    }
    if (is_beyond(m->payload.len, limits->message_size_max)) {
        out->reason = REASON_QUOTA_EXCEEDED;
        return "the payload is larger than message_size_limit";
    }
    if (is_beyond(size_of(out), limits->packet_size_max)) {
        out->reason = REASON_PACKET_TOO_LARGE;
        return "the message is larger than max_packet_size";
    }
    return NULL;
}

void api_message_default_to_qos_1(struct api_message *m, const json_t *object)
{
    if (json_object_get(object, "qos") == NULL) {
        m->command.publish.message.qos = 1;
    }
}

static const char *set_step(struct api_message *out, const json_t *object,
                            struct bytes topic)
{
    struct message_parts *m = &out->command.publish.message;
    const char *wrong = api_step_parse(&out->step, object, &out->properties);
    m->properties = buf_bytes(&out->properties);
    if (wrong == NULL && !step_is_empty(&out->step.request)) {
        api_message_default_to_qos_1(out, object);
    }
    if (wrong == NULL) {
        wrong = api_step_check(&out->step, topic, m->qos);
    }
    out->reason = wrong != NULL ? REASON_TOPIC_NAME_INVALID : out->reason;
    return wrong;
}

const char *api_message_parse(struct api_message *out, const json_t *object,
                              const struct api_limits *limits)
{
    *out = (struct api_message){.command = {.type = COMMAND_PUBLISH},
                                .reason = REASON_UNSPECIFIED};
    struct command_publish *p = &out->command.publish;
    if (!json_is_object(object)) {
        return "a message must be an object";
    }
    struct topic_publish topic;
    struct bytes name = json_get_bytes(object, "topic");
    const char *wrong = api_step_parse_topic(&out->step, &name);
    if (wrong == NULL) {
        wrong = parse_topic(&topic, name, limits);
    }
    if (wrong != NULL) {
        out->reason = REASON_TOPIC_NAME_INVALID;
        return wrong;
    }
    wrong = parse_flags(p, object);
    if (wrong == NULL) {
        wrong = parse_payload(out, object);
    }
    if (wrong == NULL) {
        wrong = parse_properties(out, json_object_get(object, "properties"));
    }
    if (wrong == NULL) {
        wrong = set_step(out, object, name);
    }
    if (wrong == NULL) {
        wrong = set_schedule(out, &topic, limits);
    }
    if (p->delayed_id.len > 0) {
        api_message_default_to_qos_1(out, object);
    }
    return wrong != NULL ? wrong : check_limits(out, limits);
}

void api_message_close(struct api_message *p)
{
    buf_close(&p->cron);
    buf_close(&p->payload);
    buf_close(&p->properties);
}

/* ---- answering */

json_t *api_message_answer(int status, uint8_t reason, uint64_t id, int *http)
{
    const char *message = "failed_to_dispatch";
    json_t *o = json_object();
    if (status == 0 && reason == REASON_SUCCESS) {
        *http = 200;
        json_object_set_new(o, "id", json_id(id));
        return o;
    }
    *http = 503;
    if (status != 0) {
        reason = REASON_IMPLEMENTATION_SPECIFIC;
    } else if (reason == REASON_NO_MATCHING_SUBSCRIBERS) {
        *http = 202;
        message = "no_matching_subscribers";
    } else if (reason == REASON_QUOTA_EXCEEDED) {
        message = "quota_exceeded";
    }
    json_object_set_new(o, "reason_code", json_uint(reason));
    json_object_set_new(o, "message", json_string(message));
    return o;
}

json_t *api_message_refusal(uint8_t reason, const char *wrong)
{
    json_t *o = json_error("BAD_REQUEST", wrong);
    json_object_set_new(o, "reason_code", json_uint(reason));
    return o;
}

static void busy(struct request *q)
{
    json_t *answer =
        json_pack("{s:i}", "reason_code", REASON_IMPLEMENTATION_SPECIFIC);
    /* For a payment, that code would mean that it is too late. */
    api_step_mark_undecided(answer, q->body);
    json_object_set_new(answer, "message", json_string("failed_to_dispatch"));
    json_object_set_new(answer, "reason", json_string(REFUSAL_BUSY_TEXT));
    refusal_mark(answer);
    request_reply(q, 503, answer);
}

/* Several at once: the request's state. */
struct bulk {
    json_t *answers; /* in order */
    int http;        /* the worst */
};

static const json_t *message_of(const struct request *q, size_t number)
{
    return json_is_array(q->body) ? json_array_get(q->body, number) : q->body;
}

/* What came of message `number` of the request. */
static void settle(struct request *q, size_t number, int http, json_t *answer)
{
    struct bulk *b = q->state;
    bool retain =
        json_is_true(json_object_get(message_of(q, number), "retain"));
    if (http == 202 && !retain) {
        counter_add(COUNTER_MESSAGES_DROPPED, 1);
        counter_add(COUNTER_DROPPED_NO_SUBSCRIBERS, 1);
    }
    if (b == NULL) {
        request_reply(q, http, answer);
        return;
    }
    json_array_set_new(b->answers, number, answer);
    if (http == 400 && json_array_size(b->answers) > 1) {
        http = 409; /* 400 would mean that nothing was published */
    }
    b->http = http > b->http ? http : b->http;
    if (q->jobs == 0) {
        request_reply(q, b->http, json_incref(b->answers));
    }
}

static enum step_refusal refusal_of(const struct submit *s)
{
    /* Apply names this cause only for a message with a dedup_id. */
    bool is_over = s->status == 0 && !s->ignored && s->refusal == STEP_OK &&
                   s->reason == REASON_IMPLEMENTATION_SPECIFIC;
    return is_over ? STEP_SCHEDULE_OVER : (enum step_refusal)s->refusal;
}

static void published(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    enum step_refusal refusal = refusal_of(s);
    int http;
    /* A command that was ignored was of an incarnation that is closed. */
    json_t *answer = s->duplicate || refusal != STEP_OK
                         ? api_step_answer(refusal, &http)
                         : api_message_answer(s->ignored ? -1 : s->status,
                                              s->reason, s->id, &http);
    if (s->ignored || s->status != 0) {
        api_step_mark_undecided(answer, message_of(q, s->number));
        json_object_set_new(answer, "reason",
                            job_undecided_publish_reason(q->http));
    } else if (http == 503) {
        refusal_mark(answer);
        if (s->routed) {
            refusal_mark_routed(answer);
        }
    }
    if (s->cause != NULL) {
        json_object_set_new(answer, "reason", json_string(s->cause));
    }
    api_step_put_state(answer, (enum timeout_state)s->timeout_state);
    counter_add(COUNTER_MESSAGES_ACCEPTED, http < 300 && !s->duplicate);
    settle(q, s->number, http, answer);
}

static void count_message(const struct command_publish *p)
{
    counter_add(COUNTER_MESSAGES_PUBLISH, 1);
    counter_add(COUNTER_MESSAGES_PERSISTED, 1);
    bool cancels = p->delayed_id.len > 0 && p->message.payload.len == 0;
    counter_add(COUNTER_MESSAGES_DELAYED, p->delayed && !cancels);
    counter_add(COUNTER_MESSAGES_RETAINED,
                p->message.retain && p->message.payload.len > 0);
}

/* Earlier versions rounded the numbers of a payload, and have remembered their
 * payments by that text. A repeat must match it, whichever node receives it. */
static void compare_as_rounded(const struct request *q, struct api_message *m)
{
    struct command_publish *p = &m->command.publish;
    struct bytes exact = p->message.payload;
    const char *rounded = json_string_value(json_object_getn(
        q->rounded_payloads, (const char *)exact.p, exact.len));
    if (rounded != NULL) {
        p->payload_digest =
            step_payload_digest(m->step.request.key, bytes_str(rounded));
    }
}

/* Each caller is a publisher of its own, which waits for no other's fan-outs.
 * For a delayed message the name would ask for a client's permissions, so
 * `listener` names its owner; versions without owners ignore that field. */
static void submit(struct request *q, struct api_message *m, size_t number)
{
    struct command *c = &m->command;
    struct buf caller = {0};
    caller_put(&caller, q);
    c->publish.is_job = c->publish.message.qos == 0 &&
                        json_object_get(message_of(q, number), "qos") == NULL &&
                        q->http->status.level >= BROKER_JOBS_LEVEL;
    if (!step_is_empty(&m->step.request)) {
        step_describe(c, &m->step.request,
                      (struct delayed_owner){true, buf_bytes(&caller)});
    }
    if (m->step.request.cancel.len > 0) {
        compare_as_rounded(q, m);
    }
    if (c->publish.delayed_id.len > 0) {
        api_timing_add_guards(m, q->http->status.level, false);
    }
    if (c->publish.delayed) {
        c->publish.listener = buf_bytes(&caller);
    } else {
        c->publish.client_id = buf_bytes(&q->who);
        if (c->publish.message.retain) {
            c->publish.retainer = holder_login(true, buf_bytes(&caller));
        }
    }
    count_message(&c->publish);
    job_submit(q, c, number, published);
    buf_close(&caller);
}

/* `place` says which message of a bulk request it is, or is empty. */
static void refuse(struct request *q, const char *place, const json_t *message,
                   uint8_t reason, const char *wrong)
{
    struct bytes topic = json_get_bytes(message, "topic");
    char *text =
        reason == REASON_TOPIC_NAME_INVALID && topic.len > 0
            ? mem_printf("%s%s (topic \"%s\")", place, wrong, BYTES_TEXT(topic))
            : mem_printf("%s%s", place, wrong);
    request_reply(q, 400, api_message_refusal(reason, text));
    mem_free(text);
}

static const char *parse_message(struct api_message *out,
                                 const struct request *q, const json_t *object)
{
    const char *wrong = api_message_parse(out, object, &q->http->limits);
    if (wrong == NULL && out->step.request.result.len > 0 &&
        (!q->http->limits.retain_available ||
         q->http->status.level < JOB_ANSWERS_LEVEL)) {
        wrong = step_refusal_text(STEP_RESULT_UNAVAILABLE);
    }
    if (wrong == NULL) {
        wrong = api_step_check_level(&out->step, q->http->status.level);
    }
    return wrong != NULL ? wrong
                         : api_timing_parse_optional(
                               out, object, &q->http->limits, q->now_ms);
}

void api_publish_post(struct request *q)
{
    struct api_message p;
    const char *wrong = parse_message(&p, q, q->body);
    if (wrong != NULL) {
        refuse(q, "", q->body, p.reason, wrong);
    } else if (!job_may_submit(q->http, 1, size_of(&p))) {
        busy(q);
    } else {
        submit(q, &p, 0);
    }
    api_message_close(&p);
}

/* ---- several at once */

static void bulk_close(void *state)
{
    json_decref(((struct bulk *)state)->answers);
}

static void refuse_all(struct request *q, size_t number, uint8_t reason,
                       const char *wrong)
{
    char place[32];
    (void)snprintf(place, sizeof place, "message %zu: ", number + 1);
    refuse(q, place, message_of(q, number), reason, wrong);
}

/* Submits all, or none and says what is wrong. */
static void submit_all(struct request *q, struct bulk *b,
                       struct api_message *all, size_t count)
{
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const char *wrong = parse_message(&all[i], q, message_of(q, i));
        if (wrong != NULL) {
            refuse_all(q, i, all[i].reason, wrong);
            return;
        }
        bytes += size_of(&all[i]);
        if (bytes > SUBMIT_BYTES_MAX) { /* "topics" of /api/v4 multiplies */
            request_error(q, 400, "BAD_REQUEST",
                          "the messages have more than %u MiB in total; split "
                          "the request",
                          SUBMIT_BYTES_MAX >> 20);
            return;
        }
    }
    if (!job_may_submit(q->http, count, bytes)) {
        busy(q);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(b->answers, json_null());
        submit(q, &all[i], i);
    }
}

void api_publish_bulk(struct request *q)
{
    if (!request_wants_array(q)) {
        return;
    }
    size_t count = json_array_size(q->body);
    if (count == 0 || count > BULK_MAX) {
        request_error(q, 400, "BAD_REQUEST",
                      "request body has %zu messages; send 1 to %u", count,
                      BULK_MAX);
        return;
    }
    struct bulk *b = request_state(q, sizeof *b, bulk_close);
    b->answers = json_array();
    struct api_message *all = mem_zalloc(count, sizeof *all);
    submit_all(q, b, all, count);
    for (size_t i = 0; i < count; i++) {
        api_message_close(&all[i]);
    }
    mem_free(all);
}
