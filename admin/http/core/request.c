#include "admin/http/core/request.h"

#include "admin/http/core/connections.h"
#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "plugins/sinks/common/decimals.h"

#include <assert.h>
#include <event2/buffer.h>
#include <event2/http.h>
#include <event2/keyvalq_struct.h>
#include <stdarg.h>
#include <stdio.h>

#define UNENFORCED_LOG_INTERVAL_MS 60000u

/* ---- life */

/* Keeps the list in order of deadline; nearly all have the same wait. */
static void insert_by_deadline(struct http *h, struct request *q)
{
    struct list *before = h->requests.prev;
    while (before != &h->requests &&
           container_of(before, struct request, link)->deadline_ms >
               q->deadline_ms) {
        before = before->prev;
    }
    list_insert_between(before, before->next, &q->link);
}

struct request *request_create(struct http *h)
{
    struct request *q = mem_zalloc(1, sizeof *q);
    q->http = h;
    q->now_ms = replica_date_ms(h->replica);
    q->deadline_ms = clock_boot_ms() + REQUEST_TIMEOUT_MS;
    insert_by_deadline(h, q);
    h->request_count++;
    return q;
}

void request_hurry(struct request *q, unsigned timeout_ms)
{
    list_remove(&q->link);
    q->deadline_ms = clock_boot_ms() + timeout_ms;
    insert_by_deadline(q->http, q);
}

/* ---- turns: the first of the list has it. Who waits has a job under way, as
 * it were. */
static void turn_begin(struct request *q)
{
    q->jobs--;
    if (!q->answered) {
        q->on_turn(q);
    }
    request_review(q);
}

void turn_take(struct request *q, void (*then)(struct request *q))
{
    struct http *h = q->http;
    bool free = list_empty(&h->turns);
    assert(q->on_turn == NULL);
    q->on_turn = then;
    list_push_back(&h->turns, &q->turn);
    if (free) {
        then(q);
    } else {
        q->jobs++;
    }
}

void turn_pass(struct request *q)
{
    struct http *h = q->http;
    if (q->on_turn == NULL) {
        return;
    }
    bool had = h->turns.next == &q->turn;
    list_remove(&q->turn);
    q->on_turn = NULL;
    if (had && !h->stopping && !list_empty(&h->turns)) {
        turn_begin(container_of(h->turns.next, struct request, turn));
    }
}

void request_destroy(struct request *q)
{
    list_remove(&q->link);
    q->http->request_count--;
    q->http->late_count -= q->late;
    q->http->list_count -= q->listing;
    turn_pass(q);
    if (q->state != NULL) {
        if (q->state_free != NULL) {
            q->state_free(q->state);
        }
        mem_free(q->state);
    }
    json_decref(q->body);
    json_decref(q->rounded_payloads);
    json_decref(q->peer_warnings);
    mem_free(q->token);
    query_close(&q->query);
    buf_close(&q->path);
    buf_close(&q->api_path);
    buf_close(&q->who);
    mem_free(q->scope);
    buf_close(&q->query_text);
    buf_close(&q->parameters.text);
    mem_free(q);
}

void request_review(struct request *q)
{
    assert(q->answered || q->jobs > 0);
    if (q->answered && q->jobs == 0) {
        request_destroy(q);
    } else if (q->answered && q->calls == 0) {
        json_decref(q->body);
        q->body = NULL;
    }
}

void *request_state(struct request *q, size_t size, void (*close)(void *state))
{
    assert(q->state == NULL);
    q->state = mem_zalloc(1, size);
    q->state_free = close;
    return q->state;
}

/* ---- reading it */

/* What other nodes ask, and /status, stand without the prefix. */
struct bytes request_path(const struct request *q)
{
    static const char prefix[] = "/api/v5";
    struct bytes path = buf_bytes(&q->path);
    size_t skip = sizeof prefix - 1;
    if (q->dialect != NULL) {
        return buf_bytes(&q->api_path);
    }
    if (q->client == NULL || bytes_equal_str(path, "/status")) {
        return path;
    }
    if (path.len > skip && memcmp(path.p, prefix, skip) == 0) {
        return bytes_of(path.p + skip, path.len - skip);
    }
    return bytes_of(path.p, 0);
}

const char *request_header(const struct request *q, const char *name)
{
    return q->client == NULL
               ? NULL
               : evhttp_find_header(evhttp_request_get_input_headers(q->client),
                                    name);
}

struct bytes request_content(const struct request *q)
{
    if (q->client == NULL) {
        return (struct bytes){0};
    }
    struct evbuffer *in = evhttp_request_get_input_buffer(q->client);
    return bytes_of(evbuffer_pullup(in, -1), evbuffer_get_length(in));
}

uint64_t request_time(const struct request *q, const char *name,
                      uint64_t fallback)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t time_ms = fallback;
    struct bytes text = query_get(&q->query, name);
    if (text.p != NULL) {
        (void)text_parse_time(text, q->now_ms, &time_ms, error);
    }
    return time_ms;
}

/* ---- answers */

