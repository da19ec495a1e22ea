/* Connections by WebSocket, with clients that send what they like; frames that
 * they get are taken apart by wslay's other half. */
#include "tests/broker/transport/tls_client.h"

#include <malloc.h>
#include <wslay/wslay.h>

#define FRAME_MAX 100000u

static void begin(void)
{
    setup();
    host.limits.connect_size_max = 1 << 20;
}

TestSuite(websocket, .init = begin, .fini = teardown, .timeout = 60);

#define HEAD(path, protocol)                                                   \
    "GET " path " HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n"               \
    "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"                     \
    "Sec-WebSocket-Protocol: " protocol "\r\n"                                 \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
#define REQUEST HEAD("/mqtt", "mqtt") "\r\n"

static const struct stream_ws_options plain = {.frame_max = FRAME_MAX};

static int dial(const struct stream_ws_options *opt)
{
    struct stream s;
    int fd = open_pair(&s);
    stream_ws_open(&s, opt);
    open_stream(&s, false);
    return fd;
}

static void put_text(int fd, const char *text)
{
    put(fd, text, strlen(text));
}

/* What came, as text. */
static const char *take_text(int fd)
{
    static char text[1000];
    turn();
    ssize_t n = read(fd, text, sizeof text - 1);
    text[n > 0 ? n : 0] = '\0';
    return text;
}

static int open_ws(void)
{
    int fd = dial(&plain);
    put_text(fd, REQUEST);
    cr_assert_eq(strncmp(take_text(fd), "HTTP/1.1 101 ", 13), 0);
    return fd;
}

/* ---- frames of clients */

static const uint8_t mask[4] = {0x12, 0x34, 0x56, 0x78};

static void add_header(struct buf *b, uint8_t first, size_t len)
{
    buf_add_u8(b, first);
    if (len < 126) {
        buf_add_u8(b, (uint8_t)(0x80 | len));
    } else if (len < 65536) {
        buf_add_u8(b, 0x80 | 126);
        buf_add_u16(b, (uint16_t)len);
    } else {
        buf_add_u8(b, 0x80 | 127);
        buf_add_u64(b, len);
    }
    buf_add(b, mask, 4);
}

static void add_frame(struct buf *b, uint8_t first, const void *p, size_t len)
{
    add_header(b, first, len);
    for (size_t i = 0; i < len; i++) {
        buf_add_u8(b, (uint8_t)(((const uint8_t *)p)[i] ^ mask[i % 4]));
    }
}

#define BINARY       0x82
#define BINARY_FIRST 0x02
#define CONTINUED    0x00
#define LAST         0x80
#define PING         0x89
#define PONG         0x8A
#define CLOSE        0x88

static void send_frame(int fd, uint8_t first, const void *p, size_t len)
{
    struct buf b = {0};
    add_frame(&b, first, p, len);
    put(fd, b.data, b.len);
    buf_close(&b);
}

/* ---- frames of the server */

static ssize_t fill(uint8_t *to, size_t len, int flags, void *arg)
{
    ssize_t n = read(*(int *)arg, to, len);
    return n > 0 ? n : -1;
}

struct reader_of_frames {
    wslay_frame_context_ptr ctx;
    int fd;
    struct buf data;
    unsigned pings, pongs;
    struct buf pong;
    unsigned close_code; /* 0: none yet */
    uint64_t largest;
};

static void open_reader(struct reader_of_frames *r, int fd)
{
    static const struct wslay_frame_callbacks callbacks = {.recv_callback =
                                                               fill};
    *r = (struct reader_of_frames){.fd = fd};
    cr_assert_eq(wslay_frame_context_init(&r->ctx, &callbacks, &r->fd), 0);
}

static void close_reader(struct reader_of_frames *r)
{
    wslay_frame_context_free(r->ctx);
    buf_close(&r->data);
    buf_close(&r->pong);
}

