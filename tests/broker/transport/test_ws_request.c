#include "broker/transport/ws_request.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define KEY "dGhlIHNhbXBsZSBub25jZQ=="

#define GOOD_WITHOUT_KEY                                                       \
    "GET /mqtt?x=1 HTTP/1.1\r\n"                                               \
    "Host: broker.example\r\n"                                                 \
    "upgrade:  WebSocket \r\n"                                                 \
    "Connection: keep-alive, Upgrade\r\n"                                      \
    "Sec-WebSocket-Version: 13\r\n"                                            \
    "Origin: https://page.example\r\n"                                         \
    "Sec-WebSocket-Protocol: chat, mqtt\r\n"
#define GOOD GOOD_WITHOUT_KEY "Sec-WebSocket-Key: " KEY "\r\n\r\n"

static ssize_t parse(struct ws_request *r, const char *text)
{
    return ws_request_parse(r, (const uint8_t *)text, strlen(text));
}

/* The status for a text with settings. */
static int judge_with(const char *text, const char *path, const char *origins)
{
    struct ws_request r;
    ssize_t size = parse(&r, text);
    cr_assert_neq(size, 0, "%s", text);
    return size < 0 ? (int)-size : ws_request_check(&r, path, origins);
}

static int judge(const char *text)
{
    return judge_with(text, NULL, NULL);
}

/* GOOD with `from` replaced, once. */
static int judge_changed(const char *from, const char *to)
{
    static char text[16000];
    const char *at = strstr(GOOD, from);
    cr_assert_not_null(at);
    (void)snprintf(text, sizeof text, "%.*s%s%s", (int)(at - GOOD), GOOD, to,
                   at + strlen(from));
    return judge(text);
}

Test(ws_request, a_good_one_is_taken_apart)
{
    struct ws_request r;
    cr_assert_eq(parse(&r, GOOD), (ssize_t)strlen(GOOD));
    cr_assert(bytes_equal_str(r.method, "GET"));
    cr_assert(bytes_equal_str(r.path, "/mqtt"));
    cr_assert(bytes_equal_str(r.host, "broker.example"));
    cr_assert(bytes_equal_str(r.origin, "https://page.example"));
    cr_assert(bytes_equal_str(r.key, KEY));
    cr_assert(r.upgrade && r.version_13 && !r.body);
    cr_assert_eq(r.protocol, WS_PROTOCOL_MQTT);
    cr_assert_eq(judge(GOOD), 101);
}

Test(ws_request, what_is_cut_off_is_incomplete)
{
    struct ws_request r;
    for (size_t n = 0; n < strlen(GOOD); n++) {
        cr_assert_eq(ws_request_parse(&r, (const uint8_t *)GOOD, n), 0, "%zu",
                     n);
    }
}

Test(ws_request, what_follows_is_not_its_own)
{
    struct ws_request r;
    cr_assert_eq(parse(&r, GOOD "more"), (ssize_t)strlen(GOOD));
}

/* RFC 6455 1.3 */
Test(ws_request, the_answer_proves_that_the_key_was_read)
{
    struct ws_request r;
    struct buf b = {0};
    parse(&r, GOOD);
    ws_request_answer(&b, 101, &r);
    buf_add_u8(&b, 0);
    const char *text = (const char *)b.data;
    cr_assert_eq(strncmp(text, "HTTP/1.1 101 ", 13), 0);
    cr_assert_not_null(
        strstr(text, "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"));
    cr_assert_not_null(strstr(text, "Sec-WebSocket-Protocol: mqtt\r\n"));
    cr_assert_null(strstr(text, "Extensions"));
    cr_assert_leq(b.len, WS_ANSWER_MAX);
    buf_close(&b);
}

Test(ws_request, a_refusal_says_what_would_be_right)
{
    struct buf b = {0};
    ws_request_answer(&b, 426, NULL);
    buf_add_u8(&b, 0);
    cr_assert_not_null(strstr((char *)b.data, "Sec-WebSocket-Version: 13\r\n"));
    buf_clear(&b);
    ws_request_answer(&b, 405, NULL);
    buf_add_u8(&b, 0);
    cr_assert_not_null(strstr((char *)b.data, "Allow: GET\r\n"));
    cr_assert_not_null(strstr((char *)b.data, "Connection: close\r\n"));
    buf_close(&b);
}

