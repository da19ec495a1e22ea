/* The settings `body` and `escaping`, which HTTP and Kafka sinks have: a JSON
 * object with templates as its strings, or one text template. Pure. */
#ifndef PLUGINS_SINKS_COMMON_BODY_H
#define PLUGINS_SINKS_COMMON_BODY_H

#include "plugins/sinks/common/escaping.h"

#define SINK_BODY_DEPTH_MAX 16u /* nested objects and arrays of the setting */

/* Borrows from the settings. */
struct sink_body {
    json_t *template; /* an object or a string; NULL: the sink has no body */
    const char *escaping_name; /* as in the settings; may be NULL */
    /* Set by sink_body_check(). */
    enum sink_escaping escaping;
    bool is_one_json_value;
};

/* The rows for sink_fields_read(). */
#define SINK_BODY_FIELDS(body)                                                 \
    {"body", .any = &(body)->template},                                        \
        {"escaping", .text = &(body)->escaping_name,                           \
         .choices = "json, influxdb, csv, spreadsheet, url, none"}

/* Completes a body whose fields have been read. Returns 0, or -1 with an error
 * that gives the position. */
int sink_body_check(struct sink_body *body, char *error);

const char *sink_body_content_type(const struct sink_body *body);

/* Appends the message's body. In a test, "test" replaces missing values.
 * Returns 0, or -1 with an error if the message must be rejected. The appended
 * text is then incomplete. */
int sink_body_write(struct buf *out, const struct sink_body *body,
                    struct sink_values *values, bool is_test, char *error);

#endif
