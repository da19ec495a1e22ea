#include "plugins/sinks/otlp/span.h"

#include "base/units.h"
#include "plugins/sinks/common/quote.h"
#include "plugins/sinks/common/result.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>

#define TRACE_ID_DIGITS  32u
#define SPAN_ID_DIGITS   16u
#define NUMBER_DIGITS    16U /* of a timer id, and of half a message id */
#define TRACEPARENT_SIZE 55u /* of version 00 */
#define NS_PER_MS        UINT64_C(1000000)

/* From opentelemetry/proto/trace/v1/trace.proto. */
enum { KIND_INTERNAL = 1, KIND_CONSUMER = 5 };
enum { STATUS_ERROR = 2 };
enum { FLAG_SAMPLED = 1, FLAG_HAS_IS_REMOTE = 0x100, FLAG_IS_REMOTE = 0x200 };

struct context {
    char trace_id[TRACE_ID_DIGITS + 1];
    char span_id[SPAN_ID_DIGITS + 1];
    char parent_id[SPAN_ID_DIGITS + 1]; /* empty: a root span */
    unsigned flags;
};

/* Any other field of a record becomes the attribute "avocet.FIELD". */
static const struct {
    const char *field, *attribute; /* NULL: a part of the span itself */
} renamed[] = {
    {"msgid", "messaging.message.id"},
    {"topic", "messaging.destination.name"},
    {"group", "messaging.consumer.group.name"},
    {"consumer", "messaging.client.id"},
    {"started_at", NULL},
    {"ended_at", NULL},
    {"traceparent", NULL},
};

/* Empty if the field is absent or not a string. */
static struct bytes text_of(const json_t *record, const char *field)
{
    const json_t *value = json_object_get(record, field);
    return bytes_of(json_string_value(value), json_string_length(value));
}

/* ---- ids */

static bool is_hex(const char *text, size_t digits)
{
    return strspn(text, "0123456789abcdef") == digits;
}

static bool is_id(const char *text, size_t digits)
{
    return is_hex(text, digits) && strspn(text, "0") < digits &&
           text[digits] == '-';
}

/* W3C Trace Context, section 3.2: VERSION-TRACE-PARENT-FLAGS. A later version
 * may append fields. Leaves the context unchanged if the text is invalid. */
static void parse_traceparent(struct context *out, struct bytes value)
{
    if (value.len < TRACEPARENT_SIZE) {
        return;
    }
    const char *version = (const char *)value.p; /* has a terminator */
    const char *trace = version + 3;
    const char *parent = trace + TRACE_ID_DIGITS + 1;
    const char *flags = parent + SPAN_ID_DIGITS + 1;
    bool ends = value.len == TRACEPARENT_SIZE ||
                (strncmp(version, "00", 2) != 0 && flags[2] == '-');
    if (ends && is_hex(version, 2) && version[2] == '-' &&
        strncmp(version, "ff", 2) != 0 && is_id(trace, TRACE_ID_DIGITS) &&
        is_id(parent, SPAN_ID_DIGITS) && is_hex(flags, 2)) {
        memcpy(out->trace_id, trace, TRACE_ID_DIGITS);
        memcpy(out->parent_id, parent, SPAN_ID_DIGITS);
        out->flags = (unsigned)strtoul(flags, NULL, 16) | FLAG_HAS_IS_REMOTE |
                     FLAG_IS_REMOTE;
    }
}

static void derive_id(char *out, size_t digits, struct bytes source)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    (void)SHA256(source.p, source.len, digest);
    digest[0] |= 1; /* an id of zeros is invalid */
    for (size_t i = 0; i < digits / 2; i++) {
        (void)snprintf(out + 2 * i, 3, "%02x", digest[i]);
    }
}

/* Without an identity, the ids are those of the older nodes in the cluster. */
static void add_cluster(struct buf *out, uint64_t cluster)
{
    if (cluster != 0) {
        buf_add_u64(out, cluster);
    }
}

