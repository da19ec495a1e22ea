#include "plugins/webhook/sender.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/thread.h"
#include "plugins/kit/sockets.h"

#include <curl/curl.h>
#include <stdatomic.h>
#include <stdio.h>

#define STOP_MS       2000u
#define RETRY_MS      100u
#define BODY_SIZE_MAX (1u << 20)
#define COMPLAIN_MS   10000u

struct sender {
    const struct avocet_host *host;
    struct sender_options options;
    int counts[SENDER_COUNTS]; /* metrics */
    struct inbox *inbox;
    struct thread *thread;
    _Atomic size_t events, bytes; /* that wait */
    /* the thread's own */
    CURL *call;
    struct sockets sockets;
    struct curl_slist *headers;
    struct list queue; /* event.link, in order */
    uint64_t stop_ms;  /* when it gives up; 0: not stopping */
    uint64_t retry_at_ms, complained_ms;
    unsigned delay_ms; /* before the next try; 0: the last one went well */
};

static void count(const struct sender *s, enum sender_count c, size_t by)
{
    s->host->count(s->host, s->counts[c], by);
}

/* ---- the queue */
static void on_item(void *ctx, struct inbox_item *item)
{
    struct sender *s = ctx;
    struct event *e = (struct event *)(void *)item;
    if (item->type == EVENT_STOP) {
        s->stop_ms = clock_mono_ms() + STOP_MS;
        s->retry_at_ms = 0;
        mem_free(e);
        return;
    }
    list_push_back(&s->queue, &e->link);
}

static size_t drop(struct sender *s, size_t most)
{
    size_t dropped = 0;
    for (; dropped < most && !list_empty(&s->queue); dropped++) {
        struct event *e = container_of(s->queue.next, struct event, link);
        list_remove(&e->link);
        atomic_fetch_sub(&s->events, 1);
        atomic_fetch_sub(&s->bytes, e->size);
        mem_free(e);
    }
    return dropped;
}

/* Of the first events; how many. */
static size_t compose(const struct sender *s, struct buf *body)
{
    bool list = s->options.batch_max > 1;
    size_t events = 0;
    buf_add_str(body, list ? "[" : "");
    LIST_FOREACH_LINK (it, &s->queue) {
        if (events == s->options.batch_max || body->len > BODY_SIZE_MAX) {
            break;
        }
        buf_add_str(body, events > 0 ? "," : "");
        event_tell(body, container_of(it, struct event, link));
        events++;
    }
    buf_add_str(body, list ? "]" : "");
    return events;
}

/* ---- requests */
static size_t ignore(char *data, size_t one, size_t size, void *ctx)
{
    return size;
}

/* libcurl asks now and then whether to go on. */
static int is_over(void *ctx, curl_off_t a, curl_off_t b, curl_off_t c,
                   curl_off_t d)
{
    const struct sender *s = ctx;
    (void)inbox_drain(s->inbox);
    bool is_stopped = s->stop_ms != 0 && clock_mono_ms() >= s->stop_ms;
    return is_stopped || endpoint_is_answered_early(s->call) ? 1 : 0;
}

static void reset_handle(struct sender *s)
{
    endpoint_apply(&s->options.endpoint, s->call);
    curl_easy_setopt(s->call, CURLOPT_URL, s->options.url);
    sockets_watch(&s->sockets, s->call);
    curl_easy_setopt(s->call, CURLOPT_HTTPHEADER, s->headers);
    curl_easy_setopt(s->call, CURLOPT_WRITEFUNCTION, ignore);
    curl_easy_setopt(s->call, CURLOPT_XFERINFOFUNCTION, is_over);
    curl_easy_setopt(s->call, CURLOPT_XFERINFODATA, s);
}

/* The status, or 0 with a sentence. */
static long post(struct sender *s, const struct buf *body, const char **why)
{
    long status = 0;
    reset_handle(s);
    curl_easy_setopt(s->call, CURLOPT_POSTFIELDSIZE_LARGE,
                     (curl_off_t)body->len);
    curl_easy_setopt(s->call, CURLOPT_POSTFIELDS, (const char *)body->data);
    CURLcode code = endpoint_result(s->call, curl_easy_perform(s->call));
    if (code == CURLE_OPERATION_TIMEDOUT) {
        sockets_drop_silent(&s->sockets, s->call,
                            s->options.endpoint.timeout_ms);
    }
    if (code != CURLE_OK) {
        *why = curl_easy_strerror(code);
        return 0;
    }
    (void)curl_easy_getinfo(s->call, CURLINFO_RESPONSE_CODE, &status);
    *why = "the server returned an error";
    return status;
}

