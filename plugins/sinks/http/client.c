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

struct transfer {
    CURL *curl;
    bool active;
    struct http_request request;
    struct http_response response;
    char detail[CURL_ERROR_SIZE];
};

struct http_sink {
    json_t *json;
    struct http_settings settings;
    struct http_schedule *schedule;
    struct oauth2 *oauth2; /* NULL: not used */
    CURLM *multi;
    struct sockets sockets;
    atomic_bool interrupted;
    struct transfer transfers[HTTP_CONCURRENCY_MAX];
};

/* The state of one batch. */
struct delivery {
    struct sink_result *result;
    unsigned active;
    unsigned failures; /* since the last success */
    uint64_t start_ms;
    uint64_t progress_ms; /* the start, or the last delivery or rejection */
    bool unavailable;     /* start no further request */
};

void http_client_close(void *instance)
{
    struct http_sink *sink = instance;
    for (size_t i = 0; i < HTTP_CONCURRENCY_MAX; i++) {
        assert(!sink->transfers[i].active);
        curl_easy_cleanup(sink->transfers[i].curl);
    }
    (void)curl_multi_cleanup(sink->multi);
    sockets_close(&sink->sockets);
    oauth2_destroy(sink->oauth2);
    http_schedule_destroy(sink->schedule);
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
        struct transfer *transfer = &sink->transfers[i];
        CURL *curl = transfer->curl = curl_easy_init();
        if (curl == NULL) {
            return false;
        }
        endpoint_apply(&sink->settings.endpoint, curl);
        sockets_watch(&sink->sockets, curl);
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, sink->settings.method);
        curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 0L);
        curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "Avocet/" AVOCET_VERSION);
        curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, http_response_write);
        curl_easy_setopt(curl, CURLOPT_WRITEDATA, &transfer->response);
        curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, transfer->detail);
        curl_easy_setopt(curl, CURLOPT_PRIVATE, transfer);
    }
    if (sink->settings.oauth2.token_url == NULL) {
        return true;
    }
    sink->oauth2 =
        oauth2_create(&sink->settings.oauth2, &sink->settings.endpoint);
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
            sink->schedule = http_schedule_create(&sink->settings);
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

/* The transfer has its request already. */
static void start_transfer(struct http_sink *sink, struct delivery *delivery,
                           struct transfer *transfer)
{
    struct http_request *request = &transfer->request;
    CURL *curl = transfer->curl;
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
    transfer->response.size = 0;
    CURLMcode code = curl_multi_add_handle(sink->multi, curl);
    if (code != CURLM_OK) {
        http_request_close(request);
        fail_batch(delivery, curl_multi_strerror(code));
        return;
    }
    transfer->active = true;
    delivery->active++;
}

/* A token is renewed only while no request is in flight. So none waits for the
 * token server, and a 401 always concerns the current token. */
static bool awaits_token(const struct http_sink *sink,
                         const struct delivery *delivery)
{
    return sink->oauth2 != NULL && delivery->active > 0 &&
           oauth2_is_due(sink->oauth2);
}

/* Without a token, it ends the batch and closes the request. */
static bool authorize(struct http_sink *sink, struct delivery *delivery,
                      struct http_request *request)
{
    char error[SINK_ERROR_SIZE];
    if (sink->oauth2 != NULL && delivery->active == 0 &&
        oauth2_renew(sink->oauth2, error) != 0) {
        http_request_close(request);
        fail_batch(delivery, error);
        return false;
    }
    const char *token = sink->oauth2 != NULL ? oauth2_token(sink->oauth2)
                                             : sink->settings.bearer_token;
    if (token != NULL) {
        http_request_authorize(request, token);
    }
    return true;
}

static void start_transfers(struct http_sink *sink, struct delivery *delivery)
{
    for (size_t i = 0; i < sink->settings.concurrency && !delivery->unavailable;
         i++) {
        struct transfer *transfer = &sink->transfers[i];
        if (transfer->active) {
            continue;
        }
        if (awaits_token(sink, delivery) ||
            !http_schedule_next(sink->schedule, &transfer->request,
                                clock_wall_ms() / 1000) ||
            !authorize(sink, delivery, &transfer->request)) {
            return;
        }
        start_transfer(sink, delivery, transfer);
    }
}

static void end_transfer(struct http_sink *sink, struct delivery *delivery,
                         struct transfer *transfer)
{
    (void)curl_multi_remove_handle(sink->multi, transfer->curl);
    http_request_close(&transfer->request);
    transfer->active = false;
    delivery->active--;
}

