#include "admin/avocetctl/http.h"

#include "admin/json/reply.h"
#include "base/mem.h"
#include "base/address.h"

#include <assert.h>
#include <ctype.h>
#include <curl/curl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define PORT_DEFAULT   "18083"
#define WARNING_HEADER "Avocet-Warning:"
#define OWN_HEADER     "Avocet-"
#define WARNINGS_MAX   100u
#define PREFIX_SIZE    256u
#define PATH_COPY_MAX  4096u
#define NAMED_CAS_MAX 16 /* a system's whole list would bloat each handshake */

struct transfer {
    const struct api *api;
    const char *method, *path;
    const char *type; /* of `content`; NULL: the request has no body */
    struct bytes content;

    CURL *curl; /* NULL: it could not begin */
    struct curl_slist *sent_headers;
    bool is_running; /* in a batch */
    CURLcode code;
    long status;
    struct buf body;
    json_t *warnings, *headers;
    /* If set, receives the body of a 200 response instead of `body`. */
    bool (*take)(void *ctx, struct bytes piece);
    void *ctx;
    char detail[CURL_ERROR_SIZE];
};

/* ---- URL */

/* False if the URL lacks this part, or it does not fit. */
static bool url_part(CURLU *url, CURLUPart part, char *out, size_t size)
{
    char *text = NULL;
    bool found = curl_url_get(url, part, &text, 0) == CURLUE_OK &&
                 (size_t)snprintf(out, size, "%s", text) < size;
    curl_free(text);
    return found;
}

/* Reduces a URL's path to the prefix of a reverse proxy. People also paste the
 * URL of the API, or of a page. */
static void cut_to_prefix(char *path)
{
    static const char *const own[] = {"/api/v5", "/api/v4", "/api-docs",
                                      "/index.html"};
    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        char *at = strstr(path, own[i]);
        if (at != NULL) {
            *at = '\0';
        }
    }
    for (size_t len = strlen(path); len > 0 && path[len - 1] == '/'; len--) {
        path[len - 1] = '\0';
    }
    if (strcmp(path, "/api") == 0 || strcmp(path, "/status") == 0) {
        path[0] = '\0';
    }
}

/* A URL with a path prefix belongs to a reverse proxy. */
static const char *default_port(const char *scheme, const char *prefix)
{
    if (prefix[0] == '\0') {
        return PORT_DEFAULT;
    }
    return strcmp(scheme, "https") == 0 ? "443" : "80";
}

/* `prefix` is empty, and has PREFIX_SIZE bytes. */
static bool parse_url(const char *url, struct node_address *out, char *prefix)
{
    char scheme[8] = "";
    CURLU *parsed = curl_url();
    bool valid = curl_url_set(parsed, CURLUPART_URL, url,
                              CURLU_DISALLOW_USER) == CURLUE_OK &&
                 url_part(parsed, CURLUPART_SCHEME, scheme, sizeof scheme) &&
                 url_part(parsed, CURLUPART_PATH, prefix, PREFIX_SIZE) &&
                 url_part(parsed, CURLUPART_HOST, out->host, sizeof out->host);
    cut_to_prefix(prefix);
    if (valid &&
        !url_part(parsed, CURLUPART_PORT, out->port, sizeof out->port)) {
        (void)snprintf(out->port, sizeof out->port, "%s",
                       default_port(scheme, prefix));
    }
    struct bytes host = address_split(bytes_str(out->host)).host;
    memmove(out->host, host.p, host.len); /* without brackets */
    out->host[host.len] = '\0';
    curl_url_cleanup(parsed);
    out->tls = strcmp(scheme, "https") == 0;
    return valid && (out->tls || strcmp(scheme, "http") == 0);
}

bool api_address(const char *url, struct node_address *out)
{
    char prefix[PREFIX_SIZE] = "";
    return parse_url(url, out, prefix);
}

/* The caller frees the result. NULL if the base URL is invalid. */
static char *request_url(const struct api *api, const char *path)
{
    struct node_address to = {0};
    char prefix[PREFIX_SIZE] = "";
    if (!parse_url(api->url, &to, prefix)) {
        return NULL;
    }
    bool v6 = strchr(to.host, ':') != NULL;
    return mem_printf("%s://%s%s%s:%s%s/api/v5%s", to.tls ? "https" : "http",
                      v6 ? "[" : "", to.host, v6 ? "]" : "", to.port, prefix,
                      path);
}

