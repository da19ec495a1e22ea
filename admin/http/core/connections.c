#include "admin/http/core/connections.h"

#include "admin/http/core/handshaker.h"
#include "base/budget.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/net/endpoint.h"

#include <assert.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/bufferevent_ssl.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/resource.h>
#include <sys/socket.h>

/* Beyond this many, an unauthenticated connection has GRACE_MS for a request.
 */
#define UNAUTHENTICATED_MAX 256u
#define GRACE_MS            4000u
/* Must exceed the largest request body. */
#define UNAUTHENTICATED_BYTES_MAX (48u << 20)
#define MARGIN                    1024u /* connections beyond the limit */
#define ACCEPTS_PER_ITERATION     128u
#define TLS_RECORD_BYTES          16384u
#define LOG_INTERVAL_MS           60000u
/* Longer than common pools and load balancers keep an idle connection, so that
 * they do not send a request while the node closes it. */
#define KEPT_IDLE_S 120
/* The incomplete requests of kept connections may take this part of the memory
 * limit, and their unsent responses as much again. */
#define KEPT_MEMORY_DIVISOR 8u

enum phase {
    PHASE_ACCEPTED, /* evhttp is still setting it up */
    PHASE_WAITING,  /* unauthenticated; no complete request yet */
    PHASE_SERVING,  /* unauthenticated; its request is being processed */
    PHASE_KEPT,     /* authenticated */
    PHASE_LAST,     /* authenticated; closes after this response */
    PHASE_DROPPED,  /* shut down; evhttp has not noticed yet */
    PHASES
};

struct uploads {
    struct list incomplete; /* connections that may be dropped, oldest first */
    size_t bytes;
};

struct http_connection {
    struct list link;     /* in the list of its phase */
    struct list upload;   /* in its uploads_of() */
    struct list download; /* in all->downloads */
    struct connections *all;
    struct bufferevent *stream;
    struct handshake *handshake; /* NULL: none is running */
    void (*on_close)(void *ctx);
    void *on_close_ctx;
    uint64_t since_ms; /* start of the phase */
    size_t bytes;      /* that count in its uploads_of() */
    enum phase phase;
    bool loopback;
    bool processing; /* from a complete request until its response */
};

struct connections {
    struct evconnlistener *listener;
    struct handshaker *handshaker; /* NULL: no TLS, or stopped */
    struct event *adopt;
    struct u64map by_stream;
    struct list phases[PHASES]; /* each oldest first */
    size_t counts[PHASES], total;
    struct uploads unauthenticated, kept;
    struct list downloads; /* connections that may have a large response left */
    size_t limit, capacity;
    uint64_t next_log_ms, next_upload_log_ms;
    bool accepting, stopped;
};

/* ---- bookkeeping */

static struct http_connection *find(const struct connections *all,
                                    struct evhttp_connection *connection)
{
    struct bufferevent *stream = evhttp_connection_get_bufferevent(connection);
    struct http_connection *c = u64map_get(&all->by_stream, (uintptr_t)stream);
    assert(c != NULL);
    return c;
}

static struct uploads *uploads_of(const struct http_connection *c)
{
    return c->phase == PHASE_KEPT ? &c->all->kept : &c->all->unauthenticated;
}

static bool awaits_request(const struct http_connection *c)
{
    return c->phase == PHASE_WAITING ||
           (c->phase == PHASE_KEPT && !c->processing);
}

static void set_bytes(struct http_connection *c, size_t bytes)
{
    struct uploads *uploads = uploads_of(c);
    uploads->bytes = uploads->bytes - c->bytes + bytes;
    c->bytes = bytes;
    if (bytes == 0 || !awaits_request(c)) {
        list_remove(&c->upload);
    } else if (list_empty(&c->upload)) {
        list_push_back(&uploads->incomplete, &c->upload);
    }
}

static void set_phase(struct http_connection *c, enum phase phase, size_t bytes)
{
    set_bytes(c, 0);
    c->all->counts[c->phase]--;
    c->all->counts[phase]++;
    c->phase = phase;
    c->since_ms = clock_boot_ms();
    list_remove(&c->link);
    list_push_back(&c->all->phases[phase], &c->link);
    set_bytes(c, bytes);
}