static const char *status_text(int status)
{
    switch (status) {
    case 200:
        return "OK";
    case 201:
        return "Created";
    case 202:
        return "Accepted";
    case 204:
        return "No Content";
    case 400:
        return "Bad Request";
    case 401:
        return "Unauthorized";
    case 403:
        return "Forbidden";
    case 404:
        return "Not Found";
    case 405:
        return "Method Not Allowed";
    case 409:
        return "Conflict";
    case 413:
        return "Content Too Large";
    case 415:
        return "Unsupported Media Type";
    case 424:
        return "Failed Dependency";
    case 429:
        return "Too Many Requests";
    case 503:
        return "Service Unavailable";
    case 504:
        return "Gateway Timeout";
    default:
        return status >= 500 ? "Internal Server Error" : "Error";
    }
}

static void add_header(struct request *q, const char *name, const char *value)
{
    (void)evhttp_add_header(evhttp_request_get_output_headers(q->client), name,
                            value);
}

void request_warn(struct request *q, const char *fmt, ...)
{
    char text[512];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (q->client != NULL) {
        add_header(q, "Avocet-Warning", text);
        return;
    }
    if (q->peer_warnings == NULL) {
        q->peer_warnings = json_array();
    }
    json_array_append_new(q->peer_warnings, json_bytes(bytes_str(text)));
}

void request_warn_unenforced(struct request *q, const char *cause)
{
    if (cause != NULL && q->client != NULL) {
        q->unenforced = cause;
        request_warn(q, "%s", cause);
    }
}

static void report_unenforced(struct request *q, json_t *body)
{
    uint64_t now_ms = clock_boot_ms();
    if (json_is_object(body)) {
        json_object_set_new(body, "warning", json_string(q->unenforced));
    }
    if (now_ms >= q->http->unenforced_log_ms) {
        q->http->unenforced_log_ms = now_ms + UNENFORCED_LOG_INTERVAL_MS;
        log_warning("admin", "%s", q->unenforced);
    }
}

static bool asked_with_bearer(const struct request *q)
{
    const char *with = evhttp_find_header(
        evhttp_request_get_input_headers(q->client), "Authorization");
    return with != NULL && strncmp(with, "Bearer ", 7) == 0;
}

/* Takes the body's content. */
static void send_http(struct request *q, int status, const char *type,
                      struct evbuffer *body)
{
    add_header(q, "X-Content-Type-Options", "nosniff");
    add_header(q, "Cache-Control", "no-store");
    if (type != NULL) {
        add_header(q, "Content-Type", type);
    }
    if (q->freshness == FRESHNESS_STALE && status < 300) {
        add_header(q, "Avocet-Stale", "true");
        request_warn(q, REPLY_STALE_WARNING);
    }
    if (status == 401 && !asked_with_bearer(q)) {
        add_header(q, "WWW-Authenticate", "Basic realm=\"avocet\"");
    }
    struct evhttp_connection *connection =
        evhttp_request_get_connection(q->client);
    counter_add(COUNTER_ADMIN_BAD_REQUESTS, status == 400 ? 1 : 0);
    evhttp_send_reply(q->client, status, status_text(status),
                      q->head ? NULL : body);
    connections_end_request(q->http->connections, connection);
}

struct json_output {
    struct evbuffer *to;
    size_t len;
    char pending[2048];
};

static int add_text(const char *p, size_t len, void *ctx)
{
    struct json_output *o = ctx;
    if (len <= sizeof o->pending - o->len) {
        memcpy(o->pending + o->len, p, len);
        o->len += len;
        return 0;
    }
    int rc = evbuffer_add(o->to, o->pending, o->len);
    o->len = 0;
    return rc != 0 ? rc : evbuffer_add(o->to, p, len);
}

/* Jansson writes token by token, which is slow with an evbuffer. */
void request_add_json(struct evbuffer *out, const json_t *value)
{
    if (decimals_occur_in(value)) {
        char *text = decimals_dump(value, JSON_COMPACT | JSON_ENCODE_ANY);
        (void)evbuffer_add(out, text, bytes_str(text).len);
        mem_free(text);
        return;
    }
    struct json_output o;
    o.to = out;
    o.len = 0;
    (void)json_dump_callback(value, add_text, &o,
                             JSON_COMPACT | JSON_ENCODE_ANY);
    (void)evbuffer_add(out, o.pending, o.len);
}

void request_reply(struct request *q, int status, json_t *body)
{
    assert(!q->answered);
    q->answered = true;
    if (status == 404 && q->freshness == FRESHNESS_STALE) {
        json_decref(body);
        body = refusal_stale_json();
        status = 503;
    }
    if (q->dialect != NULL) {
        body = q->dialect->response(q, &status, body);
    }
    q->http->on_answer(q, status);
    if (q->client == NULL) {
        job_answer_peer(q->http, q->peer, q->peer_request, status, body,
                        q->peer_warnings);
        return;
    }
    if (q->unenforced != NULL && q->method != HTTP_GET && status < 300) {
        report_unenforced(q, body);
    }
    struct evbuffer *out = evbuffer_new();
    if (body != NULL) {
        request_add_json(out, body);
        json_decref(body);
    }
    send_http(q, status, body != NULL ? "application/json" : NULL, out);
    evbuffer_free(out);
}

