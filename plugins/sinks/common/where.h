/* A sink's `where` setting: comparisons such as "payload.c > 30" that must all
 * hold. docs/guides/sink-templates.md gives the rules. Pure. */
#ifndef PLUGINS_SINKS_COMMON_WHERE_H
#define PLUGINS_SINKS_COMMON_WHERE_H

#include "plugins/sinks/common/values.h"

enum sink_match {
    SINK_MATCH,
    SINK_MISMATCH,
    /* No condition is false, but one needs a field of a payload that cannot be
     * parsed. The cause is in the `error` of the values. */
    SINK_MATCH_UNKNOWN,
};

struct sink_where;

/* `list` is a JSON array of up to SINK_ITEMS_MAX strings. Returns NULL with an
 * error that gives the condition and the position in it. */
struct sink_where *sink_where_create(const json_t *list, char *error);

enum sink_match sink_where_match(const struct sink_where *where,
                                 struct sink_values *values);

void sink_where_destroy(struct sink_where *where); /* accepts NULL */

#endif