/* ---- one transfer */

static size_t on_data(char *data, size_t size, size_t count, void *ctx)
{
    struct transfer *t = ctx;
    size_t len = size * count;
    (void)curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &t->status);
    if (t->take != NULL && t->status == 200) {
        return t->take(t->ctx, bytes_of(data, len)) ? len : 0;
    }
    if (len > API_REPLY_MAX - t->body.len) {
        return 0;
    }
    buf_add(&t->body, data, len);
    return len;
}

/* Of a header line, whose name has `from` bytes with the colon. */
static json_t *header_value(const char *line, size_t from, size_t to)
{
    while (from < to && line[from] == ' ') {
        from++;
    }
    while (to > from && (line[to - 1] == '\r' || line[to - 1] == '\n')) {
        to--;
    }
    return json_bytes(bytes_of(line + from, to - from));
}

static void add_own_header(struct transfer *t, const char *line, size_t len)
{
    char name[32];
    size_t from = strlen(OWN_HEADER);
    size_t n = 0;
    for (; from + n < len && line[from + n] != ':' && n < sizeof name; n++) {
        name[n] = (char)tolower((unsigned char)line[from + n]);
    }
    if (t->headers == NULL) {
        t->headers = json_object();
    }
    if (from + n < len && line[from + n] == ':' &&
        json_object_size(t->headers) < WARNINGS_MAX) {
        (void)json_object_setn_new(t->headers, name, n,
                                   header_value(line, from + n + 1, len));
    }
}

static size_t on_header(char *line, size_t size, size_t count, void *ctx)
{
    struct transfer *t = ctx;
    size_t from = strlen(WARNING_HEADER);
    size_t to = size * count;
    if (to > from && strncasecmp(line, WARNING_HEADER, from) == 0 &&
        json_array_size(t->warnings) < WARNINGS_MAX) {
        if (t->warnings == NULL) {
            t->warnings = json_array();
        }
        json_array_append_new(t->warnings, header_value(line, from, to));
    } else if (to > strlen(OWN_HEADER) &&
               strncasecmp(line, OWN_HEADER, strlen(OWN_HEADER)) == 0) {
        add_own_header(t, line, to);
    }
    return size * count;
}

static int on_progress(void *ctx, curl_off_t download_total,
                       curl_off_t downloaded, curl_off_t upload_total,
                       curl_off_t uploaded)
{
    const struct transfer *t = ctx;
    t->api->on_progress((uint64_t)uploaded, (uint64_t)upload_total);
    return 0;
}

/* Names the trusted CAs in the handshake (RFC 8446, 4.2.4). A node whose API has
 * a public certificate then presents the one from the cluster's CA. */
static CURLcode name_authorities(CURL *curl, void *ssl_ctx, void *cafile)
{
    STACK_OF(X509_NAME) *names = SSL_load_client_CA_file(cafile);
    ERR_clear_error(); /* libcurl reports an invalid file */
    if (sk_X509_NAME_num(names) <= NAMED_CAS_MAX) {
        SSL_CTX_set0_CA_list(ssl_ctx, names);
    } else {
        sk_X509_NAME_pop_free(names, X509_NAME_free);
    }
    return CURLE_OK;
}

/* Trusts only --cafile, or else what OpenSSL programs trust by default. */
static void set_trust(CURL *curl, const struct api *api)
{
    const char *file =
        api->cafile != NULL ? api->cafile : getenv("SSL_CERT_FILE");
    const char *dir = api->cafile != NULL ? NULL : getenv("SSL_CERT_DIR");
    if (file != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, file);
    }
    struct stat st; /* a pipe can be read only once */
    if (api->cafile != NULL && stat(file, &st) == 0 && S_ISREG(st.st_mode)) {
        (void)curl_easy_setopt(curl, CURLOPT_SSL_CTX_FUNCTION, name_authorities);
        (void)curl_easy_setopt(curl, CURLOPT_SSL_CTX_DATA, file);
    }
    if (dir != NULL || api->cafile != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, dir);
    }
    (void)curl_easy_setopt(curl, CURLOPT_SSLVERSION,
                           (long)CURL_SSLVERSION_TLSv1_2);
}

