#include "plugins/sinks/http/client.h"

#include "base/clock.h"
#include "base/mem.h"
#include "plugins/kit/sockets.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/http/oauth2.h"
#include "plugins/sinks/http/response.h"
#include "plugins/sinks/http/schedule.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdatomic.h>

/* The state of one batch. */
struct delivery {
    struct sink_result *result; /* NULL: it is not in use */
    struct http_schedule *schedule;
    unsigned active;   /* transfers */
    unsigned failures; /* since the last success */
    uint64_t start_ms;
    uint64_t progress_ms; /* the start, or the last delivery or rejection */
    bool unavailable;     /* start no further request */
};

struct transfer {
    CURL *curl;
    struct delivery *delivery; /* NULL: it is not active */
    uint64_t token_serial;
    struct http_request request;
    struct http_response response;
    char detail[CURL_ERROR_SIZE];
};

struct http_sink {
    json_t *json;
    struct http_settings settings;
    struct oauth2 *oauth2; /* NULL: not used */
    CURLM *multi;
    struct sockets sockets;
    atomic_bool interrupted;
    unsigned active; /* transfers */
    /* The service may fail for every message, and splitting would then send
     * each one hundreds of times. So a request has one, until one is delivered.
     */
    bool probes;
    struct transfer transfers[HTTP_CONCURRENCY_MAX];
    struct delivery deliveries[HTTP_CONCURRENCY_MAX];
};

void http_client_close(void *instance)
{
    struct http_sink *sink = instance;
    for (size_t i = 0; i < HTTP_CONCURRENCY_MAX; i++) {
        assert(sink->deliveries[i].result == NULL);
        http_schedule_destroy(sink->deliveries[i].schedule);
        curl_easy_cleanup(sink->transfers[i].curl);
    }
    oauth2_destroy(sink->oauth2);
    (void)curl_multi_cleanup(sink->multi);
    sockets_close(&sink->sockets);
    json_decref(sink->json);
    mem_free(sink);
}

static bool create_handles(struct http_sink *sink)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        return false;
    }
    sink->multi = curl_multi_init();
    if (sink->multi == NULL) {
        return false;
    }
    curl_multi_setopt(sink->multi, CURLMOPT_MAXCONNECTS,
                      (long)sink->settings.concurrency);
    for (size_t i = 0; i < sink->settings.concurrency; i++) {
        sink->transfers[i].curl = curl_easy_init();
        if (sink->transfers[i].curl == NULL) {
            return false;
        }
        sink->deliveries[i].schedule = http_schedule_create(&sink->settings);
    }
    if (sink->settings.oauth2.token_url == NULL) {
        return true;
    }
    sink->oauth2 = oauth2_create(&sink->settings.oauth2,
                                 &sink->settings.endpoint, sink->multi);
    return sink->oauth2 != NULL;
}

void *http_client_open(const json_t *settings, http_settings_fn *read,
                       char *error)
{
    struct http_sink *sink = mem_zalloc(1, sizeof *sink);
    const struct endpoint_options *endpoint = &sink->settings.endpoint;
    sink->json = json_deep_copy(settings);
    if (read(&sink->settings, sink->json, error) == 0 &&
        sink_field_check_file("cafile", endpoint->cafile, error) == 0 &&
        sink_field_check_file("oauth2.cafile", sink->settings.oauth2.cafile,
                              error) == 0 &&
        sink_field_check_file("certfile", endpoint->certfile, error) == 0 &&
        sink_field_check_file("keyfile", endpoint->keyfile, error) == 0) {
        if (create_handles(sink)) {
            return sink;
        }
        (void)sink_error(error, "libcurl could not be initialized");
    }
    http_client_close(sink);
    return NULL;
}

static void fail_batch(struct delivery *delivery, const char *cause)
{
    sink_result_explain_retry(delivery->result, cause);
    delivery->unavailable = true;
}

static void reset_handle(struct http_sink *sink, struct transfer *transfer)
{
    CURL *curl = transfer->curl;
    endpoint_apply(&sink->settings.endpoint, curl);
    sockets_watch(&sink->sockets, curl);
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, sink->settings.method);
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 0L);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, http_response_write);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &transfer->response);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, transfer->detail);
    curl_easy_setopt(curl, CURLOPT_PRIVATE, transfer);
}

