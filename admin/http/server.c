/* The server: thread, listener, start and stop. */
#include "admin/http/archive/archive.h"
#include "admin/http/assets/openapi.h"
#include "admin/http/auth/audit.h"
#include "admin/http/auth/auth.h"
#include "admin/http/auth/key_file.h"
#include "admin/http/auth/password_reset.h"
#include "admin/http/auth/token_store.h"
#include "admin/http/core/connections.h"
#include "admin/http/core/context.h"
#include "admin/http/core/hasher.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/tls.h"
#include "admin/http/http.h"
#include "admin/http/intake.h"
#include "admin/http/messages/publish.h"
#include "admin/http/monitoring/group_history.h"
#include "admin/http/monitoring/history.h"
#include "admin/http/monitoring/metrics.h"
#include "admin/http/monitoring/traces.h"
#include "admin/http/monitoring/watch.h"
#include "admin/http/operations/evacuation.h"
#include "admin/http/operations/export.h"
#include "admin/http/operations/listeners.h"
#include "admin/http/routes.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/net/endpoint.h"
#include "base/thread.h"
#include "plugins/passwd/record.h"

#include <assert.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/keyvalq_struct.h>
#include <event2/listener.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HEADERS_MAX   16384
#define STOP_GRACE_MS 1500u
#define STOP_FLUSH_MS 100
#define STOP_STEP_MS  20

/* ---- connections */

/* No descriptors left: accepting again would fail as fast as it can, so it
 * rests until the next tick. */
static void on_accept_error(struct evconnlistener *listener, void *arg)
{
    log_warning("admin", "cannot accept an HTTP connection: %s",
                strerror(errno));
    (void)evconnlistener_disable(listener);
}

/* ---- stopping */

static void on_closed(struct request *q, struct job *j)
{
    /* Replies that were just written get a moment to leave. */
    struct timeval flush = clock_timeval(STOP_FLUSH_MS);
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
        intake_expire(h, now);
    }
    bool waiting = now < h->stop_at_ms && is_waited_for(h);
    if (!waiting && h->calls == 0 && h->call_usage.calls == 0 && !h->closing) {
        h->closing = true;
        agent_close(h, on_closed);
    }
}

static void begin_stop(struct http *h)
{
    struct timeval step = clock_timeval(STOP_STEP_MS);
    h->stopping = true;
    h->stop_at_ms = clock_boot_ms() + STOP_GRACE_MS;
    connections_stop(h->connections);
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
    connections_enable_tls(h->connections);
    mem_free(t);
}

static bool proxies_of(const struct config *cfg, struct proxies *out,
                       char *error)
{
    return proxies_parse(out, cfg->admin_public_url, cfg->admin_trusted_proxies,
                         error);
}

struct config_news {
    struct inbox_item item;
    struct buf options;
    struct api_limits limits;
    struct alarm_options alarm_options;
    struct proxies proxies;
    bool anonymous_metrics;
    uint32_t max_connections;
    json_t *file_keys; /* NULL: keep the current ones */
};

static struct alarm_options alarm_options_of(const struct config *cfg)
{
    return (struct alarm_options){.silence_s = cfg->consumer_silence_alarm_s,
                                  .published = cfg->sys_interval_s != 0};
}

static void take_config(struct http *h, struct config_news *c)
{
    buf_close(&h->options);
    h->options = c->options;
    h->limits = c->limits;
    h->proxies = c->proxies;
    buf_close(&h->description); /* it names the public URLs */
    h->alarm_options = c->alarm_options;
    h->anonymous_metrics = c->anonymous_metrics;
    connections_set_limit(h->connections, c->max_connections);
    if (c->file_keys != NULL) {
        json_decref(h->file_keys);
        h->file_keys = c->file_keys;
    }
    mem_free(c);
}

struct password_item {
    struct inbox_item item;
    struct buf password, record;
    uint64_t fingerprint;
};

static void take_password(struct http *h, struct password_item *p)
{
    h->own.fingerprint = p->fingerprint;
    password_reset_begin(h, &p->password, &p->record);
    mem_free(p);
}