static void set_connection(CURL *curl, const struct api *api)
{
    long stall_s = api->timeout_s != 0 ? api->timeout_s : SOCKET_TIMEOUT_S;
    (void)curl_easy_setopt(curl, CURLOPT_PROXY,
                           api->proxy != NULL ? api->proxy : "");
    (void)curl_easy_setopt(curl, CURLOPT_NOPROXY, "");
    (void)curl_easy_setopt(curl, CURLOPT_HTTP_VERSION,
                           (long)CURL_HTTP_VERSION_1_1);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT,
                           (long)SOCKET_TIMEOUT_S);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, stall_s);
    set_trust(curl, api);
    if (api->password != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_USERNAME, api->user);
        (void)curl_easy_setopt(curl, CURLOPT_PASSWORD, api->password);
    }
}

static void set_request(struct transfer *t, const char *url)
{
    CURL *curl = t->curl;
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    /* "." and ".." are valid client IDs and topics. */
    (void)curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, t->method);
    (void)curl_easy_setopt(curl, CURLOPT_USERAGENT,
                           "avocetctl/" AVOCET_VERSION);
    if (strcmp(t->method, "HEAD") == 0) {
        (void)curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    } else if (t->type != NULL || strcmp(t->method, "GET") != 0) {
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE,
                               (curl_off_t)t->content.len);
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDS,
                               t->content.len > 0 ? (const char *)t->content.p
                                                  : "");
    }
}

static void set_callbacks(struct transfer *t)
{
    CURL *curl = t->curl;
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, t->detail);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, t);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERDATA, t);
    if (t->api->on_progress != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
        (void)curl_easy_setopt(curl, CURLOPT_XFERINFODATA, t);
        (void)curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    }
}

/* Some proxies decode %2F and resolve "..", so the node gets a copy. */
static struct curl_slist *add_path_copy(struct curl_slist *headers,
                                        const char *path)
{
    size_t len = strcspn(path, "?#\r\n");
    char *line = mem_printf("Avocet-Path: /api/v5%.*s", (int)len, path);
    if (len <= PATH_COPY_MAX &&
        (strcasestr(line, "%2F") != NULL || strstr(line, "/.") != NULL)) {
        headers = curl_slist_append(headers, line);
    }
    mem_free(line);
    return headers;
}

static void transfer_begin(struct transfer *t)
{
    char *url = request_url(t->api, t->path);
    t->code = url == NULL ? CURLE_URL_MALFORMAT : CURLE_FAILED_INIT;
    t->curl = url == NULL ? NULL : curl_easy_init();
    if (t->curl != NULL) {
        /* A header without a value removes libcurl's default. */
        char *type =
            mem_printf("Content-Type: %s", t->type != NULL ? t->type : "");
        t->sent_headers = add_path_copy(
            curl_slist_append(curl_slist_append(NULL, "Expect:"), type),
            t->path);
        (void)curl_easy_setopt(t->curl, CURLOPT_HTTPHEADER, t->sent_headers);
        set_connection(t->curl, t->api);
        set_request(t, url);
        set_callbacks(t);
        mem_free(type);
    }
    mem_free(url);
}

static void explain(const struct transfer *t, CURLcode code, char *error)
{
    const char *detail =
        t->detail[0] != '\0' ? t->detail : curl_easy_strerror(code);
    const char *hint = "";
    switch ((int)code) {
    case CURLE_COULDNT_CONNECT:
        hint = "; check that the node is running and that --url matches its "
               "admin_listener, or has the port of the proxy";
        break;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
        hint = " (see --cafile)";
        break;
    case CURLE_GOT_NOTHING:
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_UNSUPPORTED_PROTOCOL:
        hint = "; check the port, and whether it uses http or https";
        break;
    case CURLE_PARTIAL_FILE:
        detail = "the response was cut off";
        break;
    case CURLE_WRITE_ERROR:
        detail = "the response is larger than 256 MiB";
        break;
    default:
        break;
    }
    (void)snprintf(error, API_ERROR_SIZE, "request to %.128s failed: %s%s",
                   t->api->url, detail, hint);
}

