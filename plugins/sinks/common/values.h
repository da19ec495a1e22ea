/* The placeholders, and the values that a message has for them.
 * docs/guides/sink-templates.md lists them. Pure. */
#ifndef PLUGINS_SINKS_COMMON_VALUES_H
#define PLUGINS_SINKS_COMMON_VALUES_H

#include "plugins/sinks/common/payload.h"

#define SINK_TOPIC_LEVEL_MAX 99u

enum sink_part {
    SINK_PART_ID,
    SINK_PART_TOPIC,
    SINK_PART_PAYLOAD,
    SINK_PART_QOS,
    SINK_PART_RETAIN,
    SINK_PART_PUBLISHED_AT,
    SINK_PART_CONTENT_TYPE,
    SINK_PART_USER_PROPERTIES,
    SINK_PART_LEVEL,
    SINK_PART_PROPERTY,
    /* Version 0.2.0 does not know the rest. */
    SINK_PART_FIELD,
    SINK_PART_CLIENT_ID,
    SINK_PART_USERNAME,
    SINK_PART_PUBLISHED_MS,
    SINK_PART_PUBLISHED_NS,
    /* Nor does version 0.3.0 know this one. */
    SINK_PART_ORIGINAL_ID,
};

/* Borrows from the text that it was parsed from. */
struct sink_placeholder {
    enum sink_part part;
    unsigned level;        /* SINK_PART_LEVEL: the first is 1 */
    struct bytes argument; /* the name of a property, or the path of a field */
};

/* `name` is the text between "${" and "}". False if it is invalid. */
bool sink_placeholder_parse(struct sink_placeholder *out, struct bytes name);

enum sink_value_type {
    SINK_VALUE_MISSING, /* or null */
    SINK_VALUE_TEXT,    /* not always UTF-8 */
    SINK_VALUE_NUMBER,
    SINK_VALUE_BOOLEAN,
    SINK_VALUE_JSON, /* an array or an object */
};

/* Except for SINK_VALUE_TEXT, the text is JSON on one line. It is valid until
 * the next call with the same struct sink_values. */
struct sink_value {
    enum sink_value_type type;
    struct bytes text;
};

/* One message. Its payload is parsed when a field is first needed. Set
 * `message`, and `publisher` if it is known, and zero the rest. */
struct sink_values {
    const struct sink_message *message;
    struct sink_publisher publisher;
    struct sink_attempt attempt; /* zero if it is unknown */
    uint64_t cluster;            /* see sink_batch.cluster */
    /* A field was needed, but the payload cannot be parsed. The field counts as
     * missing, and the caller must reject the message with `error`. */
    bool failed;
    char error[SINK_ERROR_SIZE];

    bool has_status;
    enum sink_payload_status status;
    struct sink_payload payload;
    struct buf scratch;
};

void sink_values_init(struct sink_values *values,
                      const struct sink_batch *batch, size_t index);

/* The id that the message had before it was first replayed as a dead letter. */
const char *sink_values_original_id(const struct sink_values *values);

struct sink_value sink_values_get(struct sink_values *values,
                                  const struct sink_placeholder *placeholder);

/* The same, but ${payload} is the payload's JSON value if it has one. */
struct sink_value
sink_values_get_typed(struct sink_values *values,
                      const struct sink_placeholder *placeholder);

void sink_values_close(struct sink_values *values);

#endif
