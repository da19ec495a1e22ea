/* Connection settings that all plugins with an HTTP client share: timeout,
 * certificates and proxy. Owner: any thread. */
#ifndef PLUGINS_KIT_ENDPOINT_H
#define PLUGINS_KIT_ENDPOINT_H

#include "plugins/api/avocet_plugin.h"

#include <curl/curl.h>
#include <stdbool.h>

/* The strings must outlive every handle that they are applied to. */
struct endpoint_options {
    unsigned timeout_ms; /* for a whole request, including the connection */
    const char *cafile;  /* the only trusted CAs; NULL: the system's CAs */
    const char *certfile, *keyfile; /* client certificate; NULL: none */
    const char
        *proxy; /* NULL: connect directly, whatever the environment says */
};

/* Validates the options when a plugin is opened. Returns 0, or -1 with a
 * message that starts with the name `plugin`. */
int endpoint_check(const struct endpoint_options *o,
                   const struct avocet_host *host, const char *plugin,
                   char *error, size_t error_size);

/* Clears all options of a libcurl easy handle, and sets these. Its connections
 * stay open. Call it before each request that may reuse a connection: before
 * version 8.17, libcurl replaces a closed connection only five times between
 * two resets.
 *
 * Each new connection reads the certificate
 * files again, and one with a client certificate is reused for a minute. */
void endpoint_apply(const struct endpoint_options *o, void *curl);

/* An HTTP/2 server may send its whole response, and close the stream, before it
 * has read the request's body (RFC 9113 §8.1). libcurl 7.88 keeps sending. It
 * then fails, or waits for a window update until the timeout.
 *
 * True if an upload has such a response. endpoint_apply() sets a progress
 * callback that ends the transfer then; one that replaces it must do so too. */
bool endpoint_is_answered_early(void *curl);
/* Returns the `code` of a finished transfer, or CURLE_OK after such a response.
 */
CURLcode endpoint_result(void *curl, CURLcode code);

#endif
