/* GET /streams and GET /stream/{name}. */
#include "admin/http/messages/group_row.h"
#include "admin/http/streams/handlers.h"
#include "admin/http/streams/sample.h"

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static json_t *status_json(const struct stream_sample *s)
{
    uint64_t max_lag = 0;
    uint64_t skipped = 0;
    enum count_bound lag_bound = BOUND_EXACT;
    enum count_bound skipped_bound = BOUND_EXACT;
    for (size_t i = 0; i < s->reader_count; i++) {
        if (s->readers[i].lag > max_lag) {
            max_lag = s->readers[i].lag;
            lag_bound = s->readers[i].lag_bound;
        }
        skipped_bound |= s->readers[i].skipped_bound;
        skipped += s->readers[i].skipped;
    }
    json_t *o = json_object();
    set(o, "messages", json_uint(s->messages));
    set(o, "bytes", json_uint(s->bytes));
    set(o, "appended", json_uint(s->appended));
    set(o, "last_ts", s->last_ts != 0 ? json_uint(s->last_ts) : json_null());
    set(o, "last_at", json_time(s->last_ts / 1000));
    set(o, "readers", json_uint(s->reader_count));
    set(o, "max_lag", json_uint(max_lag));
    count_bound_set(o, "max_lag_bound", lag_bound);
    set(o, "skipped", json_uint(skipped));
    count_bound_set(o, "skipped_bound", skipped_bound);
    return o;
}

json_t *stream_json(const struct stream_sample *s)
{
    json_t *o = json_pack("{s:s}", "name", s->name);
    set(o, "topic_filter", json_bytes(buf_bytes(&s->filter)));
    if (s->tenant[0] != '\0') {
        set(o, "tenant", json_string(s->tenant));
    }
    set(o, "is_lastvalue", json_false());
    set(o, "data_retention_period", json_uint(s->retention_ms));
    set(o, "limits",
        json_pack("{s:o,s:s}", "max_shard_message_bytes",
                  json_uint(s->max_bytes), "max_shard_message_count",
                  "infinity"));
    set(o, "built_in", json_boolean(s->built_in));
    set(o, "status", status_json(s));
    return o;
}

static json_t *reader_json(const struct stream_reader_sample *r)
{
    json_t *o = json_object();
    set(o, "subscription", json_bytes(buf_bytes(&r->subscription)));
    set(o, "clientid",
        r->is_private ? json_bytes(buf_bytes(&r->client_id)) : json_null());
    set(o, "consumers", json_uint(r->consumers));
    set(o, "lag", json_uint(r->lag));
    count_bound_set(o, "lag_bound", r->lag_bound);
    set(o, "unread", json_uint(r->unread));
    set(o, "skipped", json_uint(r->skipped));
    count_bound_set(o, "skipped_bound", r->skipped_bound);
    set(o, "paused", json_boolean(r->paused));
    set(o, "seeking", json_boolean(r->seeking));
    return o;
}

static void reply_list(struct request *q, struct job *j)
{
    const struct stream_samples *all = (const struct stream_samples *)j;
    struct page page;
    if (!request_page(q, &page)) {
        return;
    }
    json_t *rows = json_array();
    for (size_t i = 0; i < all->count; i++) {
        json_array_append_new(rows, stream_json(&all->v[i]));
    }
    request_reply(q, 200, page_cut(&page, rows));
}

void api_streams_list(struct request *q)
{
    stream_samples_read(q, (struct bytes){0}, reply_list);
}

void streams_reply_missing(struct request *q, struct bytes name)
{
    request_error(q, 404, "NOT_FOUND", "stream \"%s\" not found",
                  BYTES_TEXT(name));
}

static void reply_one(struct request *q, struct job *j)
{
    const struct stream_samples *all = (const struct stream_samples *)j;
    if (all->count == 0) {
        streams_reply_missing(q, all->only);
        return;
    }
    const struct stream_sample *s = &all->v[0];
    json_t *o = stream_json(s);
    json_t *readers = json_array();
    for (size_t i = 0; i < s->reader_count; i++) {
        json_array_append_new(readers, reader_json(&s->readers[i]));
    }
    set(o, "readers", readers);
    request_reply(q, 200, o);
}

void streams_reply_one(struct request *q, struct bytes name)
{
    stream_samples_read(q, name, reply_one);
}

void api_streams_get(struct request *q)
{
    streams_reply_one(q, request_parameter(q, 0));
}
