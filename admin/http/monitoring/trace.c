/* GET, POST, DELETE /trace: what certain clients send and are sent. */
#include "admin/http/monitoring/traces.h"

#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/core/records.h"
#include "admin/http/monitoring/handlers.h"
#include "base/clock.h"

#define NAME_MAX_LEN  64u
#define LOG_BYTES     1000u /* of GET /trace/{name}/log, unless it says more */
#define LOG_BYTES_MAX (1u << 20)

static void not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "trace \"%s\" not found",
                  PARAMETER_TEXT(q, 0));
}

/* ---- GET /trace */

void api_trace_internal(struct request *q)
{
    request_reply(q, 200, traces_sizes(q->http));
}

/* {node: bytes} */
static json_t *sizes_of(struct request *q, const char *name)
{
    const struct peers *p = q->state;
    json_t *own = traces_sizes(q->http);
    json_t *o = json_object();
    for (size_t i = 0; i <= p->count; i++) {
        char scratch[32];
        uint64_t node = i == 0 ? http_self(q->http) : p->v[i - 1].node;
        json_t *size = json_object_get(i == 0 ? own : p->v[i - 1].body, name);
        if (size != NULL) {
            json_object_set(o, node_name(q->http, node, scratch), size);
        }
    }
    json_decref(own);
    return o;
}

static void listed(struct request *q, struct job *j)
{
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    struct bytes name;
    json_t *record;
    json_t *rows = json_array();
    while ((record = record_next(&r, &name)) != NULL) {
        json_t *row = trace_record_json(name, record, clock_wall_ms());
        const char *text = json_string_value(json_object_get(row, "name"));
        json_object_set_new(row, "log_size", sizes_of(q, text));
        json_array_append_new(rows, row);
        json_decref(record);
    }
    request_reply(q, 200, rows);
}

static void told(struct request *q, struct peers *p)
{
    records_list(q, TRACE_KIND, listed);
}

void api_trace_list(struct request *q)
{
    peers_ask(q, peers_live(q->http), "/internal/trace", told);
}

/* ---- changes: on the leader, one after the other */

/* Answers with it when it is confirmed. */
static void store(struct request *q, struct bytes name, const json_t *record)
{
    record_answer(q, trace_record_json(name, record, clock_wall_ms()));
    record_set(q, TRACE_KIND, name, record, record_changed);
}

static void create_read(struct request *q, struct job *j)
{
    struct bytes wanted = json_get_bytes(q->body, "name");
    bool exists = false;
    size_t count = records_count((struct setting_rows *)j, wanted, &exists);
    json_t *record = json_object();
    const char *wrong = trace_record_take(q->body, clock_wall_ms(), record);
    if (exists) {
        request_error(q, 409, "ALREADY_EXISTS", "trace \"%s\" already exists",
                      FIELD_TEXT(q, "name"));
    } else if (count >= TRACES_MAX) {
        request_error(q, 400, "EXCEED_LIMIT",
                      "limit of %u traces reached; delete one first",
                      TRACES_MAX);
    } else if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else {
        store(q, wanted, record);
    }
    json_decref(record);
}

static void create_turn(struct request *q)
{
    records_list(q, TRACE_KIND, create_read);
}

void api_trace_create(struct request *q)
{
    if (record_wants_name(q, "name", NAME_MAX_LEN)) {
        turn_take(q, create_turn);
    }
}

static void stop_read(struct request *q, struct job *j)
{
    json_t *record = record_only((struct setting_rows *)j);
    if (record == NULL) {
        not_found(q);
        return;
    }
    struct trace_record r;
    trace_record_read(record, &r);
    uint64_t now_ms = clock_wall_ms();
    if (now_ms < r.end_ms) {
        json_object_set_new(record, "end", json_uint(now_ms));
    }
    store(q, request_parameter(q, 0), record);
    json_decref(record);
}

static void stop_turn(struct request *q)
{
    records_read(q, TRACE_KIND, request_parameter(q, 0), stop_read);
}

void api_trace_stop(struct request *q)
{
    turn_take(q, stop_turn);
}

/* Of one, or of all. */
static void delete_read(struct request *q, struct job *j)
{
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    bool one = q->parameters.count > 0;
    struct bytes name;
    json_t *record;
    size_t count = 0;
    while ((record = record_next(&r, &name)) != NULL) {
        record_set(q, TRACE_KIND, name, NULL, record_changed);
        json_decref(record);
        count++;
    }
    if (count == 0 && one) {
        not_found(q);
    } else if (count == 0) {
        request_no_content(q);
    }
}

static void delete_turn(struct request *q)
{
    if (q->parameters.count > 0) {
        records_read(q, TRACE_KIND, request_parameter(q, 0), delete_read);
    } else {
        records_list(q, TRACE_KIND, delete_read);
    }
}

void api_trace_delete(struct request *q)
{
    turn_take(q, delete_turn);
}

/* ---- what was written: on the node that is asked for, or this one */

/* NULL when it was answered, or another node will. */
static const struct trace *wanted_trace(struct request *q)
{
    struct bytes node = query_get(&q->query, "node");
    if (node.p != NULL && !node_check_unambiguous(q, node)) {
        return NULL;
    }
    uint64_t id =
        node.p == NULL ? http_self(q->http) : node_by_name(q->http, node);
    if (id != http_self(q->http) && q->client != NULL) {
        if ((peers_live(q->http) & CLUSTER_NODE_BIT(id)) == 0) {
            request_error(q, 404, "NOT_FOUND",
                          "node \"%s\" does not exist or is down",
                          BYTES_TEXT(node));
        } else {
            peers_forward(q, id);
        }
        return NULL;
    }
    const struct trace *t = traces_find(q->http, request_parameter(q, 0));
    if (t == NULL) {
        request_error(q, 404, "NOT_FOUND",
                      "trace \"%s\" does not exist or has not started yet",
                      PARAMETER_TEXT(q, 0));
    }
    return t;
}

void api_trace_log(struct request *q)
{
    struct bytes bytes_text = query_get(&q->query, "bytes");
    struct bytes position_text = query_get(&q->query, "position");
    uint64_t max = LOG_BYTES;
    uint64_t position = 0;
    if ((bytes_text.p != NULL && !text_number(bytes_text, &max)) ||
        (position_text.p != NULL && !text_number(position_text, &position))) {
        request_error(q, 400, "BAD_REQUEST",
                      "bytes and position must be integers");
        return;
    }
    const struct trace *t = wanted_trace(q);
    if (t == NULL) {
        return;
    }
    struct buf text = {0};
    max = max > LOG_BYTES_MAX ? LOG_BYTES_MAX : max;
    trace_read(t, position, (size_t)max, &text);
    position += text.len;
    json_t *meta = json_object();
    json_object_set_new(meta, "bytes", json_uint(max));
    json_object_set_new(meta, "position", json_uint(position));
    json_object_set_new(meta, "truncated", json_boolean(trace_is_truncated(t)));
    json_object_set_new(meta, "hint",
                        json_string(position < trace_size(t) ? "more" : "eof"));
    request_reply(q, 200,
                  json_pack("{s:o,s:o}", "items", json_bytes(buf_bytes(&text)),
                            "meta", meta));
    buf_close(&text);
}

void api_trace_download(struct request *q)
{
    const struct trace *t = wanted_trace(q);
    if (t != NULL) {
        struct buf text = {0};
        trace_read(t, 0, TRACE_BYTES_MAX, &text);
        request_text(q, 200, "text/plain; charset=utf-8", buf_bytes(&text));
        buf_close(&text);
    }
}
