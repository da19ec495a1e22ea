#include "plugins/sinks/http/oauth2.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/percent.h"
#include "plugins/sinks/common/result.h"

#define REQUEST_INTERVAL_MS 1000U
#define DISCARD_INTERVAL_MS 5000U
/* A token with less time left may expire on its way to the service. */
#define EXPIRY_MARGIN_MS 1000U

struct oauth2 {
    CURLM *multi; /* the sink's */
    CURL *curl;
    struct curl_slist *headers;
    bool in_flight;
    struct buf response;
    char detail[CURL_ERROR_SIZE];

    struct oauth2_token token;
    uint64_t serial;
    bool is_usable; /* as of the last oauth2_renew() */
    /* Boot times. The first is 0 if there is no token to use. */
    uint64_t expires_ms, renew_ms, next_request_ms, next_discard_ms;
    char cause[SINK_ERROR_SIZE]; /* why the token is missing */
};

static size_t collect(char *data, size_t size, size_t count, void *ctx)
{
    struct oauth2 *o = ctx;
    if (o->response.len + size * count > OAUTH2_RESPONSE_MAX) {
        return 0; /* CURLE_WRITE_ERROR */
    }
    buf_add(&o->response, data, size * count);
    return size * count;
}

/* libcurl has copied the text when this returns, so `text` is wiped. */
static void set_text(CURL *curl, CURLoption option, struct buf *text)
{
    buf_add_u8(text, 0);
    curl_easy_setopt(curl, option, text->data);
    explicit_bzero(text->data, text->len);
    buf_close(text);
}

static void set_request(CURL *curl, const struct oauth2_settings *settings)
{
    struct buf body = {0};
    curl_easy_setopt(curl, CURLOPT_URL, settings->token_url);
    oauth2_request_body(&body, settings);
    set_text(curl, CURLOPT_COPYPOSTFIELDS, &body);
    if (!settings->credentials_in_body) {
        struct buf user = {0};
        struct buf password = {0};
        percent_encode(&user, bytes_str(settings->client_id),
                       PERCENT_KEEP_UNRESERVED);
        percent_encode(&password, bytes_str(settings->client_secret),
                       PERCENT_KEEP_UNRESERVED);
        set_text(curl, CURLOPT_USERNAME, &user);
        set_text(curl, CURLOPT_PASSWORD, &password);
    }
}

struct oauth2 *oauth2_create(const struct oauth2_settings *settings,
                             const struct endpoint_options *endpoint,
                             CURLM *multi)
{
    struct oauth2 *o = mem_zalloc(1, sizeof *o);
    o->multi = multi;
    o->curl = curl_easy_init();
    o->headers = curl_slist_append(NULL, "Accept: application/json");
    if (o->curl == NULL || o->headers == NULL) {
        oauth2_destroy(o);
        return NULL;
    }
    struct endpoint_options own = *endpoint;
    own.cafile = settings->cafile != NULL ? settings->cafile : own.cafile;
    endpoint_apply(&own, o->curl);
    set_request(o->curl, settings);
    curl_easy_setopt(o->curl, CURLOPT_HTTPHEADER, o->headers);
    curl_easy_setopt(o->curl, CURLOPT_FOLLOWLOCATION, 0L);
    /* Requests are rare, and an idle connection may have gone silent. */
    curl_easy_setopt(o->curl, CURLOPT_FRESH_CONNECT, 1L);
    curl_easy_setopt(o->curl, CURLOPT_FORBID_REUSE, 1L);
    curl_easy_setopt(o->curl, CURLOPT_WRITEFUNCTION, collect);
    curl_easy_setopt(o->curl, CURLOPT_WRITEDATA, o);
    curl_easy_setopt(o->curl, CURLOPT_ERRORBUFFER, o->detail);
    return o;
}

void oauth2_destroy(struct oauth2 *o)
{
    if (o == NULL) {
        return;
    }
    oauth2_cancel(o);
    curl_easy_cleanup(o->curl);
    curl_slist_free_all(o->headers);
    buf_close(&o->response);
    explicit_bzero(&o->token, sizeof o->token);
    mem_free(o);
}

/* ---- the token request */

static const char *transfer_problem(const struct oauth2 *o, CURLcode code)
{
    if (code == CURLE_OK) {
        return NULL;
    }
    if (code == CURLE_WRITE_ERROR) {
        return "its response exceeds 64 KiB";
    }
    return o->detail[0] != '\0' ? o->detail : curl_easy_strerror(code);
}

/* `problem` is NULL if there is a response. */
static int read_token(struct oauth2 *o, const char *problem)
{
    if (problem != NULL) {
        return sink_error(o->cause, "no token from the token server: %s",
                          problem);
    }
    long status = 0;
    (void)curl_easy_getinfo(o->curl, CURLINFO_RESPONSE_CODE, &status);
    return oauth2_response_parse(&o->token, status, buf_bytes(&o->response),
                                 o->cause);
}

static void record_result(struct oauth2 *o, const char *problem)
{
    uint64_t now_ms = clock_boot_ms();
    o->next_request_ms = now_ms + REQUEST_INTERVAL_MS;
    if (read_token(o, problem) == 0) {
        o->serial++;
        uint64_t lifetime_ms = o->token.lifetime_s * UINT64_C(1000);
        o->expires_ms = now_ms + lifetime_ms;
        o->renew_ms = now_ms + lifetime_ms / 4 * 3;
    } else if (o->expires_ms > now_ms) {
        o->renew_ms = now_ms + (o->expires_ms - now_ms) / 2;
    }
}

bool oauth2_renew(struct oauth2 *o)
{
    uint64_t now_ms = clock_boot_ms();
    if (!o->in_flight && now_ms >= o->next_request_ms &&
        (now_ms >= o->renew_ms || now_ms >= o->expires_ms)) {
        o->detail[0] = '\0';
        buf_clear(&o->response);
        CURLMcode code = curl_multi_add_handle(o->multi, o->curl);
        o->in_flight = code == CURLM_OK;
        if (!o->in_flight) {
            record_result(o, curl_multi_strerror(code));
        }
    }
    o->is_usable = now_ms < o->expires_ms;
    return o->in_flight && now_ms + EXPIRY_MARGIN_MS >= o->expires_ms;
}

bool oauth2_is_renewing(const struct oauth2 *o)
{
    return o->in_flight;
}

bool oauth2_finish(struct oauth2 *o, const CURLMsg *done)
{
    if (done->easy_handle != o->curl) {
        return false;
    }
    record_result(o, transfer_problem(o, done->data.result));
    oauth2_cancel(o);
    return true;
}

void oauth2_cancel(struct oauth2 *o)
{
    if (o->in_flight) {
        (void)curl_multi_remove_handle(o->multi, o->curl);
        o->in_flight = false;
    }
}

const char *oauth2_token(const struct oauth2 *o, char *error)
{
    if (!o->is_usable) {
        (void)sink_error(error, "%s", o->cause);
        return NULL;
    }
    return o->token.text;
}

uint64_t oauth2_serial(const struct oauth2 *o)
{
    return o->serial;
}

bool oauth2_discard(struct oauth2 *o, uint64_t serial)
{
    if (serial != o->serial) {
        return true;
    }
    uint64_t now_ms = clock_boot_ms();
    if (now_ms >= o->next_discard_ms) {
        o->next_discard_ms = now_ms + DISCARD_INTERVAL_MS;
        o->expires_ms = 0;
        o->next_request_ms = 0;
    }
    return now_ms >= o->expires_ms;
}
