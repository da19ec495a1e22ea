#include "plugins/sinks/http/request.h"

#include "base/mem.h"
#include "plugins/sinks/common/envelope.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <assert.h>
#include <curl/curl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <strings.h>

/* Adds the header in `line`, and clears `line`. */
static void add_line(struct http_request *request, struct buf *line)
{
    request->header_bytes += line->len;
    buf_add_u8(line, 0);
    request->headers = curl_slist_append(request->headers, (char *)line->data);
    assert(request->headers != NULL);
    buf_clear(line);
}

/* Omits a header whose value is missing or empty. */
static void add_header(struct http_request *request, struct buf *line,
                       const char *name, const char *template,
                       struct sink_values *values)
{
    buf_add_str(line, name);
    buf_add_str(line, ": ");
    size_t start = line->len;
    if (sink_template_expand(line, template, values, SINK_ENCODE_HEADER,
                             NULL) &&
        line->len > start) {
        add_line(request, line);
    }
    buf_clear(line);
}

static struct bytes content_type_of(struct bytes type)
{
    bool usable = type.len > 0 && type.p[0] != ' ';
    for (size_t i = 0; i < type.len; i++) {
        usable &= type.p[i] >= ' ' && type.p[i] < 0x7F;
    }
    return usable ? type : bytes_str("application/octet-stream");
}

static void add_signature(struct http_request *request, struct buf *line,
                          const char *secret, uint64_t now_s)
{
    struct buf text = {0};
    buf_printf(&text, "%" PRIu64 "\n", now_s);
    struct sink_values values = {.message = request->only};
    (void)sink_template_expand(
        &text, request->only != NULL ? "${id}\n${topic}\n" : "\n\n", &values,
        SINK_ENCODE_HEADER, NULL);
    sink_values_close(&values);
    buf_add(&text, request->body.p, request->body.len);
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    const uint8_t *done = HMAC(EVP_sha256(), secret, (int)strlen(secret),
                               text.data, text.len, digest, &size);
    assert(done != NULL);
    buf_close(&text);

    buf_printf(line, "Avocet-Timestamp: %" PRIu64, now_s);
    add_line(request, line);
    buf_add_str(line, "Avocet-Signature: sha256=");
    for (unsigned i = 0; i < size; i++) {
        buf_printf(line, "%02x", digest[i]);
    }
    add_line(request, line);
}

/* `template` is the sink's own header, or NULL. */
static void add_content_type(struct http_request *request, struct buf *line,
                             const struct http_settings *settings,
                             const char *template, struct sink_values *values)
{
    struct buf text = {0};
    struct bytes type = {0};
    if (template == NULL) {
        assert(settings->content_type != NULL || request->only != NULL);
        type = settings->content_type != NULL
                   ? bytes_str(settings->content_type)
                   : content_type_of(request->only->content_type);
    } else if (sink_template_expand(&text, template, values, SINK_ENCODE_NONE,
                                    NULL) &&
               text.len > 0) {
        type = sink_template_has_placeholder(template)
                   ? content_type_of(buf_bytes(&text))
                   : buf_bytes(&text);
    }
    /* Without a value, this also removes libcurl's default, a form's type. */
    buf_add_str(line, type.len > 0 ? "Content-Type: " : "Content-Type:");
    buf_add(line, type.p, type.len);
    add_line(request, line);
    buf_close(&text);
}

/* ---- the target: the URL and the headers that depend on the message */

static void add_target_headers(struct http_request *request,
                               const struct http_settings *settings,
                               struct sink_values *values, bool is_test)
{
    struct buf line = {0};
    const char *content_type = NULL;
    const char *name;
    json_t *value;
    json_object_foreach(settings->headers, name, value)
    {
        if (strcasecmp(name, "Content-Type") == 0) {
            content_type = json_string_value(value);
        } else {
            add_header(request, &line, name, json_string_value(value), values);
        }
    }
    if (settings->has_body || content_type != NULL) {
        add_content_type(request, &line, settings, content_type, values);
    }
    if (request->only != NULL) {
        add_header(request, &line, "Avocet-Message-Id", "${id}", values);
        add_header(request, &line, "Avocet-Original-Id", "${original_id}",
                   values);
        add_header(request, &line, "Avocet-Topic", "${topic}", values);
    }
    if (request->only != NULL && values->attempt.number != 0) {
        buf_printf(&line, "Avocet-Attempt: %" PRIu32, values->attempt.number);
        add_line(request, &line);
    }
    if (is_test) {
        add_header(request, &line, "Avocet-Test", "true", values);
    }
    buf_close(&line);
}