static void take_frames(struct reader_of_frames *r)
{
    struct wslay_frame_iocb f = {0};
    ssize_t rc = 0;
    while ((rc = wslay_frame_recv(r->ctx, &f)) >= 0) {
        cr_assert_eq(f.mask, 0);
        cr_assert_eq(f.rsv, 0);
        cr_assert_eq(f.fin, 1);
        if (f.opcode == WSLAY_BINARY_FRAME) {
            buf_add(&r->data, f.data, f.data_length);
            r->largest =
                r->largest > f.payload_length ? r->largest : f.payload_length;
        } else if (f.opcode == WSLAY_PONG) {
            r->pongs++;
            buf_clear(&r->pong);
            buf_add(&r->pong, f.data, f.data_length);
        } else {
            cr_assert_eq(f.opcode, WSLAY_CONNECTION_CLOSE);
            cr_assert_eq(f.data_length, 2);
            r->close_code = (unsigned)f.data[0] << 8 | f.data[1];
        }
    }
    cr_assert_eq(rc, WSLAY_ERR_WANT_READ);
}

/* ---- the upgrade */

static void check_refusal(const char *request, const char *status,
                          const struct stream_ws_options *opt)
{
    int fd = dial(opt);
    uint64_t before = counter_sum(COUNTER_CLIENT_REFUSED_WEBSOCKET);
    put_text(fd, request);
    const char *answer = take_text(fd);
    cr_assert_eq(strncmp(answer + 9, status, 3), 0, "%s, not %s", status,
                 answer);
    char byte = 0;
    cr_assert_eq(read(fd, &byte, 1), 0);
    close(fd);
    turn();
    turn();
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(created, 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_WEBSOCKET), before + 1);
}

Test(websocket, the_upgrade_answers_with_the_protocol)
{
    int fd = dial(&plain);
    put_text(fd, REQUEST);
    cr_assert_not_null(
        strstr(take_text(fd), "Sec-WebSocket-Protocol: mqtt\r\n"));
    cr_assert_eq(created, 1);
    close(fd);
    fd = dial(&plain);
    put_text(fd, HEAD("/", "mqttv3.1") "\r\n");
    cr_assert_not_null(
        strstr(take_text(fd), "Sec-WebSocket-Protocol: mqttv3.1\r\n"));
    cr_assert_eq(created, 2);
    close(fd);
}

Test(websocket, the_request_may_come_byte_by_byte)
{
    int fd = dial(&plain);
    for (const char *c = REQUEST; *c != '\0'; c++) {
        put(fd, c, 1);
        turn();
    }
    cr_assert_eq(strncmp(take_text(fd), "HTTP/1.1 101 ", 13), 0);
    cr_assert_eq(created, 1);
    close(fd);
}

Test(websocket, a_wrong_request_is_refused_by_its_status)
{
    struct stream_ws_options strict = {
        .frame_max = FRAME_MAX, .path = "/ws", .origins = "https://a"};
    check_refusal(HEAD("/mqtt", "chat") "\r\n", "400", &plain);
    check_refusal("POST /mqtt HTTP/1.1\r\nHost: a\r\n\r\n", "405", &plain);
    check_refusal("GET /mqtt HTTP/1.1\r\nHost: a\r\n\r\n", "400", &plain);
    check_refusal("\x10\x0c and so on", "400", &plain);
    check_refusal(REQUEST, "404", &strict);
    check_refusal(HEAD("/ws", "mqtt") "Origin: https://b\r\n\r\n", "403",
                  &strict);
    /* what comes before the answer: RFC 6455 4.1 */
    check_refusal(REQUEST "\x82\x80", "400", &plain);
    static char large[9000];
    (void)snprintf(large, sizeof large, "GET / HTTP/1.1\r\nX: %08000d", 1);
    memset(large + strlen(large), 'a', 500);
    check_refusal(large, "431", &plain);
}

