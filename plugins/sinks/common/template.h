/* Templates with placeholders for the parts of a message, such as ${id},
 * ${topic.2} and ${property.NAME}. docs/sinks.md lists them. Pure. */
#ifndef PLUGINS_SINKS_COMMON_TEMPLATE_H
#define PLUGINS_SINKS_COMMON_TEMPLATE_H

#include "plugins/sinks/sink.h"

#define SINK_TOPIC_LEVEL_MAX 99u

/* How values are encoded. The template's own text is copied unchanged. */
enum sink_encoding {
    SINK_ENCODE_NONE,
    /* Percent-encoded, including '/'. An empty value, "." and ".." would change
     * the path, and count as missing. */
    SINK_ENCODE_URL,
    /* '%' and every byte other than visible ASCII are percent-encoded. */
    SINK_ENCODE_HEADER,
    SINK_ENCODE_DOTS, /* '/' becomes '.' */
};

/* Returns 0, or -1 with an error that starts with `field`. */
int sink_template_check(const char *text, const char *field, char *error);

bool sink_template_has_placeholder(const char *text);

/* Appends a checked template with the message's values. `fallback` replaces a
 * missing value. If it is NULL, a missing value makes the function return
 * false, and the appended text is incomplete. */
bool sink_template_expand(struct buf *out, const char *text,
                          const struct sink_message *message,
                          enum sink_encoding encoding, const char *fallback);

#endif
