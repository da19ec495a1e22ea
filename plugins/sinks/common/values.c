#include "plugins/sinks/common/values.h"

#include "base/clock.h"
#include "plugins/sinks/common/envelope.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#define NS_PER_MS      UINT64_C(1000000)
#define COUNTER_DIGITS 16U /* at the end of a message id */

/* ---- placeholders */

static const char *const part_names[] = {
    [SINK_PART_ID] = "id",
    [SINK_PART_TOPIC] = "topic",
    [SINK_PART_PAYLOAD] = "payload",
    [SINK_PART_QOS] = "qos",
    [SINK_PART_RETAIN] = "retain",
    [SINK_PART_PUBLISHED_AT] = "published_at",
    [SINK_PART_CONTENT_TYPE] = "content_type",
    [SINK_PART_USER_PROPERTIES] = "user_properties",
    [SINK_PART_CLIENT_ID] = "clientid",
    [SINK_PART_USERNAME] = "username",
    [SINK_PART_PUBLISHED_MS] = "published_ms",
    [SINK_PART_PUBLISHED_NS] = "published_ns",
    [SINK_PART_ORIGINAL_ID] = "original_id",
};

static bool remove_prefix(struct bytes *text, const char *prefix)
{
    size_t size = strlen(prefix);
    if (text->len <= size || memcmp(text->p, prefix, size) != 0) {
        return false;
    }
    *text = bytes_of(text->p + size, text->len - size);
    return true;
}

static bool parse_level(struct bytes digits, unsigned *level)
{
    *level = 0;
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.p[i] < '0' || digits.p[i] > '9') {
            return false;
        }
        *level = *level * 10 + (unsigned)(digits.p[i] - '0');
        if (*level == 0 || *level > SINK_TOPIC_LEVEL_MAX) {
            return false;
        }
    }
    return true;
}

bool sink_placeholder_parse(struct sink_placeholder *out, struct bytes name)
{
    *out = (struct sink_placeholder){.argument = name};
    if (remove_prefix(&out->argument, "payload")) {
        out->part = SINK_PART_FIELD;
        return sink_path_is_valid(out->argument);
    }
    if (remove_prefix(&out->argument, "topic.")) {
        out->part = SINK_PART_LEVEL;
        return parse_level(out->argument, &out->level);
    }
    if (remove_prefix(&out->argument, "property.")) {
        out->part = SINK_PART_PROPERTY;
        return true;
    }
    for (size_t i = 0; i < sizeof part_names / sizeof part_names[0]; i++) {
        if (part_names[i] != NULL && bytes_equal_str(name, part_names[i])) {
            out->part = (enum sink_part)i;
            return true;
        }
    }
    return false;
}

/* ---- values */

static const struct sink_value missing = {.type = SINK_VALUE_MISSING};

static struct sink_value text_value(struct bytes text)
{
    return (struct sink_value){SINK_VALUE_TEXT, text};
}

static struct sink_value optional_value(struct bytes text)
{
    return text.len > 0 ? text_value(text) : missing;
}

static struct sink_value boolean_value(bool on)
{
    return (struct sink_value){SINK_VALUE_BOOLEAN,
                               bytes_str(on ? "true" : "false")};
}

static struct sink_value find_level(struct bytes topic, unsigned level)
{
    size_t start = 0;
    for (size_t i = 0; i <= topic.len; i++) {
        if (i == topic.len || topic.p[i] == '/') {
            if (--level == 0) {
                return text_value(bytes_of(topic.p + start, i - start));
            }
            start = i + 1;
        }
    }
    return missing;
}

static struct sink_value find_property(const struct sink_message *message,
                                       struct bytes name)
{
    for (size_t i = 0; i < message->user_property_count; i++) {
        if (bytes_equal(message->user_properties[i].name, name)) {
            return text_value(message->user_properties[i].value);
        }
    }
    return missing;
}

const char *sink_values_original_id(const struct sink_values *values)
{
    return values->attempt.original_id != NULL ? values->attempt.original_id
                                               : values->message->id;
}

/* The clock counts milliseconds, and a burst shares one. The counter in the id
 * tells its messages apart, and is the same in every retry and replay. */
static uint64_t published_ns(const struct sink_values *values)
{
    const char *id = sink_values_original_id(values);
    size_t size = strlen(id);
    size_t start = size > COUNTER_DIGITS ? size - COUNTER_DIGITS : 0;
    return values->message->published_ms * NS_PER_MS +
           strtoull(id + start, NULL, 16) % NS_PER_MS;
}

