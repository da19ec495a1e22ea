/* Builds the URL, headers and body of a request. Pure. */
#ifndef PLUGINS_SINKS_HTTP_REQUEST_H
#define PLUGINS_SINKS_HTTP_REQUEST_H

#include "plugins/sinks/http/settings.h"

#define HTTP_URL_MAX     8000u  /* bytes */
#define HTTP_HEADERS_MAX 65536u /* bytes of the headers that can vary */
#define HTTP_TARGET_SIZE 32u

/* Zero-initialized is empty and valid. */
struct http_request {
    struct buf url; /* with a terminator */
    struct curl_slist *headers;
    size_t header_bytes;
    struct bytes body; /* in `content`, or the message's payload */
    struct buf content;
    size_t count; /* of its messages */
    size_t first; /* for the caller: the index of the first one */
    /* The message, unless the sink has a batch_format. */
    const struct sink_message *only;
};

/* Computes a digest of the URL and the headers that the message needs. */
void http_request_target(uint8_t *digest, const struct http_settings *settings,
                         struct sink_values *values);

/* Starts an empty request with its first message. A test request is marked, has
 * "test" in place of missing values, and has no content where the format allows
 * that. Returns 0, or -1 with an error if no request can carry this message. */
int http_request_init(struct http_request *request,
                      const struct http_settings *settings,
                      struct sink_values *values, bool is_test, char *error);

enum http_addition {
    HTTP_ADDED,
    HTTP_FULL,  /* the body would exceed max_request_bytes */
    HTTP_UNFIT, /* no request can carry the message; comes with an error */
};

/* Adds a message with the same target, if the sink has a batch_format. */
enum http_addition http_request_add(struct http_request *request,
                                    const struct http_settings *settings,
                                    struct sink_values *values, char *error);

/* Completes the body and the headers. `now_s` is the UNIX time for the
 * signature. */
void http_request_finish(struct http_request *request,
                         const struct http_settings *settings, uint64_t now_s);

/* Adds the header with a token that oauth2_token_is_valid() accepts. */
void http_request_authorize(struct http_request *request, const char *token);

/* Call this after a failed init too. The request is empty afterwards. */
void http_request_close(struct http_request *request);

#endif
