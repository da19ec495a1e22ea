#include "admin/avocetctl/http.h"

#include "admin/json/reply.h"
#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPLY_MAX (256u << 20)
#define HEAD_MAX  (64u << 10)

_Static_assert(SOCKET_ERROR_SIZE == API_ERROR_SIZE, "one buffer for both");

bool api_address(const char *url, struct node_address *out)
{
    out->tls = strncmp(url, "https://", 8) == 0;
    if (!out->tls && strncmp(url, "http://", 7) != 0) {
        return false;
    }
    const char *host = strchr(url, '/') + 2;
    size_t len = strcspn(host, "/");
    bool bracketed = host[0] == '[';
    const char *close = bracketed ? memchr(host, ']', len) : NULL;
    const char *after = close != NULL ? close + 1 : host;
    const char *colon = memchr(after, ':', len - (size_t)(after - host));
    size_t host_len = colon != NULL ? (size_t)(colon - host) : len;
    const char *port = colon != NULL ? colon + 1 : "18083";
    size_t port_len = colon != NULL ? len - host_len - 1 : strlen(port);
    if (bracketed) {
        host++;
        host_len -= 2;
    }
    if (host_len == 0 || host_len >= sizeof out->host || port_len == 0 ||
        port_len >= sizeof out->port || (bracketed && close == NULL)) {
        return false;
    }
    (void)snprintf(out->host, sizeof out->host, "%.*s", (int)host_len, host);
    (void)snprintf(out->port, sizeof out->port, "%.*s", (int)port_len, port);
    return true;
}

static void add_authorization(struct buf *out, const struct api *api)
{
    struct buf pair = {0};
    if (api->password == NULL) {
        return;
    }
    buf_printf(&pair, "%s:%s", api->user, api->password);
    json_t *encoded = json_base64(buf_bytes(&pair));
    buf_printf(out, "Authorization: Basic %s\r\n", json_string_value(encoded));
    json_decref(encoded);
    explicit_bzero(pair.data, pair.len);
    buf_close(&pair);
}

/* Takes the body. Over HTTP 1.0 an answer comes as it is, without chunks. */
static void write_request(struct buf *out, const struct api *api,
                          const char *method, const char *path, json_t *body,
                          int minor)
{
    struct node_address address = {0};
    (void)api_address(api->url, &address);
    bool v6 = strchr(address.host, ':') != NULL;
    buf_printf(out,
               "%s /api/v5%s HTTP/1.%d\r\nHost: %s%s%s:%s\r\n"
               "Connection: close\r\n",
               method, path, minor, v6 ? "[" : "", address.host, v6 ? "]" : "",
               address.port);
    add_authorization(out, api);
    if (body == NULL) {
        buf_add_str(out, "Content-Length: 0\r\n\r\n");
        return;
    }
    char *text = json_dumps(body, JSON_COMPACT);
    buf_printf(out,
               "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n",
               strlen(text));
    buf_add_str(out, text);
    free(text);
    json_decref(body);
}

