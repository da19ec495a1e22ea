#include "admin/http/intake.h"

#include "admin/http/assets/dashboard.h"
#include "admin/http/assets/openapi.h"
#include "admin/http/auth/login.h"
#include "admin/http/core/connections.h"
#include "admin/http/core/forwarded.h"
#include "admin/http/core/fresh.h"
#include "admin/http/core/origin.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/dispatch.h"
#include "admin/http/messages/publish.h"
#include "admin/http/v4/v4.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/mem.h"

#include <assert.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <string.h>
#include <unistd.h>

/* ---- deadlines */

static void arm_deadline(struct http *h)
{
    LIST_FOREACH_LINK (it, &h->requests) {
        const struct request *q = container_of(it, struct request, link);
        if (q->answered) {
            continue; /* only its jobs are pending */
        }
        uint64_t now = clock_boot_ms();
        uint64_t wait = q->deadline_ms > now ? q->deadline_ms - now : 1;
        struct timeval tv = clock_timeval(wait);
        (void)event_add(h->deadline, &tv);
        return;
    }
    (void)event_del(h->deadline);
}

/* Answers a request that timed out; a publish gets its usual response format.
 * Its commands may stay pending for as long as there is no quorum, so it no
 * longer counts as awaiting a response. */
static void answer_one_late(struct request *q)
{
    int http = 503;
    q->late = true;
    q->http->late_count++;
    list_remove(&q->link);
    list_push_back(&q->http->late, &q->link);
    if (q->route != NULL && (q->route->flags & ROUTE_LARGE) != 0) {
        json_t *answer = api_message_answer(ERR_UNKNOWN, 0, 0, &http);
        api_step_mark_undecided(answer, q->body);
        json_object_set_new(answer, "reason",
                            job_undecided_publish_reason(q->http));
        request_reply(q, http, answer);
    } else {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "request timed out and its outcome is unknown; check the "
                      "cluster status before you retry");
    }
    request_review(q);
}

void intake_expire(struct http *h, uint64_t now_ms)
{
    LIST_FOREACH_SAFE (it, &h->requests) {
        struct request *q = container_of(it, struct request, link);
        if (q->deadline_ms > now_ms) {
            return;
        }
        if (!q->answered) {
            answer_one_late(q);
        }
    }
}

void intake_on_deadline(evutil_socket_t fd, short what, void *arg)
{
    struct http *h = arg;
    intake_expire(h, clock_boot_ms());
    arm_deadline(h);
}

/* ---- routing */

static void method_not_allowed(struct request *q, unsigned allowed)
{
    struct buf text = {0};
    for (unsigned m = 1; m <= HTTP_PATCH; m <<= 1) {
        if ((allowed & m) != 0) {
            buf_printf(&text, "%s%s", text.len > 0 ? ", " : "",
                       http_method_name((enum http_method)m));
        }
    }
    buf_add_u8(&text, 0);
    if (q->client != NULL) {
        (void)evhttp_add_header(evhttp_request_get_output_headers(q->client),
                                "Allow", (const char *)text.data);
    }
    request_error(q, 405, "METHOD_NOT_ALLOWED",
                  "method not allowed; this endpoint supports %s",
                  (const char *)text.data);
    buf_close(&text);
}

static void not_found(struct request *q)
{
    const char *advice =
        request_path(q).len > 0
            ? "percent-encode each / in a topic or client id as %2F; a "
              "reverse proxy must not decode it, so nginx needs a proxy_pass "
              "without a path"
            : "begin the path with /api/v5; if a reverse proxy adds a path "
              "prefix, set admin_public_url, and otherwise remove the prefix "
              "from the URL";
    request_error(q, 404, "NOT_FOUND",
                  "no endpoint at \"%s\"; see /api-docs, and %s",
                  BYTES_TEXT(buf_bytes(&q->path)), advice);
}

static void request_begin(struct request *q)
{
    unsigned allowed;
    if (!v4_translate(q)) {
        return;
    }
    q->route = route_find(q->http->routes, q->http->route_count, q->method,
                          request_path(q), &q->parameters, &allowed);
    if (!query_parse(&q->query, buf_bytes(&q->query_text))) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid query string: a %% must be followed by two "
                      "hexadecimal digits, and the limit is %u parameters",
                      QUERY_PARAMETERS_MAX);
    } else if (q->route == NULL && allowed != 0) {
        method_not_allowed(q, allowed);
    } else if (q->route == NULL) {
        not_found(q);
    } else if (q->client == NULL || q->route->role == ROLE_NONE) {
        request_route(q);
    } else if ((q->route->flags & ROUTE_METRICS) != 0 &&
               q->http->anonymous_metrics) {
        q->role = ROLE_VIEWER;
        request_route(q);
    } else {
        fresh_await_start(q, login_check);
    }
}