/* Does the service ask for a pause? The message is then not the cause. */
static bool record_overload(struct sink_result *result, CURL *curl, long status)
{
    /* Negative for a date in the past. */
    curl_off_t pause_s = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &pause_s);
    if (pause_s > 0) {
        uint32_t pause_ms = pause_s < SINK_RETRY_AFTER_MAX_MS / 1000
                                ? (uint32_t)pause_s * 1000
                                : SINK_RETRY_AFTER_MAX_MS;
        if (pause_ms > result->retry_after_ms) {
            result->retry_after_ms = pause_ms;
        }
    }
    return pause_s > 0 || status == 429 || status == 503;
}

/* The batch continues, because the service may fail for this message only. */
static void fail_message(const struct http_sink *sink,
                         struct delivery *delivery, size_t index,
                         const char *cause)
{
    sink_result_fail(delivery->result, index, cause);
    if (++delivery->failures >= SINK_FAILURES_MAX ||
        clock_mono_ms() - delivery->start_ms >=
            sink->settings.endpoint.timeout_ms / 2) {
        delivery->unavailable = true;
    }
    if (delivery->failures >= SINK_FAILURES_MAX) {
        http_schedule_probe(sink->schedule);
    }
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
        http_schedule_reject(sink->schedule, &transfer->request, cause);
    } else {
        http_schedule_deliver(sink->schedule, &transfer->request);
    }
}

static void record_response(const struct http_sink *sink,
                            struct delivery *delivery,
                            const struct transfer *transfer, CURLcode code)
{
    char cause[SINK_ERROR_SIZE];
    const struct http_request *request = &transfer->request;
    long status = 0;
    (void)curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &status);
    if (code == CURLE_OK && status / 100 == 2) {
        record_success(sink, transfer, status);
        delivery->failures = 0;
        delivery->progress_ms = clock_mono_ms();
        return;
    }
    /* A service may send 413 and close the connection during the upload, so a
     * rejection counts even if the transfer failed. */
    bool rejects = http_settings_rejects(&sink->settings, status);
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
        (record_overload(delivery->result, transfer->curl, status) ||
         (status == 401 && sink->oauth2 != NULL &&
          oauth2_discard(sink->oauth2)) ||
         (code != CURLE_OK && !was_sent(transfer->curl)) ||
         (request->count > 1 && is_too_slow_to_split(sink, delivery, code)))) {
        fail_batch(delivery, cause);
    } else if (request->count > 1) {
        http_schedule_split(sink->schedule, request);
    } else if (rejects) {
        http_schedule_reject(sink->schedule, request, cause);
        delivery->progress_ms = clock_mono_ms();
    } else {
        fail_message(sink, delivery, request->first, cause);
    }
}

/* Makes progress on the active transfers. Waits if none has ended. */
static CURLMcode advance(struct http_sink *sink, struct delivery *delivery)
{
    int count;
    unsigned active = delivery->active;
    CURLMcode code = curl_multi_perform(sink->multi, &count);
    for (CURLMsg *done;
         (done = curl_multi_info_read(sink->multi, &count)) != NULL;) {
        char *transfer = NULL;
        (void)curl_easy_getinfo(done->easy_handle, CURLINFO_PRIVATE, &transfer);
        assert(done->msg == CURLMSG_DONE && transfer != NULL);
        if (done->data.result == CURLE_OPERATION_TIMEDOUT) {
            sockets_drop_silent(&sink->sockets, done->easy_handle,
                                sink->settings.endpoint.timeout_ms);
        }
        record_response(sink, delivery, (void *)transfer, done->data.result);
        end_transfer(sink, delivery, (void *)transfer);
    }
    if (code != CURLM_OK || delivery->active < active) {
        return code;
    }
    return curl_multi_poll(sink->multi, NULL, 0, 1000, NULL);
}

static void post_batch(struct http_sink *sink, const struct sink_batch *batch,
                       struct sink_result *result, bool is_test)
{
    uint64_t now_ms = clock_mono_ms();
    struct delivery delivery = {
        .result = result, .start_ms = now_ms, .progress_ms = now_ms};
    sink_result_init(result, batch);
    http_schedule_begin(sink->schedule, batch, result, is_test);
    for (;;) {
        start_transfers(sink, &delivery);
        if (delivery.active == 0) {
            return;
        }
        if (atomic_load(&sink->interrupted)) {
            fail_batch(&delivery, SINK_INTERRUPTED);
            break;
        }
        CURLMcode code = advance(sink, &delivery);
        if (code != CURLM_OK) {
            fail_batch(&delivery, curl_multi_strerror(code));
            break;
        }
    }
    for (size_t i = 0; i < sink->settings.concurrency; i++) {
        if (sink->transfers[i].active) {
            end_transfer(sink, &delivery, &sink->transfers[i]);
        }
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
    if (sink->oauth2 != NULL) {
        oauth2_interrupt(sink->oauth2);
    }
}

const char *const http_address_fields[] = {
    "url",           "proxy", "cafile", "headers.host", "oauth2.token_url",
    "oauth2.cafile", NULL};
