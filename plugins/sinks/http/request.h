/* Builds the URL, headers and body of the request for one message. Pure. */
#ifndef PLUGINS_SINKS_HTTP_REQUEST_H
#define PLUGINS_SINKS_HTTP_REQUEST_H

#include "plugins/sinks/http/settings.h"

#define HTTP_URL_MAX     8000u  /* bytes */
#define HTTP_HEADERS_MAX 65536u /* bytes of all headers together */

/* Zero-initialized is empty and valid. */
struct http_request {
    struct buf url; /* with a terminator */
    struct curl_slist *headers;
    size_t header_bytes;
    struct bytes body; /* in `envelope`, or the message's payload */
    struct buf envelope;
};

/* Fills an empty request. `now_s` is the UNIX time for the signature. A test
 * request is marked, and has "test" in place of missing values. Returns 0, or
 * -1 with an error if no request can carry this message. */
int http_request_init(struct http_request *request,
                      const struct http_settings *settings,
                      const struct sink_message *message, uint64_t now_s,
                      bool is_test, char *error);

/* Call this after a failed init too. The request is empty afterwards. */
void http_request_close(struct http_request *request);

#endif
