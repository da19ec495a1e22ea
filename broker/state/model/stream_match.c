#include "broker/state/model/stream_match.h"

#include "broker/state/model/streams_private.h"

#include <stdio.h>

/* Removes the first level of a filter. After the last one, `filter` is NULL. */
static struct bytes next_level(struct bytes *filter)
{
    const uint8_t *slash = memchr(filter->p, '/', filter->len);
    struct bytes level = bytes_of(
        filter->p, slash != NULL ? (size_t)(slash - filter->p) : filter->len);
    *filter = slash != NULL ? bytes_of(slash + 1, filter->len - level.len - 1)
                            : (struct bytes){0};
    return level;
}

/* False if no topic matches both filters. */
static bool may_overlap(struct bytes a, struct bytes b)
{
    while (!bytes_equal_str(a, "#") && !bytes_equal_str(b, "#")) {
        if (a.p == NULL || b.p == NULL) {
            return a.p == b.p;
        }
        struct bytes x = next_level(&a);
        struct bytes y = next_level(&b);
        if (!bytes_equal(x, y) && !bytes_equal_str(x, "+") &&
            !bytes_equal_str(y, "+")) {
            return false;
        }
    }
    return true;
}

bool stream_may_match(const struct stream_filter *reader, struct bytes stored)
{
    if (bytes_equal_str(reader->name, STREAM_HISTORY)) {
        stored = bytes_str(STREAM_HISTORY_FILTER "/+/+");
    }
    return reader->topics.len == 0 || may_overlap(stored, reader->topics);
}

bool stream_mismatch(const struct group *g, char out[STREAM_MISMATCH_SIZE])
{
    if (!g->stream.reads) {
        return false;
    }
    const char *reader = g->policy.sink ? "sink" : "group";
    struct bytes name = g->stream.filter.name;
    if (g->stream.source == NULL) {
        (void)snprintf(
            out, STREAM_MISMATCH_SIZE,
            "stream %.*s does not exist; create it, or delete this %s",
            (int)name.len, (const char *)name.p, reader);
        return true;
    }
    if (stream_may_match(&g->stream.filter, g->stream.source->filter)) {
        return false;
    }
    (void)snprintf(out, STREAM_MISMATCH_SIZE,
                   "the filter matches none of the topics of stream %.*s; "
                   "replace this %s, and write the whole topic after the "
                   "stream's name",
                   (int)name.len, (const char *)name.p, reader);
    return true;
}