static bool is_busy(const struct http *h)
{
    return h->stopping || h->late_count >= HTTP_LATE_MAX ||
           h->request_count - h->late_count >=
               connections_capacity(h->connections) + HTTP_PEER_REQUESTS_MAX;
}

/* ---- from a client */

static const char *full_path_of(struct evhttp_request *client)
{
    const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(client);
    const char *path = uri == NULL ? NULL : evhttp_uri_get_path(uri);
    return path == NULL ? "/" : path;
}

/* The path below the prefix of admin_public_url. */
static const char *path_of(const struct http *h, struct evhttp_request *client)
{
    const char *path = full_path_of(client);
    return path + proxies_prefix_len(&h->proxies, path);
}

/* The header Avocet-Path restores the encoding that a proxy has removed. A
 * decoded path is ambiguous: .../$queue/jobs/dead_letters could name a group,
 * or the dead letters of one. The header cannot name another path than the one
 * that the proxy has let through. Returns false after answering 400. */
static bool take_uri(struct request *q)
{
    const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(q->client);
    const char *query = uri == NULL ? NULL : evhttp_uri_get_query(uri);
    const char *path = path_of(q->http, q->client);
    const char *sent = request_header(q, "Avocet-Path");
    if (sent != NULL && !proxy_path_matches(bytes_str(sent), bytes_str(path))) {
        request_error(q, 400, "BAD_REQUEST",
                      "the path \"%s\" arrived as \"%s\"; make the reverse "
                      "proxy pass it unchanged, and set admin_public_url",
                      BYTES_TEXT(bytes_str(sent)), BYTES_TEXT(bytes_str(path)));
        return false;
    }
    buf_add_str(&q->path, sent != NULL ? sent : path);
    buf_add_str(&q->query_text, query == NULL ? "" : query);
    return true;
}

static enum http_method method_of(enum evhttp_cmd_type type)
{
    switch ((unsigned)type) {
    case EVHTTP_REQ_GET:
    case EVHTTP_REQ_HEAD:
        return HTTP_GET;
    case EVHTTP_REQ_POST:
        return HTTP_POST;
    case EVHTTP_REQ_PUT:
        return HTTP_PUT;
    case EVHTTP_REQ_DELETE:
        return HTTP_DELETE;
    case EVHTTP_REQ_PATCH:
        return HTTP_PATCH;
    default:
        return HTTP_OTHER;
    }
}

/* Checks the Host and Origin headers. Returns false after answering 403. */
static bool is_welcome(struct request *q)
{
    char own[256] = "";
    const struct http *h = q->http;
    struct origin o = {.host = request_header(q, "Host"),
                       .origin = request_header(q, "Origin"),
                       .loopback =
                           connections_is_loopback(h->connections, q->client),
                       .names = broker_config(h->broker)->admin_host,
                       .own = own,
                       .proxies = &h->proxies};
    enum origin_verdict verdict = origin_check(&o);
    if (verdict != ORIGIN_OK) { /* most requests pass without the system call */
        (void)gethostname(own, sizeof own - 1);
        verdict = origin_check(&o);
    }
    if (verdict == ORIGIN_UNKNOWN_HOST) {
        request_error(q, 403, "FORBIDDEN",
                      "unknown host name \"%s\" in the Host header; add it to "
                      "admin_host, or set admin_public_url and make the "
                      "reverse proxy pass the client's Host header",
                      BYTES_TEXT(bytes_str(o.host)));
    } else if (verdict == ORIGIN_FOREIGN) {
        request_error(q, 403, "FORBIDDEN",
                      "cross-origin requests are not allowed; if \"%s\" is "
                      "your reverse proxy, add it to admin_public_url on every "
                      "node",
                      BYTES_TEXT(bytes_str(o.origin)));
    }
    counter_add(COUNTER_ADMIN_REFUSED_ORIGIN, verdict != ORIGIN_OK);
    return verdict == ORIGIN_OK;
}

static json_t *busy_json(void)
{
    return refusal_json(REASON_SERVER_BUSY,
                        "this node has too many requests in progress, or is "
                        "stopping; retry, or use another node");
}

