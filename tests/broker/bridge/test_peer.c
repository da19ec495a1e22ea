/* A bridge's connection to a broker that does not keep to the rules: the test
 * is the broker, at the other end of a pair of sockets. */
#include "broker/bridge/peer.h"

#include "broker/mqtt/reason.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

static struct peer from, to; /* what comes in by `from` goes out by `to` */
static int broker = -1, other_broker = -1;
static const char *end; /* why `from` went down */

static void on_up(struct peer *p)
{
}

static void on_message(struct peer *p, const struct packet_publish *m)
{
    (void)peer_publish(&to, m, peer_source(m));
}

static void on_acked(struct peer *p, uint32_t source)
{
}

static unsigned discards;
static struct peer_discard last_discard;

static void on_discarded(struct peer *p, const struct peer_discard *d)
{
    cr_assert(bytes_equal_str(d->topic, "a"));
    last_discard = *d;
    discards++;
}

static void on_down(struct peer *p, const char *why, uint8_t refused)
{
    end = why;
}

static const struct peer_events events = {.up = on_up,
                                          .message = on_message,
                                          .acked = on_acked,
                                          .discarded = on_discarded,
                                          .down = on_down};

static void step(uint64_t now_ms)
{
    peer_step(&from, &to, now_ms);
}

/* The flood, from *at on and again and again, as far as the socket takes it. */
static size_t pour(const struct buf *flood, size_t *at)
{
    ssize_t n = send(broker, flood->data + *at, flood->len - *at,
                     MSG_DONTWAIT | MSG_NOSIGNAL);
    *at = (*at + (size_t)(n > 0 ? n : 0)) % flood->len;
    return n > 0 ? (size_t)n : 0;
}

/* Returns the broker's end. */
static int connect_peer(struct peer *p, const struct peer *other)
{
    int pair[2];
    int large = 1 << 20;
    static const uint8_t connack[] = {0x20, 2, 0, 0};
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    (void)setsockopt(pair[1], SOL_SOCKET, SO_SNDBUF, &large, sizeof large);
    peer_begin(p, (struct link){.fd = pair[0]}, 0);
    cr_assert_eq(write(pair[1], connack, sizeof connack), 4);
    peer_step(p, other, 0);
    cr_assert_eq(p->state, PEER_UP);
    return pair[1];
}

static void setup(void)
{
    peer_init(&from, SIDE_LOCAL, &events);
    peer_init(&to, SIDE_REMOTE, &events);
    from.hello = (struct packet_connect){.version = MQTT_3_1_1,
                                         .keep_alive = 60,
                                         .client_id = bytes_str("bridge")};
    to.hello = from.hello;
    broker = connect_peer(&from, &to);
}

static void teardown(void)
{
    peer_close(&from);
    peer_close(&to);
    (void)close(broker);
    if (other_broker >= 0) {
        (void)close(other_broker);
    }
}

TestSuite(peer, .init = setup, .fini = teardown, .timeout = 20);

/* There are 65535 packet ids. */
Test(peer, is_not_read_while_what_it_sends_finds_no_room)
{
    struct buf flood = {0};
    const struct packet_publish m = {
        .qos = 1, .id = 1, .topic = bytes_str("a")};
    for (unsigned i = 0; i < 100000; i++) {
        packet_publish_encode(&flood, MQTT_3_1_1, &m, (struct bytes){0});
    }
    for (size_t at = 0; pour(&flood, &at) > 0;) {
        step(1);
    }
    cr_assert_not(peer_reads(&from, &to));
    cr_assert_lt(to.parcel_count, 20000);
    cr_assert_eq(from.state, PEER_UP);
    buf_close(&flood);
}

Test(peer, is_not_read_while_it_takes_no_answers)
{
    struct buf flood = {0};
    for (unsigned i = 0; i < 65536; i++) {
        packet_ack_encode(&flood, MQTT_3_1_1, PACKET_PUBREL, 1, REASON_SUCCESS,
                          (struct bytes){0});
    }
    size_t at = 0;
    for (unsigned i = 0; i < 2000; i++) {
        (void)pour(&flood, &at);
        step(1);
    }
    cr_assert_lt(from.out.len, 2 * PEER_ANSWERED_MAX);
    /* And not waited for for ever. */
    step(100000);
    cr_assert_null(end);
    step(200000);
    cr_assert_not_null(end);
    buf_close(&flood);
}