Test(ws_request, the_protocol_has_to_be_ours)
{
    cr_assert_eq(judge_changed("chat, mqtt", "mqttv3.1"), 101);
    cr_assert_eq(judge_changed("chat, mqtt", "chat"), 400);
    cr_assert_eq(judge_changed("chat, mqtt", "MQTT"), 400);
    cr_assert_eq(judge_changed("chat, mqtt", ""), 400);
    cr_assert_eq(judge_changed("Sec-WebSocket-Protocol", "X-Protocol"), 400);
    cr_assert_eq(
        judge_changed("chat, mqtt", "chat\r\nSec-WebSocket-Protocol: mqtt"),
        101);
    struct ws_request r;
    parse(&r, GOOD_WITHOUT_KEY "Sec-WebSocket-Protocol: mqttv3.1\r\n\r\n");
    cr_assert_eq(r.protocol, WS_PROTOCOL_MQTT); /* the client's order */
}

Test(ws_request, method_version_and_upgrade_have_to_be_right)
{
    cr_assert_eq(judge_changed("GET", "POST"), 405);
    cr_assert_eq(judge_changed("HTTP/1.1", "HTTP/1.0"), 400);
    cr_assert_eq(judge_changed("HTTP/1.1", "HTTP/1.1 "), 400);
    cr_assert_eq(judge_changed("Version: 13", "Version: 8"), 426);
    cr_assert_eq(judge_changed("Version: 13", "Version: 13, 8"), 426);
    cr_assert_eq(judge_changed("WebSocket ", "h2c"), 400);
    cr_assert_eq(judge_changed("keep-alive, Upgrade", "keep-alive"), 400);
    cr_assert_eq(judge_changed("/mqtt", "http://broker.example/mqtt"), 400);
    cr_assert_eq(judge_changed("/mqtt", "*"), 400);
    cr_assert_eq(judge_changed("Host", "X-Host"), 400);
    cr_assert_eq(judge_changed("broker.example", ""), 400);
}

Test(ws_request, the_key_has_to_be_of_16_bytes)
{
    cr_assert_eq(judge_changed(KEY, ""), 400);
    cr_assert_eq(judge_changed(KEY, "dGhlIHNhbXBsZSBub25jZQ="), 400);
    cr_assert_eq(judge_changed(KEY, "dGhlIHNhbXBsZSBub25jZR=="), 400);
    cr_assert_eq(judge_changed(KEY, "dGhlIHNhbX!sZSBub25jZQ=="), 400);
    cr_assert_eq(judge_changed(KEY, "dGhlIHNhbXBsZSBub25jZSEhIQ=="), 400);
    cr_assert_eq(judge_changed("Sec-WebSocket-Key", "X-Key"), 400);
}

Test(ws_request, what_may_be_there_once_is_there_once)
{
    cr_assert_eq(judge_changed("Host:", "Host: a\r\nHost:"), 400);
    cr_assert_eq(judge_changed("Origin:", "Origin: a\r\nOrigin:"), 400);
    cr_assert_eq(judge_changed("Sec-WebSocket-Key:", "Sec-WebSocket-Key: " KEY
                                                     "\r\nSec-WebSocket-Key:"),
                 400);
    cr_assert_eq(judge_changed("Sec-WebSocket-Version:",
                               "Sec-WebSocket-Version: 13\r\n"
                               "Sec-WebSocket-Version:"),
                 400);
}

Test(ws_request, a_body_is_refused)
{
    cr_assert_eq(judge_changed("Host:", "Content-Length: 0\r\nHost:"), 101);
    cr_assert_eq(judge_changed("Host:", "Content-Length: 5\r\nHost:"), 400);
    cr_assert_eq(judge_changed("Host:", "Transfer-Encoding: chunked\r\nHost:"),
                 400);
}

Test(ws_request, lines_have_to_be_well_formed)
{
    cr_assert_eq(
        judge_changed("Host: broker.example\r\n", "Host: broker.example\n"),
        400);
    cr_assert_eq(judge_changed("Host: broker", "Host : broker"), 400);
    cr_assert_eq(judge_changed("Host: broker", " Host: broker"), 400);
    cr_assert_eq(judge_changed("Host: broker", "Ho st: broker"), 400);
    cr_assert_eq(judge_changed("broker.example", "bro\rker.example"), 400);
    cr_assert_eq(judge_changed("broker.example", "bro\x01ker.example"), 400);
    cr_assert_eq(judge_changed("Host: broker.example", "Host"), 400);
    cr_assert_eq(judge_changed("Host: broker.example", ": broker.example"),
                 400);
    cr_assert_eq(judge_changed("GET /mqtt?x=1 ", "GET  /mqtt "), 400);
    cr_assert_eq(judge_changed("GET /mqtt?x=1 ", "GET\t/mqtt "), 400);
    cr_assert_eq(judge("\r\n" GOOD), 400);
    cr_assert_eq(judge("\x10\x0c\n"), 400);
}

