/* POST /shared_groups/{subscription}/seek: moves the position of a reader. */
#include "admin/http/core/context.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/streams/handlers.h"
#include "admin/http/streams/offset.h"
#include "broker/mqtt/stream_filter.h"

/* Allows for the clock of the caller. */
#define FUTURE_MAX_MS UNITS_MINUTE_MS

static void committed(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored) {
        request_error(q, 404, "NOT_FOUND",
                      "\"%s\" is not a reader of a stream; GET /stream/NAME "
                      "lists the readers",
                      PARAMETER_TEXT(q, 0));
    } else {
        request_no_content(q);
    }
}

/* Returns false after answering 400. */
static bool read_offset(struct request *q, uint64_t *out)
{
    const json_t *value = json_object_get(q->body, "offset");
    if (value == NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "offset is required: earliest, latest, the ts of a "
                      "message, or a time");
        return false;
    }
    struct buf text = {0};
    if (json_is_integer(value)) {
        buf_printf(&text, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
    } else {
        buf_add(&text, json_string_value(value), json_string_length(value));
    }
    bool valid = stream_offset_read(q, buf_bytes(&text), out);
    buf_close(&text);
    if (valid && *out / 1000 > q->now_ms + FUTURE_MAX_MS) {
        request_error(q, 400, "BAD_REQUEST",
                      "offset is in the future, so the reader would miss new "
                      "messages; use latest to move it to the end");
        return false;
    }
    return valid;
}

void api_streams_seek(struct request *q)
{
    struct command c = {.type = COMMAND_SEEK};
    if (!group_name_parse(q, &c.seek.group) || !request_wants_object(q) ||
        !read_offset(q, &c.seek.offset) ||
        !request_has_level(q, STREAM_LEVEL, "a stream")) {
        return;
    }
    if (job_may_submit(q->http, 1, c.seek.group.len)) {
        job_submit(q, &c, 0, committed);
    } else {
        request_unconfirmed(q);
    }
}
