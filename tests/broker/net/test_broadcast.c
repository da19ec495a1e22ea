/* A broadcast to many connections does not keep the others waiting. */
#include "tests/broker/net/connection_fixture.h"

#include <poll.h>

#define RECEIVERS 200U

static struct outbox *outboxes[RECEIVERS];
static int peers[RECEIVERS];
static struct stream_ops slow_ops;
static const struct stream_ops *socket_ops;

static ssize_t slow_write(struct stream *s, const struct iovec *iov, int n)
{
    (void)poll(NULL, 0, 1);
    return socket_ops->write(s, iov, n);
}

static void set_up(void)
{
    setup();
    for (unsigned i = 0; i < RECEIVERS; i++) {
        struct stream stream;
        peers[i] = open_pair(&stream);
        socket_ops = stream.ops;
        slow_ops = *socket_ops;
        slow_ops.write = slow_write;
        stream.ops = &slow_ops;
        open_stream(&stream, false);
        outboxes[i] = newest->peer.out;
    }
}

TestSuite(broadcast, .init = set_up, .fini = teardown, .timeout = 60);

static void broadcast(size_t size)
{
    static const uint8_t data[8000];
    for (unsigned i = 0; i < RECEIVERS; i++) {
        outbox_add(outboxes[i], data, size);
        outbox_mark_delivery(outboxes[i]);
    }
}

static bool has_input(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1;
}

static unsigned count_served(void)
{
    unsigned served = 0;
    for (unsigned i = 0; i < RECEIVERS; i++) {
        served += has_input(peers[i]);
    }
    return served;
}

Test(broadcast, a_bystander_is_answered_before_the_last_receiver)
{
    int bystander = open_one(NULL);
    broadcast(10);
    turn();
    put_packet(bystander, 'E', 1);
    turn();
    cr_assert(has_input(bystander));
    cr_assert_lt(count_served(), RECEIVERS);
    for (unsigned i = 0; i < RECEIVERS && connections_pending(&cs); i++) {
        turn();
    }
    cr_assert_eq(count_served(), RECEIVERS);
}

Test(broadcast, further_broadcasts_starve_no_receiver)
{
    for (unsigned i = 0; i < RECEIVERS / 10; i++) {
        broadcast(1);
        turn();
    }
    cr_assert_eq(count_served(), RECEIVERS);
}

Test(broadcast, a_large_backlog_is_written_before_more_is_read)
{
    broadcast(8000);
    turn();
    cr_assert_leq(host.pool.ledger.bytes, RECEIVERS * (size_t)4096);
}

Test(broadcast, a_receiver_may_leave_while_it_waits)
{
    broadcast(10);
    turn();
    cr_assert(close(peers[0]) == 0 && close(peers[1]) == 0);
    turn();
    turn();
    cr_assert_eq(destroyed, 2);
}

/* ---- large payloads */

#define LARGE_BYTES 70000U

static void broadcast_large(void)
{
    static const uint8_t data[LARGE_BYTES];
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("t"), .payload = bytes_of(data, sizeof data)});
    for (unsigned i = 0; i < RECEIVERS; i++) {
        outbox_publish(outboxes[i], m,
                       &(struct message_delivery){.version = MQTT_5_0});
        outbox_mark_delivery(outboxes[i]);
    }
    message_unref(m);
}

static void assert_all_get_served(void)
{
    for (unsigned i = 0; i < RECEIVERS && connections_pending(&cs); i++) {
        turn();
    }
    cr_assert_eq(count_served(), RECEIVERS);
}

Test(broadcast, a_bystander_does_not_wait_for_large_payloads)
{
    int bystander = open_one(NULL);
    outbox_add(newest->peer.out, "x", 1);
    outbox_mark_delivery(newest->peer.out);
    broadcast_large();
    turn();
    turn();
    cr_assert(has_input(bystander));
    cr_assert_lt(count_served(), RECEIVERS / 2);
    assert_all_get_served();
}

Test(broadcast, sockets_that_become_writable_together_take_turns)
{
    for (unsigned i = 0; i < RECEIVERS; i++) {
        connection_block(container_of(outboxes[i], struct connection, out));
    }
    broadcast_large();
    turn();
    cr_assert_lt(count_served(), RECEIVERS / 2);
    assert_all_get_served();
}

Test(broadcast, postponed_output_is_bounded_and_no_backlog)
{
    const struct outbox *o = outboxes[RECEIVERS / 2];
    for (unsigned i = 0; i < 4; i++) {
        broadcast_large();
        cr_assert_eq(outbox_backlog(o), 0);
        cr_assert_geq(o->bytes, LARGE_BYTES);
        cr_assert_leq(o->bytes, host.limits.outbox_bytes_max / 4);
    }
    for (unsigned i = 0; i < 200 && outbox_backlog(o) == 0; i++) {
        broadcast_large();
    }
    cr_assert_eq(outbox_backlog(o), o->bytes, "its peer does not read");
}

Test(broadcast, nothing_stays_postponed_when_memory_runs_short)
{
    broadcast_large();
    turn();
    host.pool.ledger.limit = LARGE_BYTES;
    ledger_sync(&host.pool.ledger);
    turn();
    cr_assert_eq(count_served(), RECEIVERS);
}

Test(broadcast, a_closing_connection_gets_its_postponed_output)
{
    const unsigned i = RECEIVERS / 2;
    broadcast_large();
    turn();
    cr_assert_not(has_input(peers[i]));
    host.close(container_of(outboxes[i], struct connection, out), 0);
    turn();
    cr_assert(has_input(peers[i]));
}
