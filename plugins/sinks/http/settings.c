#include "plugins/sinks/http/settings.h"

#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdio.h>
#include <strings.h>

#define CONCURRENCY_DEFAULT   8u
#define HEADER_NAME_MAX       64u
#define OWN_FIELDS_MAX        6u
#define REQUEST_BYTES_DEFAULT 1000000u /* nginx accepts 1 MiB by default */

/* Returns the authority (credentials, host and port) of an HTTP(S) URL, or an
 * empty view. */
static struct bytes authority_of(const char *url)
{
    const char *start = strncmp(url, "http://", 7) == 0    ? url + 7
                        : strncmp(url, "https://", 8) == 0 ? url + 8
                                                           : "";
    return bytes_of(start, strcspn(start, "/?#"));
}

static bool is_valid_url(const char *template)
{
    const struct sink_message sample = {.id = "1", .topic = bytes_str("t")};
    struct buf text = {0};
    struct sink_values values = {.message = &sample};
    (void)sink_template_expand(&text, template, &values, SINK_ENCODE_URL, "x");
    sink_values_close(&values);
    buf_add_u8(&text, 0);
    CURLU *url = curl_url();
    bool valid = url != NULL && curl_url_set(url, CURLUPART_URL,
                                             (char *)text.data, 0) == CURLUE_OK;
    curl_url_cleanup(url);
    buf_close(&text);
    return valid;
}

/* A URL may contain a secret, so no error quotes it. */
static int check_url(const char *field, const char *url, char *error)
{
    struct bytes authority = authority_of(url);
    if (authority.len == 0) {
        return sink_error(
            error, "%s must start with http://HOST or https://HOST", field);
    }
    if (memmem(authority.p, authority.len, "${", 2) != NULL) {
        return sink_error(error, "%s cannot have a placeholder before its path",
                          field);
    }
    if (sink_template_check(url, field, error) != 0) {
        return -1;
    }
    if (strchr(url, '#') != NULL || !is_valid_url(url)) {
        return sink_error(error,
                          "%s is not a valid URL; check the port, and "
                          "percent-encode spaces, '#' and the password",
                          field);
    }
    return 0;
}

static int check_header(const char *name, const json_t *value, char *error)
{
    static const char token[] = "abcdefghijklmnopqrstuvwxyz0123456789-_."
                                "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    size_t size = strspn(name, token);
    if (size == 0 || size > HEADER_NAME_MAX || name[size] != '\0') {
        return sink_error(error,
                          "headers: a name must consist of 1 to %u letters, "
                          "digits, '-', '_' and '.'",
                          HEADER_NAME_MAX);
    }
    if (strncasecmp(name, "Avocet-", 7) == 0 ||
        strcasecmp(name, "Content-Length") == 0 ||
        strcasecmp(name, "Transfer-Encoding") == 0 ||
        strcasecmp(name, "Expect") == 0) {
        return sink_error(error, "headers: the sink sets %s itself", name);
    }
    char field[HEADER_NAME_MAX + 16];
    (void)snprintf(field, sizeof field, "headers.%s", name);
    if (sink_field_check_text(field, value, true, error) != 0) {
        return -1;
    }
    const char *text = json_string_value(value);
    for (const char *p = text; *p != '\0'; p++) {
        if ((uint8_t)*p < ' ' || *p == 0x7F) {
            return sink_error(error, "%s contains a control character", field);
        }
    }
    return sink_template_check(text, field, error);
}

static int check_lists(const struct http_settings *settings, char *error)
{
    const char *name;
    json_t *value;
    json_object_foreach(settings->headers, name, value)
    {
        if (check_header(name, value, error) != 0) {
            return -1;
        }
    }
    for (size_t i = 0; i < json_array_size(settings->reject_statuses); i++) {
        json_int_t status =
            json_integer_value(json_array_get(settings->reject_statuses, i));
        if (status < 400 || status > 599) {
            return sink_error(
                error, "reject_statuses must contain integers from 400 to 599");
        }
    }
    return 0;
}

/* A request has one Authorization header, so it must have one source. */
static int check_authorization(const struct http_settings *settings,
                               char *error)
{
    const char *token = settings->bearer_token;
    bool has_oauth2 = settings->oauth2.token_url != NULL;
    struct bytes authority = authority_of(settings->url);
    bool has_other = memchr(authority.p, '@', authority.len) != NULL;
    const char *name;
    json_t *value;
    json_object_foreach(settings->headers, name, value)
    {
        has_other |= strcasecmp(name, "Authorization") == 0;
    }
    if ((token != NULL) + has_oauth2 + has_other > 1) {
        return sink_error(error, "give only one of oauth2, bearer_token, and "
                                 "an Authorization header or credentials in "
                                 "url");
    }
    if (token != NULL && !oauth2_token_is_valid(bytes_str(token))) {
        return sink_error(error, "bearer_token must be visible ASCII without "
                                 "spaces, and without the word Bearer");
    }
    if (has_oauth2 && http_settings_rejects(settings, 401)) {
        return sink_error(error, "with oauth2, status 401 renews the token; "
                                 "remove it from reject_statuses");
    }
    return 0;
}

