/* Reads a destination's settings from a JSON object. Pure. */
#ifndef PLUGINS_SINKS_COMMON_FIELDS_H
#define PLUGINS_SINKS_COMMON_FIELDS_H

#include "plugins/sinks/sink.h"

#define SINK_TEXT_MAX          4096u /* bytes of a string */
#define SINK_ITEMS_MAX         32u   /* of an array or an object */
#define SINK_TIMEOUT_DEFAULT_S 10u
#define SINK_TIMEOUT_MAX_S     300u

/* Exactly one of the pointers is set. Its target keeps its value if the field
 * is absent. Strings, arrays and objects are borrowed from the settings. */
struct sink_field {
    const char *name;
    const char **text;
    unsigned *number; /* from `min` to `max` */
    bool *flag;
    json_t **array;
    json_t **object;
    json_t **any; /* the caller checks its type */
    unsigned min, max;
    const char *choices; /* of a text, separated by ", "; NULL: any */
    bool required;
    bool secret; /* a text that is, or may contain, a secret */
    bool path;   /* a text that must be an absolute path */
};

/* All three return 0, or -1 with an error that names the field. */
int sink_fields_read(const struct sink_field *fields, size_t count,
                     const json_t *settings, char *error);
/* Accepts a string of 1 to SINK_TEXT_MAX bytes without NUL. */
int sink_field_check_text(const char *name, const json_t *value, bool secret,
                          char *error);
/* Checks that a file is readable. Accepts NULL. This one is not pure. */
int sink_field_check_file(const char *name, const char *path, char *error);

/* Replaces the field's value with SINK_REDACTED, if the field exists. */
void sink_field_redact(json_t *settings, const char *name);

#endif