Test(websocket, slow_headers_have_as_much_time_as_a_connect)
{
    int fd = dial(&plain);
    own_clock = true;
    for (int i = 0; i < 9; i++) {
        put_text(fd, i == 0 ? "GET / HTTP/1.1\r\n" : "A: b\r\n");
        turn();
        pass(1000);
    }
    cr_assert_eq(cs.count, 1);
    pass(2000);
    cr_assert_eq(cs.count, 0);
    close(fd);
}

/* ---- input */

static void check_packets(int fd, size_t packets)
{
    for (size_t i = 0; i < 20 && newest->packets < packets; i++) {
        turn();
    }
    cr_assert_eq(newest->packets, packets);
    const struct connection *c = connection_of(newest);
    cr_assert_null(c->kept);
    cr_assert_null(c->more);
    (void)fd;
}

Test(websocket, packets_and_frames_need_not_agree)
{
    int fd = open_ws();
    struct buf packets = {0};
    for (int i = 0; i < 4; i++) {
        add_packet(&packets, 'E', (size_t)i * 7);
    }
    send_frame(fd, BINARY, packets.data, packets.len);
    check_packets(fd, 4);
    /* one byte for each frame */
    for (size_t i = 0; i < packets.len; i++) {
        send_frame(fd, BINARY, packets.data + i, 1);
    }
    check_packets(fd, 8);
    /* and one frame for each read */
    for (size_t i = 0; i < packets.len; i++) {
        send_frame(fd, BINARY, packets.data + i, 1);
        turn();
    }
    check_packets(fd, 12);
    /* fragments of a message, the first and last of which are empty */
    send_frame(fd, BINARY_FIRST, NULL, 0);
    send_frame(fd, CONTINUED, packets.data, 9);
    send_frame(fd, CONTINUED, packets.data + 9, packets.len - 9);
    send_frame(fd, LAST, NULL, 0);
    send_frame(fd, BINARY, NULL, 0);
    check_packets(fd, 16);
    buf_close(&packets);
    close(fd);
}

/* Frames that come in pieces of any size. */
Test(websocket, frames_are_put_together_from_any_pieces)
{
    struct rand r;
    rand_seed(&r, 3);
    int fd = open_ws();
    struct buf packets = {0};
    struct buf wire = {0};
    add_packet(&packets, 'E', 0);
    for (int i = 0; i < 60; i++) {
        static const size_t sizes[] = {2, 130, 3000, 70000};
        add_packet(&packets, 'E', rand_below(&r, sizes[rand_below(&r, 4)]));
    }
    for (size_t at = 0; at < packets.len;) {
        static const size_t sizes[] = {3, 126, 200, 65600};
        size_t n = rand_below(&r, 1 + sizes[rand_below(&r, 4)]);
        n = n < packets.len - at ? n : packets.len - at;
        add_frame(&wire, BINARY, packets.data + at, n);
        at += n;
    }
    struct reader_of_frames in;
    open_reader(&in, fd);
    for (size_t sent = 0; sent < wire.len;) {
        static const size_t sizes[] = {1, 5, 100, 30000};
        size_t n = 1 + rand_below(&r, sizes[rand_below(&r, 4)]);
        n = n < wire.len - sent ? n : wire.len - sent;
        ssize_t w = write(fd, wire.data + sent, n);
        sent += w > 0 ? (size_t)w : 0;
        turn();
        take_frames(&in);
    }
    for (int i = 0; i < 20; i++) {
        turn();
        take_frames(&in);
    }
    cr_assert_eq(newest->packets, 61);
    cr_assert_eq(in.data.len, newest->bytes);
    close_reader(&in);
    buf_close(&packets);
    buf_close(&wire);
    close(fd);
}

/* The length of a frame says nothing about that of a packet, and the reverse:
 * what is missing is waited for. */
Test(websocket, a_frame_that_is_shorter_than_its_packet_is_incomplete)
{
    int fd = open_ws();
    send_frame(fd, BINARY, "E\0\0\x10\0abc", 8);
    turn();
    turn();
    cr_assert_eq(newest->packets, 0);
    cr_assert_eq(connection_of(newest)->kept->len, 8);
    cr_assert_leq(connection_of(newest)->kept->cap, 64);
    close(fd);
}