/* `format` is NULL if it is not set. */
static int read_body(struct http_settings *out, const char *format, char *error)
{
    bool has_template = out->body.template != NULL;
    out->raw = format != NULL && strcmp(format, "raw") == 0;
    out->has_body = strcmp(out->method, "GET") != 0;
    if (format != NULL && has_template) {
        return sink_error(error, "give either format or body, not both");
    }
    if (!out->has_body && (format != NULL || has_template ||
                           out->batch_format != HTTP_BATCH_NONE)) {
        return sink_error(error, "method GET sends no body; remove format, "
                                 "body and batch_format");
    }
    if (sink_body_check(&out->body, error) != 0) {
        return -1;
    }
    out->content_type = out->raw ? NULL : sink_body_content_type(&out->body);
    return 0;
}

static bool has_placeholders(const struct http_settings *settings)
{
    bool found = sink_template_has_placeholder(settings->url);
    const char *name;
    json_t *value;
    json_object_foreach(settings->headers, name, value)
    {
        found |= sink_template_has_placeholder(json_string_value(value));
    }
    return found;
}

static int read_batching(struct http_settings *out, char *error)
{
    if (out->batch_format == HTTP_BATCH_NONE) {
        bool limited =
            out->request_messages_max != 0 || out->request_bytes_max != 0;
        out->request_messages_max = 1;
        return limited
                   ? sink_error(error, "max_request_messages and "
                                       "max_request_bytes require batch_format")
                   : 0;
    }
    if (out->batch_format == HTTP_BATCH_ARRAY) {
        if (out->body.template != NULL && !out->body.is_one_json_value) {
            return sink_error(error, "batch_format array requires a body that "
                                     "is one JSON value; use lines");
        }
        out->content_type = "application/json";
    } else if (out->raw) {
        out->content_type = "text/plain";
    } else if (out->body.escaping == SINK_ESCAPE_JSON) {
        out->content_type = "application/x-ndjson";
    } else if (out->body.escaping == SINK_ESCAPE_NONE) {
        out->body.escaping = SINK_ESCAPE_LINE;
    }
    if (out->request_messages_max == 0) {
        out->request_messages_max = SINK_BATCH_MAX;
    }
    if (out->request_bytes_max == 0) {
        out->request_bytes_max = REQUEST_BYTES_DEFAULT;
    }
    out->target_varies = has_placeholders(out);
    return 0;
}

/* Reads the fields that every protocol has, and the protocol's own. */
static int read_fields(struct http_settings *out, const json_t *settings,
                       const struct sink_field *own, size_t own_count,
                       char *error)
{
    struct endpoint_options *endpoint = &out->endpoint;
    json_t *oauth2 = NULL;
    unsigned timeout_s = SINK_TIMEOUT_DEFAULT_S;
    const struct sink_field common[] = {
        {"url", .text = &out->url, .required = true, .secret = true},
        {"max_request_messages", .number = &out->request_messages_max, .min = 1,
         .max = SINK_BATCH_MAX},
        {"max_request_bytes", .number = &out->request_bytes_max, .min = 100,
         .max = SINK_BODY_MAX},
        {"headers", .object = &out->headers},
        {"hmac_secret", .text = &out->hmac_secret, .secret = true},
        {"bearer_token", .text = &out->bearer_token, .secret = true},
        {"oauth2", .object = &oauth2},
        {"reject_statuses", .array = &out->reject_statuses},
        {"concurrency", .number = &out->concurrency, .min = 1,
         .max = HTTP_CONCURRENCY_MAX},
        {"timeout_s", .number = &timeout_s, .min = 1,
         .max = SINK_TIMEOUT_MAX_S},
        {"cafile", .text = &endpoint->cafile, .path = true},
        {"certfile", .text = &endpoint->certfile, .path = true},
        {"keyfile", .text = &endpoint->keyfile, .path = true},
        {"proxy", .text = &endpoint->proxy, .secret = true},
    };
    const size_t common_count = sizeof common / sizeof *common;
    struct sink_field fields[sizeof common / sizeof *common + OWN_FIELDS_MAX];
    assert(own_count <= OWN_FIELDS_MAX);
    memcpy(fields, common, sizeof common);
    memcpy(fields + common_count, own, own_count * sizeof *own);
    *out = (struct http_settings){
        .json = settings, .method = "POST", .concurrency = CONCURRENCY_DEFAULT};
    if (sink_fields_read(fields, common_count + own_count, settings, error) !=
        0) {
        return -1;
    }
    assert(out->url != NULL); /* a required field */
    if (check_url("url", out->url, error) != 0 ||
        check_lists(out, error) != 0 ||
        oauth2_settings_read(&out->oauth2, oauth2, error) != 0 ||
        check_authorization(out, error) != 0) {
        return -1;
    }
    if (endpoint->proxy != NULL &&
        check_url("proxy", endpoint->proxy, error) != 0) {
        return -1;
    }
    if (endpoint->keyfile != NULL && endpoint->certfile == NULL) {
        return sink_error(error, "keyfile requires certfile");
    }
    if ((endpoint->cafile != NULL || endpoint->certfile != NULL) &&
        strncmp(out->url, "https:", 6) != 0) {
        return sink_error(error, "cafile and certfile require an https:// url");
    }
    endpoint->timeout_ms = timeout_s * 1000;
    return 0;
}

