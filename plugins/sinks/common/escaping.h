/* Text templates with a declared syntax. The template's own text decides where
 * each placeholder stands, for example inside quotes or in a tag. A value is
 * escaped for that place, or refused if no escaping makes it safe there. Pure.
 */
#ifndef PLUGINS_SINKS_COMMON_ESCAPING_H
#define PLUGINS_SINKS_COMMON_ESCAPING_H

#include "plugins/sinks/common/template.h"

#define SINK_BODY_MAX (16u << 20) /* bytes of one message's body */

enum sink_escaping {
    SINK_ESCAPE_JSON,
    SINK_ESCAPE_INFLUXDB, /* line protocol */
    SINK_ESCAPE_CSV,
    SINK_ESCAPE_SPREADSHEET, /* CSV in which no value makes a formula */
    SINK_ESCAPE_URL,
    SINK_ESCAPE_NONE,
    SINK_ESCAPE_LINE, /* none, but a line break is refused */
};

/* One message's body, while it is written. */
struct sink_output {
    struct buf *out;
    size_t start; /* of the body in `out` */
    struct sink_values *values;
    bool is_test; /* "test" replaces a value that would be refused as missing */
    char *error;
};

/* Returns the number of JSON values in the template (1 for other escapings), or
 * -1 with an error that gives the position in the field `body`. */
int sink_escaping_check(enum sink_escaping escaping, const char *text,
                        char *error);

/* Both append a checked template, and return 0, or -1 with an error if the
 * message must be rejected. The second writes one JSON value: a string, or the
 * typed value of a template that is exactly one placeholder. */
int sink_escaping_write(const struct sink_output *output,
                        enum sink_escaping escaping, const char *text);
int sink_escaping_write_json(const struct sink_output *output,
                             const char *text);

#endif
