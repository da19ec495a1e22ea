/* Devices with small TLS buffers, or on slow links. */
#include "tests/broker/transport/tls_server.h"

#include <string.h>

#define MODEM_RECORD_MAX 2303U
#define SEGMENT_BYTES    536U

TestSuite(modems, .init = begin, .fini = end, .timeout = 60);

static size_t longest_record;

static void on_message(int is_output, int version, int type, const void *data,
                       size_t len, SSL *ssl, void *arg)
{
    if (!is_output && type == SSL3_RT_HEADER) {
        const uint8_t *header = data;
        size_t size = len + ((size_t)header[3] << 8 | header[4]);
        longest_record = size > longest_record ? size : longest_record;
    }
}

static struct tls_client connect_by(int version)
{
    struct tls_settings s = tls_server();
    serve(&s);
    struct tls_client c = client(version, NULL);
    /* OpenSSL 3.5 reports no records to a callback that is set later. */
    SSL_CTX_set_msg_callback(c.ctx, on_message);
    cr_assert(tls_client_connect(&c) && tls_client_echo(&c, 1));
    cr_assert_gt(longest_record, 0);
    longest_record = 0;
    return c;
}

/* ---- records */

static void deliver(size_t size, struct buf *expected)
{
    struct buf payload = {0};
    add_packet(&payload, (char)expected->len, size);
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("t"), .payload = buf_bytes(&payload)});
    const struct message_delivery d = {.version = MQTT_5_0};
    message_publish_encode(expected, m, &d);
    outbox_publish(newest->peer.out, m, &d);
    outbox_mark_delivery(newest->peer.out);
    message_unref(m);
    buf_close(&payload);
}

/* The client reads late, so that writes block within a batch. */
static size_t longest_record_for(uint32_t payload_max)
{
    struct tls_client c = connect_by(TLS1_2_VERSION);
    int small = 5000;
    cr_assert_eq(setsockopt(connection_of(newest)->stream.fd, SOL_SOCKET,
                            SO_SNDBUF, &small, sizeof small),
                 0);
    struct rand r;
    rand_seed(&r, 1);
    struct buf expected = {0};
    struct buf got = {0};
    for (unsigned i = 1; i <= 1000; i++) {
        deliver(i % 200 < 100 ? 150 : rand_below(&r, payload_max), &expected);
        if (i % 70 == 0) {
            cr_assert(
                tls_client_talk(&c, (struct bytes){0}, &got, expected.len / 2));
        }
    }
    cr_assert(tls_client_talk(&c, (struct bytes){0}, &got, expected.len));
    cr_assert(bytes_equal(buf_bytes(&got), buf_bytes(&expected)));
    buf_close(&got);
    buf_close(&expected);
    tls_client_close(&c);
    return longest_record;
}

Test(modems, small_packets_are_not_joined_beyond_2_kb)
{
    cr_assert_leq(longest_record_for(2290), MODEM_RECORD_MAX);
}

Test(modems, large_packets_keep_full_records)
{
    cr_assert_gt(longest_record_for(20000), 16384);
}

/* With these ciphers, OpenSSL turns one write into up to 32 short records. */
static void deliver_in_fragments(const char *cipher)
{
    struct tls_client c = client(TLS1_2_VERSION, NULL);
    SSL_CTX_set_options(c.ctx, SSL_OP_NO_ENCRYPT_THEN_MAC);
    cr_assert(SSL_CTX_set_cipher_list(c.ctx, cipher));
    cr_assert(SSL_CTX_set_tlsext_max_fragment_length(
        c.ctx, TLSEXT_max_fragment_length_512));
    cr_assert(tls_client_connect(&c) && tls_client_echo(&c, 1));
    /* The large packet begins at every fill level of a batch. */
    for (unsigned count = 0; count < 200; count += 4) {
        struct buf expected = {0};
        struct buf got = {0};
        for (unsigned i = 0; i < count; i++) {
            deliver(150, &expected);
        }
        deliver(40000, &expected);
        cr_assert(tls_client_talk(&c, (struct bytes){0}, &got, expected.len));
        cr_assert(bytes_equal(buf_bytes(&got), buf_bytes(&expected)));
        buf_close(&got);
        buf_close(&expected);
    }
    tls_client_close(&c);
}

Test(modems, a_batch_holds_the_shortest_negotiated_records)
{
    struct tls_settings s = tls_server();
    serve(&s);
    deliver_in_fragments("ECDHE+AES128+SHA256:!AESGCM");
    deliver_in_fragments("ECDHE+AES128+SHA1");
}