static void review_listener(struct connections *all)
{
    bool accept = !all->stopped && all->total < all->capacity &&
                  all->counts[PHASE_ACCEPTED] < ACCEPTS_PER_ITERATION;
    if (accept != all->accepting) {
        all->accepting = accept;
        (void)(accept ? evconnlistener_enable(all->listener)
                      : evconnlistener_disable(all->listener));
    }
}

static void forget(struct http_connection *c)
{
    struct connections *all = c->all;
    assert(c->handshake == NULL);
    set_bytes(c, 0);
    list_remove(&c->link);
    list_remove(&c->download);
    (void)u64map_remove(&all->by_stream, (uintptr_t)c->stream);
    all->counts[c->phase]--;
    all->total--;
    (void)bufferevent_decref(c->stream);
    mem_free(c);
    review_listener(all);
}

/* ---- limits */

static bool is_crowded(const struct connections *all)
{
    return all->counts[PHASE_WAITING] + all->counts[PHASE_SERVING] >
               UNAUTHENTICATED_MAX ||
           all->total >= all->capacity;
}

static void log_limit(struct connections *all)
{
    uint64_t now_ms = clock_boot_ms();
    if (now_ms >= all->next_log_ms) {
        all->next_log_ms = now_ms + LOG_INTERVAL_MS;
        log_warning("admin",
                    "the limit of %zu HTTP connections is reached, so further "
                    "ones are not kept alive; raise admin_max_connections, "
                    "and the limit of open files to three times as much",
                    all->limit);
    }
}

/* evhttp or the handshake then reads the end of the stream. */
static void drop(struct http_connection *c)
{
    assert(awaits_request(c));
    counter_add(COUNTER_ADMIN_REFUSED_CONNECTIONS, 1);
    (void)shutdown(bufferevent_getfd(c->stream), SHUT_RDWR);
    set_phase(c, PHASE_DROPPED, 0);
}

static size_t kept_bytes_max(void)
{
    size_t part = (size_t)(budget_limit() / KEPT_MEMORY_DIVISOR);
    return part > UNAUTHENTICATED_BYTES_MAX ? part : UNAUTHENTICATED_BYTES_MAX;
}

static void log_uploads(struct connections *all, size_t max)
{
    uint64_t now_ms = clock_boot_ms();
    if (now_ms >= all->next_upload_log_ms) {
        all->next_upload_log_ms = now_ms + LOG_INTERVAL_MS;
        log_warning("admin",
                    "incomplete HTTP requests exceed %zu MiB, so the oldest "
                    "are closed; send fewer large requests at a time",
                    max >> 20);
    }
}

static void on_input(struct evbuffer *input,
                     const struct evbuffer_cb_info *info, void *arg)
{
    struct http_connection *c = arg;
    if (!awaits_request(c)) {
        return;
    }
    struct uploads *uploads = uploads_of(c);
    size_t max =
        c->phase == PHASE_KEPT ? kept_bytes_max() : UNAUTHENTICATED_BYTES_MAX;
    set_bytes(c, c->bytes + info->n_added);
    while (uploads->bytes > max && !list_empty(&uploads->incomplete)) {
        log_uploads(c->all, max);
        drop(container_of(uploads->incomplete.next, struct http_connection,
                          upload));
    }
}

bool connections_can_send(struct connections *all, size_t bytes)
{
    if (bytes <= CONNECTION_SMALL_RESPONSE_BYTES) {
        return true;
    }
    size_t unsent = 0;
    LIST_FOREACH_SAFE (it, &all->downloads) {
        struct http_connection *c =
            container_of(it, struct http_connection, download);
        size_t left = evbuffer_get_length(bufferevent_get_output(c->stream));
        unsent += left;
        if (left == 0) {
            list_remove(&c->download);
        }
    }
    return unsent + bytes <= kept_bytes_max();
}

static bool is_overdue(const struct http_connection *c, uint64_t now_ms)
{
    uint64_t since_ms = c->handshake != NULL
                            ? handshake_waiting_since_ms(c->handshake)
                            : c->since_ms;
    return since_ms < now_ms && now_ms - since_ms >= GRACE_MS;
}

