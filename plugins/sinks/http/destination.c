/* The HTTP destination: one POST for each message, several at a time. */
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/kit/sockets.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/http/request.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdatomic.h>

/* A batch continues after an error response, because the service may fail for
 * that message only. After this many, the service counts as unavailable. */
#define FAILURES_MAX 16u

struct transfer {
    CURL *curl;
    bool active;
    size_t index; /* of the message */
    struct http_request request;
    char detail[CURL_ERROR_SIZE];
};

struct http_sink {
    json_t *json;
    struct http_settings settings;
    CURLM *multi;
    struct sockets sockets;
    atomic_bool interrupted;
    struct transfer transfers[HTTP_CONCURRENCY_MAX];
};

/* The state of one batch. */
struct delivery {
    const struct sink_batch *batch;
    struct sink_result *result;
    bool is_test;
    size_t next[SINK_BATCH_MAX]; /* the message that waits for this one, or 0 */
    size_t ready[SINK_BATCH_MAX]; /* queue of messages that wait for no other */
    size_t ready_count, started;
    unsigned active, failures;
    bool unavailable; /* start no further request */
};

static int validate(const json_t *settings, char *error)
{
    struct http_settings parsed;
    return http_settings_read(&parsed, settings, error);
}

static size_t discard_body(char *data, size_t size, size_t count, void *unused)
{
    return size * count;
}

static void close_sink(void *instance)
{
    struct http_sink *sink = instance;
    for (size_t i = 0; i < HTTP_CONCURRENCY_MAX; i++) {
        assert(!sink->transfers[i].active);
        curl_easy_cleanup(sink->transfers[i].curl);
    }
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
        struct transfer *transfer = &sink->transfers[i];
        CURL *curl = transfer->curl = curl_easy_init();
        if (curl == NULL) {
            return false;
        }
        endpoint_apply(&sink->settings.endpoint, curl);
        sockets_watch(&sink->sockets, curl);
        curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 0L);
        curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "Avocet/" AVOCET_VERSION);
        curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard_body);
        curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, transfer->detail);
        curl_easy_setopt(curl, CURLOPT_PRIVATE, transfer);
    }
    return true;
}

static void *open_sink(const char *name, const json_t *settings, char *error)
{
    struct http_sink *sink = mem_zalloc(1, sizeof *sink);
    const struct endpoint_options *endpoint = &sink->settings.endpoint;
    sink->json = json_deep_copy(settings);
    if (http_settings_read(&sink->settings, sink->json, error) == 0 &&
        sink_field_check_file("cafile", endpoint->cafile, error) == 0 &&
        sink_field_check_file("certfile", endpoint->certfile, error) == 0 &&
        sink_field_check_file("keyfile", endpoint->keyfile, error) == 0) {
        if (create_handles(sink)) {
            return sink;
        }
        (void)sink_error(error, "libcurl could not be initialized");
    }
    close_sink(sink);
    return NULL;
}

static void release_successor(struct delivery *delivery, size_t index)
{
    if (delivery->next[index] != 0) {
        delivery->ready[delivery->ready_count++] = delivery->next[index];
    }
}

static void fail_batch(struct delivery *delivery, const char *cause)
{
    sink_result_explain_retry(delivery->result, cause);
    delivery->unavailable = true;
}

static void start_transfer(struct http_sink *sink, struct delivery *delivery,
                           struct transfer *transfer)
{
    char error[SINK_ERROR_SIZE];
    struct http_request *request = &transfer->request;
    size_t index = delivery->ready[delivery->started++];
    if (http_request_init(
            request, &sink->settings, &delivery->batch->messages[index],
            clock_wall_ms() / 1000, delivery->is_test, error) != 0) {
        http_request_close(request);
        sink_result_reject(delivery->result, index, error);
        release_successor(delivery, index);
        return;
    }
    CURL *curl = transfer->curl;
    curl_easy_setopt(curl, CURLOPT_URL, request->url.data);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, request->headers);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE,
                     (curl_off_t)request->body.len);
    /* With NULL, libcurl would read the body from standard input. */
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS,
                     request->body.len > 0 ? (const char *)request->body.p
                                           : "");
    transfer->detail[0] = '\0';
    CURLMcode code = curl_multi_add_handle(sink->multi, curl);
    if (code != CURLM_OK) {
        http_request_close(request);
        fail_batch(delivery, curl_multi_strerror(code));
        return;
    }
    transfer->index = index;
    transfer->active = true;
    delivery->active++;
}