Test(modems, a_client_that_is_too_fast_for_a_modem_gets_full_records)
{
    struct tls_client c = connect_by(TLS1_2_VERSION);
    unsigned megabytes = 0;
    for (; longest_record <= MODEM_RECORD_MAX; megabytes++) {
        cr_assert(megabytes < 100 && tls_client_echo(&c, 1000000));
    }
    cr_assert_gt(megabytes, 8);
    tls_client_close(&c);
}

Test(modems, several_records_take_one_system_call)
{
    struct tls_client c = connect_by(TLS1_2_VERSION);
    /* Each write to such a socket is one read at its other end. */
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair), 0);
    int fd = connection_of(newest)->stream.fd;
    int original = dup(fd);
    cr_assert_geq(original, 0);
    cr_assert_eq(dup2(pair[0], fd), fd);
    static uint8_t data[30000];
    outbox_add(newest->peer.out, data, sizeof data);
    connection_flush(connection_of(newest));
    cr_assert_eq(read(pair[1], data, sizeof data), sizeof data);
    cr_assert_eq(dup2(original, fd), fd);
    tls_client_close(&c);
}

/* ---- uploads that outlast the keep alive */

/* Sends a piece every second. Returns whether the connection has survived. */
static bool upload(int fd, struct bytes data, size_t piece)
{
    const struct session *s = newest;
    unsigned before = destroyed;
    own_clock = true;
    newest->limit_ms = 4500;
    for (size_t at = 0; at < data.len && destroyed == before; at += piece) {
        put(fd, data.p + at, piece < data.len - at ? piece : data.len - at);
        turn();
        pass(1000);
    }
    turn(); /* a read may have ended with its buffer */
    return destroyed == before && s->packets == 2;
}

static bool upload_plain(size_t piece)
{
    int fd = open_one(NULL);
    put_packet(fd, 'E', 0);
    turn();
    struct buf packet = {0};
    add_packet(&packet, 'P', 40000);
    bool survived = upload(fd, buf_bytes(&packet), piece);
    buf_close(&packet);
    return survived;
}

struct cutting {
    long record;
    size_t piece;
};

static bool upload_tls(struct cutting cut)
{
    struct tls_client c = connect_by(TLS1_2_VERSION);
    BIO *wire = BIO_new(BIO_s_mem());
    SSL_set0_wbio(c.ssl, wire);
    SSL_clear_mode(c.ssl, SSL_MODE_ENABLE_PARTIAL_WRITE);
    SSL_set_max_send_fragment(c.ssl, cut.record);
    struct buf packet = {0};
    add_packet(&packet, 'P', 40000);
    cr_assert_eq(SSL_write(c.ssl, packet.data, (int)packet.len),
                 (int)packet.len);
    char *data = NULL;
    size_t len = (size_t)BIO_get_mem_data(wire, &data);
    bool survived = upload(c.fd, bytes_of(data, len), cut.piece);
    buf_close(&packet);
    tls_client_close(&c);
    return survived;
}

Test(modems, small_reads_add_up)
{
    cr_assert(upload_plain(SEGMENT_BYTES));
}

Test(modems, small_records_add_up)
{
    cr_assert(upload_tls((struct cutting){512, SEGMENT_BYTES}));
}

Test(modems, the_pieces_of_a_large_record_add_up)
{
    cr_assert(upload_tls((struct cutting){16384, SEGMENT_BYTES}));
}

Test(modems, a_trickle_is_closed)
{
    cr_assert_not(upload_plain(50));
    cr_assert_not(upload_tls((struct cutting){512, 50}));
    cr_assert_not(upload_tls((struct cutting){16384, 50}));
}

/* ---- a late CONNECT */

static void assert_one_line_with(const char *text)
{
    FILE *file = tmpfile();
    cr_assert_not_null(file);
    log_to(fileno(file), (struct log_options){.mask = ~0U});
    own_clock = true;
    pass(14000);
    log_only(0);
    char log[1000] = "";
    cr_assert_gt(pread(fileno(file), log, sizeof log - 1, 0), 0);
    const char *found = strstr(log, text);
    cr_assert(found != NULL && strstr(found + 1, text) == NULL, "%s", log);
    (void)fclose(file);
}

Test(modems, the_log_names_connect_timeout_for_a_late_connect)
{
    for (unsigned i = 0; i < 3; i++) {
        (void)open_one(NULL);
        newest->stranger = true;
    }
    assert_one_line_with("CONNECT was not complete within connect_timeout");
}

Test(modems, the_log_names_connect_timeout_for_a_late_handshake)
{
    struct tls_settings s = tls_server();
    serve(&s);
    (void)dial();
    (void)dial();
    assert_one_line_with("host=10.1.2.3 listener=test reason=\"the handshake "
                         "was not complete within connect_timeout (10 s)");
}