/* Inserts `path` into a URL that has none, or only "/". */
static void complete_url(struct buf *url, const char *path)
{
    char *text = mem_strndup((const char *)url->data, url->len);
    const char *host = strstr(text, "//") + 2;
    const char *end = host + strcspn(host, "/?");
    const char *rest = end + (*end == '/');
    if (*rest == '\0' || *rest == '?') {
        url->len = (size_t)(end - text);
        buf_printf(url, "%s%s", path, rest);
    }
    mem_free(text);
}

static int set_target(struct http_request *request,
                      const struct http_settings *settings,
                      struct sink_values *values, bool is_test, char *error)
{
    bool complete =
        sink_template_expand(&request->url, settings->url, values,
                             SINK_ENCODE_URL, is_test ? "test" : NULL);
    add_target_headers(request, settings, values, is_test);
    if (values->failed) {
        return sink_error(error, "%s", values->error);
    }
    if (!complete) {
        return sink_error(error, "a value for a placeholder in url is missing, "
                                 "empty, \".\" or \"..\"");
    }
    if (settings->encoding != NULL) {
        complete_url(&request->url, settings->encoding->default_path);
    }
    if (request->url.len > HTTP_URL_MAX) {
        return sink_error(error, "the URL has %zu bytes; the limit is %u",
                          request->url.len, HTTP_URL_MAX);
    }
    if (request->header_bytes > HTTP_HEADERS_MAX) {
        return sink_error(error, "the headers have %zu bytes; the limit is %u",
                          request->header_bytes, HTTP_HEADERS_MAX);
    }
    buf_add_u8(&request->url, 0);
    return 0;
}

void http_request_target(uint8_t *digest, const struct http_settings *settings,
                         struct sink_values *values)
{
    _Static_assert(HTTP_TARGET_SIZE == SHA256_DIGEST_LENGTH, "it is SHA-256");
    char error[SINK_ERROR_SIZE];
    struct http_request request = {0};
    struct buf *text = &request.url;
    /* A message without a target starts a request of its own, which fails. */
    memset(digest, 0, HTTP_TARGET_SIZE);
    if (set_target(&request, settings, values, false, error) == 0) {
        for (struct curl_slist *h = request.headers; h != NULL; h = h->next) {
            buf_add(text, h->data, strlen(h->data) + 1);
        }
        (void)SHA256(text->data, text->len, digest);
    }
    http_request_close(&request);
}

/* ---- the body */

/* A payload may end with a line break, but must not contain another line. */
static int write_raw_line(struct buf *out, struct bytes payload, char *error)
{
    while (payload.len > 0 && (payload.p[payload.len - 1] == '\n' ||
                               payload.p[payload.len - 1] == '\r')) {
        payload.len--;
    }
    if (payload.len > 0 && (memchr(payload.p, '\n', payload.len) != NULL ||
                            memchr(payload.p, '\r', payload.len) != NULL)) {
        return sink_error(error, "the payload has a line break, so it cannot "
                                 "be one line of a request");
    }
    buf_add(out, payload.p, payload.len);
    return 0;
}

static int write_raw_element(struct buf *out, struct bytes text, char *error)
{
    struct sink_payload payload;
    bool parsed =
        sink_payload_parse(&payload, text, error) == SINK_PAYLOAD_PARSED;
    if (parsed) {
        sink_payload_write(out, &payload, payload.root);
    }
    sink_payload_close(&payload);
    return parsed ? 0 : -1;
}

