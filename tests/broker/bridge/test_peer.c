/* A bridge's connection to a broker that does not keep to the rules: the test
 * is the broker, at the other end of a pair of sockets. */
#include "broker/bridge/peer.h"

#include "broker/mqtt/reason.h"

#include <criterion/criterion.h>
#include <sys/socket.h>
#include <unistd.h>

static struct peer from;
static int broker = -1;
static const char *end; /* why `from` went down */

static void on_up(struct peer *p)
{
}

static void on_down(struct peer *p, const char *why, uint8_t refused)
{
    end = why;
}

static const struct peer_events events = {.up = on_up, .down = on_down};

static void step(uint64_t now_ms)
{
    peer_read(&from, true, now_ms);
    peer_write(&from);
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
static int connect_peer(struct peer *p)
{
    int pair[2];
    int large = 1 << 20;
    static const uint8_t connack[] = {0x20, 2, 0, 0};
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    (void)setsockopt(pair[1], SOL_SOCKET, SO_SNDBUF, &large, sizeof large);
    peer_begin(p, (struct link){.fd = pair[0]}, 0);
    cr_assert_eq(write(pair[1], connack, sizeof connack), 4);
    step(0);
    cr_assert_eq(p->state, PEER_UP);
    return pair[1];
}

static void setup(void)
{
    peer_init(&from, SIDE_LOCAL, &events);
    from.hello = (struct packet_connect){.version = MQTT_3_1_1,
                                         .keep_alive = 60,
                                         .client_id = bytes_str("bridge")};
    broker = connect_peer(&from);
}

static void teardown(void)
{
    peer_disconnect(&from);
    (void)close(broker);
}

TestSuite(peer, .init = setup, .fini = teardown, .timeout = 60);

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

static void discard_output(void)
{
    uint8_t sent[256];
    (void)recv(broker, sent, sizeof sent, MSG_DONTWAIT);
}

Test(peer, pings_although_it_keeps_sending)
{
    const struct packet_publish m = {.topic = bytes_str("a")};
    for (uint64_t now_ms = 0; now_ms < 600000; now_ms += 1000) {
        packet_publish_encode(&from.out, MQTT_3_1_1, &m, (struct bytes){0});
        step(now_ms);
        discard_output();
        if (from.pings > from.pongs && now_ms < 300000) {
            cr_assert_eq(write(broker, "\xD0\0", 2), 2);
        }
        cr_assert(end == NULL || now_ms > 300000);
    }
    cr_assert_str_eq(end, "keepalive timed out");
}

Test(peer, stays_connected_while_its_messages_find_no_room)
{
    for (uint64_t now_ms = 0; now_ms <= 600000; now_ms += 1000) {
        peer_read(&from, false, now_ms);
        peer_write(&from);
    }
    cr_assert_null(end);
    cr_assert_eq(from.pings, 10);
}
