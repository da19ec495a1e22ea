#include "admin/http/core/definition.h"

#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "base/mem.h"

bool definition_is_dry_run(const struct request *q)
{
    if (!bytes_equal_str(query_get(&q->query, "dry_run"), "true")) {
        return false;
    }
    char *name = mem_printf("%s %s", http_method_name(q->route->method),
                            q->route->pattern);
    const json_t *operation =
        json_object_get(json_object_get(q->http->spec, "operations"), name);
    const char *query = json_string_value(json_object_get(operation, "query"));
    mem_free(name);
    return query != NULL && strstr(query, "dry_run") != NULL;
}

void definition_preview(struct request *q, json_t *shown, json_t *more)
{
    json_t *o = more != NULL ? more : json_object();
    json_object_set_new(o, "definition", shown);
    request_reply(q, 200, o);
}

void definition_submit(struct request *q, struct bytes command,
                       job_done_fn *done)
{
    struct reader r = reader_of(command);
    struct command decoded;
    if (command_next(&r, &decoded) == 1 &&
        job_may_submit(q->http, 1, command.len)) {
        job_submit(q, &decoded, 0, done);
    } else {
        request_refuse_change(q);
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
