/* The server: thread, listener, the way of a request to its handler. */
#include "admin/http/server.h"

#include "admin/http/assets/dashboard.h"
#include "admin/http/assets/openapi.h"
#include "admin/http/core/origin.h"
#include "admin/http/operations/evacuation.h"
#include "admin/http/operations/listeners.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/net/endpoint.h"
#include "plugins/passwd/record.h"

#include <assert.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/keyvalq_struct.h>
#include <event2/listener.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HEADERS_MAX     16384
#define IDLE_S          30
#define OPEN_BODY_MAX   4096u       /* before authentication */
#define LARGE_BODY_MAX  (24u << 20) /* 16 MiB in Base64, and some */
#define BODY_VALUES_MAX 65536u
#define STOP_GRACE_MS   1500u
#define STOP_FLUSH_MS   100
#define STOP_STEP_MS    20

/* ---- deadlines */

static void arm_deadline(struct http *h)
{
    LIST_FOREACH_LINK (it, &h->requests) {
        const struct request *q = container_of(it, struct request, link);
        if (q->answered) {
            continue; /* only its jobs are still out */
        }
        uint64_t now = clock_boot_ms();
        uint64_t wait = q->deadline_ms > now ? q->deadline_ms - now : 1;
        struct timeval tv = {.tv_sec = (time_t)(wait / 1000),
                             .tv_usec = (suseconds_t)(wait % 1000 * 1000)};
        (void)event_add(h->deadline, &tv);
        return;
    }
    (void)event_del(h->deadline);
}

/* A publisher hears it in the form that it knows. What was asked for may go on
 * for as long as there is no quorum: it keeps nobody else out. */
static void answer_one_late(struct request *q)
{
    int http = 503;
    q->late = true;
    q->http->late_count++;
    if (q->route != NULL && (q->route->flags & ROUTE_LARGE) != 0) {
        json_t *answer = api_message_answer(ERR_UNKNOWN, 0, 0, &http);
        request_reply(q, http, answer);
    } else {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "no answer in time: the outcome is unknown");
    }
    request_review(q);
}

static void answer_late(struct http *h, uint64_t now_ms)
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

static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
    struct http *h = arg;
    answer_late(h, clock_boot_ms());
    arm_deadline(h);
}

/* ---- from the request line to the handler */

static bool is_json(const struct request *q)
{
    const char *type = evhttp_find_header(
        evhttp_request_get_input_headers(q->client), "Content-Type");
    return type != NULL && strncasecmp(type, "application/json", 16) == 0;
}

static size_t body_max(const struct request *q)
{
    if (q->route->role == ROLE_NONE) {
        return OPEN_BODY_MAX;
    }
    return q->route->flags & ROUTE_LARGE ? LARGE_BODY_MAX : REQUEST_BODY_MAX;
}

/* Reads the body; false when it was answered. Only JSON is taken: a form of a
 * foreign web page cannot send that. */
static bool take_body(struct request *q)
{
    if (q->client == NULL) {
        return true;
    }
    struct evbuffer *in = evhttp_request_get_input_buffer(q->client);
    size_t len = evbuffer_get_length(in);
    json_error_t error;
    if (len == 0) {
        return true;
    }
    if (len > body_max(q)) {
        request_error(q, 413, "BAD_REQUEST", "the body is too large");
        return false;
    }
    if (!is_json(q)) {
        request_error(q, 415, "UNSUPPORTED_MEDIA_TYPE",
                      "Content-Type must be application/json");
        return false;
    }
    const char *text = (const char *)evbuffer_pullup(in, -1);
    if (json_count(bytes_of((const uint8_t *)text, len)) > BODY_VALUES_MAX) {
        request_error(q, 400, "BAD_REQUEST", "the body has too many values");
        return false;
    }
    q->body = json_loadb(text, len, JSON_ALLOW_NUL | JSON_DECODE_ANY, &error);
    if (q->body == NULL) {
        request_error(q, 400, "BAD_REQUEST", "the body is no JSON: %s",
                      error.text);
    }
    return q->body != NULL;
}

static void to_leader(struct request *q)
{
    struct http *h = q->http;
    uint64_t leader = h->status.leader;
    if (leader == http_self(h)) {
        q->route->handler(q);
    } else if (leader == 0) {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "the cluster has no leader at the moment");
    } else if (q->client == NULL) {
        char scratch[32];
        request_error(q, 409, "CONFLICT", "the leader is %s",
                      node_name(h, leader, scratch));
    } else {
        peers_forward(q, leader);
    }
}