static bool read_reply(const struct buf *in, struct api_reply *out)
{
    static const char version[] = "HTTP/1.";
    const uint8_t *end = memmem(in->data, in->len, "\r\n\r\n", 4);
    if (in->len < 12 || end == NULL ||
        memcmp(in->data, version, sizeof version - 1) != 0) {
        return false;
    }
    uint64_t status = 0;
    if (!text_number(bytes_of(in->data + 9, 3), &status)) {
        return false;
    }
    out->status = (int)status;
    const uint8_t *body = end + 4;
    size_t len = in->len - (size_t)(body - in->data);
    out->body = json_loadb((const char *)body, len,
                           JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    return true;
}

/* Its body is shorter than its head says. */
static bool is_cut_off(const struct buf *in)
{
    static const char name[] = "\r\nContent-Length:";
    const char *text = (const char *)in->data;
    const char *end = memmem(text, in->len, "\r\n\r\n", 4);
    if (end == NULL) {
        return true;
    }
    char *head = mem_strndup(text, (size_t)(end - text));
    const char *line = strcasestr(head, name);
    uint64_t promised =
        line == NULL ? 0 : strtoull(line + strlen(name), NULL, 10);
    mem_free(head);
    return in->len - (size_t)(end + 4 - text) < promised;
}

int api_call(const struct api *api, const char *method, const char *path,
             json_t *body, struct api_reply *out, char *error)
{
    struct node_address address;
    struct buf request = {0};
    struct buf reply = {0};
    int rc = -1;
    *out = (struct api_reply){0};
    if (!api_address(api->url, &address)) {
        (void)snprintf(error, API_ERROR_SIZE,
                       "%s: the URL must be http://host:port, or https://…",
                       api->url);
        json_decref(body);
        return -1;
    }
    struct node_socket *s = node_socket_open(&address, api->cafile, error);
    write_request(&request, api, method, path, body, 1);
    if (s != NULL) {
        bool read = node_socket_send(s, buf_bytes(&request)) &&
                    node_socket_receive(s, &reply, REPLY_MAX) &&
                    read_reply(&reply, out);
        rc = read ? 0 : -1;
        if (!read) {
            (void)snprintf(error, API_ERROR_SIZE,
                           "%s does not answer as an Avocet node", api->url);
        } else if (is_cut_off(&reply)) {
            (void)snprintf(error, API_ERROR_SIZE, "%s: the answer is cut off",
                           api->url);
            api_reply_close(out);
            *out = (struct api_reply){0};
            rc = -1;
        }
        node_socket_close(s);
    }
    if (request.data != NULL) {
        explicit_bzero(request.data, request.len);
    }
    buf_close(&request);
    buf_close(&reply);
    return rc;
}

/* The head of the answer, and with an error its body too. */
static int read_head(struct node_socket *s, struct buf *in, size_t *body,
                     char *error)
{
    struct api_reply reply = {0};
    const uint8_t *end = NULL;
    while (end == NULL && in->len < HEAD_MAX) {
        if (node_socket_read(s, in) != 1) {
            return API_UNREACHABLE;
        }
        end = memmem(in->data, in->len, "\r\n\r\n", 4);
    }
    if (end == NULL || !read_reply(in, &reply)) {
        return API_UNREACHABLE;
    }
    api_reply_close(&reply);
    *body = (size_t)(end + 4 - in->data);
    if (reply.status == 200) {
        return 0;
    }
    (void)node_socket_receive(s, in, REPLY_MAX);
    (void)read_reply(in, &reply);
    const char *why = json_string_value(json_object_get(reply.body, "message"));
    (void)snprintf(error, API_ERROR_SIZE, "%s (HTTP %d)",
                   why != NULL ? why : "refused", reply.status);
    api_reply_close(&reply);
    return API_REFUSED;
}

static int read_pieces(struct node_socket *s, struct buf *in, size_t at,
                       bool (*take)(void *ctx, struct bytes piece), void *ctx)
{
    int more = 1;
    while (more == 1) {
        if (!take(ctx, bytes_of(in->data + at, in->len - at))) {
            return API_REFUSED;
        }
        at = 0;
        buf_clear(in);
        more = node_socket_read(s, in);
    }
    return more == 0 ? 0 : API_UNREACHABLE;
}

int api_download(const struct api *api, const char *path,
                 bool (*take)(void *ctx, struct bytes piece), void *ctx,
                 char *error)
{
    struct node_address address;
    struct buf request = {0};
    struct buf in = {0};
    size_t body = 0;
    if (!api_address(api->url, &address)) {
        (void)snprintf(error, API_ERROR_SIZE,
                       "%s: the URL must be http://host:port", api->url);
        return API_REFUSED;
    }
    struct node_socket *s = node_socket_open(&address, api->cafile, error);
    if (s == NULL) {
        return API_UNREACHABLE;
    }
    write_request(&request, api, "POST", path, NULL, 0);
    (void)snprintf(error, API_ERROR_SIZE,
                   "%s does not answer as an Avocet node, or fell silent",
                   api->url);
    int rc = node_socket_send(s, buf_bytes(&request)) ? 0 : API_UNREACHABLE;
    rc = rc != 0 ? rc : read_head(s, &in, &body, error);
    rc = rc != 0 ? rc : read_pieces(s, &in, body, take, ctx);
    node_socket_close(s);
    explicit_bzero(request.data, request.len);
    buf_close(&request);
    buf_close(&in);
    return rc;
}

void api_reply_close(struct api_reply *r)
{
    json_decref(r->body);
    r->body = NULL;
}
