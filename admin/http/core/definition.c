#include "admin/http/core/definition.h"

#include "admin/http/core/context.h"

void definition_submit(struct request *q, struct bytes command,
                       job_done_fn *done)
{
    struct reader r = reader_of(command);
    struct command decoded;
    if (command_next(&r, &decoded) == 1 &&
        job_may_submit(q->http, 1, command.len)) {
        job_submit(q, &decoded, 0, done);
    } else {
        request_unconfirmed(q);
    }
}

bool definition_is_stored(struct request *q, const struct job *j,
                          const char *plural)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (q->method == HTTP_DELETE) {
        request_no_content(q);
    } else if (s->ignored) {
        request_error(q, 409, "CONFLICT",
                      "the %s were changed at the same time; retry", plural);
    } else {
        return true;
    }
    return false;
}