static int write_message(struct buf *out, const struct http_settings *settings,
                         struct sink_values *values, bool is_test, char *error)
{
    const struct sink_message *message = values->message;
    if (settings->encoding != NULL) {
        return settings->encoding->write(out, message, values->cluster, error);
    }
    if (settings->body.template != NULL) {
        return sink_body_write(out, &settings->body, values, is_test, error);
    }
    if (!settings->raw) {
        sink_envelope_write(out, message, sink_values_original_id(values));
        return 0;
    }
    assert(settings->batch_format != HTTP_BATCH_NONE);
    return settings->batch_format == HTTP_BATCH_ARRAY
               ? write_raw_element(out, message->payload, error)
               : write_raw_line(out, message->payload, error);
}

/* The text after the last message of a batch_format. */
static const char *end_of(const struct http_settings *settings)
{
    if (settings->encoding != NULL) {
        return settings->encoding->end;
    }
    return settings->batch_format == HTTP_BATCH_ARRAY ? "]" : "";
}

enum http_addition http_request_add(struct http_request *request,
                                    const struct http_settings *settings,
                                    struct sink_values *values, char *error)
{
    struct buf *out = &request->content;
    bool is_array = settings->batch_format == HTTP_BATCH_ARRAY;
    size_t start = out->len;
    assert(settings->batch_format != HTTP_BATCH_NONE);
    buf_add_str(out, is_array && request->count > 0 ? "," : "");
    if (write_message(out, settings, values, false, error) != 0) {
        out->len = start;
        return HTTP_UNFIT;
    }
    if (!is_array && (out->len == start || out->data[out->len - 1] != '\n')) {
        buf_add_u8(out, '\n');
    }
    if (request->count > 0 &&
        out->len + strlen(end_of(settings)) > settings->request_bytes_max) {
        out->len = start;
        return HTTP_FULL;
    }
    request->count++;
    return HTTP_ADDED;
}

static int set_only_message(struct http_request *request,
                            const struct http_settings *settings,
                            struct sink_values *values, bool is_test,
                            char *error)
{
    /* InfluxDB would store the test message. */
    bool is_empty =
        !settings->has_body ||
        (is_test && settings->body.escaping == SINK_ESCAPE_INFLUXDB);
    request->count = 1;
    if (is_empty) {
        return 0;
    }
    if (settings->raw) {
        request->body = values->message->payload;
        return 0;
    }
    int status =
        write_message(&request->content, settings, values, is_test, error);
    request->body = buf_bytes(&request->content);
    return status;
}

int http_request_init(struct http_request *request,
                      const struct http_settings *settings,
                      struct sink_values *values, bool is_test, char *error)
{
    assert(request->headers == NULL && request->url.len == 0);
    if (settings->batch_format == HTTP_BATCH_NONE) {
        request->only = values->message;
    }
    if (set_target(request, settings, values, is_test, error) != 0) {
        return -1;
    }
    if (request->only != NULL) {
        return set_only_message(request, settings, values, is_test, error);
    }
    if (settings->encoding != NULL) {
        settings->encoding->begin(&request->content, settings->json);
    } else if (settings->batch_format == HTTP_BATCH_ARRAY) {
        buf_add_u8(&request->content, '[');
    }
    if (is_test) {
        request->count = 1;
        return 0;
    }
    return http_request_add(request, settings, values, error) == HTTP_ADDED
               ? 0
               : -1;
}

void http_request_finish(struct http_request *request,
                         const struct http_settings *settings, uint64_t now_s)
{
    struct buf line = {0};
    if (settings->batch_format != HTTP_BATCH_NONE) {
        buf_add_str(&request->content, end_of(settings));
        request->body = buf_bytes(&request->content);
    }
    /* Otherwise libcurl waits for "100 Continue" before a large body. */
    buf_add_str(&line, "Expect:");
    add_line(request, &line);
    if (settings->hmac_secret != NULL) {
        add_signature(request, &line, settings->hmac_secret, now_s);
    }
    buf_close(&line);
}

void http_request_authorize(struct http_request *request, const char *token)
{
    struct buf line = {0};
    buf_printf(&line, "Authorization: Bearer %s", token);
    add_line(request, &line);
    buf_close(&line);
}

void http_request_close(struct http_request *request)
{
    buf_close(&request->url);
    buf_close(&request->content);
    curl_slist_free_all(request->headers);
    *request = (struct http_request){0};
}
