/* What is served below /api-docs, open to everybody. */
#include "admin/http/assets/embed.h"
#include "admin/http/assets/openapi.h"

#include <event2/buffer.h>
#include <event2/http.h>

EMBED(page_html, API_DOCS "/index.html");
EMBED(page_js, API_DOCS "/page.js");
EMBED(page_css, API_DOCS "/page.css");

#define HTML "text/html; charset=utf-8"

static const struct file {
    const char *path, *type;
    const uint8_t *from, *end; /* NULL: the document */
} files[] = {
    {"/api-docs", HTML, page_html, page_html_end},
    {"/api-docs/", HTML, page_html, page_html_end},
    {"/api-docs/index.html", HTML, page_html, page_html_end},
    {"/api-docs/page.js", "text/javascript", page_js, page_js_end},
    {"/api-docs/page.css", "text/css", page_css, page_css_end},
    /* The page's relative URLs, as they resolve below /api-docs/. */
    {"/api-docs/api-docs/page.js", "text/javascript", page_js, page_js_end},
    {"/api-docs/api-docs/page.css", "text/css", page_css, page_css_end},
    {"/api-docs/swagger.json", "application/json", NULL, NULL},
    {"/api/v5/openapi.json", "application/json", NULL, NULL},
};

/* Nothing from elsewhere, nothing that stands in the page itself. */
static const char *const headers[][2] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; "
     "connect-src 'self'; base-uri 'none'; form-action 'none'; "
     "frame-ancestors 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"Cache-Control", "no-cache"},
};

static const struct file *file_find(const char *path)
{
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (strcmp(files[i].path, path) == 0) {
            return &files[i];
        }
    }
    return NULL;
}

bool openapi_is_document(const char *path)
{
    const struct file *f = file_find(path);
    return f != NULL && f->from == NULL;
}

bool openapi_answer(struct evhttp_request *client, const char *path,
                    struct bytes document)
{
    const struct file *f = file_find(path);
    if (f == NULL || evhttp_request_get_command(client) != EVHTTP_REQ_GET) {
        return false;
    }
    struct evkeyvalq *out = evhttp_request_get_output_headers(client);
    struct bytes content = f->from == NULL
                               ? document
                               : bytes_of(f->from, (size_t)(f->end - f->from));
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        (void)evhttp_add_header(out, headers[i][0], headers[i][1]);
    }
    (void)evhttp_add_header(out, "Content-Type", f->type);
    struct evbuffer *body = evbuffer_new();
    (void)evbuffer_add(body, content.p, content.len);
    evhttp_send_reply(client, 200, "OK", body);
    evbuffer_free(body);
    return true;
}
