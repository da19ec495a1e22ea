#include "admin/http/sinks/draft.h"

#include "admin/http/core/stream_offset.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/sinks/definition.h"

static bool check_name(struct request *q)
{
    struct bytes name = request_parameter(q, 0);
    const json_t *in_body = json_object_get(q->body, "name");
    if (!sink_name_valid(name)) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid sink name \"%s\": use 1 to %u letters, digits, "
                      "'_', '.' or '-'",
                      PARAMETER_TEXT(q, 0), SINK_NAME_MAX);
        return false;
    }
    if (in_body != NULL &&
        !bytes_equal(json_get_bytes(q->body, "name"), name)) {
        request_error(q, 400, "BAD_REQUEST",
                      "the name in the body differs from \"%s\" in the path; a "
                      "sink cannot be renamed",
                      PARAMETER_TEXT(q, 0));
        return false;
    }
    return true;
}

bool sink_draft_read(struct request *q, const struct sink_sample *stored,
                     struct buf *value, struct sink_record *out)
{
    char error[SINK_ERROR_SIZE];
    if (!request_wants_object(q) || !check_name(q)) {
        return false;
    }
    const struct sink_requirement need = sink_requirement_of(q->body);
    if (need.level > 0 && !request_has_level(q, need.level, need.feature)) {
        return false;
    }
    if (sink_definition_encode(value, q->body,
                               stored != NULL ? &stored->record : NULL,
                               error) != 0) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
        return false;
    }
    (void)sink_record_decode(out, buf_bytes(value));
    struct stream_filter stream;
    return !stream_filter_parse(&stream, out->filter) ||
           stream_offset_check_start(q, stream.offset);
}
