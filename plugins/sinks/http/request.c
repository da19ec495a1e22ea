#include "plugins/sinks/http/request.h"

#include "plugins/sinks/common/envelope.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <assert.h>
#include <curl/curl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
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
                       const struct sink_message *message)
{
    buf_add_str(line, name);
    buf_add_str(line, ": ");
    size_t start = line->len;
    if (sink_template_expand(line, template, message, SINK_ENCODE_HEADER,
                             NULL) &&
        line->len > start) {
        add_line(request, line);
    }
    buf_clear(line);
}

static struct bytes content_type_of(const struct sink_message *message)
{
    struct bytes type = message->content_type;
    bool usable = type.len > 0 && type.p[0] != ' ';
    for (size_t i = 0; i < type.len; i++) {
        usable &= type.p[i] >= ' ' && type.p[i] < 0x7F;
    }
    return usable ? type : bytes_str("application/octet-stream");
}

static void add_signature(struct http_request *request, struct buf *line,
                          const char *secret,
                          const struct sink_message *message, uint64_t now_s)
{
    struct buf text = {0};
    buf_printf(&text, "%" PRIu64 "\n", now_s);
    (void)sink_template_expand(&text, "${id}\n${topic}\n", message,
                               SINK_ENCODE_HEADER, NULL);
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

static void add_message_headers(struct http_request *request, struct buf *line,
                                const struct http_settings *settings,
                                const struct sink_message *message)
{
    bool has_content_type = false;
    const char *name;
    json_t *value;
    json_object_foreach(settings->headers, name, value)
    {
        has_content_type |= strcasecmp(name, "Content-Type") == 0;
        add_header(request, line, name, json_string_value(value), message);
    }
    if (!has_content_type) {
        struct bytes type = settings->raw ? content_type_of(message)
                                          : bytes_str("application/json");
        buf_add_str(line, "Content-Type: ");
        buf_add(line, type.p, type.len);
        add_line(request, line);
    }
    add_header(request, line, "Avocet-Message-Id", "${id}", message);
    add_header(request, line, "Avocet-Topic", "${topic}", message);
    /* Otherwise libcurl waits for "100 Continue" before a large body. */
    buf_add_str(line, "Expect:");
    add_line(request, line);
}

int http_request_init(struct http_request *request,
                      const struct http_settings *settings,
                      const struct sink_message *message, uint64_t now_s,
                      bool is_test, char *error)
{
    assert(request->headers == NULL && request->url.len == 0);
    if (!sink_template_expand(&request->url, settings->url, message,
                              SINK_ENCODE_URL, is_test ? "test" : NULL)) {
        return sink_error(error, "a value for a placeholder in url is missing, "
                                 "empty, \".\" or \"..\"");
    }
    if (request->url.len > HTTP_URL_MAX) {
        return sink_error(error, "the URL has %zu bytes; the limit is %u",
                          request->url.len, HTTP_URL_MAX);
    }
    buf_add_u8(&request->url, 0);

    request->body = message->payload;
    if (!settings->raw) {
        sink_envelope_write(&request->envelope, message);
        request->body = buf_bytes(&request->envelope);
    }

    struct buf line = {0};
    add_message_headers(request, &line, settings, message);
    if (is_test) {
        add_header(request, &line, "Avocet-Test", "true", message);
    }
    if (settings->hmac_secret != NULL) {
        add_signature(request, &line, settings->hmac_secret, message, now_s);
    }
    buf_close(&line);
    if (request->header_bytes > HTTP_HEADERS_MAX) {
        return sink_error(error, "the headers have %zu bytes; the limit is %u",
                          request->header_bytes, HTTP_HEADERS_MAX);
    }
    return 0;
}

void http_request_close(struct http_request *request)
{
    buf_close(&request->url);
    buf_close(&request->envelope);
    curl_slist_free_all(request->headers);
    *request = (struct http_request){0};
}