void connections_sweep(struct connections *all)
{
    uint64_t now_ms = clock_boot_ms();
    if (all->total >= all->capacity) {
        log_limit(all);
    }
    LIST_FOREACH_SAFE (it, &all->phases[PHASE_WAITING]) {
        struct http_connection *c =
            container_of(it, struct http_connection, link);
        if (is_crowded(all) && is_overdue(c, now_ms)) {
            drop(c);
        }
    }
    if (all->accepting) {
        (void)evconnlistener_enable(all->listener);
    }
}

/* ---- opening and closing */

/* libevent 2.1 reports a connection only with its first request. Before that,
 * it is known as the argument of its stream's callbacks. NULL: evhttp has
 * released the stream. */
static struct evhttp_connection *evhttp_of(const struct http_connection *c)
{
    void *connection = NULL;
    bufferevent_getcb(c->stream, NULL, NULL, NULL, &connection);
    assert(connection == NULL ||
           evhttp_connection_get_bufferevent(connection) == c->stream);
    return connection;
}

static void on_closed(struct evhttp_connection *connection, void *arg)
{
    struct http_connection *c = arg;
    if (c->on_close != NULL) {
        c->on_close(c->on_close_ctx);
    }
    (void)evbuffer_remove_cb(bufferevent_get_input(c->stream), on_input, c);
    forget(c);
}

static void on_handshake(void *ctx, bool established)
{
    struct http_connection *c = ctx;
    c->handshake = NULL;
    if (established && c->phase == PHASE_WAITING &&
        bufferevent_enable(c->stream, EV_READ) == 0) {
        set_phase(c, PHASE_WAITING, 0);
    } else {
        evhttp_connection_free(evhttp_of(c));
    }
}

static void adopt(struct http_connection *c)
{
    struct evhttp_connection *connection = evhttp_of(c);
    if (connection == NULL) {
        forget(c);
        return;
    }
    int fd = bufferevent_getfd(c->stream);
    struct endpoint local = {.len = sizeof local.addr};
    c->loopback =
        getsockname(fd, (struct sockaddr *)&local.addr, &local.len) == 0 &&
        endpoint_is_loopback(&local);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    evhttp_connection_set_closecb(connection, on_closed, c);
    (void)evbuffer_add_cb(bufferevent_get_input(c->stream), on_input, c);
    set_phase(c, PHASE_WAITING, 0);
    struct ssl_st *ssl = bufferevent_openssl_get_ssl(c->stream);
    if (ssl != NULL) {
        char *address = NULL;
        ev_uint16_t port = 0;
        evhttp_connection_get_peer(connection, &address, &port);
        /* Without events, libevent does not touch `ssl`. */
        (void)bufferevent_disable(c->stream, EV_READ | EV_WRITE);
        c->handshake = handshake_begin(c->all->handshaker, ssl, address,
                                       CONNECTION_IDLE_S, c);
    }
}

/* Runs in the event-loop iteration that accepted the connections, so before any
 * of their sockets is polled. */
static void on_accepted(evutil_socket_t fd, short what, void *arg)
{
    struct connections *all = arg;
    LIST_FOREACH_SAFE (it, &all->phases[PHASE_ACCEPTED]) {
        adopt(container_of(it, struct http_connection, link));
    }
    review_listener(all);
}

void connections_add(struct connections *all, struct bufferevent *stream)
{
    struct http_connection *c = mem_zalloc(1, sizeof *c);
    c->all = all;
    c->stream = stream;
    bufferevent_incref(stream);
    list_init(&c->upload);
    list_init(&c->download);
    list_push_back(&all->phases[PHASE_ACCEPTED], &c->link);
    (void)u64map_put(&all->by_stream, (uintptr_t)stream, c);
    all->counts[PHASE_ACCEPTED]++;
    all->total++;
    event_active(all->adopt, 0, 0);
    review_listener(all);
}

void connections_on_close(struct connections *all,
                          struct evhttp_connection *connection,
                          void (*fn)(void *ctx), void *ctx)
{
    struct http_connection *c = find(all, connection);
    c->on_close = fn;
    c->on_close_ctx = ctx;
}

/* ---- requests */

static void set_keep_alive(struct evhttp_request *request, bool keep)
{
    struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
    (void)evhttp_remove_header(headers, "Connection");
    if (!keep) {
        (void)evhttp_add_header(headers, "Connection", "close");
    }
}