Test(websocket, an_announced_length_costs_no_memory)
{
    int fd = open_ws();
    send_frame(fd, BINARY, "E\0\0\0\0", 5);
    turn();
    struct buf b = {0};
    add_header(&b, BINARY, FRAME_MAX);
    buf_add(&b, "x", 1);
    put(fd, b.data, b.len);
    turn();
    cr_assert_eq(newest->packets, 1);
    cr_assert_leq(connection_of(newest)->kept->cap, 64);
    buf_close(&b);
    close(fd);
}

Test(websocket, pings_are_answered_between_fragments)
{
    int fd = open_ws();
    struct reader_of_frames in;
    open_reader(&in, fd);
    char long_ping[125];
    memset(long_ping, 'p', sizeof long_ping);
    send_frame(fd, BINARY_FIRST, "E\0\0", 3);
    send_frame(fd, PING, "hi", 2);
    turn();
    take_frames(&in);
    cr_assert_eq(in.pongs, 1);
    cr_assert(bytes_equal_str(buf_bytes(&in.pong), "hi"));
    send_frame(fd, PING, long_ping, sizeof long_ping);
    send_frame(fd, PONG, "unasked", 7);
    send_frame(fd, LAST, "\0\2ab", 4);
    turn();
    take_frames(&in);
    cr_assert_eq(in.pongs, 2);
    cr_assert_eq(in.pong.len, 125);
    cr_assert_eq(newest->packets, 1);
    cr_assert(bytes_equal_str(buf_bytes(&in.data), "ab"));
    close_reader(&in);
    close(fd);
}

/* Of those in one read only the last one needs an answer: 5.5.3 */
Test(websocket, a_flood_of_pings_causes_no_flood_of_pongs)
{
    int fd = open_ws();
    struct reader_of_frames in;
    struct buf b = {0};
    open_reader(&in, fd);
    for (int i = 0; i < 3000; i++) {
        add_frame(&b, PING, &i, sizeof i);
    }
    put(fd, b.data, b.len);
    turn();
    take_frames(&in);
    cr_assert_leq(in.pongs, 2);
    int last = 2999;
    cr_assert(bytes_equal(buf_bytes(&in.pong), bytes_of(&last, sizeof last)));
    /* and a peer that does not read gets none in its way */
    for (int i = 0; i < 100000; i++) {
        struct buf one = {0};
        add_frame(&one, PING, &i, sizeof i);
        ssize_t n = write(fd, one.data, one.len);
        buf_close(&one);
        if (n <= 0) {
            break;
        }
        last = i;
        turn();
    }
    cr_assert_eq(connection_of(newest)->out.bytes, 0);
    cr_assert_not(connections_pending(&cs));
    take_frames(&in);
    for (int i = 0; i < 5; i++) {
        turn();
        take_frames(&in);
    }
    cr_assert(bytes_equal(buf_bytes(&in.pong), bytes_of(&last, sizeof last)));
    send_frame(fd, PING, "end", 3);
    turn();
    turn();
    take_frames(&in);
    cr_assert(bytes_equal_str(buf_bytes(&in.pong), "end"));
    cr_assert_not(connection_of(newest)->writing);
    buf_close(&b);
    close_reader(&in);
    close(fd);
}

/* ---- violations */

/* The code with which these bytes are answered; a session that was fed before
 * them has ended. */
static unsigned close_code(const void *bytes, size_t len)
{
    int fd = open_ws();
    unsigned before = destroyed;
    struct reader_of_frames in;
    open_reader(&in, fd);
    put(fd, bytes, len);
    turn();
    turn();
    take_frames(&in);
    char byte = 0;
    unsigned code = in.close_code;
    cr_assert_eq(destroyed - before, code == 0 ? 0 : 1);
    cr_assert(code == 0 || read(fd, &byte, 1) == 0);
    cr_assert_eq(in.data.len, 0);
    close_reader(&in);
    close(fd);
    turn();
    turn();
    cr_assert_eq(cs.count, 0);
    return code;
}