/* What was waited for may have changed the members. */
static void caught_up(struct request *q)
{
    nodes_refresh(q, q->route->handler);
}

static void to_fresh(struct request *q)
{
    fresh_wait(q, caught_up);
}

void request_route(struct request *q)
{
    const struct route *route = q->route;
    if (!role_allows(q->role, route->role)) {
        request_error(q, 403, "UNAUTHORIZED_ROLE",
                      "the role %s may not do that", role_name(q->role));
        return;
    }
    if (q->by_key && (route->flags & ROUTE_USER_ONLY) != 0) {
        request_error(q, 401, "API_KEY_NOT_ALLOW",
                      "This API Key don't have permission to access this "
                      "resource");
        return;
    }
    if (q->must_change && (route->flags & ROUTE_FIRST) == 0) {
        request_error(q, 403, "PASSWORD_MUST_BE_CHANGED",
                      "this password is good for one thing only: POST "
                      "/api/v5/users/admin/change_pwd, or avocetctl users "
                      "passwd admin");
        return;
    }
    if (!take_body(q)) {
        return;
    }
    if ((route->flags & ROUTE_LEADER) != 0) {
        nodes_refresh(q, to_leader);
    } else if ((route->flags & ROUTE_FRESH) != 0) {
        nodes_refresh(q, to_fresh);
    } else if ((route->flags & ROUTE_MEMBERS) != 0) {
        nodes_refresh(q, route->handler);
    } else {
        route->handler(q);
    }
}

