#include "plugins/kit/web.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/thread.h"
#include "plugins/kit/sockets.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdatomic.h>

#define STOP_MS      2000u
#define STOP_LOOK_MS 20
#define IDLE_MS      1000

struct web {
    struct web_options options;
    CURLM *multi;
    struct inbox *inbox;
    struct thread *thread;
    _Atomic unsigned waiting;
    atomic_bool stopping;
    /* the thread's own */
    struct sockets sockets;
    struct list calls; /* web_request.link, oldest first */
    uint64_t stop_ms;  /* when it ends what is under way; 0: not stopping */
    bool ended;
};

/* ---- the end of a request */
static void finish(struct web *w, struct web_request *r,
                   const struct web_reply *reply)
{
    /* The slot is free before a client can react to the result. */
    atomic_fetch_sub(&w->waiting, 1);
    r->done(r, reply);
}

static void fail(struct web *w, struct web_request *r, const char *why)
{
    struct web_reply reply = {.error = why};
    finish(w, r, &reply);
}

static void end_call(struct web *w, struct web_request *r)
{
    list_remove(&r->link);
    (void)curl_multi_remove_handle(w->multi, r->call);
    curl_easy_cleanup(r->call);
    r->call = NULL;
}

static const char *error_of(CURLcode code)
{
    return code == CURLE_WRITE_ERROR ? "the response is larger than 256 KiB"
                                     : curl_easy_strerror(code);
}

static void on_done(struct web *w, CURL *call, CURLcode code)
{
    struct web_request *r = NULL;
    long status = 0;
    const char *type = NULL;
    (void)curl_easy_getinfo(call, CURLINFO_PRIVATE, &r);
    (void)curl_easy_getinfo(call, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(call, CURLINFO_CONTENT_TYPE, &type);
    char *kept = mem_strdup(type != NULL ? type : ""); /* the call's */
    if (code == CURLE_OPERATION_TIMEDOUT) {
        sockets_drop_silent(&w->sockets, call, w->options.endpoint.timeout_ms);
    }
    end_call(w, r);
    struct web_reply reply = {.status = (unsigned)status,
                              .type = bytes_str(kept),
                              .body = buf_bytes(&r->answer)};
    if (code != CURLE_OK || status == 0) {
        reply = (struct web_reply){.error = error_of(code)};
    }
    finish(w, r, &reply);
    mem_free(kept);
}

/* ---- sending */
static size_t on_answer(char *data, size_t one, size_t size, void *request)
{
    struct web_request *r = request;
    if (r->answer.len + size > WEB_REPLY_MAX) {
        return 0; /* libcurl ends the call */
    }
    buf_add(&r->answer, data, size);
    return size;
}

static size_t truncate_body(char *data, size_t one, size_t size, void *request)
{
    struct web_request *r = request;
    size_t room = WEB_REPLY_MAX - r->answer.len;
    buf_add(&r->answer, data, size < room ? size : room);
    return size;
}

static void set_up(struct web *w, CURL *call, struct web_request *r)
{
    buf_add_u8(&r->url, 0);
    endpoint_apply(&w->options.endpoint, call);
    curl_easy_setopt(call, CURLOPT_PRIVATE, r);
    curl_easy_setopt(call, CURLOPT_URL, (const char *)r->url.data);
    curl_easy_setopt(call, CURLOPT_PATH_AS_IS, 1L);
    sockets_watch(&w->sockets, call);
    curl_easy_setopt(call, CURLOPT_HTTPHEADER, r->headers);
    curl_easy_setopt(call, CURLOPT_WRITEFUNCTION,
                     w->options.truncates_bodies ? truncate_body : on_answer);
    curl_easy_setopt(call, CURLOPT_WRITEDATA, r);
    if (r->body.len > 0) {
        curl_easy_setopt(call, CURLOPT_POSTFIELDSIZE, (long)r->body.len);
        curl_easy_setopt(call, CURLOPT_POSTFIELDS, (const char *)r->body.data);
    }
    curl_easy_setopt(call, CURLOPT_CUSTOMREQUEST, r->method);
}

static void on_item(void *ctx, struct inbox_item *item)
{
    struct web *w = ctx;
    struct web_request *r = (struct web_request *)(void *)item;
    if (w->ended) {
        fail(w, r, "the plugin is stopping");
        return;
    }
    if (r->begin != NULL && !r->begin(r)) {
        atomic_fetch_sub(&w->waiting, 1);
        return;
    }
    CURL *call = curl_easy_init();
    if (call == NULL) {
        fail(w, r, "libcurl is out of memory");
        return;
    }
    set_up(w, call, r);
    r->call = call;
    list_push_back(&w->calls, &r->link);
    CURLMcode rc = curl_multi_add_handle(w->multi, call);
    if (rc != CURLM_OK) {
        end_call(w, r);
        fail(w, r, curl_multi_strerror(rc));
    }
}

/* ---- the thread */
static bool goes_on(struct web *w)
{
    if (!atomic_load(&w->stopping)) {
        return true;
    }
    uint64_t now = clock_mono_ms();
    w->stop_ms = w->stop_ms == 0 ? now + STOP_MS : w->stop_ms;
    return atomic_load(&w->waiting) > 0 && now < w->stop_ms;
}

static void look(struct web *w)
{
    int running = 0;
    int left = 0;
    CURLMsg *m = NULL;
    (void)inbox_drain(w->inbox);
    (void)curl_multi_perform(w->multi, &running);
    while ((m = curl_multi_info_read(w->multi, &left)) != NULL) {
        if (m->msg == CURLMSG_DONE) {
            on_done(w, m->easy_handle,
                    endpoint_result(m->easy_handle, m->data.result));
        }
    }
}

/* libcurl does not time out a request that waits for a connection. Ends the
 * overdue requests, and returns the time until the next is due, in ms. */
static int expire_calls(struct web *w)
{
    uint64_t now = clock_mono_ms();
    LIST_FOREACH_SAFE (it, &w->calls) {
        struct web_request *r = container_of(it, struct web_request, link);
        if (r->deadline_ms > now) {
            return (int)(r->deadline_ms - now);
        }
        on_done(w, r->call, CURLE_OPERATION_TIMEDOUT);
    }
    return IDLE_MS;
}

static void run(void *arg)
{
    struct web *w = arg;
    while (goes_on(w)) {
        look(w);
        int wait_ms = expire_calls(w);
        /* web_send() and web_stop() wake it. */
        (void)curl_multi_poll(w->multi, NULL, 0,
                              w->stop_ms != 0 ? STOP_LOOK_MS : wait_ms, NULL);
    }
    w->ended = true;
    (void)inbox_drain(w->inbox);
    LIST_FOREACH_SAFE (it, &w->calls) {
        struct web_request *r = container_of(it, struct web_request, link);
        end_call(w, r);
        fail(w, r, "the plugin is stopping");
    }
}

/* ---- from other threads */
struct web *web_create(const struct web_options *options)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        return NULL;
    }
    struct web *w = mem_zalloc(1, sizeof *w);
    w->options = *options;
    w->multi = curl_multi_init();
    if (w->multi == NULL) {
        curl_global_cleanup();
        mem_free(w);
        return NULL;
    }
    curl_multi_setopt(w->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS,
                      (long)options->connecting_max);
    list_init(&w->calls);
    w->inbox = inbox_create(NULL, on_item, w);
    w->thread = thread_start(options->name, run, w);
    return w;
}

