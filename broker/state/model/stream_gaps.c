#include "broker/state/model/stream_gaps.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/groups/stream_marks.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/streams_private.h"

#include <stdio.h>

/* The name and the stream_end of each deleted stream, the newest first. */
#define ENDS_SETTING "stream_ends"

static void write_end(struct buf *out, struct bytes name, struct stream_end end)
{
    buf_add_blob(out, name);
    buf_add_uvarint(out, end.ts);
    buf_add_uvarint(out, end.count);
}

/* False after the last entry. */
static bool read_end(struct reader *r, struct bytes *name,
                     struct stream_end *end)
{
    if (r->failed || reader_left(r) == 0) {
        return false;
    }
    *name = reader_blob(r);
    end->ts = reader_uvarint(r);
    end->count = reader_uvarint(r);
    return true;
}

void stream_remember_end(struct machine *m, const struct group *stream)
{
    struct stream_info s;
    stream_describe(stream, &s);
    if (machine_level(m) < STREAM_GAPS_LEVEL || s.last_ts == 0) {
        return;
    }
    struct buf ends = {0};
    struct stream_end end = {s.last_ts,
                             s.next + stream_earlier_end(m, s.name).count};
    write_end(&ends, s.name, end);
    struct reader r = reader_of(machine_setting(m, bytes_str(ENDS_SETTING)));
    struct bytes name;
    for (size_t n = 1; n < STREAM_ENDS_MAX && read_end(&r, &name, &end);) {
        if (!bytes_equal(name, s.name)) {
            write_end(&ends, name, end);
            n++;
        }
    }
    settings_store(m, &(struct command_setting){.name = bytes_str(ENDS_SETTING),
                                                .value = buf_bytes(&ends)});
    buf_close(&ends);
}

struct stream_end stream_earlier_end(const struct machine *m,
                                     struct bytes wanted)
{
    struct reader r = reader_of(machine_setting(m, bytes_str(ENDS_SETTING)));
    struct bytes name;
    struct stream_end end;
    while (read_end(&r, &name, &end)) {
        if (bytes_equal(name, wanted)) {
            return end;
        }
    }
    return (struct stream_end){0};
}

bool stream_lacks_marks(const struct stream_info *s)
{
    return s->first > 0 && stream_marks_last_ts(s->marks, s->first) == 0;
}

struct stream_gap stream_gap_since(const struct machine *m,
                                   const struct stream_info *s, uint64_t offset)
{
    if (machine_level(m) < STREAM_GAPS_LEVEL || offset == STREAM_EARLIEST ||
        offset == STREAM_LATEST) {
        return (struct stream_gap){0};
    }
    if (offset <= stream_earlier_end(m, s->name).ts) {
        /* Its last message is known to be missing. */
        return (struct stream_gap){stream_deleted_since(s, offset) + 1,
                                   BOUND_AT_LEAST};
    }
    return stream_trimmed_since(s, offset);
}

struct stream_gap stream_trimmed_since(const struct stream_info *s,
                                       uint64_t offset)
{
    uint64_t count = stream_deleted_since(s, offset);
    if (count == 0 && s->first == s->next && offset <= s->last_ts) {
        return (struct stream_gap){1, BOUND_AT_LEAST};
    }
    bool is_exact = count == 0 || stream_marks_are_exact(s->marks, offset);
    return (struct stream_gap){count, is_exact ? BOUND_EXACT : BOUND_AT_LEAST};
}

struct stream_gap stream_missed_since(const struct group_position *at,
                                      uint64_t offset)
{
    if (offset > at->last_missed_ts) {
        return (struct stream_gap){0};
    }
    if (offset <= at->first_missed_ts) {
        return (struct stream_gap){at->missed, BOUND_EXACT};
    }
    return (struct stream_gap){1,
                               at->missed > 2 ? BOUND_AT_LEAST : BOUND_EXACT};
}

/* ---- a reader's filter */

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

bool stream_reader_filters(const struct group *g)
{
    return g->stream.filter.topics.len > 0 || g->stream.at.no_local;
}

enum count_bound group_depth_bound(const struct group *g)
{
    return group_unread(g) > 0 &&
                   (stream_reader_filters(g) || g->stream.at.seeking)
               ? BOUND_AT_MOST
               : BOUND_EXACT;
}

const char *count_bound_name(enum count_bound bound)
{
    static const char *const names[] = {[BOUND_AT_LEAST] = "at_least",
                                        [BOUND_AT_MOST] = "at_most",
                                        [BOUND_UNKNOWN] = "unknown"};
    return names[bound];
}
