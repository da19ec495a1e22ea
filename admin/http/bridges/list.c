/* GET /bridges. */
#include "admin/http/bridges/bridges.h"
#include "admin/http/core/node_names.h"
#include "base/mem.h"
#include "broker/replica/bridges.h"

#include <math.h>

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static json_t *text_or_null(struct bytes text)
{
    return text.len > 0 ? json_bytes(text) : json_null();
}

static const char *state_of(const struct bridge_view *v)
{
    const struct bridge_status *s = v->status;
    if (s == NULL) {
        return "removed";
    }
    if (s->paused || s->absent) {
        return s->paused ? "paused" : "disconnected";
    }
    bool retries =
        !s->connected || s->blocked_topics > 0 || s->stall[0] != '\0';
    return retries ? "retrying" : "connected";
}

static void set_status(json_t *o, const struct bridge_status *s)
{
    set(o, "connected", json_boolean(!s->absent));
    set(o, "address", text_or_null(bytes_str(s->address)));
    set(o, "rate_out", json_real(round(s->send_rate)));
    set(o, "rate_in", json_real(round(s->receive_rate)));
    set(o, "sent", json_uint(s->sent));
    set(o, "received", json_uint(s->received));
    set(o, "dropped", json_uint(s->dropped));
    set(o, "connects", json_uint(s->connects));
    set(o, "stalled", text_or_null(bytes_str(s->stall)));
    set(o, "last_error", text_or_null(bytes_str(s->error)));
    set(o, "last_error_at", json_time(s->error_ms));
}

static void add_row(void *rows, const struct bridge_view *v)
{
    static const struct bridge_status stopped = {.absent = true};
    const struct bridge_status *s = v->status != NULL ? v->status : &stopped;
    json_t *o = json_object();
    json_t *leftovers = json_array();
    set(o, "name", json_bytes(v->name));
    set(o, "state", json_string(state_of(v)));
    set(o, "local_clientid", json_bytes(v->local_id));
    set(o, "remote_clientid", text_or_null(v->remote_id));
    set(o, "backlog", json_uint(v->backlog.messages));
    set(o, "backlog_bytes", json_uint(v->backlog.bytes));
    set(o, "incoming_backlog", json_uint(v->incoming.messages));
    set(o, "incoming_backlog_bytes", json_uint(v->incoming.bytes));
    /* A topic can be in memory and on disk. */
    set(o, "blocked_topics",
        json_uint(s->blocked_topics > v->backlog.held_topics
                      ? s->blocked_topics
                      : v->backlog.held_topics));
    set(o, "missed", json_uint(v->missed));
    set(o, "dead_letters", json_uint(v->letters));
    set(o, "dead_letter_list", json_bytes(v->letters_name));
    for (struct reader r = reader_of(v->leftovers); reader_left(&r) > 0;) {
        json_array_append_new(leftovers, json_bytes(reader_blob(&r)));
    }
    set(o, "leftover_topics", leftovers);
    set_status(o, s);
    json_array_append_new(rows, o);
}

static void read_rows(void *owner, struct job *j)
{
    replica_bridges_each(owner, add_row, ((struct bridge_rows *)j)->rows);
}

static void drop_rows(struct job *j)
{
    json_decref(((struct bridge_rows *)j)->rows);
}

void bridge_rows_read(struct request *q, job_done_fn *done)
{
    struct bridge_rows *all = mem_zalloc(1, sizeof *all);
    all->rows = json_array();
    all->job.drop = drop_rows;
    job_cluster(q->http, q, &all->job, read_rows, done);
}

static void reply_list(struct request *q, struct job *j)
{
    json_t *rows = ((struct bridge_rows *)j)->rows;
    struct page page;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        set(json_array_get(rows, i), "node",
            node_name_json(q->http, http_self(q->http)));
    }
    if (request_page(q, &page)) {
        request_reply(q, 200, page_cut(&page, json_incref(rows)));
    }
}

void api_bridges_list(struct request *q)
{
    bridge_rows_read(q, reply_list);
}
