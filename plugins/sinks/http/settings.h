/* The settings of an HTTP sink. Pure. */
#ifndef PLUGINS_SINKS_HTTP_SETTINGS_H
#define PLUGINS_SINKS_HTTP_SETTINGS_H

#include "plugins/kit/endpoint.h"
#include "plugins/sinks/sink.h"

#define HTTP_CONCURRENCY_MAX 64u

/* Borrows from the JSON object that it was read from. */
struct http_settings {
    const char *url; /* a template */
    bool raw;
    json_t *headers;         /* names and templates; may be NULL */
    json_t *reject_statuses; /* NULL: the default */
    const char *hmac_secret; /* may be NULL */
    unsigned concurrency;
    struct endpoint_options endpoint;
};

/* Returns 0, or -1 with an error that names the field. */
int http_settings_read(struct http_settings *out, const json_t *settings,
                       char *error);

/* Does this response status reject a message for good? */
bool http_settings_rejects(const struct http_settings *settings, long status);

/* Hides header values, the HMAC secret, and the credentials and query of URLs.
 */
json_t *http_settings_redact(const json_t *settings);

#endif
