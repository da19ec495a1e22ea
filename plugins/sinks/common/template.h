/* Templates with placeholders for the parts of a message, such as ${id},
 * ${topic.2} and ${property.NAME}. Pure. */
#ifndef PLUGINS_SINKS_COMMON_TEMPLATE_H
#define PLUGINS_SINKS_COMMON_TEMPLATE_H

#include "plugins/sinks/common/values.h"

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

/* A template is a series of pieces: its own text, and then a placeholder. */
struct sink_piece {
    struct bytes text;
    struct bytes source; /* from "${" to "}"; empty in the last piece */
    struct sink_placeholder placeholder;
};

/* Reads the piece at `*text`, in a checked template, and advances the pointer.
 * Returns false for the last piece, which has no placeholder. */
bool sink_template_next(const char **text, struct sink_piece *piece);

/* Appends a checked template with the message's values. `fallback` replaces a
 * missing value. If it is NULL, a missing value makes the function return
 * false, and the appended text is incomplete. The caller must also check
 * `values->failed`. */
bool sink_template_expand(struct buf *out, const char *text,
                          struct sink_values *values,
                          enum sink_encoding encoding, const char *fallback);

#endif