/* The transfer has its request already. */
static void start_transfer(struct http_sink *sink, struct delivery *delivery,
                           struct transfer *transfer)
{
    struct http_request *request = &transfer->request;
    CURL *curl = transfer->curl;
    reset_handle(sink, transfer);
    curl_easy_setopt(curl, CURLOPT_URL, request->url.data);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, request->headers);
    if (sink->settings.has_body) {
        curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE,
                         (curl_off_t)request->body.len);
        /* With NULL, libcurl would read the body from standard input. */
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS,
                         request->body.len > 0 ? (const char *)request->body.p
                                               : "");
    }
    transfer->detail[0] = '\0';
    transfer->response =
        (struct http_response){.wanted = sink->settings.reject_text};
    CURLMcode code = curl_multi_add_handle(sink->multi, curl);
    if (code != CURLM_OK) {
        http_request_close(request);
        fail_batch(delivery, curl_multi_strerror(code));
        return;
    }
    transfer->delivery = delivery;
    sink->active++;
    delivery->active++;
}

/* New requests wait if the token has run out. Those in flight continue. */
static bool awaits_token(struct http_sink *sink,
                         const struct delivery *delivery)
{
    return sink->oauth2 != NULL && http_schedule_has_next(delivery->schedule) &&
           oauth2_renew(sink->oauth2);
}

/* Without a token, it ends the batch and closes the request. */
static bool authorize(struct http_sink *sink, struct delivery *delivery,
                      struct transfer *transfer)
{
    struct http_request *request = &transfer->request;
    const char *token = sink->settings.bearer_token;
    if (sink->oauth2 != NULL) {
        char error[SINK_ERROR_SIZE];
        token = oauth2_token(sink->oauth2, error);
        if (token == NULL) {
            http_request_close(request);
            fail_batch(delivery, error);
            return false;
        }
        transfer->token_serial = oauth2_serial(sink->oauth2);
    }
    if (token != NULL) {
        http_request_authorize(request, token);
    }
    return true;
}

/* Starts requests of the batch until it has `limit` in flight. */
static void start_requests(struct http_sink *sink, struct delivery *delivery,
                           unsigned limit)
{
    struct transfer *transfer = sink->transfers;
    while (delivery->result != NULL && !delivery->unavailable &&
           delivery->active < limit &&
           sink->active < sink->settings.concurrency &&
           !awaits_token(sink, delivery)) {
        while (transfer->delivery != NULL) {
            transfer++;
        }
        if (!http_schedule_next(delivery->schedule, &transfer->request,
                                sink->probes, clock_wall_ms() / 1000) ||
            !authorize(sink, delivery, transfer)) {
            return;
        }
        start_transfer(sink, delivery, transfer);
    }
}

/* Every batch gets one transfer before any gets a second. */
static void start_transfers(struct http_sink *sink)
{
    unsigned count = sink->settings.concurrency;
    for (size_t i = 0; i < count; i++) {
        start_requests(sink, &sink->deliveries[i], 1);
    }
    for (size_t i = 0; i < count; i++) {
        start_requests(sink, &sink->deliveries[i], count);
    }
}

static void end_transfer(struct http_sink *sink, struct transfer *transfer)
{
    (void)curl_multi_remove_handle(sink->multi, transfer->curl);
    http_request_close(&transfer->request);
    transfer->delivery->active--;
    transfer->delivery = NULL;
    sink->active--;
}

/* 0 without Retry-After, or for a date in the past. */
static uint32_t retry_after_ms(CURL *curl)
{
    curl_off_t pause_s = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &pause_s);
    if (pause_s >= SINK_RETRY_AFTER_MAX_MS / 1000) {
        return SINK_RETRY_AFTER_MAX_MS;
    }
    return pause_s > 0 ? (uint32_t)pause_s * 1000 : 0;
}

/* Does the service ask for a pause? The message is then not the cause. A status
 * below 500 concerns the request, so only the request's topic pauses. If it has
 * several, the window finds that topic with smaller batches. */
static bool record_overload(const struct http_sink *sink,
                            const struct transfer *transfer, long status)
{
    const struct http_encoding *encoding = sink->settings.encoding;
    struct sink_result *result = transfer->delivery->result;
    uint32_t pause_ms = retry_after_ms(transfer->curl);
    if (pause_ms == 0 && status != 429 && status != 503) {
        return (status == 502 || status == 504) && encoding != NULL &&
               encoding->gateway_errors_are_outages;
    }
    if (status < 500 && encoding == NULL && result->throttle_ms != NULL) {
        if (http_schedule_has_one_topic(transfer->delivery->schedule,
                                        &transfer->request)) {
            result->throttle_ms[transfer->request.first] =
                pause_ms != 0 ? pause_ms : SINK_THROTTLE_UNTIMED;
        }
    } else if (pause_ms > result->retry_after_ms) {
        result->retry_after_ms = pause_ms;
    }
    return true;
}

/* The batch continues, because the service may fail for this message only. */
static void fail_message(struct http_sink *sink, struct delivery *delivery,
                         size_t index, const char *cause)
{
    sink_result_fail(delivery->result, index, cause);
    if (++delivery->failures >= SINK_FAILURES_MAX ||
        clock_mono_ms() - delivery->start_ms >=
            sink->settings.endpoint.timeout_ms / 2) {
        delivery->unavailable = true;
    }
    sink->probes |= delivery->failures >= SINK_FAILURES_MAX;
}