static unsigned code_of_frame(uint8_t first, const void *p, size_t len)
{
    struct buf b = {0};
    add_frame(&b, first, p, len);
    unsigned code = close_code(b.data, b.len);
    buf_close(&b);
    return code;
}

/* Frames that bring the session nothing are bytes of its client too. */
Test(websocket, pings_count_for_the_rate)
{
    int fd = open_ws();
    struct connection *c = connection_of(newest);
    struct buf b = {0};
    add_packet(&b, 'E', 0);
    send_frame(fd, BINARY, b.data, b.len);
    turn();
    cr_assert_eq(newest->packets, 1);
    buf_clear(&b);
    for (int i = 0; i < 1000; i++) {
        add_frame(&b, PING, "ping", 4);
    }
    host.limits.client_bytes_rate = 5000;
    own_clock = true;
    put(fd, b.data, b.len);
    turn();
    cr_assert(c->throttled);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_THROTTLED_BYTES), 1);
    host.now_ms += 1000;
    connections_on_refill(-1, 0, &cs);
    cr_assert_not(c->throttled);
    buf_close(&b);
    close(fd);
}

/* Whoever was turned away is waited for, by tens of thousands in a flood. */
Test(websocket, who_was_refused_takes_little)
{
    enum { N = 100, MOST = 3000 };
    static char request[8000] = "GET / HTTP/1.1\r\nX: ";
    memset(request + 21, 'x', sizeof request - 25);
    memcpy(request + sizeof request - 4, "\r\n\r\n", 4);
    int fds[N];
    size_t before = 0;
    for (int i = 0; i < N; i++) {
        fds[i] = dial(&plain);
        put(fds[i], request, sizeof request);
        cr_assert_eq(strncmp(take_text(fds[i]), "HTTP/1.1 400 ", 13), 0);
        before = i == 0 ? mallinfo2().uordblks : before;
    }
    cr_assert_eq(cs.count, N);
    size_t each = (mallinfo2().uordblks - before) / (N - 1);
    cr_assert_lt(each, MOST, "%zu", each);
    for (int i = 0; i < N; i++) {
        close(fds[i]);
    }
}

Test(websocket, text_is_refused)
{
    cr_assert_eq(code_of_frame(0x81, "E\0\0\0\1x", 6), 1003);
    cr_assert_eq(code_of_frame(0x01, "E", 1), 1003);
}

Test(websocket, frames_against_the_protocol_are_refused)
{
    cr_assert_eq(close_code("\x82\5E\0\0\0\1x", 7), 1002); /* no mask */
    cr_assert_eq(code_of_frame(0xC2, "E", 1), 1002);       /* reserved bit */
    cr_assert_eq(code_of_frame(0x92, "E", 1), 1002);       /* another */
    cr_assert_eq(code_of_frame(0x83, "E", 1), 1002);       /* opcode 3 */
    cr_assert_eq(code_of_frame(0x8B, "E", 1), 1002);       /* opcode 11 */
    cr_assert_eq(code_of_frame(0x80, "E", 1), 1002);       /* continues what */
    cr_assert_eq(code_of_frame(0x09, "E", 1), 1002);       /* part of a ping */
    char large[126] = {0};
    cr_assert_eq(code_of_frame(PING, large, sizeof large), 1002);
    struct buf b = {0};
    add_frame(&b, BINARY_FIRST, "E", 1);
    add_frame(&b, BINARY, "E", 1); /* another message within one */
    cr_assert_eq(close_code(b.data, b.len), 1002);
    buf_close(&b);
}