static void put_off(struct sender *s, long status, const char *why)
{
    char line[256];
    uint64_t now = clock_mono_ms();
    s->delay_ms = s->delay_ms == 0 ? RETRY_MS : s->delay_ms * 2;
    if (s->delay_ms > s->options.retry_ms) {
        s->delay_ms = s->options.retry_ms;
    }
    s->retry_at_ms = now + s->delay_ms;
    count(s, SENDER_FAILED, 1);
    if (s->complained_ms == 0 || now - s->complained_ms >= COMPLAIN_MS) {
        s->complained_ms = now;
        (void)snprintf(line, sizeof line,
                       "request failed: %s (HTTP status %ld); %zu queued "
                       "events will be retried",
                       why, status, atomic_load(&s->events));
        s->host->log(s->host, AVOCET_LOG_WARNING, line);
    }
}

static void log_refusal(struct sender *s, long status, size_t events)
{
    char line[128];
    uint64_t now = clock_mono_ms();
    if (s->complained_ms == 0 || now - s->complained_ms >= COMPLAIN_MS) {
        s->complained_ms = now;
        (void)snprintf(line, sizeof line,
                       "the server rejected %zu events (HTTP status %ld); they "
                       "are discarded",
                       events, status);
        s->host->log(s->host, AVOCET_LOG_WARNING, line);
    }
}

static void send_batch(struct sender *s)
{
    struct buf body = {0};
    const char *why = NULL;
    size_t events = compose(s, &body);
    long status = post(s, &body, &why);
    buf_close(&body);
    /* 408 and 429 ask for another try. */
    bool refused =
        status >= 400 && status < 500 && status != 408 && status != 429;
    if (!refused && (status < 200 || status > 299)) {
        put_off(s, status, why);
        return;
    }
    if (refused) {
        log_refusal(s, status, events);
    }
    s->delay_ms = 0;
    count(s, refused ? SENDER_REFUSED : SENDER_SENT, drop(s, events));
}

/* ---- the thread */
/* Milliseconds until there is something to do; 0: now, -1: when something
 * comes. */
static int wait_ms(const struct sender *s)
{
    uint64_t now = clock_mono_ms();
    if (list_empty(&s->queue)) {
        return -1;
    }
    bool ends = s->stop_ms != 0 && s->stop_ms < s->retry_at_ms;
    uint64_t at = ends ? s->stop_ms : s->retry_at_ms;
    return now >= at ? 0 : (int)(at - now);
}

static void run(void *arg)
{
    struct sender *s = arg;
    while (s->stop_ms == 0 ||
           (!list_empty(&s->queue) && clock_mono_ms() < s->stop_ms)) {
        (void)inbox_wait(s->inbox, wait_ms(s));
        if (wait_ms(s) == 0) {
            send_batch(s);
        }
    }
    count(s, SENDER_DROPPED, drop(s, SIZE_MAX));
}

/* ---- life */
static void set_up(struct sender *s)
{
    const struct sender_options *o = &s->options;
    for (size_t i = 0; i < o->headers.count; i++) {
        s->headers = curl_slist_append(s->headers, o->headers.v[i]);
    }
    s->headers =
        curl_slist_append(s->headers, "Content-Type: application/json");
    s->headers = curl_slist_append(s->headers, "Expect:");
}

struct sender *sender_create(const struct avocet_host *host,
                             const struct sender_options *options)
{
    static const char *const names[] = {"sent", "dropped", "refused", "failed"};
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        return NULL;
    }
    struct sender *s = mem_zalloc(1, sizeof *s);
    s->host = host;
    s->options = *options;
    s->call = curl_easy_init();
    if (s->call == NULL) {
        curl_global_cleanup();
        mem_free(s);
        return NULL;
    }
    for (unsigned i = 0; i < SENDER_COUNTS; i++) {
        s->counts[i] = host->metric(host, names[i]);
    }
    list_init(&s->queue);
    set_up(s);
    s->inbox = inbox_create(NULL, on_item, s);
    s->thread = thread_start("webhook", run, s);
    return s;
}

void sender_add(struct sender *s, struct event *e)
{
    if (atomic_fetch_add(&s->events, 1) >= s->options.queue_max ||
        atomic_load(&s->bytes) + e->size > s->options.bytes_max) {
        atomic_fetch_sub(&s->events, 1);
        count(s, SENDER_DROPPED, 1);
        mem_free(e);
        return;
    }
    atomic_fetch_add(&s->bytes, e->size);
    inbox_post(s->inbox, &e->item);
}

void sender_destroy(struct sender *s)
{
    struct event *stop = mem_zalloc(1, sizeof *stop);
    stop->item.type = EVENT_STOP;
    inbox_post(s->inbox, &stop->item);
    thread_join(s->thread);
    inbox_destroy(s->inbox);
    curl_easy_cleanup(s->call);
    sockets_close(&s->sockets);
    curl_slist_free_all(s->headers);
    curl_global_cleanup();
    mem_free(s);
}
