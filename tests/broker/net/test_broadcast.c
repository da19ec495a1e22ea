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