Test(ws_request, it_is_bounded)
{
    static char text[WS_REQUEST_MAX + 1000];
    int n = snprintf(text, sizeof text, "GET / HTTP/1.1\r\nX: ");
    memset(text + n, 'a', sizeof text - (size_t)n - 1);
    struct ws_request r;
    cr_assert_eq(ws_request_parse(&r, (uint8_t *)text, WS_REQUEST_MAX - 1), 0);
    cr_assert_eq(ws_request_parse(&r, (uint8_t *)text, WS_REQUEST_MAX), -431);
    cr_assert_eq(ws_request_parse(&r, (uint8_t *)text, sizeof text - 1), -431);
    /* of many short lines, too */
    for (size_t i = 16; i + 3 < sizeof text; i += 4) {
        memcpy(text + i, "a:\r\n", 4);
    }
    cr_assert_eq(ws_request_parse(&r, (uint8_t *)text, WS_REQUEST_MAX - 4), 0);
    cr_assert_eq(ws_request_parse(&r, (uint8_t *)text, WS_REQUEST_MAX), -431);
}

Test(ws_request, path_and_origin_are_what_was_configured)
{
    cr_assert_eq(judge_with(GOOD, "/mqtt", NULL), 101);
    cr_assert_eq(judge_with(GOOD, "/", NULL), 404);
    cr_assert_eq(judge_with(GOOD, "/mqt", NULL), 404);
    cr_assert_eq(judge_with(GOOD, "/mqtt?x=1", NULL), 404);
    cr_assert_eq(judge_with(GOOD, NULL, "https://page.example"), 101);
    cr_assert_eq(judge_with(GOOD, NULL, "https://a  https://page.example"),
                 101);
    cr_assert_eq(judge_with(GOOD, NULL, "https://page.exampl"), 403);
    cr_assert_eq(judge_with(GOOD, NULL, "http://page.example"), 403);
    cr_assert_eq(judge_with(GOOD, NULL, ""), 403);
    static const char nowhere[] =
        "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n"
        "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
        "Sec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: " KEY "\r\n\r\n";
    cr_assert_eq(judge_with(nowhere, "/", NULL), 101);
    cr_assert_eq(judge_changed("Origin", "X-Forwarded-For"), 101);
    cr_assert_eq(judge_with(nowhere, NULL, "https://page.example"), 101);
}

#define TEXT_WITH_ORIGIN                                                       \
    "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n"                      \
    "Connection: Upgrade\r\nOrigin:%s\r\nSec-WebSocket-Version: 13\r\n"        \
    "Sec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: " KEY "\r\n\r\n"

Test(ws_request, pages_of_this_machine_have_a_word_of_their_own)
{
    static const struct {
        const char *origin;
        int status;
    } rows[] = {{"http://localhost:5173", 101},
                {"https://127.0.0.1", 101},
                {"http://[::1]:18083", 101},
                {"https://page.example", 101},
                {"http://localhost.evil.example", 403},
                {"http://127.0.0.1.evil.example:80", 403},
                {"http://evil.example/localhost", 403},
                {"localhost", 403},
                {"null", 403}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[512];
        (void)snprintf(text, sizeof text, TEXT_WITH_ORIGIN, rows[i].origin);
        cr_assert_eq(judge_with(text, NULL, "https://page.example local"),
                     rows[i].status, "'%s'", rows[i].origin);
    }
}

/* No page, but one that hides where it is from. */
Test(ws_request, an_origin_that_says_nothing_is_not_none)
{
    static const char *const hidden[] = {"", " ", "null", "https://",
                                         "https://page.example https://a"};
    for (size_t i = 0; i < sizeof hidden / sizeof hidden[0]; i++) {
        char text[512];
        (void)snprintf(text, sizeof text, TEXT_WITH_ORIGIN, hidden[i]);
        cr_assert_eq(judge_with(text, NULL, "https://page.example https://a"),
                     403, "'%s'", hidden[i]);
        cr_assert_eq(judge_with(text, NULL, NULL), 101, "'%s'", hidden[i]);
    }
}