void request_reply_rendered(struct request *q, int status,
                            struct evbuffer *body)
{
    assert(!q->answered && q->client != NULL);
    q->answered = true;
    q->http->on_answer(q, status);
    send_http(q, status, "application/json", body);
}

void request_text(struct request *q, int status, const char *type,
                  struct bytes text)
{
    if (q->client == NULL) {
        request_reply(q, status, json_bytes(text));
        return;
    }
    assert(!q->answered);
    q->answered = true;
    struct evbuffer *out = evbuffer_new();
    (void)evbuffer_add(out, text.p, text.len);
    send_http(q, status, type, out);
    evbuffer_free(out);
}

struct evhttp_request *request_stream(struct request *q, const char *type)
{
    assert(!q->answered && q->client != NULL);
    q->answered = true;
    q->http->on_answer(q, 200);
    add_header(q, "X-Content-Type-Options", "nosniff");
    add_header(q, "Cache-Control", "no-store");
    add_header(q, "Content-Type", type);
    evhttp_send_reply_start(q->client, 200, status_text(200));
    return q->client;
}

void request_no_content(struct request *q)
{
    request_reply(q, 204, NULL);
}

void request_unconfirmed(struct request *q)
{
    request_error(q, 503, "SERVICE_UNAVAILABLE",
                  "the change was not confirmed by a quorum and its outcome is "
                  "unknown; check the cluster status before you retry");
}

void request_bad_cursor(struct request *q, struct bytes cursor)
{
    request_error(q, 400, "BAD_REQUEST",
                  "invalid cursor \"%s\"; pass the cursor of the previous "
                  "response unchanged",
                  LOG_TEXT(cursor.p, cursor.len));
}

void request_error(struct request *q, int status, const char *code,
                   const char *fmt, ...)
{
    char message[512];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    request_reply(q, status, json_error(code, message));
}

void request_failed(struct request *q, int err)
{
    switch (err) {
    case ERR_NOTLEADER:
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "the leader changed; retry");
        return;
    case ERR_BUSY:
        request_error(
            q, 409, "CONFLICT",
            "another membership change is in progress, or too few members are "
            "reachable; check the cluster status and retry");
        return;
    case ERR_EXISTS:
        request_error(q, 409, "ALREADY_EXISTS",
                      "a member with this id or address already exists");
        return;
    case ERR_NOTFOUND:
        request_error(q, 404, "NOT_FOUND", "no such cluster member");
        return;
    case ERR_INVALID:
        request_error(q, 400, "BAD_REQUEST",
                      "this operation is not possible for this member; check "
                      "its role in the cluster status");
        return;
    default:
        request_refuse(q, REASON_SERVER_UNAVAILABLE, "%s", error_text(err));
    }
}

/* ---- what handlers check first */

bool request_wants_object(struct request *q)
{
    if (json_is_object(q->body)) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST", "request body must be a JSON object");
    return false;
}

bool request_wants_array(struct request *q)
{
    if (json_is_array(q->body)) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST", "request body must be a JSON array");
    return false;
}

bool request_wants_filter(struct request *q, struct bytes filter,
                          const char *code)
{
    if (topic_filter_valid(filter)) {
        return true;
    }
    request_error(q, 400, code,
                  "invalid topic filter \"%s\": it must not be empty, + and # "
                  "must be whole levels, and # must come last; in a URL, write "
                  "+ as %%2B and # as %%23",
                  LOG_TEXT(filter.p, filter.len));
    return false;
}

bool request_has_level(struct request *q, unsigned level, const char *feature)
{
    if (q->http->status.level >= level) {
        return true;
    }
    request_error(q, 409, "CONFLICT",
                  "%s needs cluster feature level %u, but the cluster is at "
                  "level %u; finish upgrading all nodes and retry",
                  feature, level, (unsigned)q->http->status.level);
    return false;
}

bool request_page(struct request *q, struct page *out)
{
    const char *wrong = page_parse(out, &q->query);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return false;
    }
    q->http->list_count += !q->listing;
    q->listing = true;
    if (q->http->list_count > REQUEST_LISTS_MAX) {
        request_refuse(q, REASON_SERVER_BUSY,
                       "%u lists are already in progress; retry",
                       REQUEST_LISTS_MAX);
        return false;
    }
    return true;
}

bool request_page_fits(struct request *q, size_t bytes)
{
    q->page_bytes = bytes;
    if (bytes > REQUEST_PAGE_BYTES_MAX) {
        request_error(
            q, 400, "EXCEED_LIMIT",
            "the rows of this page exceed %u MiB; use a smaller limit",
            REQUEST_PAGE_BYTES_MAX >> 20);
        return false;
    }
    if (q->client != NULL &&
        !connections_can_send(q->http->connections, bytes)) {
        request_refuse(q, REASON_SERVER_BUSY,
                       "too many large responses wait for their clients to "
                       "read them; retry, or use a smaller limit");
        return false;
    }
    return true;
}
