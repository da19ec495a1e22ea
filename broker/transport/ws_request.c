#include "broker/transport/ws_request.h"

#include "base/base64.h"

#include <assert.h>
#include <openssl/evp.h>
#include <strings.h>

#define BAD_REQUEST      400
#define FORBIDDEN        403
#define NOT_FOUND        404
#define NOT_ALLOWED      405
#define UPGRADE_REQUIRED 426
#define TOO_LARGE        431

/* ---- characters of HTTP (RFC 9110 5.6) */

static bool is_token_char(uint8_t c)
{
    if ((c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
        (c >= 'A' && c <= 'Z')) {
        return true;
    }
    return c != '\0' && strchr("!#$%&'*+-.^_`|~", c) != NULL;
}

static bool is_token(struct bytes t)
{
    for (size_t i = 0; i < t.len; i++) {
        if (!is_token_char(t.p[i])) {
            return false;
        }
    }
    return t.len > 0;
}

static bool is_printable(struct bytes t)
{
    for (size_t i = 0; i < t.len; i++) {
        if (t.p[i] <= 0x20 || t.p[i] >= 0x7F) {
            return false;
        }
    }
    return t.len > 0;
}

static bool is_field_value(struct bytes t)
{
    for (size_t i = 0; i < t.len; i++) {
        if ((t.p[i] < 0x20 && t.p[i] != '\t') || t.p[i] == 0x7F) {
            return false;
        }
    }
    return true;
}

static bool equals(struct bytes t, const char *word) /* whatever the case */
{
    return t.len == strlen(word) &&
           strncasecmp((const char *)t.p, word, t.len) == 0;
}

static struct bytes trim(struct bytes t)
{
    while (t.len > 0 && (t.p[0] == ' ' || t.p[0] == '\t')) {
        t = bytes_of(t.p + 1, t.len - 1);
    }
    while (t.len > 0 && (t.p[t.len - 1] == ' ' || t.p[t.len - 1] == '\t')) {
        t.len--;
    }
    return t;
}

/* Takes what is before `mark` (all, without one) off the front. */
static struct bytes cut(struct bytes *rest, uint8_t mark)
{
    const uint8_t *at =
        rest->len == 0 ? NULL : memchr(rest->p, mark, rest->len);
    size_t len = at == NULL ? rest->len : (size_t)(at - rest->p);
    struct bytes front = bytes_of(rest->p, len);
    size_t gone = at == NULL ? len : len + 1;
    *rest = bytes_of(rest->p + gone, rest->len - gone);
    return front;
}

/* ---- fields */

static bool list_has(struct bytes list, const char *word)
{
    while (list.len > 0) {
        if (equals(trim(cut(&list, ',')), word)) {
            return true;
        }
    }
    return false;
}

static void find_protocol(struct ws_request *r, struct bytes list)
{
    while (list.len > 0 && r->protocol == WS_PROTOCOL_NONE) {
        struct bytes offered = trim(cut(&list, ','));
        if (bytes_equal_str(offered, "mqtt")) {
            r->protocol = WS_PROTOCOL_MQTT;
        } else if (bytes_equal_str(offered, "mqttv3.1")) {
            r->protocol = WS_PROTOCOL_MQTT_3_1;
        }
    }
}

struct parse {
    struct ws_request *r;
    bool upgrade, connection, versions, length;
};

/* False: it is there for the second time. */
static bool once(bool *seen)
{
    bool first = !*seen;
    *seen = true;
    return first;
}

static bool once_bytes(struct bytes *field, struct bytes value)
{
    if (field->p != NULL) {
        return false;
    }
    *field = value;
    return true;
}

static bool take_field(struct parse *p, struct bytes name, struct bytes value)
{
    struct ws_request *r = p->r;
    if (equals(name, "Host")) {
        return once_bytes(&r->host, value);
    }
    if (equals(name, "Origin")) {
        return once_bytes(&r->origin, value);
    }
    if (equals(name, "Sec-WebSocket-Key")) {
        return once_bytes(&r->key, value);
    }
    if (equals(name, "Sec-WebSocket-Version")) {
        r->version_13 = bytes_equal_str(value, "13");
        return once(&p->versions);
    }
    if (equals(name, "Sec-WebSocket-Protocol")) {
        find_protocol(r, value);
    } else if (equals(name, "Upgrade")) {
        p->upgrade |= list_has(value, "websocket");
    } else if (equals(name, "Connection")) {
        p->connection |= list_has(value, "upgrade");
    } else if (equals(name, "Transfer-Encoding")) {
        r->body = true;
    } else if (equals(name, "Content-Length")) {
        r->body |= !bytes_equal_str(value, "0");
    }
    return true;
}

static bool take_header_line(struct parse *p, struct bytes line)
{
    if (line.len == 0 || memchr(line.p, ':', line.len) == NULL) {
        return false;
    }
    struct bytes name = cut(&line, ':');
    struct bytes value = trim(line);
    /* A line that goes on the one before begins with a blank: no token. */
    return is_token(name) && is_field_value(value) &&
           take_field(p, name, value);
}

static bool take_request_line(struct ws_request *r, struct bytes line)
{
    r->method = cut(&line, ' ');
    struct bytes target = cut(&line, ' ');
    if (!is_token(r->method) || !is_printable(target) || target.p[0] != '/' ||
        !bytes_equal_str(line, "HTTP/1.1")) {
        return false;
    }
    r->path = cut(&target, '?');
    return true;
}

/* The next line without its end (CR LF, nothing else); false: there is none.
 * *bad: a CR or LF where none may be. */
static bool next_line(struct bytes *rest, struct bytes *line, bool *bad)
{
    const uint8_t *lf =
        rest->len == 0 ? NULL : memchr(rest->p, '\n', rest->len);
    size_t len = lf == NULL ? rest->len : (size_t)(lf - rest->p);
    const uint8_t *cr = len == 0 ? NULL : memchr(rest->p, '\r', len);
    size_t until_cr = cr == NULL ? len : (size_t)(cr - rest->p);
    *bad = lf == NULL ? until_cr + 1 < len : until_cr + 1 != len;
    if (lf == NULL || *bad) {
        return false;
    }
    *line = bytes_of(rest->p, until_cr);
    *rest = bytes_of(lf + 1, rest->len - len - 1);
    return true;
}

ssize_t ws_request_parse(struct ws_request *out, const uint8_t *p, size_t len)
{
    struct bytes rest =
        bytes_of(p, len < WS_REQUEST_MAX ? len : WS_REQUEST_MAX);
    struct bytes line = {0};
    bool bad = false;
    struct parse parse = {.r = out};
    *out = (struct ws_request){0};
    if (next_line(&rest, &line, &bad) && !take_request_line(out, line)) {
        return -BAD_REQUEST;
    }
    while (!bad && out->method.p != NULL && next_line(&rest, &line, &bad)) {
        if (line.len == 0) {
            out->upgrade = parse.upgrade && parse.connection;
            return rest.p - p;
        }
        if (!take_header_line(&parse, line)) {
            return -BAD_REQUEST;
        }
    }
    if (bad) {
        return -BAD_REQUEST;
    }
    return len >= WS_REQUEST_MAX ? -TOO_LARGE : 0;
}

/* ---- judging it */

static bool is_key(struct bytes key)
{
    uint8_t nonce[16];
    return base64_decode_exact(nonce, sizeof nonce, key, true) == sizeof nonce;
}

static bool take_prefix(struct bytes *text, const char *prefix)
{
    size_t len = strlen(prefix);
    if (text->len < len || memcmp(text->p, prefix, len) != 0) {
        return false;
    }
    *text = bytes_of(text->p + len, text->len - len);
    return true;
}

/* "http://localhost:8000" and the like. A name that only leads here is none. */
static bool is_local_page(struct bytes origin)
{
    static const char *const hosts[] = {"localhost", "127.0.0.1", "[::1]"};
    bool is_page =
        take_prefix(&origin, "http://") || take_prefix(&origin, "https://");
    for (size_t i = 0; is_page && i < sizeof hosts / sizeof *hosts; i++) {
        struct bytes rest = origin;
        if (take_prefix(&rest, hosts[i]) &&
            (rest.len == 0 || rest.p[0] == ':')) {
            return true;
        }
    }
    return false;
}

static bool is_among(struct bytes word, const char *words)
{
    struct bytes rest = bytes_str(words);
    while (rest.len > 0) {
        struct bytes one = trim(cut(&rest, ' '));
        if (one.len > 0 &&
            (bytes_equal(one, word) ||
             (bytes_equal_str(one, WS_ORIGIN_LOCAL) && is_local_page(word)))) {
            return true;
        }
    }
    return false;
}

/* Browsers always say where a page comes from; who says nothing is none. */
static bool may_come_from(struct bytes origin, const char *origins)
{
    return origins == NULL || origin.p == NULL || is_among(origin, origins);
}

int ws_request_check(const struct ws_request *r, const char *path,
                     const char *origins)
{
    if (!bytes_equal_str(r->method, "GET")) {
        return NOT_ALLOWED;
    }
    if (r->host.len == 0 || r->body) {
        return BAD_REQUEST;
    }
    if (path != NULL && !bytes_equal_str(r->path, path)) {
        return NOT_FOUND;
    }
    if (!r->upgrade) {
        return BAD_REQUEST;
    }
    if (!r->version_13) {
        return UPGRADE_REQUIRED;
    }
    if (!is_key(r->key)) {
        return BAD_REQUEST;
    }
    if (!may_come_from(r->origin, origins)) {
        return FORBIDDEN;
    }
    return r->protocol == WS_PROTOCOL_NONE ? BAD_REQUEST : 101;
}

/* ---- answering */

/* RFC 6455 4.2.2: proves that this is WebSocket, secures nothing. */
static void add_accept(struct buf *out, struct bytes key)
{
    static const char guid[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t text[WS_KEY_SIZE + sizeof guid - 1];
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    assert(key.len == WS_KEY_SIZE);
    memcpy(text, key.p, key.len);
    memcpy(text + key.len, guid, sizeof guid - 1);
    int rc = EVP_Digest(text, sizeof text, digest, &len, EVP_sha1(), NULL);
    assert(rc == 1 && len == 20);
    base64_encode(out, bytes_of(digest, len), true);
}

static const char *status_text(int status)
{
    switch (status) {
    case FORBIDDEN:
        return "403 Forbidden";
    case NOT_FOUND:
        return "404 Not Found";
    case NOT_ALLOWED:
        return "405 Method Not Allowed\r\nAllow: GET";
    case UPGRADE_REQUIRED:
        return "426 Upgrade Required\r\n"
               "Upgrade: websocket\r\n"
               "Sec-WebSocket-Version: 13";
    case TOO_LARGE:
        return "431 Request Header Fields Too Large";
    default:
        return "400 Bad Request";
    }
}

void ws_request_answer(struct buf *out, int status, const struct ws_request *r)
{
    if (status != 101) {
        buf_printf(out,
                   "HTTP/1.1 %s\r\nConnection: close\r\n"
                   "Content-Length: 0\r\n\r\n",
                   status_text(status));
        return;
    }
    buf_add_str(out, "HTTP/1.1 101 Switching Protocols\r\n"
                     "Upgrade: websocket\r\nConnection: Upgrade\r\n"
                     "Sec-WebSocket-Accept: ");
    add_accept(out, r->key);
    buf_printf(out, "\r\nSec-WebSocket-Protocol: %s\r\n\r\n",
               r->protocol == WS_PROTOCOL_MQTT ? "mqtt" : "mqttv3.1");
}
