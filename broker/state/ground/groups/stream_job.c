#include "broker/state/ground/groups/stream_job.h"

#include "broker/mqtt/property.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/groups/stream_marks.h"

uint64_t stream_job_number(const struct group_entry *e, const char *property)
{
    struct reader r = reader_of(message_properties(e->body->message));
    struct property p;
    uint64_t number = 0;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, property)) {
            for (size_t i = 0; i < p.pair.len; i++) {
                number = number * 10 + (uint8_t)(p.pair.p[i] - '0');
            }
            break;
        }
    }
    return number;
}

bool stream_job_is_last_copy(const struct group_entry *e)
{
    const struct group *source = e->group->stream.source;
    if (source == NULL) {
        return true;
    }
    const struct group_stream *s = &source->stream;
    /* Ids rise with the log, so an older body is from an earlier stream. */
    if (s->lane == NULL || e->body->row.key < source->row.key) {
        return true;
    }
    uint64_t first = s->at.next - lane_span(s->lane);
    uint64_t deleted_ts = stream_marks_last_ts(s->marks, first);
    /* Deletions below level 4 have left no marks. */
    return deleted_ts == 0
               ? first > 0
               : stream_job_number(e, STREAM_PROPERTY_TS) <= deleted_ts;
}
