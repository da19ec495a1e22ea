/* GET /sinks and GET /sinks/{name}. */
#include "admin/http/core/node_names.h"
#include "admin/http/dispatch/dispatch.h"
#include "admin/http/sinks/handlers.h"
#include "admin/http/sinks/sample.h"
#include "broker/sinks/definition.h"

#include <math.h>

static const char *state_name(const struct sink_sample *s)
{
    static const char *const names[] = {[SINK_STARTING] = "starting",
                                        [SINK_RUNNING] = "running",
                                        [SINK_RETRYING] = "retrying"};
    if (s->record.paused || s->group_paused) {
        return "paused";
    }
    return s->status.state == SINK_RUNNING && sink_is_rejecting(&s->status)
               ? "rejecting"
               : names[s->status.state];
}

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static json_t *status_json(struct http *h, const struct sink_sample *s)
{
    const struct sink_status *status = &s->status;
    json_t *o = json_object();
    set(o, "state", json_string(state_name(s)));
    set(o, "node", node_name_json(h, http_self(h)));
    set(o, "backlog", json_uint(s->backlog));
    if (s->backlog_bound != BOUND_EXACT) {
        set(o, "backlog_bound",
            json_string(count_bound_name(s->backlog_bound)));
    }
    set(o, "backlog_bytes", json_uint(s->backlog_bytes));
    set(o, "oldest_age_s", json_uint(s->oldest_age_s));
    set(o, "rate", json_real(round(status->rate * 2) / 2));
    set(o, "delivered", json_uint(s->delivered));
    set(o, "rejected", json_uint(s->rejected));
    set(o, "filtered", json_uint(s->filtered));
    set(o, "retries", json_uint(status->retries));
    set(o, "dead_letters", json_uint(s->dead_letters));
    set(o, "last_error",
        status->error_ms == 0 ? json_null()
                              : json_bytes(bytes_str(status->error)));
    set(o, "last_error_at", json_time(status->error_ms));
    return o;
}

static json_t *sink_json(const struct request *q, const struct sink_sample *s)
{
    const bool url_path =
        bytes_equal_str(query_get(&q->query, "url_paths"), "true");
    struct buf group = {0};
    sink_subscription(&group, bytes_str(s->name), s->record.filter);
    json_t *o = json_pack("{s:s}", "name", s->name);
    (void)json_object_update_new(o, sink_definition_show(&s->record, url_path));
    set(o, "group", json_bytes(buf_bytes(&group)));
    set(o, "status", status_json(q->http, s));
    buf_close(&group);
    return o;
}

static void reply_list(struct request *q, struct job *j)
{
    const struct sink_samples *all = (const struct sink_samples *)j;
    struct page page;
    if (!request_page(q, &page)) {
        return;
    }
    json_t *rows = json_array();
    for (size_t i = 0; i < all->count; i++) {
        json_array_append_new(rows, sink_json(q, &all->v[i]));
    }
    request_reply(q, 200, page_cut(&page, rows));
}

void api_sinks_list(struct request *q)
{
    if (request_is_on_leader(q)) {
        sink_samples_read(q->http, q, reply_list);
    }
}

static void reply_one(struct request *q, struct job *j)
{
    const struct sink_sample *s = sink_samples_require(q, j);
    if (s != NULL && s->mismatch[0] != '\0') {
        request_warn(q, "the sink gets no messages: %s", s->mismatch);
    }
    if (s != NULL) {
        request_reply(q, 200, sink_json(q, s));
    }
}

void sinks_reply_one(struct request *q)
{
    sink_samples_read(q->http, q, reply_one);
}

void api_sinks_get(struct request *q)
{
    if (request_is_on_leader(q)) {
        sinks_reply_one(q);
    }
}