static void start_transfers(struct http_sink *sink, struct delivery *delivery)
{
    for (size_t i = 0; i < sink->settings.concurrency; i++) {
        while (!sink->transfers[i].active && !delivery->unavailable &&
               delivery->started < delivery->ready_count) {
            start_transfer(sink, delivery, &sink->transfers[i]);
        }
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

static void record_retry(struct delivery *delivery, CURL *curl, long status,
                         const char *cause)
{
    struct sink_result *result = delivery->result;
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
    sink_result_explain_retry(result, cause);
    if (++delivery->failures >= FAILURES_MAX || pause_s > 0 || status == 429 ||
        status == 503) {
        delivery->unavailable = true;
    }
}

static void record_response(const struct http_sink *sink,
                            struct delivery *delivery,
                            const struct transfer *transfer, CURLcode code)
{
    char cause[SINK_ERROR_SIZE];
    long status = 0;
    (void)curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &status);
    if (code == CURLE_OK && status / 100 == 2) {
        delivery->result->outcomes[transfer->index] = SINK_DELIVERED;
        release_successor(delivery, transfer->index);
        return;
    }
    /* The body is left out, because it may echo a secret. */
    (void)sink_error(cause, "the service responded with status %ld%s", status,
                     status / 100 == 3 ? "; redirects are not followed" : "");
    /* A service may send 413 and close the connection during the upload, so a
     * rejection counts even if the transfer failed. */
    if (http_settings_rejects(&sink->settings, status)) {
        sink_result_reject(delivery->result, transfer->index, cause);
        release_successor(delivery, transfer->index);
    } else if (code == CURLE_OK) {
        record_retry(delivery, transfer->curl, status, cause);
    } else {
        fail_batch(delivery, transfer->detail[0] != '\0'
                                 ? transfer->detail
                                 : curl_easy_strerror(code));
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

static void queue_messages(struct delivery *delivery)
{
    bool waits[SINK_BATCH_MAX] = {false};
    if (delivery->batch->ordered) {
        sink_batch_link_topics(delivery->batch, delivery->next);
    }
    for (size_t i = 0; i < delivery->batch->count; i++) {
        if (!waits[i]) {
            delivery->ready[delivery->ready_count++] = i;
        }
        if (delivery->next[i] != 0) {
            waits[delivery->next[i]] = true;
        }
    }
}

static void post_batch(struct http_sink *sink, const struct sink_batch *batch,
                       struct sink_result *result, bool is_test)
{
    struct delivery delivery = {
        .batch = batch, .result = result, .is_test = is_test};
    sink_result_init(result, batch);
    queue_messages(&delivery);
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

static void deliver(void *instance, const struct sink_batch *batch,
                    struct sink_result *result)
{
    post_batch(instance, batch, result, false);
}

static int test(void *instance, char *error)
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

static void interrupt(void *instance)
{
    struct http_sink *sink = instance;
    atomic_store(&sink->interrupted, true);
    (void)curl_multi_wakeup(sink->multi);
}

static const char *const address_fields[] = {"url", "proxy", "cafile",
                                             "headers.host", NULL};

const struct sink_destination avocet_sink_destination = {
    .version = SINK_INTERFACE_VERSION,
    .type = "http",
    .default_batch_size = 500,
    .address_fields = address_fields,
    .validate = validate,
    .redact = http_settings_redact,
    .open = open_sink,
    .deliver = deliver,
    .test = test,
    .interrupt = interrupt,
    .close = close_sink,
};
