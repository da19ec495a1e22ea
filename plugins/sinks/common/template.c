#include "plugins/sinks/common/template.h"

#include "base/clock.h"
#include "plugins/kit/template.h"
#include "plugins/sinks/common/envelope.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

enum part {
    PART_ID,
    PART_TOPIC,
    PART_PAYLOAD,
    PART_QOS,
    PART_RETAIN,
    PART_PUBLISHED_AT,
    PART_CONTENT_TYPE,
    PART_USER_PROPERTIES,
    PART_LEVEL,
    PART_PROPERTY,
};

static const char *const part_names[] = {
    [PART_ID] = "id",
    [PART_TOPIC] = "topic",
    [PART_PAYLOAD] = "payload",
    [PART_QOS] = "qos",
    [PART_RETAIN] = "retain",
    [PART_PUBLISHED_AT] = "published_at",
    [PART_CONTENT_TYPE] = "content_type",
    [PART_USER_PROPERTIES] = "user_properties",
};

struct placeholder {
    enum part part;
    unsigned level;        /* PART_LEVEL: the first is 1 */
    struct bytes property; /* PART_PROPERTY: its name */
    const char *end;       /* after the closing brace */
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

/* `start` points to "${". */
static bool parse_placeholder(const char *start, struct placeholder *out)
{
    const char *brace = strchr(start, '}');
    if (brace == NULL) {
        return false;
    }
    struct bytes name = bytes_of(start + 2, (size_t)(brace - start - 2));
    *out = (struct placeholder){.end = brace + 1};
    for (size_t i = 0; i < sizeof part_names / sizeof part_names[0]; i++) {
        if (bytes_equal_str(name, part_names[i])) {
            out->part = (enum part)i;
            return true;
        }
    }
    if (remove_prefix(&name, "topic.")) {
        out->part = PART_LEVEL;
        return parse_level(name, &out->level);
    }
    if (remove_prefix(&name, "property.")) {
        out->part = PART_PROPERTY;
        out->property = name;
        return true;
    }
    return false;
}

int sink_template_check(const char *text, const char *field, char *error)
{
    struct placeholder placeholder;
    for (const char *p = strstr(text, "${"); p != NULL;
         p = strstr(placeholder.end, "${")) {
        if (!parse_placeholder(p, &placeholder)) {
            /* The text may be a secret, so the error gives only a position. */
            return sink_error(
                error,
                "%s has an invalid placeholder at byte %zu; use ${id}, "
                "${topic}, ${topic.1} to ${topic.%u}, ${payload}, ${qos}, "
                "${retain}, ${published_at}, ${content_type}, "
                "${user_properties} or ${property.NAME}",
                field, (size_t)(p - text) + 1, SINK_TOPIC_LEVEL_MAX);
        }
    }
    return 0;
}

bool sink_template_has_placeholder(const char *text)
{
    return strstr(text, "${") != NULL;
}

static bool find_level(struct bytes topic, unsigned level, struct bytes *value)
{
    size_t start = 0;
    for (size_t i = 0; i <= topic.len; i++) {
        if (i == topic.len || topic.p[i] == '/') {
            if (--level == 0) {
                *value = bytes_of(topic.p + start, i - start);
                return true;
            }
            start = i + 1;
        }
    }
    return false;
}

static bool find_property(const struct sink_message *message, struct bytes name,
                          struct bytes *value)
{
    for (size_t i = 0; i < message->user_property_count; i++) {
        if (bytes_equal(message->user_properties[i].name, name)) {
            *value = message->user_properties[i].value;
            return true;
        }
    }
    return false;
}

/* The value may point into `scratch`. */
static bool find_value(const struct placeholder *placeholder,
                       const struct sink_message *message, struct buf *scratch,
                       struct bytes *value)
{
    buf_clear(scratch);
    switch (placeholder->part) {
    case PART_ID:
        *value = bytes_str(message->id);
        return true;
    case PART_TOPIC:
        *value = message->topic;
        return true;
    case PART_PAYLOAD:
        *value = message->payload;
        return true;
    case PART_QOS:
        assert(message->qos <= 2);
        *value = bytes_of(&"012"[message->qos], 1);
        return true;
    case PART_RETAIN:
        *value = bytes_str(message->retain ? "true" : "false");
        return true;
    case PART_PUBLISHED_AT:
        *value = bytes_str(clock_rfc3339(message->published_ms,
                                         (char *)buf_reserve(scratch, 32)));
        return true;
    case PART_CONTENT_TYPE:
        *value = message->content_type;
        return value->len > 0;
    case PART_USER_PROPERTIES:
        sink_envelope_write_properties(scratch, message);
        *value = buf_bytes(scratch);
        return true;
    case PART_LEVEL:
        return find_level(message->topic, placeholder->level, value);
    case PART_PROPERTY:
        return find_property(message, placeholder->property, value);
    }
    return false;
}

static bool encode(struct buf *out, struct bytes value,
                   enum sink_encoding encoding)
{
    const struct template_value only = {'v', value};
    switch (encoding) {
    case SINK_ENCODE_NONE:
        buf_add(out, value.p, value.len);
        return true;
    case SINK_ENCODE_URL:
        return value.len > 0 &&
               template_fill(out, "%v", TEMPLATE_URL, &only, 1);
    case SINK_ENCODE_HEADER:
        return template_fill(out, "%v", TEMPLATE_HEADER, &only, 1);
    case SINK_ENCODE_DOTS:
        for (size_t i = 0; i < value.len; i++) {
            buf_add_u8(out, value.p[i] == '/' ? '.' : value.p[i]);
        }
        return true;
    }
    return false;
}

bool sink_template_expand(struct buf *out, const char *text,
                          const struct sink_message *message,
                          enum sink_encoding encoding, const char *fallback)
{
    struct buf scratch = {0};
    bool complete = true;
    for (const char *start; complete && (start = strstr(text, "${")) != NULL;) {
        struct placeholder placeholder;
        struct bytes value;
        bool valid = parse_placeholder(start, &placeholder);
        assert(valid);
        buf_add(out, text, (size_t)(start - text));
        text = placeholder.end;
        complete =
            (find_value(&placeholder, message, &scratch, &value) &&
             encode(out, value, encoding)) ||
            (fallback != NULL && encode(out, bytes_str(fallback), encoding));
    }
    if (complete) {
        buf_add_str(out, text);
    }
    buf_close(&scratch);
    return complete;
}