Test(websocket, lengths_that_cannot_be_are_refused)
{
    /* the top bit, and as much as that; not as short as may be */
    cr_assert_eq(close_code("\x82\xFF\x80\0\0\0\0\0\0\0abcdx", 15), 1002);
    cr_assert_eq(close_code("\x82\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF"
                            "abcdx",
                            15),
                 1002);
    cr_assert_eq(close_code("\x82\xFE\0\1abcdx", 9), 1002);
    cr_assert_eq(close_code("\x82\xFF\0\0\0\0\0\0\0\1abcdx", 15), 1002);
    cr_assert_eq(close_code("\x82\xFF\x7F\xFF\xFF\xFF\xFF\xFF\xFF\xFF"
                            "abcdx",
                            15),
                 1009);
}

Test(websocket, a_frame_that_is_too_large_is_refused_from_its_header)
{
    struct buf b = {0};
    add_header(&b, BINARY, FRAME_MAX + 1);
    buf_add_u8(&b, 'E' ^ mask[0]);
    cr_assert_eq(close_code(b.data, b.len), 1009);
    buf_close(&b);
}

Test(websocket, a_close_is_answered_with_its_code)
{
    cr_assert_eq(code_of_frame(CLOSE, NULL, 0), 1000);
    cr_assert_eq(code_of_frame(CLOSE, "\x03\xE8", 2), 1000);
    cr_assert_eq(code_of_frame(CLOSE, "\x03\xE9going", 7), 1001);
    cr_assert_eq(code_of_frame(CLOSE, "\x0F\xA0", 2), 4000);
    cr_assert_eq(code_of_frame(CLOSE, "\x03", 1), 1002);
    cr_assert_eq(code_of_frame(CLOSE, "\x03\xED", 2), 1002); /* 1005 */
    cr_assert_eq(code_of_frame(CLOSE, "\0\1", 2), 1002);
}

/* What came before it, in the same read, is taken. */
Test(websocket, packets_before_the_close_are_taken)
{
    int fd = open_ws();
    struct buf b = {0};
    struct session *here = newest;
    here->where = &here;
    add_frame(&b, BINARY, "E\0\0\0\1a", 6);
    add_frame(&b, CLOSE, "\x03\xE8", 2);
    add_frame(&b, BINARY, "E\0\0\0\1b", 6);
    put(fd, b.data, b.len);
    connections_wake(&cs);
    event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    cr_assert_eq(here->packets, 1);
    turn();
    turn();
    cr_assert_null(here);
    buf_close(&b);
    close(fd);
}

/* ---- output */

Test(websocket, output_is_gathered_into_few_frames)
{
    int fd = open_ws();
    struct reader_of_frames in;
    open_reader(&in, fd);
    struct buf want = {0};
    for (int i = 0; i < 100; i++) {
        char text[16];
        (void)snprintf(text, sizeof text, "message %d;", i);
        outbox_add(newest->peer.out, text, strlen(text));
        buf_add_str(&want, text);
    }
    outbox_mark_delivery(newest->peer.out);
    turn();
    uint8_t header[4];
    cr_assert_eq(recv(fd, header, 4, MSG_PEEK), 4);
    cr_assert_eq(header[1], 126);
    cr_assert_eq((size_t)header[2] << 8 | header[3], want.len);
    take_frames(&in);
    cr_assert(bytes_equal(buf_bytes(&in.data), buf_bytes(&want)));
    buf_close(&want);
    close_reader(&in);
    close(fd);
}

Test(websocket, a_reader_that_pauses_misses_nothing)
{
    struct rand r;
    rand_seed(&r, 11);
    int fd = open_ws();
    struct reader_of_frames in;
    open_reader(&in, fd);
    struct buf want = {0};
    struct session *s = newest;
    for (int round = 0; round < 200; round++) {
        size_t size = 1 + rand_below(&r, round % 20 == 0 ? 400000 : 20000);
        uint8_t *p = buf_reserve(&want, size);
        for (size_t i = 0; i < size; i++) {
            p[i] = (uint8_t)rand_u64(&r);
        }
        outbox_add(s->peer.out, p, size);
        want.len += size;
        outbox_mark_delivery(s->peer.out);
        send_frame(fd, PING, "now", 3); /* a pong never splits a frame */
        turn();
        turn();
        if (rand_below(&r, 3) == 0) {
            take_frames(&in);
        }
    }
    for (int i = 0; i < 1000 && in.data.len < want.len; i++) {
        turn();
        take_frames(&in);
    }
    turn();
    take_frames(&in);
    cr_assert(bytes_equal(buf_bytes(&in.data), buf_bytes(&want)));
    cr_assert_leq(in.largest, 65535);
    cr_assert_gt(in.pongs, 0);
    cr_assert_not(connection_of(s)->writing);
    buf_close(&want);
    close_reader(&in);
    close(fd);
}