bool connections_begin_request(struct connections *all,
                               struct evhttp_request *request)
{
    struct http_connection *c =
        find(all, evhttp_request_get_connection(request));
    if (c->phase == PHASE_WAITING) {
        set_phase(c, PHASE_SERVING, c->bytes);
        set_keep_alive(request, !is_crowded(all));
    } else if (c->phase == PHASE_KEPT) {
        set_bytes(c, 0);
    }
    c->processing = true;
    list_remove(&c->download);
    return c->phase != PHASE_DROPPED;
}

bool connections_is_loopback(const struct connections *all,
                             struct evhttp_request *request)
{
    return find(all, evhttp_request_get_connection(request))->loopback;
}

void connections_authenticate(struct connections *all,
                              struct evhttp_request *request)
{
    struct evhttp_connection *connection =
        evhttp_request_get_connection(request);
    if (connection == NULL) {
        return;
    }
    struct http_connection *c = find(all, connection);
    bool keep = all->counts[PHASE_KEPT] - (c->phase == PHASE_KEPT) < all->limit;
    if (c->phase != PHASE_KEPT) {
        (void)bufferevent_set_timeouts(
            c->stream, &(struct timeval){.tv_sec = KEPT_IDLE_S},
            &(struct timeval){.tv_sec = CONNECTION_IDLE_S});
    }
    set_phase(c, keep ? PHASE_KEPT : PHASE_LAST, 0);
    set_keep_alive(request, keep);
    if (!keep) {
        counter_add(COUNTER_ADMIN_REFUSED_CONNECTIONS, 1);
        log_limit(all);
    }
}

void connections_end_request(struct connections *all,
                             struct evhttp_connection *connection)
{
    if (connection == NULL) {
        return;
    }
    struct http_connection *c = find(all, connection);
    c->processing = false;
    if (c->phase == PHASE_SERVING) {
        set_phase(c, PHASE_WAITING,
                  evbuffer_get_length(bufferevent_get_input(c->stream)));
    }
    struct evbuffer *output = bufferevent_get_output(c->stream);
    if (c->phase != PHASE_WAITING && list_empty(&c->download) &&
        evbuffer_get_length(output) > CONNECTION_SMALL_RESPONSE_BYTES) {
        list_push_back(&all->downloads, &c->download);
    }
    /* libevent would send the header and the body as two TLS records. */
    if (bufferevent_openssl_get_ssl(c->stream) != NULL &&
        evbuffer_get_length(output) <= TLS_RECORD_BYTES) {
        (void)evbuffer_pullup(output, -1);
    }
}

/* ---- life cycle */

struct connections *connections_create(struct evconnlistener *listener)
{
    struct connections *all = mem_zalloc(1, sizeof *all);
    struct event_base *base = evconnlistener_get_base(listener);
    all->listener = listener;
    all->accepting = true;
    all->adopt = event_new(base, -1, 0, on_accepted, all);
    list_init(&all->unauthenticated.incomplete);
    list_init(&all->kept.incomplete);
    list_init(&all->downloads);
    for (size_t i = 0; i < PHASES; i++) {
        list_init(&all->phases[i]);
    }
    return all;
}

void connections_enable_tls(struct connections *all)
{
    if (all->handshaker == NULL && !all->stopped) {
        all->handshaker = handshaker_start(
            evconnlistener_get_base(all->listener), on_handshake);
    }
}

void connections_set_limit(struct connections *all, size_t limit)
{
    struct rlimit files = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    size_t third = (size_t)(files.rlim_cur / 3);
    all->limit = limit < third ? limit : third;
    all->capacity = all->limit + (MARGIN < third / 2 ? MARGIN : third / 2);
    review_listener(all);
}

size_t connections_limit(const struct connections *all)
{
    return all->limit;
}

size_t connections_capacity(const struct connections *all)
{
    return all->capacity;
}

void connections_stop(struct connections *all)
{
    if (all != NULL) {
        all->stopped = true;
        on_accepted(-1, 0, all);
        handshaker_stop(all->handshaker);
        all->handshaker = NULL;
    }
}

void connections_destroy(struct connections *all)
{
    if (all != NULL) {
        assert(all->total == 0);
        event_free(all->adopt);
        u64map_close(&all->by_stream);
        mem_free(all);
    }
}