/* Writes `error` unless the result is CURLE_OK. */
static CURLcode transfer_end(struct transfer *t, char *error)
{
    if (t->curl == NULL && t->code == CURLE_URL_MALFORMAT) {
        /* The URL is not echoed: it may contain a password. */
        (void)snprintf(error, API_ERROR_SIZE,
                       "invalid URL; use http://HOST:PORT or "
                       "https://HOST:PORT, without a user name or password");
    } else if (t->code != CURLE_OK) {
        explain(t, t->code, error);
    }
    if (t->curl != NULL) {
        (void)curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &t->status);
        curl_easy_cleanup(t->curl);
        curl_slist_free_all(t->sent_headers);
    }
    return t->code;
}

static void perform(struct transfer *t)
{
    transfer_begin(t);
    if (t->curl != NULL) {
        t->code = curl_easy_perform(t->curl);
    }
}

static json_t *parse_body(const struct transfer *t)
{
    return json_loadb((const char *)t->body.data, t->body.len,
                      JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
}

static void transfer_close(struct transfer *t)
{
    buf_close(&t->body);
    json_decref(t->warnings);
    json_decref(t->headers);
}

static int take_reply(struct transfer *t, struct api_reply *out, char *error)
{
    bool complete = transfer_end(t, error) == CURLE_OK;
    *out = (struct api_reply){0};
    if (complete) {
        out->status = (int)t->status;
        out->body = parse_body(t);
        out->warnings = json_incref(t->warnings);
        out->headers = json_incref(t->headers);
        if (out->body == NULL) {
            out->raw = t->body;
            t->body = (struct buf){0};
        }
    }
    transfer_close(t);
    return complete ? 0 : -1;
}

static int exchange(struct transfer *t, struct api_reply *out, char *error)
{
    perform(t);
    return take_reply(t, out, error);
}

/* Takes `body`, which may be NULL. */
static char *body_text(json_t *body)
{
    char *text = json_dumps(body, JSON_COMPACT | JSON_ENCODE_ANY);
    json_decref(body);
    return text;
}

static void body_text_free(char *text)
{
    if (text != NULL) {
        explicit_bzero(text, strlen(text));
    }
    free(text);
}

static struct transfer transfer_of_text(const struct api *api,
                                        const char *method, const char *path,
                                        const char *text)
{
    return (struct transfer){.api = api,
                             .method = method,
                             .path = path,
                             .type = text != NULL ? "application/json" : NULL,
                             .content = bytes_str(text)};
}

/* ---- interface */

int api_call_text(const struct api *api, const char *method, const char *path,
                  const char *text, struct api_reply *out, char *error)
{
    struct transfer t = transfer_of_text(api, method, path, text);
    return exchange(&t, out, error);
}

int api_call(const struct api *api, const char *method, const char *path,
             json_t *body, struct api_reply *out, char *error)
{
    char *text = body_text(body);
    int rc = api_call_text(api, method, path, text, out, error);
    body_text_free(text);
    return rc;
}

int api_upload(const struct api *api, const char *path, const char *type,
               struct bytes data, struct api_reply *out, char *error)
{
    struct transfer t = {.api = api,
                         .method = "POST",
                         .path = path,
                         .type = type,
                         .content = data};
    return exchange(&t, out, error);
}

int api_download(const struct api *api, const char *path,
                 bool (*take)(void *ctx, struct bytes piece), void *ctx,
                 char *error)
{
    struct transfer t = {
        .api = api, .method = "POST", .path = path, .take = take, .ctx = ctx};
    perform(&t);
    CURLcode code = transfer_end(&t, error);
    int rc = 0;
    if (code == CURLE_WRITE_ERROR) {
        rc = API_REFUSED;
    } else if (code != CURLE_OK && code != CURLE_PARTIAL_FILE) {
        rc = API_UNREACHABLE;
    } else if (t.status != 200) {
        json_t *body = parse_body(&t);
        (void)snprintf(error, API_ERROR_SIZE, "%s (HTTP %ld)",
                       api_error_text((int)t.status, body), t.status);
        json_decref(body);
        rc = API_REFUSED;
    }
    transfer_close(&t);
    return rc;
}

const char *api_error_text(int status, const json_t *body)
{
    const char *message = json_string_value(json_object_get(body, "message"));
    if (message != NULL) {
        return message;
    }
    return status == 502 || status == 504
               ? "the proxy got no answer from a node, so the outcome is "
                 "unknown; check it before you repeat a change"
               : "request rejected";
}

void api_reply_close(struct api_reply *r)
{
    json_decref(r->body);
    json_decref(r->warnings);
    json_decref(r->headers);
    buf_close(&r->raw);
    r->body = NULL;
    r->warnings = NULL;
    r->headers = NULL;
}

/* ---- batches */

#define POLL_MS 1000

struct api_batch {
    const struct api *api;
    CURLM *multi; /* NULL: every request fails */
    struct transfer transfers[API_BATCH_MAX];
    char *texts[API_BATCH_MAX];
    size_t added, taken; /* the arrays are rings */
    bool reads_bodies, has_unsent;
    sighandler_t on_broken_pipe; /* to restore */
};

struct api_batch *api_batch_create(const struct api *api, bool reads_bodies)
{
    struct api_batch *b = mem_zalloc(1, sizeof *b);
    b->api = api;
    b->reads_bodies = reads_bodies;
    /* libcurl would do this for each transfer, whenever any makes progress. */
    b->on_broken_pipe = signal(SIGPIPE, SIG_IGN);
    b->multi = curl_multi_init();
    (void)curl_multi_setopt(b->multi, CURLMOPT_MAXCONNECTS,
                            (long)API_BATCH_MAX);
    return b;
}

static bool discard(void *ctx, struct bytes piece)
{
    return true;
}

void api_batch_add(struct api_batch *b, const char *method, const char *path,
                   json_t *body)
{
    assert(b->added - b->taken < API_BATCH_MAX);
    size_t slot = b->added++ % API_BATCH_MAX;
    struct transfer *t = &b->transfers[slot];
    b->texts[slot] = body_text(body);
    *t = transfer_of_text(b->api, method, path, b->texts[slot]);
    t->take = b->reads_bodies ? NULL : discard;
    transfer_begin(t);
    if (t->curl != NULL) {
        (void)curl_easy_setopt(t->curl, CURLOPT_PRIVATE, t);
        (void)curl_easy_setopt(t->curl, CURLOPT_NOSIGNAL, 1L);
        t->is_running = curl_multi_add_handle(b->multi, t->curl) == CURLM_OK;
        b->has_unsent = true;
    }
}

/* Sends and receives what it can without waiting. */
static bool batch_advance(struct api_batch *b)
{
    int left = 0;
    bool works = curl_multi_perform(b->multi, &left) == CURLM_OK;
    const CURLMsg *done = NULL;
    while ((done = curl_multi_info_read(b->multi, &left)) != NULL) {
        char *own = NULL;
        (void)curl_easy_getinfo(done->easy_handle, CURLINFO_PRIVATE, &own);
        struct transfer *t = (struct transfer *)(void *)own;
        t->code = done->data.result;
        t->is_running = false;
    }
    b->has_unsent = false;
    return works;
}

int api_batch_take(struct api_batch *b, struct api_reply *out, char *error)
{
    assert(b->taken < b->added);
    size_t slot = b->taken++ % API_BATCH_MAX;
    struct transfer *t = &b->transfers[slot];
    bool works = !b->has_unsent || batch_advance(b);
    while (works && t->is_running) {
        works = curl_multi_poll(b->multi, NULL, 0, POLL_MS, NULL) == CURLM_OK &&
                batch_advance(b);
    }
    (void)curl_multi_remove_handle(b->multi, t->curl);
    int rc = take_reply(t, out, error);
    body_text_free(b->texts[slot]);
    return rc;
}

void api_batch_destroy(struct api_batch *b)
{
    assert(b->taken == b->added);
    (void)curl_multi_cleanup(b->multi);
    (void)signal(SIGPIPE, b->on_broken_pipe);
    mem_free(b);
}