Test(peer, keeps_qos0_only_for_a_connection_attempt_that_is_due)
{
    const struct packet_publish m = {.topic = bytes_str("a")};
    uint8_t sent[256];
    to.expected_up = true;
    (void)peer_publish(&to, &m, 0);
    cr_assert_eq(discards, 0);
    peer_stop_expecting(&to);
    (void)peer_publish(&to, &m, 0);
    cr_assert_eq(discards, 2);
    cr_assert(last_discard.expected);

    to.expected_up = true;
    (void)peer_publish(&to, &m, 0);
    other_broker = connect_peer(&to, &from);
    ssize_t size = read(other_broker, sent, sizeof sent);
    cr_assert_gt(size, 5);
    cr_assert_eq(memcmp(sent + size - 5, "\x30\3\0\1a", 5), 0);
    cr_assert_eq(to.parcel_count, 0);
    cr_assert_eq(discards, 2);
}

Test(peer, reports_a_packet_beyond_the_configured_limit)
{
    const struct packet_publish m = {
        .qos = 1, .topic = bytes_str("a"), .payload = bytes_str("1234")};
    to.packet_limit = 10;
    (void)peer_publish(&to, &m, 1);
    other_broker = connect_peer(&to, &from);
    (void)peer_publish(&to, &m, 2);
    cr_assert_eq(discards, 2);
    cr_assert_eq(last_discard.size, 11);
    cr_assert_not(last_discard.expected);
    cr_assert_eq(to.parcel_count, 0);
}

/* Both brokers have acknowledged everything: one has to be read first. */
Test(peer, two_that_are_full_get_room_again)
{
    const struct packet_publish m = {.qos = 1, .topic = bytes_str("a")};
    const struct bytes none = {0};
    struct buf acks = {0};
    other_broker = connect_peer(&to, &from);
    for (uint16_t id = 1; id <= PEER_PARCELS_MAX; id++) {
        (void)peer_publish(&from, &m, id);
        (void)peer_publish(&to, &m, id);
        packet_ack_encode(&acks, MQTT_3_1_1, PACKET_PUBACK, id, 0, none);
    }
    cr_assert_eq(write(broker, acks.data, acks.len), (ssize_t)acks.len);
    cr_assert_eq(write(other_broker, acks.data, acks.len), (ssize_t)acks.len);
    for (int i = 0; i < 10; i++) {
        peer_step(&from, &to, 1);
        peer_step(&to, &from, 1);
    }
    cr_assert_eq(from.parcel_count, 0);
    cr_assert_eq(to.parcel_count, 0);
    buf_close(&acks);
}

/* ---- a destination without room */

static uint16_t publish(const char *topic, bool retain, uint32_t source)
{
    const struct packet_publish m = {
        .qos = 1, .retain = retain, .topic = bytes_str(topic)};
    from.hello.version = MQTT_5_0;
    (void)peer_publish(&from, &m, source);
    return from.last_id;
}

static void answer(uint16_t id, uint8_t reason, uint64_t now_ms)
{
    struct buf ack = {0};
    packet_ack_encode(&ack, MQTT_5_0, PACKET_PUBACK, id, reason,
                      (struct bytes){0});
    cr_assert_eq(write(broker, ack.data, ack.len), (ssize_t)ack.len);
    step(now_ms);
    buf_close(&ack);
}

/* The packet ids that the broker has received since the last call, each with
 * "r" if it is retained. */
