#include "admin/http/assets/dashboard.h"

#include "admin/http/assets/embed.h"
#include "admin/http/auth/auth.h"
#include "admin/json/reply.h"

#include <event2/buffer.h>
#include <event2/http.h>

/* ---- the files, as they are and compressed */

#define FILE_ROW(name, path, plain, gzip)                                      \
    EMBED(plain_##name, plain);                                                \
    EMBED(gzip_##name, gzip);
#include "dashboard_files.inc"
#undef FILE_ROW

static const struct file {
    const char *path;
    const uint8_t *plain, *plain_end, *gzip, *gzip_end;
} files[] = {
#define FILE_ROW(name, path, plain, gzip)                                      \
    {path, plain_##name, plain_##name##_end, gzip_##name, gzip_##name##_end},
#include "dashboard_files.inc"
#undef FILE_ROW
};

static const struct file *file_find(const char *path)
{
    const char *wanted = strcmp(path, "/") == 0 ? "/index.html" : path;
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (strcmp(files[i].path, wanted) == 0) {
            return &files[i];
        }
    }
    return NULL;
}

/* ---- answers */

static const char *type_of(const char *path)
{
    static const char *const types[][2] = {
        {".html", "text/html; charset=utf-8"},
        {".js", "text/javascript; charset=utf-8"},
        {".css", "text/css; charset=utf-8"},
        {".svg", "image/svg+xml"},
    };
    const char *end = strrchr(path, '.');
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if (strcmp(end, types[i][0]) == 0) {
            return types[i][1];
        }
    }
    return "application/octet-stream";
}

/* Weak, for the compressed form has the same. */
static void make_etag(const struct file *f, struct buf *out)
{
    uint8_t hash[AUTH_HASH_SIZE];
    auth_hash(bytes_of(f->plain, (size_t)(f->plain_end - f->plain)), hash);
    buf_add_str(out, "W/\"");
    hex_encode(out, bytes_of(hash, 16));
    buf_add(out, "\"", 2);
}

/* No script but the files', nothing from elsewhere; WebSocket is for the MQTT
 * client, whose broker the user names. */
static const char *const headers[][2] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; "
     "img-src 'self'; connect-src 'self' ws: wss:; base-uri 'none'; "
     "form-action 'none'; frame-ancestors 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"Cross-Origin-Opener-Policy", "same-origin"},
    {"Cache-Control", "no-cache"}, /* asks each time, with the ETag */
    {"Vary", "Accept-Encoding"},
};

static const char *asked(struct evhttp_request *client, const char *header)
{
    const char *value =
        evhttp_find_header(evhttp_request_get_input_headers(client), header);
    return value == NULL ? "" : value;
}

static void send_file(struct evhttp_request *client, const struct file *f)
{
    struct evkeyvalq *out = evhttp_request_get_output_headers(client);
    struct buf etag = {0};
    make_etag(f, &etag);
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        (void)evhttp_add_header(out, headers[i][0], headers[i][1]);
    }
    (void)evhttp_add_header(out, "ETag", (const char *)etag.data);
    if (strstr(asked(client, "If-None-Match"), (const char *)etag.data)) {
        evhttp_send_reply(client, 304, "Not Modified", NULL);
        buf_close(&etag);
        return;
    }
    buf_close(&etag);
    bool gzip = strstr(asked(client, "Accept-Encoding"), "gzip") != NULL;
    const uint8_t *from = gzip ? f->gzip : f->plain;
    const uint8_t *end = gzip ? f->gzip_end : f->plain_end;
    (void)evhttp_add_header(out, "Content-Type", type_of(f->path));
    if (gzip) {
        (void)evhttp_add_header(out, "Content-Encoding", "gzip");
    }
    struct evbuffer *body = evbuffer_new();
    if (evhttp_request_get_command(client) == EVHTTP_REQ_GET) {
        (void)evbuffer_add_reference(body, from, (size_t)(end - from), NULL,
                                     NULL);
    }
    evhttp_send_reply(client, 200, "OK", body);
    evbuffer_free(body);
}

bool dashboard_answer(struct evhttp_request *client, const char *path)
{
    const struct file *f = file_find(path);
    bool reads = evhttp_request_get_command(client) == EVHTTP_REQ_GET ||
                 evhttp_request_get_command(client) == EVHTTP_REQ_HEAD;
    if (f == NULL || !reads) {
        return false;
    }
    send_file(client, f);
    return true;
}