/* Has the service received the request? It may then have hung or crashed on it.
 */
static bool was_sent(CURL *curl)
{
    long size = 0;
    curl_off_t ready_us = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &size);
    (void)curl_easy_getinfo(curl, CURLINFO_PRETRANSFER_TIME_T, &ready_us);
    return size > 0 && ready_us > 0;
}

/* Each split may take as long as the request did, and holds up the whole sink.
 * The window finds a slow message with smaller batches instead. */
static bool is_too_slow_to_split(const struct http_sink *sink,
                                 const struct delivery *delivery, CURLcode code)
{
    return code == CURLE_OPERATION_TIMEDOUT ||
           clock_mono_ms() - delivery->progress_ms >=
               sink->settings.endpoint.timeout_ms / 2;
}

/* The service does not say which messages it has dropped, and must not get the
 * others again. So all of them become dead letters. */
static void record_success(const struct http_sink *sink,
                           const struct transfer *transfer, long status)
{
    const struct http_encoding *encoding = sink->settings.encoding;
    const struct http_response *response = &transfer->response;
    if (encoding != NULL &&
        encoding->is_partial(bytes_of(response->start, response->size))) {
        char cause[SINK_ERROR_SIZE];
        http_response_describe(response, status, &transfer->request,
                               &sink->settings, cause);
        http_schedule_reject(transfer->delivery->schedule, &transfer->request,
                             cause);
    } else {
        http_schedule_deliver(transfer->delivery->schedule, &transfer->request);
    }
}

static void record_response(struct http_sink *sink,
                            const struct transfer *transfer, CURLcode code)
{
    char cause[SINK_ERROR_SIZE];
    const struct http_request *request = &transfer->request;
    struct delivery *delivery = transfer->delivery;
    long status = 0;
    (void)curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &status);
    bool has_reject_text = status / 100 == 2 && transfer->response.has_wanted;
    if (code == CURLE_OK && status / 100 == 2 && !has_reject_text) {
        record_success(sink, transfer, status);
        sink->probes = false;
        delivery->failures = 0;
        delivery->progress_ms = clock_mono_ms();
        return;
    }
    /* A service may send 413 and close the connection during the upload, so a
     * rejection counts even if the transfer failed. */
    bool rejects =
        has_reject_text || http_settings_rejects(&sink->settings, status);
    if (code == CURLE_OK || rejects) {
        http_response_describe(&transfer->response, status, request,
                               &sink->settings, cause);
    } else {
        (void)sink_error(cause, "%s",
                         transfer->detail[0] != '\0'
                             ? transfer->detail
                             : curl_easy_strerror(code));
    }
    if (!rejects &&
        (record_overload(sink, transfer, status) ||
         (status == 401 && sink->oauth2 != NULL &&
          oauth2_discard(sink->oauth2, transfer->token_serial)) ||
         (code != CURLE_OK && !was_sent(transfer->curl)) ||
         (request->count > 1 && is_too_slow_to_split(sink, delivery, code)))) {
        fail_batch(delivery, cause);
    } else if (request->count > 1) {
        http_schedule_split(delivery->schedule, request);
    } else if (rejects) {
        http_schedule_reject(delivery->schedule, request, cause);
        delivery->progress_ms = clock_mono_ms();
    } else {
        fail_message(sink, delivery, request->first, cause);
    }
}

/* Makes progress on the active transfers. Waits if none has ended. */
static CURLMcode advance(struct http_sink *sink, int timeout_ms)
{
    int count;
    bool has_ended = false;
    CURLMcode code = curl_multi_perform(sink->multi, &count);
    for (CURLMsg *done;
         (done = curl_multi_info_read(sink->multi, &count)) != NULL;) {
        has_ended = true;
        done->data.result =
            endpoint_result(done->easy_handle, done->data.result);
        if (sink->oauth2 != NULL && oauth2_finish(sink->oauth2, done)) {
            continue;
        }
        char *transfer = NULL;
        (void)curl_easy_getinfo(done->easy_handle, CURLINFO_PRIVATE, &transfer);
        assert(done->msg == CURLMSG_DONE && transfer != NULL);
        if (done->data.result == CURLE_OPERATION_TIMEDOUT) {
            sockets_drop_silent(&sink->sockets, done->easy_handle,
                                sink->settings.endpoint.timeout_ms);
        }
        record_response(sink, (void *)transfer, done->data.result);
        end_transfer(sink, (void *)transfer);
    }
    if (code != CURLM_OK || has_ended) {
        return code;
    }
    return curl_multi_poll(sink->multi, NULL, 0, timeout_ms, NULL);
}

