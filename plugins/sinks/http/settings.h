/* The settings of an HTTP sink. Pure. */
#ifndef PLUGINS_SINKS_HTTP_SETTINGS_H
#define PLUGINS_SINKS_HTTP_SETTINGS_H

#include "plugins/kit/endpoint.h"
#include "plugins/sinks/common/body.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/http/oauth2_protocol.h"

#define HTTP_CONCURRENCY_MAX SINK_CONCURRENCY_MAX
#define HTTP_REJECT_TEXT_MAX 100U /* bytes */

enum http_batch_format { HTTP_BATCH_NONE, HTTP_BATCH_ARRAY, HTTP_BATCH_LINES };

/* A protocol on top of HTTP, whose body has a JSON array of messages. */
struct http_encoding {
    /* Appends the text before the first element. */
    void (*begin)(struct buf *out, const json_t *settings);
    /* Appends one element. Returns 0, or -1 with an error. */
    int (*write)(struct buf *out, const struct sink_message *message,
                 uint64_t cluster, char *error);
    const char *end;
    /* Does the start of a 2xx response say that messages were dropped? */
    bool (*is_partial)(struct bytes response);
    const char *default_path;        /* for a URL without a path */
    bool gateway_errors_are_outages; /* 502 and 504, like 503 */
};

/* Borrows from the JSON object that it was read from. */
struct http_settings {
    const json_t *json;
    const struct http_encoding *encoding; /* NULL: the settings decide */
    const char *url;                      /* a template */
    const char *method;
    bool has_body; /* the method has one */
    bool raw;
    struct sink_body body;
    const char *content_type; /* NULL: that of the message */
    enum http_batch_format batch_format;
    unsigned request_messages_max, request_bytes_max;
    bool target_varies;       /* the URL or a header has a placeholder */
    json_t *headers;          /* names and templates; may be NULL */
    json_t *reject_statuses;  /* NULL: the default */
    const char *reject_text;  /* in a 2xx response; may be NULL */
    const char *hmac_secret;  /* may be NULL */
    const char *bearer_token; /* may be NULL */
    struct oauth2_settings oauth2;
    unsigned concurrency;
    struct endpoint_options endpoint;
};

/* Returns 0, or -1 with an error that names the field. */
int http_settings_read(struct http_settings *out, const json_t *settings,
                       char *error);

/* The same for a protocol that fixes the method and the body, so that their
 * fields are unknown. `own` is one more field, which the protocol reads. */
int http_settings_read_encoded(struct http_settings *out,
                               const json_t *settings,
                               const struct http_encoding *encoding,
                               const struct sink_field *own, char *error);

/* Does this response status reject a message for good? */
bool http_settings_rejects(const struct http_settings *settings, long status);

/* Hides header values, the HMAC secret, the bearer token, the OAuth 2 client
 * secret, and the credentials and query of URLs. */
json_t *http_settings_redact(const json_t *settings);

#endif