static void on_item(void *ctx, struct inbox_item *item)
{
    struct http *h = ctx;
    switch (item->type) {
    case HTTP_QUESTION:
        intake_on_question(h, (struct question *)(void *)item);
        return;
    case HTTP_TLS:
        take_tls(h, container_of(item, struct tls_item, item));
        return;
    case HTTP_CONFIG:
        take_config(h, container_of(item, struct config_news, item));
        return;
    case HTTP_PASSWORD:
        take_password(h, container_of(item, struct password_item, item));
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
    metrics_sample(h);
    history_tick(h);
    nodes_sample(h, watch_tick);
    group_history_tick(h);
    watch_tick(h);
    archive_tick(h->archive);
    traces_tick(h);
    listeners_tick(h);
    password_reset_tick(h);
    token_store_tick(h);
}

static void run(void *arg)
{
    struct http *h = arg;
    struct timeval second = {.tv_sec = 1};
    (void)event_add(h->tick, &second);
    agent_open(h);
    metrics_sample(h);
    nodes_sample(h, watch_tick);
    (void)event_base_dispatch(h->base);
}

/* ---- life */

static int bind_listener(struct http *h, const char *listen, char *error)
{
    struct endpoints found;
    if (endpoint_resolve(listen, &found) != 0) {
        snprintf(error, 256,
                 "invalid admin_listener %s: expected HOST:PORT with an "
                 "address of this host",
                 listen);
        return ERR_INVALID;
    }
    char tried[ENDPOINT_LIST_SIZE];
    const struct endpoint *local = endpoint_first_local(&found, tried);
    if (local == NULL) {
        snprintf(error, 256,
                 "cannot bind admin_listener %s: not an address of this host: "
                 "%s",
                 listen, tried);
        return ERR_IO;
    }
    h->listener = evconnlistener_new_bind(
        h->base, NULL, NULL,
        LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC | LEV_OPT_REUSEABLE,
        SOMAXCONN, (const struct sockaddr *)&local->addr, (int)local->len);
    if (h->listener == NULL ||
        evhttp_bind_listener(h->evhttp, h->listener) == NULL) {
        snprintf(error, 256, "cannot bind admin_listener %s: %s", listen,
                 strerror(errno));
        return ERR_IO;
    }
    evconnlistener_set_error_cb(h->listener, on_accept_error);
    struct endpoint bound = {.len = sizeof bound.addr};
    (void)getsockname(evconnlistener_get_fd(h->listener),
                      (struct sockaddr *)&bound.addr, &bound.len);
    if (h->tls == NULL && !endpoint_is_loopback(&bound)) {
        log_warning("admin",
                    "admin_listener %s accepts passwords without TLS; set "
                    "admin_certfile and admin_keyfile",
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
#ifndef __SANITIZE_THREAD__
        /* The change list halves the epoll_ctl() calls of a request. It removes
         * a descriptor after close(), which fails harmlessly. ThreadSanitizer
         * reports that call if another thread has reused the number. */
        (void)event_config_set_flag(config,
                                    EVENT_BASE_FLAG_EPOLL_USE_CHANGELIST);
#endif
        h->base = event_base_new_with_config(config);
        event_config_free(config);
    }
    h->evhttp = h->base == NULL ? NULL : evhttp_new(h->base);
    if (h->evhttp == NULL) {
        fatal("admin", "cannot create an event loop");
    }
    evhttp_set_max_headers_size(h->evhttp, HEADERS_MAX);
    evhttp_set_max_body_size(h->evhttp, LARGE_BODY_MAX);
    evhttp_set_timeout(h->evhttp, CONNECTION_IDLE_S);
    evhttp_set_allowed_methods(h->evhttp,
                               EVHTTP_REQ_GET | EVHTTP_REQ_HEAD |
                                   EVHTTP_REQ_POST | EVHTTP_REQ_PUT |
                                   EVHTTP_REQ_DELETE | EVHTTP_REQ_PATCH |
                                   EVHTTP_REQ_OPTIONS);
    evhttp_set_bevcb(h->evhttp, http_connection, h);
    evhttp_set_gencb(h->evhttp, intake_on_request, h);
    h->tick = event_new(h->base, -1, EV_PERSIST, on_tick, h);
    h->deadline = event_new(h->base, -1, 0, intake_on_deadline, h);
    h->stop = event_new(h->base, -1, EV_PERSIST, on_stop_step, h);
    h->inbox = inbox_create(h->base, on_item, h);
    h->evacuation = evacuation_create(h);
}

static void close_base(struct http *h)
{
    inbox_destroy(h->inbox);
    evacuation_destroy(h->evacuation);
    export_stop(h);
    connections_stop(h->connections);
    evhttp_free(h->evhttp); /* the listener too */
    connections_destroy(h->connections);
    event_free(h->tick);
    event_free(h->deadline);
    event_free(h->stop);
    event_base_free(h->base);
    http_tls_close(h->tls);
    history_destroy(h->history);
    group_history_destroy(h->group_history);
    watch_destroy(h->watch);
    traces_destroy(h->traces);
    listeners_destroy(h->listeners);
    buf_close(&h->options);
    auth_destroy(h->auth);
    token_store_destroy(h->tokens);
    audit_destroy(h->audit);
    if (h->own.record.data != NULL) {
        explicit_bzero(h->own.record.data, h->own.record.len);
    }
    buf_close(&h->own.record);
    password_reset_close(h);
    json_decref(h->file_keys);
    json_decref(h->used_keys);
    buf_close(&h->description);
    json_decref(h->spec);
}

static void hash_password(struct buf *record, const char *password)
{
    if (record_add_argon2id(record, bytes_str(password)) != 0) {
        fatal("admin", "argon2id is not available");
    }
}

static uint64_t fingerprint_of(const struct http *h, const char *password)
{
    return auth_fingerprint(broker_config(h->broker)->cluster_name,
                            bytes_str(password));
}

int http_start(struct http **out, const struct http_options *opt, char *error)
{
    struct http *h = mem_zalloc(1, sizeof *h);
    h->broker = opt->broker;
    h->replica = broker_replica(opt->broker);
    h->tls = opt->tls;
    list_init(&h->requests);
    list_init(&h->late);
    list_init(&h->held_submits);
    h->history = history_create();
    h->group_history = group_history_create();
    h->watch = watch_create(h);
    h->traces = traces_create();
    h->listeners = listeners_create();
    config_items(broker_config(opt->broker), &h->options);
    h->limits = api_limits_of(broker_config_now(opt->broker));
    h->alarm_options = alarm_options_of(broker_config_now(opt->broker));
    list_init(&h->turns);
    list_init(&h->long_lists);
    list_init(&h->checks);
    list_init(&h->waiting_visits);
    h->used_keys = json_object();
    h->started_ms = clock_boot_ms();
    h->tokens = token_store_create();
    h->audit = audit_create();
    h->on_answer = audit_note;
    h->routes = http_routes;
    h->route_count = http_route_count;
    open_base(h);
    const struct config *cfg = broker_config(opt->broker);
    h->anonymous_metrics = cfg->admin_prometheus_anonymous;
    h->file_keys = key_file_load(cfg->admin_api_key_file, error);
    int rc = h->file_keys == NULL || !proxies_of(cfg, &h->proxies, error)
                 ? ERR_INVALID
                 : bind_listener(h, opt->listen, error);
    if (rc != 0) {
        close_base(h);
        mem_free(h);
        return rc;
    }
    h->connections = connections_create(h->listener);
    connections_set_limit(h->connections, cfg->admin_max_connections);
    if (h->tls != NULL) {
        connections_enable_tls(h->connections);
    }
    h->auth = auth_create();
    h->own.one_time = opt->one_time;
    if (!opt->one_time) {
        buf_add_str(&h->own.unsynced, opt->password);
    }
    hash_password(&h->own.record, opt->password);
    h->own.fingerprint = fingerprint_of(h, opt->password);
    h->hasher = hasher_start();
    h->spec = openapi_source();
    h->archive = archive_open(h);
    h->agent = agent_create(h);
    h->thread = thread_start("admin", run, h);
    *out = h;
    return 0;
}

void http_set_tls(struct http *h, struct ssl_ctx_st *tls)
{
    struct tls_item *t = mem_zalloc(1, sizeof *t);
    t->item.type = HTTP_TLS;
    t->tls = tls;
    inbox_post(h->inbox, &t->item);
}

void http_set_password(struct http *h, const char *password)
{
    struct password_item *p = mem_zalloc(1, sizeof *p);
    p->item.type = HTTP_PASSWORD;
    buf_add_str(&p->password, password);
    hash_password(&p->record, password);
    p->fingerprint = fingerprint_of(h, password);
    inbox_post(h->inbox, &p->item);
}

void http_set_config(struct http *h, const struct config *file)
{
    struct config_news *c = mem_zalloc(1, sizeof *c);
    c->item.type = HTTP_CONFIG;
    config_items(file, &c->options);
    c->limits = api_limits_of(broker_config_now(h->broker));
    c->alarm_options = alarm_options_of(broker_config_now(h->broker));
    c->anonymous_metrics = file->admin_prometheus_anonymous;
    c->max_connections = file->admin_max_connections;
    char error[KEY_FILE_ERROR_SIZE];
    (void)proxies_of(file, &c->proxies, error); /* see http_check_config() */
    c->file_keys = key_file_load(file->admin_api_key_file, error);
    if (c->file_keys == NULL) {
        log_error("admin", "%s; the previous API keys stay valid", error);
    }
    inbox_post(h->inbox, &c->item);
}

int http_check_config(const struct config *cfg, char *error)
{
    json_t *keys = key_file_load(cfg->admin_api_key_file, error);
    struct proxies proxies;
    int rc = keys != NULL && proxies_of(cfg, &proxies, error) ? 0 : ERR_INVALID;
    json_decref(keys);
    return rc;
}

void http_stop(struct http *h)
{
    struct inbox_item *item = mem_zalloc(1, sizeof *item);
    item->type = HTTP_STOP;
    inbox_post(h->inbox, item);
    thread_join(h->thread);
    archive_stop(h->archive);
    hasher_stop(h->hasher);
    /* What waited for commands that nobody has confirmed. */
    list_splice_back(&h->requests, &h->late);
    LIST_FOREACH_SAFE (it, &h->requests) {
        request_destroy(container_of(it, struct request, link));
    }
    close_base(h);
}

void http_destroy(struct http *h)
{
    if (h != NULL) {
        archive_close(h->archive);
        mem_free(h);
    }
}