static void abandon_batches(struct http_sink *sink, const char *cause)
{
    for (size_t i = 0; i < sink->settings.concurrency; i++) {
        if (sink->transfers[i].delivery != NULL) {
            end_transfer(sink, &sink->transfers[i]);
        }
        if (sink->deliveries[i].result != NULL) {
            fail_batch(&sink->deliveries[i], cause);
        }
    }
    if (sink->oauth2 != NULL) {
        oauth2_cancel(sink->oauth2);
    }
}

static size_t collect_ended(struct http_sink *sink, struct sink_result **ended)
{
    size_t count = 0;
    for (size_t i = 0; i < sink->settings.concurrency; i++) {
        struct delivery *delivery = &sink->deliveries[i];
        if (delivery->result != NULL && delivery->active == 0 &&
            (delivery->unavailable ||
             !http_schedule_has_next(delivery->schedule))) {
            ended[count++] = delivery->result;
            delivery->result = NULL;
        }
    }
    return count;
}

static void begin_batch(struct http_sink *sink, const struct sink_batch *batch,
                        struct sink_result *result, bool is_test)
{
    uint64_t now_ms = clock_mono_ms();
    struct delivery *delivery = sink->deliveries;
    while (delivery->result != NULL) {
        delivery++;
        assert(delivery < sink->deliveries + sink->settings.concurrency);
    }
    *delivery = (struct delivery){.result = result,
                                  .schedule = delivery->schedule,
                                  .start_ms = now_ms,
                                  .progress_ms = now_ms};
    sink_result_init(result, batch);
    http_schedule_begin(delivery->schedule, batch, result, is_test);
}

/* ---- the pool */

static struct sink_pool_limits pool_limits(void *instance)
{
    const struct http_sink *sink = instance;
    return (struct sink_pool_limits){.batches = sink->settings.concurrency,
                                     .messages =
                                         sink->settings.request_messages_max};
}

static void pool_start(void *instance, const struct sink_batch *batch,
                       struct sink_result *result)
{
    begin_batch(instance, batch, result, false);
}

static size_t pool_wait(void *instance, int timeout_ms,
                        struct sink_result **ended)
{
    struct http_sink *sink = instance;
    if (atomic_load(&sink->interrupted)) {
        abandon_batches(sink, SINK_INTERRUPTED);
    }
    start_transfers(sink);
    size_t count = collect_ended(sink, ended);
    CURLMcode code = advance(sink, count > 0 ? 0 : timeout_ms);
    if (code != CURLM_OK) {
        abandon_batches(sink, curl_multi_strerror(code));
    }
    return count + collect_ended(sink, ended + count);
}

static void pool_wake(void *instance)
{
    const struct http_sink *sink = instance;
    (void)curl_multi_wakeup(sink->multi);
}

static bool pool_is_busy(void *instance)
{
    const struct http_sink *sink = instance;
    return sink->oauth2 != NULL && oauth2_is_renewing(sink->oauth2);
}

const struct sink_pool http_client_pool = {.limits = pool_limits,
                                           .start = pool_start,
                                           .wait = pool_wait,
                                           .wake = pool_wake,
                                           .is_busy = pool_is_busy};

/* ---- one batch at a time */

static void post_batch(struct http_sink *sink, const struct sink_batch *batch,
                       struct sink_result *result, bool is_test)
{
    struct sink_result *ended[HTTP_CONCURRENCY_MAX];
    begin_batch(sink, batch, result, is_test);
    while (pool_wait(sink, (int)sink->settings.endpoint.timeout_ms, ended) ==
           0) {
    }
}

void http_client_deliver(void *instance, const struct sink_batch *batch,
                         struct sink_result *result)
{
    post_batch(instance, batch, result, false);
}

int http_client_test(void *instance, char *error)
{
    const struct sink_message message = {.id = "test",
                                         .topic = bytes_str("$test"),
                                         .payload = bytes_str("{}"),
                                         .published_ms = clock_wall_ms()};
    const struct sink_batch batch = {.messages = &message, .count = 1};
    enum sink_outcome outcome = SINK_RETRY;
    struct sink_result result = {.outcomes = &outcome};
    post_batch(instance, &batch, &result, true);
    if (outcome == SINK_DELIVERED) {
        return 0;
    }
    return sink_error(error, "%s%s", result.retry_error, result.reject_error);
}

void http_client_interrupt(void *instance)
{
    struct http_sink *sink = instance;
    atomic_store(&sink->interrupted, true);
    (void)curl_multi_wakeup(sink->multi);
}

const char *const http_address_fields[] = {
    "url",           "proxy", "cafile", "headers.host", "oauth2.token_url",
    "oauth2.cafile", NULL};