static void method_not_allowed(struct request *q, unsigned allowed)
{
    struct buf text = {0};
    for (unsigned m = 1; m <= HTTP_DELETE; m <<= 1) {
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
    request_error(q, 405, "METHOD_NOT_ALLOWED", "this path knows %s",
                  (const char *)text.data);
    buf_close(&text);
}

void request_begin(struct request *q)
{
    unsigned allowed;
    q->route = route_find(http_routes, http_route_count, q->method,
                          request_path(q), &q->parameters, &allowed);
    if (!query_parse(&q->query, buf_bytes(&q->query_text))) {
        request_error(q, 400, "BAD_REQUEST", "malformed query string");
    } else if (q->route == NULL && allowed != 0) {
        method_not_allowed(q, allowed);
    } else if (q->route == NULL) {
        request_error(q, 404, "NOT_FOUND", "there is nothing at this path");
    } else if (q->client == NULL || q->route->role == ROLE_NONE) {
        request_route(q);
    } else {
        login_check(q);
    }
}

static bool is_busy(const struct http *h)
{
    return h->stopping || h->late_count >= HTTP_LATE_MAX ||
           h->request_count - h->late_count >= HTTP_REQUESTS_MAX;
}

/* ---- from a client */

static void take_uri(struct request *q)
{
    const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(q->client);
    const char *path = uri == NULL ? NULL : evhttp_uri_get_path(uri);
    const char *query = uri == NULL ? NULL : evhttp_uri_get_query(uri);
    buf_add_str(&q->path, path == NULL ? "/" : path);
    buf_add_str(&q->query_text, query == NULL ? "" : query);
}

static enum http_method method_of(enum evhttp_cmd_type type)
{
    switch ((unsigned)type) {
    case EVHTTP_REQ_POST:
        return HTTP_POST;
    case EVHTTP_REQ_PUT:
        return HTTP_PUT;
    case EVHTTP_REQ_DELETE:
        return HTTP_DELETE;
    default:
        return HTTP_GET; /* and HEAD: no others are allowed */
    }
}

/* Was it sent to an address that only this machine has? */
static bool is_loopback(struct evhttp_request *client)
{
    struct endpoint to = {.len = sizeof to.addr};
    struct bufferevent *b = evhttp_connection_get_bufferevent(
        evhttp_request_get_connection(client));
    return getsockname(bufferevent_getfd(b), (struct sockaddr *)&to.addr,
                       &to.len) == 0 &&
           endpoint_is_loopback(&to);
}

/* False when it was answered. */
static bool is_welcome(struct http *h, struct evhttp_request *client)
{
    char own[256] = "";
    struct evkeyvalq *in = evhttp_request_get_input_headers(client);
    struct origin o = {.host = evhttp_find_header(in, "Host"),
                       .origin = evhttp_find_header(in, "Origin"),
                       .loopback = is_loopback(client),
                       .names = broker_config(h->broker)->admin_host,
                       .own = own};
    (void)gethostname(own, sizeof own - 1);
    const char *wrong = origin_wrong(&o);
    if (wrong != NULL) {
        counter_add(COUNTER_ADMIN_REFUSED_ORIGIN, 1);
        evhttp_send_error(client, 403, wrong);
    }
    return wrong == NULL;
}

static void on_request(struct evhttp_request *client, void *arg)
{
    struct http *h = arg;
    connections_hold(
        h->connections,
        evhttp_connection_get_bufferevent(
            evhttp_request_get_connection(client)),
        evbuffer_get_length(evhttp_request_get_input_buffer(client)));
    if (is_busy(h)) {
        evhttp_send_error(client, 503, "Service Unavailable");
        return;
    }
    if (!is_welcome(h, client)) {
        return;
    }
    if (dashboard_answer(client) ||
        openapi_answer(client, buf_bytes(&h->description))) {
        return;
    }
    struct request *q = request_create(h);
    q->client = client;
    q->method = method_of(evhttp_request_get_command(client));
    q->head = evhttp_request_get_command(client) == EVHTTP_REQ_HEAD;
    take_uri(q);
    request_begin(q);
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

static void on_question(struct http *h, struct question *question)
{
    json_t *asked = json_loadb((const char *)question->body.data,
                               question->body.len, JSON_ALLOW_NUL, NULL);
    if (is_busy(h)) {
        job_answer_peer(h, question->node, question->request, 503, NULL);
    } else {
        struct request *q = request_create(h);
        q->peer = question->node;
        q->peer_request = question->request;
        if (take_question(q, asked)) {
            request_begin(q);
        } else {
            request_error(q, 400, "BAD_REQUEST", "malformed question");
        }
        request_review(q);
        arm_deadline(h);
    }
    json_decref(asked);
    question_free(question);
}

/* ---- connections */

/* No descriptors left: accepting again would fail as fast as it can, so it
 * rests until the next tick. */
static void on_accept_error(struct evconnlistener *listener, void *arg)
{
    log_warning("admin", "cannot accept: %s", strerror(errno));
    (void)evconnlistener_disable(listener);
}

/* ---- stopping */

static void on_closed(struct request *q, struct job *j)
{
    /* Replies that were just written get a moment to leave. */
    struct timeval flush = {.tv_usec = STOP_FLUSH_MS * 1000};
    (void)event_base_loopexit(j->http->base, &flush);
}

static bool is_waited_for(const struct http *h)
{
    LIST_FOREACH_LINK (it, &h->requests) {
        if (!container_of(it, struct request, link)->answered) {
            return true;
        }
    }
    return false;
}

static void on_stop_step(evutil_socket_t fd, short what, void *arg)
{
    struct http *h = arg;
    uint64_t now = clock_boot_ms();
    if (now >= h->stop_at_ms) {
        LIST_FOREACH_SAFE (it, &h->requests) {
            container_of(it, struct request, link)->deadline_ms = 0;
        }
        answer_late(h, now);
    }
    bool waiting = now < h->stop_at_ms && is_waited_for(h);
    if (!waiting && h->calls == 0 && !h->closing) {
        h->closing = true;
        agent_close(h, on_closed);
    }
}

static void begin_stop(struct http *h)
{
    struct timeval step = {.tv_usec = STOP_STEP_MS * 1000};
    h->stopping = true;
    h->stop_at_ms = clock_boot_ms() + STOP_GRACE_MS;
    (void)evconnlistener_disable(h->listener);
    (void)event_del(h->tick);
    (void)event_add(h->stop, &step);
}

/* ---- the thread */

struct tls_item {
    struct inbox_item item;
    struct ssl_ctx_st *tls;
};

static void take_tls(struct http *h, struct tls_item *t)
{
    http_tls_close(h->tls);
    h->tls = t->tls;
    mem_free(t);
}

static ev_ssize_t evhttp_body_max(const struct http *h)
{
    /* A packet in Base64 and the words around it. */
    uint64_t wanted = h->limits.packet_size_max / 3 * 4 + (64u << 10);
    if (wanted > LARGE_BODY_MAX) {
        wanted = LARGE_BODY_MAX;
    }
    return (ev_ssize_t)(wanted < REQUEST_BODY_MAX ? REQUEST_BODY_MAX : wanted);
}

struct config_news {
    struct inbox_item item;
    struct buf options;
    struct api_limits limits;
};

static void take_config(struct http *h, struct config_news *c)
{
    buf_close(&h->options);
    h->options = c->options;
    h->limits = c->limits;
    evhttp_set_max_body_size(h->evhttp, evhttp_body_max(h));
    mem_free(c);
}

static void on_item(void *ctx, struct inbox_item *item)
{
    struct http *h = ctx;
    switch (item->type) {
    case HTTP_QUESTION:
        on_question(h, (struct question *)(void *)item);
        return;
    case HTTP_TLS:
        take_tls(h, container_of(item, struct tls_item, item));
        return;
    case HTTP_CONFIG:
        take_config(h, container_of(item, struct config_news, item));
        return;
    case HTTP_STOP:
        mem_free(item);
        begin_stop(h);
        return;
    default:
        assert(item->type == EXCHANGE_CALL);
        job_returned(item);
    }
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct http *h = arg;
    connections_sweep(h->connections);
    (void)evconnlistener_enable(h->listener); /* unless it is already */
    metrics_sample(h);
    history_tick(h);
    nodes_sample(h);
    watch_tick(h);
    traces_tick(h);
    listeners_tick(h);
}

static void run(void *arg)
{
    struct http *h = arg;
    struct timeval second = {.tv_sec = 1};
    (void)event_add(h->tick, &second);
    agent_open(h);
    metrics_sample(h);
    nodes_sample(h);
    (void)event_base_dispatch(h->base);
}

/* ---- life */

/* Splits "host:port" and "[host]:port"; false when there is no port. */
static bool split_address(const char *listen, char *host, size_t size,
                          const char **port)
{
    const char *colon = strrchr(listen, ':');
    size_t len = colon == NULL ? 0 : (size_t)(colon - listen);
    if (colon == NULL || len >= size) {
        return false;
    }
    bool bracketed = len >= 2 && listen[0] == '[' && listen[len - 1] == ']';
    memcpy(host, listen + bracketed, len - 2 * (size_t)bracketed);
    host[len - 2 * (size_t)bracketed] = '\0';
    *port = colon + 1;
    return true;
}

static int bind_listener(struct http *h, const char *listen, char *error)
{
    char host[256];
    const char *port;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    if (!split_address(listen, host, sizeof host, &port) ||
        getaddrinfo(host[0] == '\0' ? NULL : host, port, &hints, &found) != 0) {
        snprintf(error, 256,
                 "admin_listener %s: not an address of this host with a port",
                 listen);
        return ERR_INVALID;
    }
    h->listener = evconnlistener_new_bind(
        h->base, NULL, NULL,
        LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC | LEV_OPT_REUSEABLE, 128,
        found->ai_addr, (int)found->ai_addrlen);
    freeaddrinfo(found);
    if (h->listener == NULL ||
        evhttp_bind_listener(h->evhttp, h->listener) == NULL) {
        snprintf(error, 256, "admin_listener %s cannot be bound: %s", listen,
                 strerror(errno));
        return ERR_IO;
    }
    evconnlistener_set_error_cb(h->listener, on_accept_error);
    struct endpoint bound = {.len = sizeof bound.addr};
    (void)getsockname(evconnlistener_get_fd(h->listener),
                      (struct sockaddr *)&bound.addr, &bound.len);
    h->port = ntohs(bound.addr.ss_family == AF_INET6
                        ? ((struct sockaddr_in6 *)&bound.addr)->sin6_port
                        : ((struct sockaddr_in *)&bound.addr)->sin_port);
    if (h->tls == NULL && !endpoint_is_loopback(&bound)) {
        log_warning("admin",
                    "passwords travel unencrypted to admin_listener %s: see "
                    "admin_certfile",
                    LOG_TEXT(listen, strlen(listen)));
    }
    return 0;
}

static void open_base(struct http *h)
{
    struct event_config *config = event_config_new();
    if (config != NULL) {
        (void)event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK |
                                                EVENT_BASE_FLAG_IGNORE_ENV);
        h->base = event_base_new_with_config(config);
        event_config_free(config);
    }
    h->evhttp = h->base == NULL ? NULL : evhttp_new(h->base);
    if (h->evhttp == NULL) {
        fatal("admin", "cannot make an event base");
    }
    evhttp_set_max_headers_size(h->evhttp, HEADERS_MAX);
    evhttp_set_max_body_size(h->evhttp, evhttp_body_max(h));
    evhttp_set_timeout(h->evhttp, IDLE_S);
    evhttp_set_allowed_methods(h->evhttp, EVHTTP_REQ_GET | EVHTTP_REQ_HEAD |
                                              EVHTTP_REQ_POST | EVHTTP_REQ_PUT |
                                              EVHTTP_REQ_DELETE);
    evhttp_set_bevcb(h->evhttp, http_connection, h);
    evhttp_set_gencb(h->evhttp, on_request, h);
    h->tick = event_new(h->base, -1, EV_PERSIST, on_tick, h);
    h->deadline = event_new(h->base, -1, 0, on_deadline, h);
    h->stop = event_new(h->base, -1, EV_PERSIST, on_stop_step, h);
    h->inbox = inbox_create(h->base, on_item, h);
    h->evacuation = evacuation_create(h);
}

static void close_base(struct http *h)
{
    inbox_destroy(h->inbox);
    evacuation_destroy(h->evacuation);
    export_stop(h);
    evhttp_free(h->evhttp); /* the listener too */
    connections_destroy(h->connections);
    event_free(h->tick);
    event_free(h->deadline);
    event_free(h->stop);
    event_base_free(h->base);
    http_tls_close(h->tls);
    history_destroy(h->history);
    watch_destroy(h->watch);
    traces_destroy(h->traces);
    listeners_destroy(h->listeners);
    buf_close(&h->options);
    auth_destroy(h->auth);
    audit_destroy(h->audit);
    if (h->own.record.data != NULL) {
        explicit_bzero(h->own.record.data, h->own.record.len);
    }
    buf_close(&h->own.record);
    buf_close(&h->description);
    mem_free(h);
}

static void describe(struct http *h)
{
    json_t *document = openapi_document(http_routes, http_route_count);
    char *text = json_dumps(document, JSON_COMPACT);
    buf_add_str(&h->description, text);
    mem_free(text);
    json_decref(document);
}

int http_start(struct http **out, const struct http_options *opt, char *error)
{
    struct http *h = mem_zalloc(1, sizeof *h);
    h->broker = opt->broker;
    h->replica = broker_replica(opt->broker);
    h->tls = opt->tls;
    list_init(&h->requests);
    h->connections = connections_create();
    h->history = history_create();
    h->watch = watch_create(h);
    h->traces = traces_create();
    h->listeners = listeners_create();
    config_items(broker_config(opt->broker), &h->options);
    h->limits = api_limits_of(broker_config_now(opt->broker));
    list_init(&h->turns);
    h->audit = audit_create();
    open_base(h);
    int rc = bind_listener(h, opt->listen, error);
    if (rc != 0) {
        close_base(h);
        return rc;
    }
    h->auth = auth_create();
    h->own.one_time = opt->one_time;
    if (record_add_argon2id(&h->own.record, bytes_str(opt->password)) != 0) {
        fatal("admin", "argon2id is not available");
    }
    h->hasher = hasher_start();
    describe(h);
    h->agent = agent_create(h);
    h->thread = thread_start("admin", run, h);
    *out = h;
    return 0;
}

uint16_t http_port(const struct http *h)
{
    return h->port;
}

void http_set_tls(struct http *h, struct ssl_ctx_st *tls)
{
    struct tls_item *t = mem_zalloc(1, sizeof *t);
    t->item.type = HTTP_TLS;
    t->tls = tls;
    inbox_post(h->inbox, &t->item);
}

void http_set_config(struct http *h, const struct config *file)
{
    struct config_news *c = mem_zalloc(1, sizeof *c);
    c->item.type = HTTP_CONFIG;
    config_items(file, &c->options);
    c->limits = api_limits_of(broker_config_now(h->broker));
    inbox_post(h->inbox, &c->item);
}

void http_stop(struct http *h)
{
    struct inbox_item *item = mem_zalloc(1, sizeof *item);
    item->type = HTTP_STOP;
    inbox_post(h->inbox, item);
    thread_join(h->thread);
    hasher_stop(h->hasher);
    /* What waited for commands that nobody has confirmed. */
    LIST_FOREACH_SAFE (it, &h->requests) {
        request_destroy(container_of(it, struct request, link));
    }
    close_base(h);
}