/* A firing's number starts with a digit from 8 on. For a timer that fires once,
 * its other digits are those of the timer's id. */
static bool is_of_schedule(struct bytes message_id, struct bytes timer_id)
{
    return message_id.len == (size_t)2 * NUMBER_DIGITS &&
           timer_id.len == NUMBER_DIGITS &&
           message_id.p[NUMBER_DIGITS] >= '8' &&
           memcmp(message_id.p + NUMBER_DIGITS + 1, timer_id.p + 1,
                  NUMBER_DIGITS - 1) != 0;
}

/* Without a parent, a time-out, its jobs and their replays still share a trace.
 * Each firing of a schedule has its own. */
static struct bytes subject_of(const json_t *record)
{
    struct bytes timer_id = text_of(record, "timer_id");
    struct bytes message_id = text_of(record, "original_msgid");
    message_id = message_id.len > 0 ? message_id : text_of(record, "msgid");
    return timer_id.len == 0 || is_of_schedule(message_id, timer_id)
               ? message_id
               : timer_id;
}

static struct context context_of(const json_t *record,
                                 const struct sink_message *message,
                                 uint64_t cluster)
{
    struct context context = {.flags = FLAG_SAMPLED | FLAG_HAS_IS_REMOTE};
    struct buf unique = {0};
    struct buf subject = {0};
    add_cluster(&unique, cluster);
    for (size_t i = 0; i < message->user_property_count; i++) {
        if (bytes_equal_str(message->user_properties[i].name, "ts")) {
            buf_add_blob(&unique, message->user_properties[i].value);
        }
    }
    buf_add_blob(&unique, message->payload);
    derive_id(context.span_id, SPAN_ID_DIGITS, buf_bytes(&unique));
    struct bytes name = subject_of(record);
    add_cluster(&subject, cluster);
    buf_add(&subject, name.p, name.len);
    derive_id(context.trace_id, TRACE_ID_DIGITS,
              buf_bytes(name.len > 0 ? &subject : &unique));
    buf_close(&subject);
    parse_traceparent(&context, text_of(record, "traceparent"));
    buf_close(&unique);
    return context;
}

/* ---- attributes */

/* Returns false if the field is not an attribute. */
static bool write_key(struct buf *out, const char *field)
{
    for (size_t i = 0; i < sizeof renamed / sizeof *renamed; i++) {
        if (strcmp(renamed[i].field, field) != 0) {
            continue;
        }
        if (renamed[i].attribute != NULL) {
            buf_printf(out, ",{\"key\":\"%s\"", renamed[i].attribute);
        }
        return renamed[i].attribute != NULL;
    }
    buf_add_str(out, ",{\"key\":\"avocet.");
    sink_json_escape(out, bytes_str(field));
    buf_add_u8(out, '"');
    return true;
}

static void write_attributes(struct buf *out, json_t *record)
{
    buf_add_str(out, ",\"attributes\":[{\"key\":\"messaging.system\","
                     "\"value\":{\"stringValue\":\"avocet\"}}");
    const char *field;
    json_t *value;
    json_object_foreach(record, field, value)
    {
        if (json_is_string(value) && write_key(out, field)) {
            buf_add_str(out, ",\"value\":{\"stringValue\":");
            sink_json_quote(out, text_of(record, field));
            buf_add_str(out, "}}");
        } else if (json_is_integer(value) && write_key(out, field)) {
            buf_printf(
                out, ",\"value\":{\"intValue\":\"%" JSON_INTEGER_FORMAT "\"}}",
                json_integer_value(value));
        }
    }
    buf_add_u8(out, ']');
}

static void write_status(struct buf *out, const json_t *record)
{
    struct bytes outcome = text_of(record, "outcome");
    struct bytes reason = text_of(record, "reason");
    if (bytes_equal_str(outcome, "timed_out") ||
        bytes_equal_str(outcome, "rejected") ||
        bytes_equal_str(outcome, "dead_letter") ||
        bytes_equal_str(outcome, "dropped")) {
        buf_printf(out, ",\"status\":{\"code\":%d,\"message\":", STATUS_ERROR);
        sink_json_quote(out, reason.len > 0 ? reason : outcome);
        buf_add_u8(out, '}');
    }
}

