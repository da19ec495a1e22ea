#include "base/tls/channel.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/mem.h"
#include "tests/base/tls/tls_fixture.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct channel dialer, acceptor;
static int dialer_rc, acceptor_rc;

static void set_up(void)
{
    (void)signal(SIGPIPE, SIG_IGN); /* as avocetd does */
    tls_fixture_make(3);
}

static void tear_down(void)
{
    channel_close(&dialer);
    channel_close(&acceptor);
    tls_fixture_remove();
}

TestSuite(channel, .init = set_up, .fini = tear_down, .timeout = 60);

/* A handshake of both sides; `dialed` is the node that the dialer expects. */
static void meet(struct channel_context *from, uint64_t dialed,
                 struct channel_context *to)
{
    int fds[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    dialer = channel_dial(fds[0], from, dialed);
    acceptor = channel_accept(fds[1], to);
    channel_context_unref(from);
    channel_context_unref(to);
    dialer_rc = acceptor_rc = 0;
    for (int i = 0; i < 10 && (dialer_rc == 0 || acceptor_rc == 0); i++) {
        dialer_rc = dialer_rc != 0 ? dialer_rc : channel_handshake(&dialer);
        acceptor_rc =
            acceptor_rc != 0 ? acceptor_rc : channel_handshake(&acceptor);
    }
}

Test(channel, two_nodes_prove_who_they_are)
{
    meet(tls_fixture_context(1), 2, tls_fixture_context(2));
    cr_assert_eq(dialer_rc, 1);
    cr_assert_eq(acceptor_rc, 1);
    cr_assert_eq(channel_nodes(&dialer), 1u << 2);
    cr_assert_eq(channel_nodes(&acceptor), 1u << 1);
}

Test(channel, without_certificates_it_is_the_socket)
{
    meet(NULL, 2, NULL);
    cr_assert_eq(dialer_rc, 1);
    cr_assert_eq(acceptor_rc, 1);
    cr_assert_eq(channel_nodes(&acceptor) & (1u << 1), 1u << 1);
    char c = 0;
    cr_assert_eq(channel_send(&dialer, "x", 1), 1);
    cr_assert_eq(recv(acceptor.fd, &c, 1, 0), 1);
    cr_assert_eq(c, 'x');
}

Test(channel, a_dialer_meets_nobody_else)
{
    uint64_t before = counter_sum(COUNTER_CLUSTER_REFUSED_NODE);
    meet(tls_fixture_context(1), 2, tls_fixture_context(3));
    cr_assert_eq(dialer_rc, ERR_DENIED);
    cr_assert_not_null(strstr(channel_why(&dialer), "for another node"));
    cr_assert_eq(counter_sum(COUNTER_CLUSTER_REFUSED_NODE), before + 1);
}

/* The acceptor refuses behind the dialer's handshake (RFC 8446 4.4.2.4): the
 * dialer hears it with its first read. */
Test(channel, another_authoritys_node_is_refused_and_told)
{
    struct channel_context *own = tls_fixture_context(1);
    tls_fixture_remove();
    tls_fixture_make(3);
    meet(own, 2, tls_fixture_context(2));
    cr_assert_eq(dialer_rc, ERR_DENIED);
    cr_assert_not_null(strstr(channel_why(&dialer), "not signed by the cluster"));
    cr_assert_eq(acceptor_rc, ERR_DENIED);
    cr_assert_not_null(strstr(channel_why(&acceptor), "rejected this node"),
                       "%s", channel_why(&acceptor));
}

Test(channel, plain_bytes_are_no_handshake)
{
    int fds[2];
    char error[256];
    struct channel_context *own = tls_fixture_context(1);
    uint64_t before = counter_sum(COUNTER_CLUSTER_REFUSED_MALFORMED);
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    acceptor = channel_accept(fds[1], own);
    cr_assert_eq(channel_handshake(&acceptor), 0);
    cr_assert_eq(send(fds[0], "GET / HTTP/1.1\r\n\r\n", 18, 0), 18);
    cr_assert_eq(channel_handshake(&acceptor), ERR_DENIED);
    cr_assert_eq(counter_sum(COUNTER_CLUSTER_REFUSED_MALFORMED), before + 1);
    close(fds[0]);
    channel_context_unref(own);
    /* Nor can a client's certificate open a cluster's port. */
    cr_assert_eq(tls_fixture_open(&own, "client", 1, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "names no node"), "%s", error);
}

Test(channel, a_node_does_not_start_with_what_others_refuse)
{
    char error[256] = "";
    struct channel_context *c = NULL;
    cr_assert_eq(tls_fixture_open(&c, "node2", 1, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "is for another node"), "%s", error);
    cr_assert_eq(tls_fixture_open(&c, "node9", 1, error), ERR_IO);
    cr_assert_not_null(strstr(error, "cluster_certfile"), "%s", error);
}

Test(channel, who_goes_away_is_refused_nothing)
{
    int fds[2];
    uint64_t before = counter_sum(COUNTER_CLUSTER_REFUSED_MALFORMED);
    struct channel_context *own = tls_fixture_context(1);
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    acceptor = channel_accept(fds[1], own);
    channel_context_unref(own);
    cr_assert_eq(channel_handshake(&acceptor), 0);
    close(fds[0]);
    cr_assert_eq(channel_handshake(&acceptor), ERR_CLOSED);
    cr_assert_eq(counter_sum(COUNTER_CLUSTER_REFUSED_MALFORMED), before);
}

/* Sends in small and large pieces what the other side takes in others. Far more
 * records than the fixture allows for one key. */
Test(channel, bytes_arrive_in_order_over_many_keys)
{
    enum { SIZE = 6 << 20 };
    uint8_t *sent = mem_alloc(SIZE);
    uint8_t *got = mem_zalloc(SIZE, 1);
    for (size_t i = 0; i < SIZE; i++) {
        sent[i] = (uint8_t)(i * 2654435761u >> 13);
    }
    meet(tls_fixture_context(1), 2, tls_fixture_context(2));
    size_t out = 0;
    size_t in = 0;
    size_t blocked = 0;
    while (in < SIZE) {
        size_t want = out % 3 == 0 ? 70001 : 333;
        want = want < SIZE - out ? want : SIZE - out;
        /* What was refused comes again, with no less. */
        want = blocked > want ? blocked : want;
        ssize_t n = want == 0 ? 0 : channel_send(&dialer, sent + out, want);
        cr_assert(n >= 0 || errno == EAGAIN, "%s", channel_why(&dialer));
        blocked = n < (ssize_t)want ? want : 0;
        out += n > 0 ? (size_t)n : 0;
        do {
            size_t room = in % 2 == 0 ? 5000 : 100000;
            room = room < SIZE - in ? room : SIZE - in;
            n = room == 0 ? 0 : channel_recv(&acceptor, got + in, room);
            cr_assert(n >= 0 || errno == EAGAIN, "%s", channel_why(&acceptor));
            in += n > 0 ? (size_t)n : 0;
        } while (channel_more(&acceptor) && in < SIZE);
    }
    cr_assert_eq(memcmp(sent, got, SIZE), 0);
    mem_free(sent);
    mem_free(got);
}

Test(channel, the_end_comes_after_what_came_before_it)
{
    meet(tls_fixture_context(1), 2, tls_fixture_context(2));
    char got[16];
    cr_assert_eq(channel_send(&dialer, "last words", 10), 10);
    channel_close(&dialer);
    cr_assert_eq(channel_recv(&acceptor, got, sizeof got), 10);
    cr_assert_eq(channel_recv(&acceptor, got, sizeof got), 0);
    cr_assert_eq(channel_recv(&acceptor, got, sizeof got), 0);
}
