#include "plugins/sinks/http/response.h"

#include "base/base64.h"
#include "base/mem.h"
#include "plugins/sinks/common/result.h"

#include <ctype.h>
#include <curl/curl.h>
#include <strings.h>

#define FRAGMENT 8U /* bytes of a secret that are recognized on their own */

struct quote {
    const struct http_response *response;
    bool hidden[sizeof(struct http_response)]; /* by position in the body */
};

/* The text may span two calls, so the end of the body so far is kept. */
static void search(struct http_response *r, const char *data, size_t size)
{
    while (size > 0 && !r->has_wanted) {
        if (r->tail_size == sizeof r->tail) {
            r->tail_size = HTTP_REJECT_TEXT_MAX;
            memcpy(r->tail, r->tail + r->tail_size, r->tail_size);
        }
        size_t room = sizeof r->tail - r->tail_size;
        size_t part = size < room ? size : room;
        memcpy(r->tail + r->tail_size, data, part);
        r->tail_size += part;
        r->has_wanted =
            memmem(r->tail, r->tail_size, r->wanted, strlen(r->wanted)) != NULL;
        data += part;
        size -= part;
    }
}

size_t http_response_write(char *data, size_t size, size_t count,
                           void *response)
{
    struct http_response *r = response;
    size_t room = sizeof r->start - r->size;
    size_t kept = size * count < room ? size * count : room;
    memcpy(r->start + r->size, data, kept);
    r->size += kept;
    if (r->wanted != NULL) {
        search(r, data, size * count);
    }
    return size * count;
}

static bool is_word(const struct http_response *r, size_t at, size_t size)
{
    return (at == 0 || !isalnum((uint8_t)r->start[at - 1])) &&
           (at + size == r->size || !isalnum((uint8_t)r->start[at + size]));
}

static void hide(struct quote *q, const char *secret, size_t size)
{
    const struct http_response *r = q->response;
    size_t part = size < FRAGMENT ? size : FRAGMENT;
    for (size_t at = 0; part > 0 && at + part <= r->size; at++) {
        if ((part == FRAGMENT || is_word(r, at, part)) &&
            memmem(secret, size, r->start + at, part) != NULL) {
            memset(q->hidden + at, true, part);
        }
    }
}

/* Hides the text, and its parts, such as the token in "Bearer TOKEN". */
static void hide_parts(struct quote *q, const char *text)
{
    static const char separators[] = " &=:;,";
    hide(q, text, strlen(text));
    while (*text != '\0') {
        size_t size = strcspn(text, separators);
        hide(q, text, size < FRAGMENT ? size : 0);
        text += size + strspn(text + size, separators);
    }
}

static void hide_headers(struct quote *q, const struct curl_slist *header)
{
    for (; header != NULL; header = header->next) {
        const char *line = header->data;
        if (strncasecmp(line, "Avocet-", strlen("Avocet-")) != 0 &&
            strncasecmp(line, "Content-Type:", strlen("Content-Type:")) != 0) {
            line += strcspn(line, ":");
            hide_parts(q, line + strspn(line, ": "));
        }
    }
}

/* Hides a part of a URL in both forms. Returns it decoded, for curl_free(), or
 * NULL. */
static char *hide_url_part(struct quote *q, CURLU *url, CURLUPart part)
{
    char *text = NULL;
    if (curl_url_get(url, part, &text, 0) == CURLUE_OK) {
        hide_parts(q, text);
        curl_free(text);
    }
    if (curl_url_get(url, part, &text, CURLU_URLDECODE) != CURLUE_OK) {
        return NULL;
    }
    hide_parts(q, text);
    return text;
}

static void hide_basic(struct quote *q, const char *user, const char *password)
{
    char *plain = mem_printf("%s:%s", user != NULL ? user : "",
                             password != NULL ? password : "");
    struct buf encoded = {0};
    base64_encode(&encoded, bytes_str(plain), true);
    hide(q, (const char *)encoded.data, encoded.len);
    buf_close(&encoded);
    mem_free(plain);
}

/* Returns false if the secrets cannot be determined. */
static bool hide_url(struct quote *q, const char *text)
{
    CURLU *url = curl_url();
    bool parsed = url != NULL && curl_url_set(url, CURLUPART_URL, text,
                                              CURLU_GUESS_SCHEME) == CURLUE_OK;
    if (parsed) {
        char *user = hide_url_part(q, url, CURLUPART_USER);
        char *password = hide_url_part(q, url, CURLUPART_PASSWORD);
        if (user != NULL || password != NULL) {
            hide_basic(q, user, password);
        }
        curl_free(user);
        curl_free(password);
        curl_free(hide_url_part(q, url, CURLUPART_QUERY));
    }
    curl_url_cleanup(url);
    return parsed;
}

/* The path of a webhook often holds its token. `url` is the template. */
static void hide_path(struct quote *q, const char *url)
{
    const char *at = strstr(url, "//") + 2;
    for (at += strcspn(at, "/?"); *at == '/';) {
        size_t size = strcspn(++at, "/?");
        if (size >= HTTP_PATH_TOKEN_MIN && memmem(at, size, "${", 2) == NULL) {
            hide(q, at, size);
        }
        at += size;
    }
}

static void write_quote(struct buf *out, const struct quote *q)
{
    const struct http_response *r = q->response;
    size_t size = r->size < HTTP_QUOTE_MAX ? r->size : HTTP_QUOTE_MAX;
    buf_add_str(out, ": ");
    for (size_t at = 0; at < size; at++) {
        if (!q->hidden[at]) {
            buf_add_u8(out, r->start[at] != '\0' ? (uint8_t)r->start[at] : '?');
        } else if (at == 0 || !q->hidden[at - 1]) {
            buf_add_str(out, SINK_REDACTED);
        }
    }
    buf_add_str(out, size < r->size ? "..." : "");
}

void http_response_describe(const struct http_response *response, long status,
                            const struct http_request *request,
                            const struct http_settings *settings, char *error)
{
    struct quote q = {.response = response};
    struct buf text = {0};
    const char *proxy = settings->endpoint.proxy;
    if (status / 100 == 3) {
        buf_add_str(&text, "; redirects are not followed");
    } else if (response->size > 0 &&
               hide_url(&q, (const char *)request->url.data) &&
               (proxy == NULL || hide_url(&q, proxy))) {
        hide_path(&q, settings->url);
        hide_headers(&q, request->headers);
        if (settings->hmac_secret != NULL) {
            hide(&q, settings->hmac_secret, strlen(settings->hmac_secret));
        }
        write_quote(&text, &q);
    }
    buf_add_u8(&text, 0);
    (void)sink_error(error, "the service responded with status %ld%s", status,
                     (const char *)text.data);
    buf_close(&text);
}