/* ---- the span */

/* Returns 0 if the field is absent or not a time that OTLP can express. */
static uint64_t time_ns_of(const json_t *record, const char *field)
{
    char ignored[UNITS_ERROR_SIZE];
    struct bytes text = text_of(record, field);
    uint64_t ms = 0;
    bool valid = text.len > 0 && units_parse_time(text, 0, &ms, ignored) == 0;
    return valid && ms <= UINT64_MAX / NS_PER_MS ? ms * NS_PER_MS : 0;
}

static void write_span(struct buf *out, json_t *record, uint64_t end_ns,
                       const struct context *context)
{
    uint64_t start_ns = time_ns_of(record, "started_at");
    bool was_consumed = start_ns != 0;
    buf_printf(out, "{\"traceId\":\"%s\",\"spanId\":\"%s\",", context->trace_id,
               context->span_id);
    if (context->parent_id[0] != '\0') {
        buf_printf(out, "\"parentSpanId\":\"%s\",", context->parent_id);
    }
    buf_printf(out, "\"flags\":%u,\"name\":\"", context->flags);
    sink_json_escape(out, text_of(record, "kind"));
    buf_add_u8(out, ' ');
    sink_json_escape(out, text_of(record, "outcome"));
    buf_printf(out,
               "\",\"kind\":%d,\"startTimeUnixNano\":\"%" PRIu64
               "\",\"endTimeUnixNano\":\"%" PRIu64 "\"",
               was_consumed ? KIND_CONSUMER : KIND_INTERNAL,
               was_consumed && start_ns < end_ns ? start_ns : end_ns, end_ns);
    write_attributes(out, record);
    write_status(out, record);
    buf_add_u8(out, '}');
}

int otlp_span_write(struct buf *out, const struct sink_message *message,
                    uint64_t cluster, char *error)
{
    struct bytes text = message->payload;
    json_t *record =
        text.len > 0 && text.len <= OTLP_RECORD_MAX
            ? json_loadb((const char *)text.p, text.len, JSON_ALLOW_NUL, NULL)
            : NULL;
    uint64_t end_ns = time_ns_of(record, "ended_at");
    bool valid = end_ns != 0 && text_of(record, "kind").len > 0 &&
                 text_of(record, "outcome").len > 0;
    if (valid) {
        const struct context context = context_of(record, message, cluster);
        write_span(out, record, end_ns, &context);
    }
    json_decref(record);
    return valid ? 0
                 : sink_error(error, "the payload is not a history record: a "
                                     "JSON object with kind, outcome and "
                                     "ended_at");
}

/* ---- the request and its response */

void otlp_request_begin(struct buf *out, const char *service_name)
{
    buf_add_str(out, "{\"resourceSpans\":[{\"resource\":{\"attributes\":["
                     "{\"key\":\"service.name\",\"value\":{\"stringValue\":");
    sink_json_quote(out, bytes_str(service_name));
    buf_add_str(out, "}}]},\"scopeSpans\":[{\"scope\":{\"name\":\"avocet\","
                     "\"version\":\"" AVOCET_VERSION "\"},\"spans\":[");
}

bool otlp_response_has_rejections(struct bytes response)
{
    static const char key[] = "\"rejectedSpans\"";
    static const char filler[] = " \t\r\n:\"0";
    const uint8_t *at =
        response.len > 0 ? memmem(response.p, response.len, key, sizeof key - 1)
                         : NULL;
    if (at == NULL) {
        return false;
    }
    /* The count is a string or a number. */
    const uint8_t *end = response.p + response.len;
    at += sizeof key - 1;
    while (at < end && memchr(filler, *at, sizeof filler - 1) != NULL) {
        at++;
    }
    return at < end && *at >= '1' && *at <= '9';
}
