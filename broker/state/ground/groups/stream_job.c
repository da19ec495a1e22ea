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
        return false;
    }
    const struct group_stream *s = &source->stream;
    /* Ids rise with the log, so an older body is from an earlier stream. */
    return s->lane == NULL || e->body->row.key < source->row.key ||
           stream_job_number(e, STREAM_PROPERTY_TS) <=
               stream_marks_last_ts(s->marks, s->at.next - lane_span(s->lane));
}
