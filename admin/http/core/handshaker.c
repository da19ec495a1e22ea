/* A handshake waits for its ClientHello, then in its address's queue, and is
 * then started. Later steps run as soon as the socket is ready. */
#include "admin/http/core/handshaker.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/inbox.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/sched/background.h"
#include "base/thread.h"

#include <event2/event.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>

#define QUEUES 1024u /* addresses are hashed onto them */
/* Each started handshake holds about 50 KiB. Further ones stay queued. */
#define STARTED_MAX 512u

struct handshake {
    struct inbox_item item;
    struct list link; /* in its queue, or in handshaker->waiting */
    struct handshaker *handshaker;
    SSL *ssl;
    void *ctx;
    struct event *ready; /* NULL unless it waits for its socket */
    struct timeval idle;
    _Atomic uint64_t waiting_since_ms;
    unsigned queue;
    bool started, established;
};

struct address_queue {
    struct list handshakes;
    struct list link; /* in handshaker->turns, unless it is empty */
};

struct handshaker {
    struct thread *thread;
    struct inbox *requests, *results;
    struct inbox_item stop;
    handshake_done_fn *done;

    /* The thread's own. */
    struct event_base *base;
    struct background background;
    struct list waiting; /* for their sockets */
    struct list turns;
    struct address_queue queues[QUEUES];
    unsigned started;
    bool stopping;
};

/* ---- the background thread */

static void on_ready(evutil_socket_t fd, short what, void *arg);

static void stop_waiting(struct handshake *s)
{
    list_remove(&s->link);
    if (s->ready != NULL) {
        event_free(s->ready);
        s->ready = NULL;
    }
}

static void finish(struct handshake *s, bool established)
{
    stop_waiting(s);
    s->handshaker->started -= s->started;
    s->established = established;
    atomic_store(&s->waiting_since_ms, UINT64_MAX);
    inbox_post(s->handshaker->results, &s->item);
}

static void wait_for(struct handshake *s, short what)
{
    struct handshaker *h = s->handshaker;
    list_push_back(&h->waiting, &s->link);
    s->ready = event_new(h->base, SSL_get_fd(s->ssl), what, on_ready, s);
    if (s->ready == NULL || event_add(s->ready, &s->idle) != 0) {
        finish(s, false);
    }
}

static void advance(struct handshake *s)
{
    struct background *background = &s->handshaker->background;
    background_begin_job(background);
    int error = SSL_get_error(s->ssl, SSL_do_handshake(s->ssl));
    ERR_clear_error();
    if (error == SSL_ERROR_WANT_READ) {
        wait_for(s, EV_READ);
    } else if (error == SSL_ERROR_WANT_WRITE) {
        wait_for(s, EV_WRITE);
    } else {
        finish(s, error == SSL_ERROR_NONE);
    }
    background_end_job(background);
}

static bool is_abandoned(const struct handshake *s)
{
    struct pollfd socket = {.fd = SSL_get_fd(s->ssl), .events = POLLRDHUP};
    return poll(&socket, 1, 0) > 0;
}

static void enqueue(struct handshake *s)
{
    struct address_queue *queue = &s->handshaker->queues[s->queue];
    if (list_empty(&queue->handshakes)) {
        list_push_back(&s->handshaker->turns, &queue->link);
    }
    list_push_back(&queue->handshakes, &s->link);
    atomic_store(&s->waiting_since_ms, UINT64_MAX);
}

static struct handshake *dequeue(struct handshaker *h)
{
    struct address_queue *queue =
        container_of(h->turns.next, struct address_queue, link);
    struct handshake *s =
        container_of(queue->handshakes.next, struct handshake, link);
    list_remove(&s->link);
    list_remove(&queue->link);
    if (!list_empty(&queue->handshakes)) {
        list_push_back(&h->turns, &queue->link);
    }
    return s;
}

static void on_ready(evutil_socket_t fd, short what, void *arg)
{
    struct handshake *s = arg;
    stop_waiting(s);
    if (what == EV_TIMEOUT || (!s->started && is_abandoned(s))) {
        finish(s, false);
    } else if (s->started) {
        advance(s);
    } else {
        enqueue(s);
    }
}

static bool can_start(const struct handshaker *h)
{
    return !list_empty(&h->turns) && h->started < STARTED_MAX;
}

static void start_next(struct handshaker *h)
{
    struct handshake *s = dequeue(h);
    if (is_abandoned(s)) {
        finish(s, false);
        return;
    }
    s->started = true;
    h->started++;
    atomic_store(&s->waiting_since_ms, clock_boot_ms());
    advance(s);
}

static void on_request(void *ctx, struct inbox_item *item)
{
    struct handshaker *h = ctx;
    if (item == &h->stop) {
        h->stopping = true;
        return;
    }
    struct handshake *s = container_of(item, struct handshake, item);
    atomic_store(&s->waiting_since_ms, clock_boot_ms());
    wait_for(s, EV_READ);
}

static void run(void *arg)
{
    struct handshaker *h = arg;
    background_init(&h->background);
    while (!h->stopping) {
        (void)event_base_loop(h->base, can_start(h)
                                           ? EVLOOP_ONCE | EVLOOP_NONBLOCK
                                           : EVLOOP_ONCE);
        if (can_start(h)) {
            start_next(h);
        }
    }
    while (!list_empty(&h->turns)) {
        finish(dequeue(h), false);
    }
    LIST_FOREACH_SAFE (it, &h->waiting) {
        finish(container_of(it, struct handshake, link), false);
    }
    background_close(&h->background);
}

/* ---- the owner */

static void on_result(void *ctx, struct inbox_item *item)
{
    const struct handshaker *h = ctx;
    struct handshake *s = container_of(item, struct handshake, item);
    h->done(s->ctx, s->established);
    mem_free(s);
}

struct handshaker *handshaker_start(struct event_base *base,
                                    handshake_done_fn *done)
{
    struct handshaker *h = mem_zalloc(1, sizeof *h);
    h->base = event_base_new();
    if (h->base == NULL) {
        fatal("admin", "cannot create an event loop");
    }
    h->done = done;
    list_init(&h->waiting);
    list_init(&h->turns);
    for (size_t i = 0; i < QUEUES; i++) {
        list_init(&h->queues[i].handshakes);
    }
    h->requests = inbox_create(h->base, on_request, h);
    h->results = inbox_create(base, on_result, h);
    h->thread = thread_start("admin-tls", run, h);
    return h;
}

struct handshake *handshake_begin(struct handshaker *h, struct ssl_st *ssl,
                                  const char *address, unsigned idle_s,
                                  void *ctx)
{
    struct handshake *s = mem_zalloc(1, sizeof *s);
    s->handshaker = h;
    s->ssl = ssl;
    s->ctx = ctx;
    s->idle.tv_sec = idle_s;
    s->queue = (unsigned)(hash_bytes(address, strlen(address)) % QUEUES);
    atomic_init(&s->waiting_since_ms, UINT64_MAX);
    SSL_set_accept_state(ssl);
    inbox_post(h->requests, &s->item);
    return s;
}

uint64_t handshake_waiting_since_ms(const struct handshake *s)
{
    return atomic_load(&s->waiting_since_ms);
}

void handshaker_stop(struct handshaker *h)
{
    if (h == NULL) {
        return;
    }
    inbox_post(h->requests, &h->stop);
    thread_join(h->thread);
    inbox_destroy(h->requests);
    inbox_destroy(h->results);
    event_base_free(h->base);
    mem_free(h);
}