Test(websocket, a_session_that_ends_says_close)
{
    int fd = open_ws();
    struct reader_of_frames in;
    open_reader(&in, fd);
    send_frame(fd, BINARY, "C\0\0\0\3bye", 8);
    turn();
    turn();
    take_frames(&in);
    cr_assert(bytes_equal_str(buf_bytes(&in.data), "bye"));
    cr_assert_eq(in.close_code, 1000);
    cr_assert_eq(destroyed, 1);
    send_frame(fd, CLOSE, "\x03\xE8", 2);
    close(fd);
    turn();
    turn();
    cr_assert_eq(cs.count, 0);
    close_reader(&in);
}

Test(websocket, an_idle_one_owns_no_buffers)
{
    int fd = open_ws();
    struct reader_of_frames in;
    open_reader(&in, fd);
    send_frame(fd, BINARY, "E\0\0\0\1a", 6);
    turn();
    take_frames(&in);
    const struct connection *c = connection_of(newest);
    cr_assert_null(c->kept);
    cr_assert_null(c->more);
    cr_assert_null(c->out.first);
    cr_assert_not(c->writing);
    close_reader(&in);
    close(fd);
}

/* ---- over TLS */

Test(websocket, tls_below_checks_certificates_as_it_does_elsewhere)
{
    tls_setup();
    struct tls_settings settings = tls_named();
    struct tls_context *context = tls_open(&settings);
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    for (int certificate = 0; certificate < 2; certificate++) {
        struct stream s;
        int fd = open_pair(&s);
        stream_tls_open(&s, context);
        stream_ws_open(&s, &plain);
        open_stream(&s, false);
        struct tls_client c = tls_client_of(fd, 0);
        if (certificate == 1) {
            tls_client_certificate(c.ctx, "ann");
        }
        struct buf got = {0};
        bool opened = tls_client_connect(&c) &&
                      tls_client_talk(&c, bytes_str(REQUEST), &got, 100);
        cr_assert_eq(opened, certificate == 1);
        cr_assert_eq(created, (unsigned)certificate);
        buf_clear(&got);
        if (opened) {
            cr_assert_str_eq(newest_username, "ann");
            struct buf b = {0};
            struct buf packet = {0};
            add_packet(&packet, 'E', 50000);
            add_frame(&b, BINARY, packet.data, packet.len);
            cr_assert(tls_client_talk(&c, buf_bytes(&b), &got, 50004));
            cr_assert(bytes_equal(bytes_of(got.data + 4, 50000),
                                  bytes_of(packet.data + 5, 50000)));
            /* more than the socket takes at once */
            buf_clear(&b);
            buf_clear(&packet);
            buf_clear(&got);
            add_packet(&packet, 'E', 900000);
            for (size_t at = 0; at < packet.len; at += FRAME_MAX) {
                size_t left = packet.len - at;
                add_frame(&b, BINARY, packet.data + at,
                          left < FRAME_MAX ? left : FRAME_MAX);
            }
            cr_assert(tls_client_talk(&c, buf_bytes(&b), &got, 900000));
            buf_close(&b);
            buf_close(&packet);
        }
        buf_close(&got);
        tls_client_close(&c);
        turn();
    }
    connections_close(&cs);
    connections_init(&cs, base, &host);
    tls_context_unref(context);
    tls_teardown();
}