static const char *received(uint64_t now_ms)
{
    static char text[256];
    uint8_t in[1024];
    size_t len = 0;
    struct packet_header h;
    step(now_ms);
    ssize_t size = read(broker, in, sizeof in);
    text[0] = '\0';
    for (ssize_t at = 0; at < size; at += h.size + h.remaining) {
        struct packet_publish m = {0};
        cr_assert_gt(
            packet_header_decode(&h, in + at, (size_t)(size - at), NULL), 0);
        if (h.type == PACKET_PUBLISH) {
            struct bytes body = bytes_of(in + at + h.size, h.remaining);
            cr_assert_eq(packet_publish_decode(&m, &h, MQTT_5_0, body, false),
                         0);
            len += (size_t)snprintf(text + len, sizeof text - len, "%u%s ",
                                    m.id, m.retain ? "r" : "");
        }
    }
    return text;
}

Test(peer, a_message_is_given_up_if_only_new_ones_are_accepted)
{
    uint16_t waiting = publish("a", false, 1);
    for (unsigned round = 1; round <= 30; round++) {
        uint64_t now_ms = round * UINT64_C(1000);
        cr_assert_eq(discards, 0);
        step(now_ms);
        /* Dead letters do not count. */
        uint32_t source = round <= 20 ? 2 | PEER_SOURCE_LETTER : 2;
        answer(publish("b", false, source), REASON_SUCCESS, now_ms);
        answer(waiting, REASON_QUOTA_EXCEEDED, now_ms);
    }
    cr_assert_eq(discards, 1);
    cr_assert_eq(from.parcel_count, 0);
}

Test(peer, no_message_is_given_up_while_a_slow_backlog_moves)
{
    uint16_t next = publish("a", false, 1);
    for (unsigned i = 1; i < 20; i++) {
        (void)publish("a", false, 1);
    }
    uint16_t last = from.last_id;
    for (unsigned round = 1; round <= 100; round++) {
        uint64_t now_ms = round * UINT64_C(1000);
        step(now_ms);
        answer(publish("b", false, 2), REASON_SUCCESS, now_ms);
        if (round % 5 == 0) {
            answer(next++, REASON_SUCCESS, now_ms);
        }
        for (uint16_t id = next; id <= last; id++) {
            answer(id, REASON_QUOTA_EXCEEDED, now_ms);
        }
        (void)received(now_ms);
    }
    cr_assert_eq(discards, 0);
    cr_assert_eq(from.parcel_count, 0);
}

Test(peer, a_new_message_waits_behind_a_refused_one_of_its_topic)
{
    answer(publish("a", true, 1), REASON_QUOTA_EXCEEDED, 10);
    cr_assert_str_eq(received(10), "1r ");
    (void)publish("a", true, 2);
    (void)publish("b", false, 3);
    cr_assert_str_eq(received(500), "3 ");
    cr_assert_str_eq(received(1010), "1r 2r ");
}

Test(peer, an_overtaken_message_does_not_replace_the_newer_retained_value)
{
    uint16_t older = publish("a", true, 1);
    uint16_t other = publish("b", true, 2);
    uint16_t newer = publish("a", true, 3);
    cr_assert_str_eq(received(10), "1r 2r 3r ");
    answer(older, REASON_QUOTA_EXCEEDED, 10);
    answer(other, REASON_QUOTA_EXCEEDED, 20);
    answer(newer, REASON_SUCCESS, 30);
    cr_assert_str_eq(received(1020), "1 2r ");
}

Test(peer, a_message_that_is_always_refused_does_not_stop_its_topic)
{
    from.flying_max = 1;
    uint16_t bad = publish("a", true, 1);
    uint16_t good = publish("a", true, 2);
    for (unsigned round = 0; round < 10; round++) {
        uint64_t now_ms = round * UINT64_C(1000);
        cr_assert_str_eq(received(now_ms), "1r ");
        answer(bad, REASON_QUOTA_EXCEEDED, now_ms);
    }
    cr_assert_str_eq(received(9000), "2r ");
    answer(good, REASON_SUCCESS, 9000);
    cr_assert_str_eq(received(10000), "1 ");
}

Test(peer, a_retry_does_not_replace_a_newer_retained_value_of_qos_0)
{
    const struct packet_publish m = {.retain = true, .topic = bytes_str("a")};
    answer(publish("a", true, 1), REASON_QUOTA_EXCEEDED, 10);
    (void)peer_publish(&from, &m, 0);
    cr_assert_str_eq(received(1010), "1r 0r 1 ");
}