static void answer_busy(struct evhttp_request *client)
{
    char text[256];
    json_t *answer = busy_json();
    size_t length = json_dumpb(answer, text, sizeof text, JSON_COMPACT);
    json_decref(answer);
    assert(length <= sizeof text);
    struct evkeyvalq *headers = evhttp_request_get_output_headers(client);
    (void)evhttp_add_header(headers, "Content-Type", "application/json");
    (void)evhttp_add_header(headers, "Connection", "close");
    if (evhttp_request_get_command(client) != EVHTTP_REQ_HEAD) {
        (void)evbuffer_add(evhttp_request_get_output_buffer(client), text,
                           length);
    }
    evhttp_send_reply(client, 503, "Service Unavailable", NULL);
}

/* The dashboard's relative URLs need a slash after the path prefix. */
static void redirect_to_directory(struct evhttp_request *client)
{
    char *location = mem_printf("%s/", full_path_of(client));
    (void)evhttp_add_header(evhttp_request_get_output_headers(client),
                            "Location", location);
    evhttp_send_reply(client, 302, "Found", NULL);
    mem_free(location);
}

/* Takes tens of milliseconds, and most nodes are never asked for it. Generated
 * clients use the first server, so the public URLs precede. */
static void describe(struct http *h)
{
    json_t *document = openapi_document(h->routes, h->route_count);
    for (size_t i = 0; i < h->proxies.url_count; i++) {
        const struct public_url *url = &h->proxies.urls[i];
        json_array_insert_new(
            json_object_get(document, "servers"), i,
            json_pack("{s:s++}", "url", url->origin, url->prefix, "/api/v5"));
    }
    char *text = json_dumps(document, JSON_COMPACT);
    buf_add_str(&h->description, text);
    mem_free(text);
    json_decref(document);
}

/* Returns true after answering a request that is refused or is for a file. */
static bool answer_at_once(struct http *h, struct evhttp_request *client)
{
    if (!connections_begin_request(h->connections, client) || is_busy(h)) {
        answer_busy(client);
        return true;
    }
    const char *path = path_of(h, client);
    if (path[0] == '\0' && full_path_of(client)[0] != '\0') {
        redirect_to_directory(client);
        return true;
    }
    if (h->description.len == 0 && openapi_is_document(path)) {
        describe(h);
    }
    /* The files are public. They are served to any origin, so that the page can
     * show why its requests are refused. */
    return dashboard_answer(client, path) ||
           openapi_answer(client, path, buf_bytes(&h->description));
}

void intake_on_request(struct evhttp_request *client, void *arg)
{
    struct http *h = arg;
    struct evhttp_connection *connection =
        evhttp_request_get_connection(client);
    if (answer_at_once(h, client)) {
        connections_end_request(h->connections, connection);
        return;
    }
    struct request *q = request_create(h);
    q->client = client;
    q->method = method_of(evhttp_request_get_command(client));
    q->head = evhttp_request_get_command(client) == EVHTTP_REQ_HEAD;
    forwarded_find_caller(q);
    if (is_welcome(q) && take_uri(q)) {
        request_begin(q);
    }
    request_review(q);
    arm_deadline(h);
}

/* ---- from another node */

static bool take_question(struct request *q, json_t *asked)
{
    struct bytes path = json_get_bytes(asked, "path");
    const uint8_t *mark = path.len == 0 ? NULL : memchr(path.p, '?', path.len);
    size_t len = mark == NULL ? path.len : (size_t)(mark - path.p);
    q->role = ROLE_PEER;
    q->method = http_method_parse(json_get_bytes(asked, "method"));
    buf_add(&q->path, path.p, len);
    if (mark != NULL) {
        buf_add(&q->query_text, mark + 1, path.len - len - 1);
    }
    if (!json_is_null(json_object_get(asked, "body"))) {
        q->body = json_incref(json_object_get(asked, "body"));
    }
    return q->method != 0 && len > 0;
}

void intake_on_question(struct http *h, struct question *question)
{
    json_t *asked = json_loadb((const char *)question->body.data,
                               question->body.len, JSON_ALLOW_NUL, NULL);
    if (is_busy(h)) {
        job_answer_peer(h, question->node, question->request, 503, busy_json(),
                        NULL);
    } else {
        struct request *q = request_create(h);
        q->peer = question->node;
        q->peer_request = question->request;
        if (take_question(q, asked)) {
            request_begin(q);
        } else {
            request_error(q, 400, "BAD_REQUEST",
                          "malformed request from another node");
        }
        request_review(q);
        arm_deadline(h);
    }
    json_decref(asked);
    question_free(question);
}
