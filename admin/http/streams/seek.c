/* POST /shared_groups/{subscription}/seek: moves the position of a reader. */
#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/core/stream_offset.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/streams/handlers.h"
#include "broker/mqtt/stream_filter.h"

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
    return valid && stream_offset_check_start(q, *out);
}

void api_streams_seek(struct request *q)
{
    struct command c = {.type = COMMAND_SEEK};
    if (!group_name_parse(q, &c.seek.group) || !request_wants_object(q) ||
        !read_offset(q, &c.seek.offset)) {
        return;
    }
    if (job_may_submit(q->http, 1, c.seek.group.len)) {
        job_submit(q, &c, 0, committed);
    } else {
        request_refuse_change(q);
    }
}
