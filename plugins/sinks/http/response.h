/* The start of an HTTP response's body, which errors quote. Pure. */
#ifndef PLUGINS_SINKS_HTTP_RESPONSE_H
#define PLUGINS_SINKS_HTTP_RESPONSE_H

#include "plugins/sinks/http/request.h"

#define HTTP_QUOTE_MAX 200U /* bytes of a body in an error */
/* A constant segment of a URL's path with so many bytes may be a token. */
#define HTTP_PATH_TOKEN_MIN 16U

/* Zero-initialized is empty. It keeps more than it quotes, so that a secret at
 * the end of the quote is still recognized. */
struct http_response {
    size_t size;
    char start[HTTP_QUOTE_MAX + 56];
    /* The caller may set a text of at most HTTP_REJECT_TEXT_MAX bytes, for
     * which the whole body is searched. */
    const char *wanted;
    bool has_wanted;
    size_t tail_size;
    char tail[2 * HTTP_REJECT_TEXT_MAX];
};

/* A CURLOPT_WRITEFUNCTION for a struct http_response. */
size_t http_response_write(char *data, size_t size, size_t count,
                           void *response);

/* Writes the status and the start of the body to `error` (SINK_ERROR_SIZE
 * bytes). A service may echo its request, so the quote has SINK_REDACTED in
 * place of the request's header values, of the credentials, query and long path
 * segments of its URL, and of the proxy's credentials. Any 8 consecutive bytes
 * of those are hidden, and a shorter one where it is a whole word. */
void http_response_describe(const struct http_response *response, long status,
                            const struct http_request *request,
                            const struct http_settings *settings, char *error);

#endif