int http_settings_read(struct http_settings *out, const json_t *settings,
                       char *error)
{
    const char *format = NULL;
    const char *batch_format = NULL;
    const struct sink_field own[] = {
        {"format", .text = &format, .choices = "json, raw"},
        {"method", .text = &out->method,
         .choices = "POST, PUT, PATCH, DELETE, GET"},
        {"reject_text", .text = &out->reject_text},
        SINK_BODY_FIELDS(&out->body),
        {"batch_format", .text = &batch_format, .choices = "array, lines"},
    };
    if (read_fields(out, settings, own, sizeof own / sizeof *own, error) != 0) {
        return -1;
    }
    if (out->reject_text != NULL &&
        strlen(out->reject_text) > HTTP_REJECT_TEXT_MAX) {
        return sink_error(error, "reject_text must have at most %u bytes",
                          HTTP_REJECT_TEXT_MAX);
    }
    if (batch_format != NULL) {
        out->batch_format = strcmp(batch_format, "array") == 0
                                ? HTTP_BATCH_ARRAY
                                : HTTP_BATCH_LINES;
    }
    return read_body(out, format, error) != 0 ? -1 : read_batching(out, error);
}

int http_settings_read_encoded(struct http_settings *out,
                               const json_t *settings,
                               const struct http_encoding *encoding,
                               const struct sink_field *own, char *error)
{
    if (read_fields(out, settings, own, 1, error) != 0) {
        return -1;
    }
    out->encoding = encoding;
    out->has_body = true;
    out->batch_format = HTTP_BATCH_ARRAY;
    return read_batching(out, error);
}

bool http_settings_rejects(const struct http_settings *settings, long status)
{
    if (settings->reject_statuses == NULL) {
        return status == 400 || status == 409 || status == 413 ||
               status == 414 || status == 422 || status == 431;
    }
    for (size_t i = 0; i < json_array_size(settings->reject_statuses); i++) {
        if (json_integer_value(json_array_get(settings->reject_statuses, i)) ==
            status) {
            return true;
        }
    }
    return false;
}

static void redact_url(json_t *settings, const char *field)
{
    const char *url = json_string_value(json_object_get(settings, field));
    if (url == NULL) {
        return;
    }
    struct buf shown = {0};
    struct bytes authority = authority_of(url);
    const char *start = (const char *)authority.p;
    const char *at = memrchr(start, '@', authority.len);
    if (at != NULL) {
        /* The user name is hidden too, because it is often an API key. */
        buf_add(&shown, url, (size_t)(start - url));
        buf_add_str(&shown, SINK_REDACTED);
        url = at;
    }
    size_t before_query = strcspn(url, "?");
    buf_add(&shown, url, before_query);
    if (url[before_query] == '?') {
        buf_add_str(&shown, "?" SINK_REDACTED);
    }
    (void)json_object_set_new(settings, field,
                              json_stringn((char *)shown.data, shown.len));
    buf_close(&shown);
}

json_t *http_settings_redact(const json_t *settings)
{
    json_t *copy = json_deep_copy(settings);
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(copy, "headers"), name, value)
    {
        (void)json_string_set(value, SINK_REDACTED);
    }
    sink_field_redact(copy, "hmac_secret");
    sink_field_redact(copy, "bearer_token");
    sink_field_redact(json_object_get(copy, "oauth2"), "client_secret");
    redact_url(copy, "url");
    redact_url(copy, "proxy");
    return copy;
}