static enum sink_payload_status parse_payload(struct sink_values *values)
{
    if (!values->has_status) {
        values->has_status = true;
        values->status = sink_payload_parse(
            &values->payload, values->message->payload, values->error);
    }
    return values->status;
}

static struct sink_value find_field(struct sink_values *values,
                                    struct bytes path)
{
    if (parse_payload(values) != SINK_PAYLOAD_PARSED) {
        values->failed = true;
        return missing;
    }
    const json_t *node = sink_payload_find(&values->payload, path);
    if (node == NULL || json_is_null(node)) {
        return missing;
    }
    if (json_is_string(node)) {
        return text_value(
            bytes_of(json_string_value(node), json_string_length(node)));
    }
    if (json_is_boolean(node)) {
        return boolean_value(json_is_true(node));
    }
    if (json_is_number(node)) {
        return (struct sink_value){SINK_VALUE_NUMBER,
                                   sink_payload_number(&values->payload, node)};
    }
    buf_clear(&values->scratch);
    sink_payload_write(&values->scratch, &values->payload, node);
    return (struct sink_value){SINK_VALUE_JSON, buf_bytes(&values->scratch)};
}

void sink_values_init(struct sink_values *values,
                      const struct sink_batch *batch, size_t index)
{
    assert(index < batch->count);
    *values = (struct sink_values){.message = &batch->messages[index],
                                   .cluster = batch->cluster};
    if (batch->publishers != NULL) {
        values->publisher = batch->publishers[index];
    }
    if (batch->attempts != NULL) {
        values->attempt = batch->attempts[index];
    }
}

struct sink_value sink_values_get(struct sink_values *values,
                                  const struct sink_placeholder *placeholder)
{
    const struct sink_message *message = values->message;
    struct buf *scratch = &values->scratch;
    buf_clear(scratch);
    switch (placeholder->part) {
    case SINK_PART_ID:
        return text_value(bytes_str(message->id));
    case SINK_PART_ORIGINAL_ID:
        return text_value(bytes_str(sink_values_original_id(values)));
    case SINK_PART_TOPIC:
        return text_value(message->topic);
    case SINK_PART_PAYLOAD:
        return text_value(message->payload);
    case SINK_PART_QOS:
        assert(message->qos <= 2);
        return (struct sink_value){SINK_VALUE_NUMBER,
                                   bytes_of(&"012"[message->qos], 1)};
    case SINK_PART_RETAIN:
        return boolean_value(message->retain);
    case SINK_PART_PUBLISHED_AT:
        return text_value(bytes_str(clock_rfc3339(
            message->published_ms, (char *)buf_reserve(scratch, 32))));
    case SINK_PART_PUBLISHED_MS:
        buf_printf(scratch, "%" PRIu64, message->published_ms);
        return (struct sink_value){SINK_VALUE_NUMBER, buf_bytes(scratch)};
    case SINK_PART_PUBLISHED_NS:
        buf_printf(scratch, "%" PRIu64, published_ns(values));
        return (struct sink_value){SINK_VALUE_NUMBER, buf_bytes(scratch)};
    case SINK_PART_CONTENT_TYPE:
        return optional_value(message->content_type);
    case SINK_PART_USER_PROPERTIES:
        sink_envelope_write_properties(scratch, message);
        return (struct sink_value){SINK_VALUE_JSON, buf_bytes(scratch)};
    case SINK_PART_LEVEL:
        return find_level(message->topic, placeholder->level);
    case SINK_PART_PROPERTY:
        return find_property(message, placeholder->argument);
    case SINK_PART_FIELD:
        return find_field(values, placeholder->argument);
    case SINK_PART_CLIENT_ID:
        return optional_value(values->publisher.client_id);
    case SINK_PART_USERNAME:
        return optional_value(values->publisher.username);
    }
    return missing;
}

struct sink_value
sink_values_get_typed(struct sink_values *values,
                      const struct sink_placeholder *placeholder)
{
    if (placeholder->part == SINK_PART_PAYLOAD &&
        parse_payload(values) != SINK_PAYLOAD_NOT_JSON) {
        return find_field(values, (struct bytes){0});
    }
    return sink_values_get(values, placeholder);
}

void sink_values_close(struct sink_values *values)
{
    sink_payload_close(&values->payload);
    buf_close(&values->scratch);
}
