/* Delivers batches over HTTP: one request for each message or for many, several
 * at a time. The destinations http and otlp share it. The functions are those
 * of struct sink_destination, and have the same owner threads. */
#ifndef PLUGINS_SINKS_HTTP_CLIENT_H
#define PLUGINS_SINKS_HTTP_CLIENT_H

#include "plugins/sinks/http/settings.h"

/* Like http_settings_read(). */
typedef int http_settings_fn(struct http_settings *out, const json_t *settings,
                             char *error);

extern const char *const http_address_fields[];
extern const struct sink_pool http_client_pool;

/* `read` gets a copy of the settings, which lives as long as the instance. */
void *http_client_open(const json_t *settings, http_settings_fn *read,
                       char *error);
void http_client_deliver(void *instance, const struct sink_batch *batch,
                         struct sink_result *result);
int http_client_test(void *instance, char *error);
void http_client_interrupt(void *instance);
void http_client_close(void *instance);

#endif
