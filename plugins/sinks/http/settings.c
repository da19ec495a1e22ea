#include "plugins/sinks/http/settings.h"

#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <curl/curl.h>
#include <stdio.h>
#include <strings.h>

#define CONCURRENCY_DEFAULT 8u
#define HEADER_NAME_MAX     64u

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
    (void)sink_template_expand(&text, template, &sample, SINK_ENCODE_URL, "x");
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

int http_settings_read(struct http_settings *out, const json_t *settings,
                       char *error)
{
    *out = (struct http_settings){.concurrency = CONCURRENCY_DEFAULT};
    struct endpoint_options *endpoint = &out->endpoint;
    const char *format = "json";
    unsigned timeout_s = SINK_TIMEOUT_DEFAULT_S;
    const struct sink_field fields[] = {
        {"url", .text = &out->url, .required = true, .secret = true},
        {"format", .text = &format, .choices = "json, raw"},
        {"headers", .object = &out->headers},
        {"hmac_secret", .text = &out->hmac_secret, .secret = true},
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
    if (sink_fields_read(fields, sizeof fields / sizeof fields[0], settings,
                         error) != 0 ||
        check_url("url", out->url, error) != 0 ||
        check_lists(out, error) != 0) {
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
    out->raw = strcmp(format, "raw") == 0;
    endpoint->timeout_ms = timeout_s * 1000;
    return 0;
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
    redact_url(copy, "url");
    redact_url(copy, "proxy");
    return copy;
}
