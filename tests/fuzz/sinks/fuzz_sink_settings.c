/* The settings and templates of sinks. The input's first line is a JSON object.
 * The rest is a message's topic, payload and user property, and the response
 * of an OAuth 2 token server. */
#include "base/mem.h"
#include "base/text.h"
#include "broker/mqtt/topic.h"
#include "plugins/sinks/common/template.h"
#include "plugins/sinks/http/request.h"
#include "plugins/sinks/kafka/settings.h"
#include "plugins/sinks/postgresql/settings.h"

#include <assert.h>
#include <curl/curl.h>

/* NOLINTNEXTLINE(readability-identifier-naming): libFuzzer names it. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_error(const char *error)
{
    assert(error[0] != '\0');
    for (size_t left = strlen(error); left > 0;) {
        size_t size = text_printable((const uint8_t *)error, left);
        assert(size > 0);
        error += size;
        left -= size;
    }
}

static void check_redacted(json_t *shown, const json_t *settings,
                           const char *secret_field)
{
    assert(json_object_size(shown) == json_object_size(settings));
    const char *secret =
        json_string_value(json_object_get(shown, secret_field));
    assert(secret == NULL || strcmp(secret, SINK_REDACTED) == 0);
    json_decref(shown);
}

/* No message can change the host, or add a header. */
static void check_request(const struct http_settings *settings,
                          const struct sink_message *message)
{
    char error[SINK_ERROR_SIZE];
    struct http_request request = {0};
    struct sink_values values = {.message = message};
    if (http_request_init(&request, settings, &values, false, error) != 0) {
        check_error(error);
    } else {
        http_request_finish(&request, settings, 1);
        const char *url = (const char *)request.url.data;
        const char *host = strstr(settings->url, "://") + 3;
        size_t fixed = (size_t)(host - settings->url) + strcspn(host, "/?");
        assert(strncmp(url, settings->url, fixed + 1) == 0);
        assert(strlen(url) + 1 == request.url.len);
        assert(strpbrk(url, " \r\n#") == NULL);
        for (struct curl_slist *h = request.headers; h != NULL; h = h->next) {
            assert(strpbrk(h->data, "\r\n") == NULL);
        }
    }
    http_request_close(&request);
    sink_values_close(&values);
}

static void check_settings(const json_t *json,
                           const struct sink_message *message)
{
    char error[SINK_ERROR_SIZE];
    struct http_settings http;
    struct postgresql_settings postgresql;
    struct kafka_settings kafka;
    if (http_settings_read(&http, json, error) != 0) {
        check_error(error);
    } else {
        check_redacted(http_settings_redact(json), json, "hmac_secret");
        check_request(&http, message);
    }
    if (postgresql_settings_read(&postgresql, json, error) != 0) {
        check_error(error);
    } else {
        check_redacted(postgresql_settings_redact(json), json, "password");
    }
    if (kafka_settings_read(&kafka, json, error) != 0) {
        check_error(error);
    } else {
        check_redacted(kafka_settings_redact(json), json, "password");
    }
}

/* With a fallback, every checked template expands. */
static void check_template(const char *text, const struct sink_message *message)
{
    char error[SINK_ERROR_SIZE];
    if (sink_template_check(text, "template", error) != 0) {
        check_error(error);
        return;
    }
    for (int encoding = 0; encoding <= SINK_ENCODE_DOTS; encoding++) {
        struct buf out = {0};
        struct sink_values values = {.message = message};
        bool complete = sink_template_expand(&out, text, &values,
                                             (enum sink_encoding)encoding, "x");
        assert(complete);
        assert(sink_template_has_placeholder(text) ||
               bytes_equal_str(buf_bytes(&out), text));
        sink_values_close(&values);
        buf_close(&out);
    }
}

/* No token can add a header. */
static void check_token_response(struct bytes body, long status)
{
    static struct oauth2_token token;
    char error[SINK_ERROR_SIZE];
    if (oauth2_response_parse(&token, status, body, error) != 0) {
        check_error(error);
        return;
    }
    assert(status == 200 && token.text[0] != '\0');
    assert(strpbrk(token.text, " \r\n") == NULL);
    assert(token.lifetime_s > 0 && token.lifetime_s <= OAUTH2_LIFETIME_MAX_S);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *newline = size > 0 ? memchr(data, '\n', size) : NULL;
    size_t line_size = newline != NULL ? (size_t)(newline - data) : size;
    struct bytes rest = newline != NULL
                            ? bytes_of(newline + 1, size - line_size - 1)
                            : bytes_str("");
    struct bytes text =
        rest.len > 0 && utf8_valid(rest) ? rest : bytes_str("a/b");
    const struct sink_property property = {bytes_str("p"), text};
    const struct sink_message message = {.id = "1",
                                         .topic = text,
                                         .payload = rest,
                                         .content_type = text,
                                         .user_properties = &property,
                                         .user_property_count = 1};
    char *line = mem_strndup(size > 0 ? (const char *)data : "", line_size);
    json_t *json = json_loads(line, JSON_ALLOW_NUL, NULL);
    check_template(line, &message);
    check_settings(json, &message);
    check_token_response(rest, 200);
    check_token_response(rest, 400);
    json_decref(json);
    mem_free(line);
    return 0;
}