bool web_send(struct web *w, struct web_request *r)
{
    assert(r->done != NULL && r->method != NULL);
    if (atomic_fetch_add(&w->waiting, 1) >= w->options.waiting_max ||
        atomic_load(&w->stopping)) {
        atomic_fetch_sub(&w->waiting, 1);
        return false;
    }
    r->deadline_ms = clock_mono_ms() + w->options.endpoint.timeout_ms;
    inbox_post(w->inbox, &r->item);
    (void)curl_multi_wakeup(w->multi);
    return true;
}

void web_stop(struct web *w)
{
    if (!atomic_exchange(&w->stopping, true)) {
        (void)curl_multi_wakeup(w->multi);
        thread_join(w->thread);
        assert(atomic_load(&w->waiting) == 0);
    }
}

void web_destroy(struct web *w)
{
    if (w == NULL) {
        return;
    }
    web_stop(w);
    inbox_destroy(w->inbox);
    (void)curl_multi_cleanup(w->multi);
    sockets_close(&w->sockets);
    curl_global_cleanup();
    mem_free(w);
}

/* ---- requests */
void web_header(struct web_request *r, const char *line)
{
    struct curl_slist *more = curl_slist_append(r->headers, line);
    r->headers = more != NULL ? more : r->headers;
}

static void wipe(struct buf *b)
{
    if (b->data != NULL) {
        explicit_bzero(b->data, b->cap);
    }
    buf_close(b);
}

void web_request_close(struct web_request *r)
{
    wipe(&r->url);
    wipe(&r->body);
    wipe(&r->answer);
    for (struct curl_slist *h = r->headers; h != NULL; h = h->next) {
        explicit_bzero(h->data, strlen(h->data));
    }
    curl_slist_free_all(r->headers);
    r->headers = NULL;
}
