/* Connections over a made-up stream: what each wish of a stream leads to. Its
 * descriptor is one end of a socket pair; the test decides what it does. */
#include "tests/broker/net/connection_fixture.h"

struct fake {
    enum stream_opened opened; /* what open() returns */
    unsigned opens, reads, writes, own_writes;
    unsigned wants;
    ssize_t read_result; /* when there is no input */
    const char *input;   /* handed out by at most `step` bytes */
    size_t left, step;
    ssize_t write_result; /* 0: takes all */
    bool finished;
    const char *username;
    const char *why;
};
static struct fake fake;

TestSuite(stream, .init = setup, .fini = teardown, .timeout = 60);

static enum stream_opened fake_open(struct stream *s, struct stream_peer *peer)
{
    fake.opens++;
    if (fake.username != NULL) {
        mem_free(peer->username);
        peer->username = mem_strdup(fake.username);
    }
    peer->refusal = REFUSAL_WEBSOCKET;
    (void)snprintf(peer->why, sizeof peer->why, "%s", fake.why);
    return fake.opened;
}

static ssize_t fake_read(struct stream *s, const struct iovec *iov, int n)
{
    fake.reads++;
    size_t size = fake.left < fake.step ? fake.left : fake.step;
    size = size < iov->iov_len ? size : iov->iov_len;
    if (size == 0) {
        return fake.read_result;
    }
    memcpy(iov->iov_base, fake.input, size);
    fake.input += size;
    fake.left -= size;
    if (fake.left == 0) {
        fake.wants &= ~STREAM_WANTS_TURN;
    }
    return (ssize_t)size;
}

static ssize_t fake_write(struct stream *s, const struct iovec *iov, int n)
{
    fake.writes += n > 0;
    fake.own_writes += n == 0;
    if (n == 0) {
        fake.wants &= ~(STREAM_WANTS_OUTPUT | STREAM_DEAF);
        return 0;
    }
    if (fake.write_result != 0) {
        return fake.write_result;
    }
    ssize_t size = 0;
    for (int i = 0; i < n; i++) {
        size += (ssize_t)iov[i].iov_len;
    }
    return size;
}

static unsigned fake_wants(const struct stream *s)
{
    return fake.wants;
}

static void fake_finish(struct stream *s)
{
    fake.finished = true;
    shutdown(s->fd, SHUT_WR);
}

static void fake_close(struct stream *s)
{
    close(s->fd);
}

static unsigned fake_weight(const struct stream *s)
{
    return 3;
}

static const struct stream_ops fake_ops = {.open = fake_open,
                                           .read = fake_read,
                                           .write = fake_write,
                                           .wants = fake_wants,
                                           .finish = fake_finish,
                                           .close = fake_close,
                                           .weight_kib = fake_weight};

/* The other end. */
static int open_fake(enum stream_opened opened)
{
    struct stream s;
    int fd = open_pair(&s);
    s.ops = &fake_ops;
    fake.opened = opened;
    fake.why = "because";
    fake.read_result = STREAM_AGAIN;
    fake.step = SIZE_MAX;
    open_stream(&s, false);
    return fd;
}

static void give(const char *packets, size_t len)
{
    fake.input = packets;
    fake.left = len;
}

static void poke(int fd) /* makes it readable */
{
    put(fd, "x", 1);
}

#define PACKET_A "E\0\0\0\1a"
#define PACKET   6u

/* An open one; its descriptor stays readable. */
static int begun(void)
{
    int fd = open_fake(STREAM_OPEN_DONE);
    poke(fd);
    give(PACKET_A, PACKET);
    turn();
    cr_assert_eq(newest->packets, 1);
    fake.reads = 0;
    fake.writes = 0;
    return fd;
}

/* ---- opening */

Test(stream, a_session_begins_when_the_stream_is_open)
{
    int fd = open_fake(STREAM_OPEN_READ);
    turn();
    cr_assert_eq(fake.opens, 0); /* nothing has come */
    cr_assert_eq(cs.beginner_bytes, 3 << 10);
    poke(fd);
    turn();
    cr_assert_eq(fake.opens, 1);
    cr_assert_eq(created, 0);
    fake.opened = STREAM_OPEN_WRITE;
    turn();
    cr_assert_eq(fake.opens, 2);
    fake.opened = STREAM_OPEN_DONE;
    fake.username = "ann";
    turn();
    cr_assert_eq(fake.opens, 3);
    cr_assert_eq(created, 1);
    cr_assert_str_eq(newest_username, "ann");
    cr_assert_str_eq(newest->address, "10.1.2.3");
    cr_assert_null(connection_of(newest)->more);
    cr_assert_not(connection_of(newest)->writing);
    close(fd);
}

/* While it waits to write, that it could read is of no interest. */
Test(stream, opening_waits_for_what_it_asked_for)
{
    int fd = open_fake(STREAM_OPEN_WRITE);
    poke(fd);
    turn();
    turn();
    unsigned opens = fake.opens;
    cr_assert_geq(opens, 1);
    char block[1000] = {0};
    while (send(fd, block, sizeof block, MSG_DONTWAIT) > 0) {
    }
    const struct connection *c =
        container_of(cs.beginners.next, struct connection, link);
    cr_assert(c->blocked);
    cr_assert_not(c->reading);
    close(fd);
}

Test(stream, what_came_with_the_handshake_is_read_at_once)
{
    int fd = open_fake(STREAM_OPEN_DONE);
    poke(fd);
    give(PACKET_A, PACKET);
    turn();
    cr_assert_eq(newest->packets, 1);
    close(fd);
}

Test(stream, who_is_refused_may_read_why)
{
    int fd = open_fake(STREAM_OPEN_REFUSED);
    poke(fd);
    fake.username = "never used";
    turn();
    cr_assert(fake.finished);
    cr_assert_eq(cs.count, 1);
    cr_assert_eq(cs.beginner_count, 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_WEBSOCKET), 1);
    own_clock = true;
    pass((CONNECTION_LINGER_S + 1) * 1000);
    cr_assert_eq(cs.count, 0);
    close(fd);
    /* or closes, having read it */
    fd = open_fake(STREAM_OPEN_REFUSED);
    poke(fd);
    turn();
    close(fd);
    fake.read_result = 0;
    turn();
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(created, 0);
}

Test(stream, who_fails_to_open_is_gone)
{
    int fd = open_fake(STREAM_OPEN_FAILED);
    poke(fd);
    turn();
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(created, 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_WEBSOCKET), 1);
    close(fd);
    /* of itself: that is no refusal, a load balancer only looks */
    fd = open_fake(STREAM_OPEN_FAILED);
    fake.why = "";
    poke(fd);
    turn();
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_WEBSOCKET), 1);
    close(fd);
}

Test(stream, who_is_opening_ends_when_the_worker_does)
{
    int fd = open_fake(STREAM_OPEN_READ);
    poke(fd);
    turn();
    connections_disconnect(&cs, 0x8B);
    end_turn();
    cr_assert_eq(cs.count, 0);
    close(fd);
}

/* ---- wishes */

Test(stream, input_that_no_descriptor_tells_of_is_read_next_turn)
{
    int fd = open_fake(STREAM_OPEN_DONE);
    poke(fd);
    give(PACKET_A PACKET_A PACKET_A, 3 * PACKET);
    fake.step = PACKET;
    fake.wants = STREAM_WANTS_TURN;
    char byte = 0;
    connections_wake(&cs);
    event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    cr_assert_eq(recv(connection_of(newest)->stream.fd, &byte, 1, 0), 1);
    cr_assert_eq(newest->packets, 1);
    cr_assert(connections_pending(&cs));
    turn();
    cr_assert_eq(newest->packets, 2);
    turn();
    cr_assert_eq(newest->packets, 3);
    cr_assert_not(connections_pending(&cs));
    close(fd);
}

/* A beginner is in the list of those: it is not put into another one. */
Test(stream, a_beginner_is_read_until_it_has_begun)
{
    int fd = open_fake(STREAM_OPEN_DONE);
    poke(fd);
    give(PACKET_A PACKET_A, 2 * PACKET);
    fake.step = 2;
    fake.wants = STREAM_WANTS_TURN;
    connections_wake(&cs);
    event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    cr_assert_eq(newest->packets, 1);
    cr_assert(connection_of(newest)->begun);
    for (int i = 0; i < 3; i++) {
        turn();
    }
    cr_assert_eq(newest->packets, 2);
    close(fd);
}

Test(stream, a_held_one_gets_the_rest_when_it_is_resumed)
{
    int fd = begun();
    char byte = 0;
    (void)recv(connection_of(newest)->stream.fd, &byte, 1, 0);
    fake.step = 5;
    poke(fd);
    give("H\0\0\0\0" PACKET_A, 5 + PACKET);
    fake.wants = STREAM_WANTS_TURN;
    turn();
    (void)recv(connection_of(newest)->stream.fd, &byte, 1, 0);
    fake.step = PACKET;
    turn();
    turn();
    cr_assert_eq(newest->packets, 2);
    cr_assert_not(connections_pending(&cs));
    host.resume(newest->peer.connection);
    turn();
    cr_assert_eq(newest->packets, 3);
    close(fd);
}

Test(stream, output_of_its_own_is_written_without_any_from_a_session)
{
    int fd = begun();
    fake.wants = STREAM_WANTS_OUTPUT;
    turn(); /* reads, and learns of it */
    turn();
    cr_assert_geq(fake.own_writes, 1);
    turn();
    cr_assert_not(connection_of(newest)->writing);
    cr_assert_eq(newest->writable, 1);
    close(fd);
}

Test(stream, a_deaf_one_is_not_read_until_it_has_written)
{
    int fd = begun();
    const struct connection *c = connection_of(newest);
    /* its socket takes no more */
    static char block[4096];
    while (send(c->stream.fd, block, sizeof block, MSG_DONTWAIT) > 0) {
    }
    fake.wants = STREAM_DEAF;
    turn();
    cr_assert(c->deaf);
    unsigned reads = fake.reads;
    turn();
    turn();
    cr_assert_eq(fake.reads, reads); /* though the descriptor is readable */
    cr_assert_not(connections_pending(&cs));
    while (recv(fd, block, sizeof block, MSG_DONTWAIT) > 0) {
    }
    fake.wants = 0;
    give(PACKET_A, PACKET);
    turn();
    cr_assert_eq(newest->packets, 2);
    cr_assert_not(c->deaf);
    close(fd);
}

/* A held one has nothing to read: its stream writes on all the same. */
Test(stream, a_deaf_one_that_is_held_does_not_spin)
{
    int fd = begun();
    const struct connection *c = connection_of(newest);
    give("H\0\0\0\0", 5);
    fake.wants = STREAM_DEAF;
    turn();
    cr_assert(c->held);
    turn();
    turn();
    cr_assert_geq(fake.own_writes, 1);
    cr_assert_not(c->writing);
    cr_assert_not(connections_pending(&cs));
    close(fd);
}

Test(stream, a_mute_one_writes_on_when_it_can_read)
{
    int fd = begun();
    const struct connection *c = connection_of(newest);
    char byte = 0;
    while (recv(c->stream.fd, &byte, 1, MSG_DONTWAIT) > 0) {
    }
    fake.write_result = STREAM_AGAIN;
    fake.wants = STREAM_MUTE;
    outbox_add(newest->peer.out, "hello", 5);
    outbox_mark_delivery(newest->peer.out);
    turn();
    cr_assert(c->mute);
    cr_assert_not(c->writing); /* it would fire all the time */
    unsigned writes = fake.writes;
    turn();
    turn();
    cr_assert_eq(fake.writes, writes);
    /* even if the session wants no input */
    host.hold(newest->peer.connection);
    fake.write_result = 0;
    fake.wants = 0;
    poke(fd);
    turn();
    cr_assert_eq(c->out.bytes, 0);
    cr_assert_not(c->mute);
    cr_assert_not(c->blocked);
    cr_assert_not(c->reading);
    host.resume(newest->peer.connection);
    turn();
    close(fd);
}

Test(stream, a_stream_that_has_ended_is_closed_gently)
{
    int fd = begun();
    fake.read_result = STREAM_ENDED;
    turn();
    cr_assert_eq(destroyed, 1);
    cr_assert(fake.finished);
    cr_assert_eq(cs.count, 1); /* what it said is read first */
    fake.read_result = 0;
    turn();
    cr_assert_eq(cs.count, 0);
    close(fd);
}

/* What a stream still has to read may bring it back to the list of those that
 * were resumed. */
Test(stream, one_that_is_resumed_and_closed_at_once_has_no_session)
{
    int fd = begun();
    give("H\0\0\0\0", 5);
    turn();
    cr_assert(connection_of(newest)->held);
    outbox_add(newest->peer.out, "hello", 5);
    outbox_mark_delivery(newest->peer.out);
    fake.wants = STREAM_WANTS_TURN;
    host.resume(newest->peer.connection);
    host.close(newest->peer.connection, 0);
    for (int i = 0; i < 3; i++) {
        turn();
    }
    cr_assert_eq(destroyed, 1);
    cr_assert(fake.finished);
    close(fd);
}

/* What was kept while it was held may leave no room for more. */
Test(stream, one_that_is_resumed_reads_nothing_before_what_is_kept)
{
    int fd = begun();
    struct connection *c = connection_of(newest);
    give("H\0\0\0\0", 5);
    turn();
    host.resume(newest->peer.connection);
    outbox_add(newest->peer.out, "hello", 5);
    connection_write(c);
    cr_assert_not(c->reading);
    turn();
    cr_assert(c->reading);
    close(fd);
}

Test(stream, a_stream_that_breaks_in_a_write_of_its_own_is_closed)
{
    int fd = begun();
    const struct connection *c = connection_of(newest);
    outbox_add(newest->peer.out, "hello", 5);
    outbox_mark_delivery(newest->peer.out);
    fake.write_result = STREAM_FAILED;
    turn();
    turn();
    cr_assert_eq(destroyed, 1);
    cr_assert_eq(cs.count, 0);
    (void)c;
    close(fd);
}

/* ---- where a connection comes from */

static const char *asked;
static bool arrived(void *ctx, unsigned listener,
                    const struct stream_peer *peer, uint64_t *ticket)
{
    static char address[64];
    (void)snprintf(address, sizeof address, "%s", peer->address);
    asked = address;
    *ticket = 77;
    return *(bool *)ctx;
}

static uint64_t given_back;
static void left(void *ctx, unsigned listener, uint64_t ticket)
{
    given_back += ticket;
}

Test(stream, an_address_is_asked_for_once_and_given_back)
{
    bool yes = true;
    cs.events = (struct connections_events){
        .arrived = arrived, .left = left, .ctx = &yes};
    int fd = open_fake(STREAM_OPEN_DONE);
    cr_assert_str_eq(asked, "10.1.2.3");
    poke(fd);
    turn();
    cr_assert_eq(created, 1);
    close(fd);
    fake.read_result = 0;
    turn();
    cr_assert_eq(given_back, 77);
}

Test(stream, an_address_that_has_enough_is_refused)
{
    bool no = false;
    cs.events = (struct connections_events){
        .arrived = arrived, .left = left, .ctx = &no};
    int fd = open_fake(STREAM_OPEN_DONE);
    end_turn();
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(given_back, 0);
    char byte = 0;
    cr_assert_eq(read(fd, &byte, 1), 0);
    close(fd);
}

/* What a stream throws away (a WebSocket's pings) must not keep the worker. */
Test(stream, a_beginner_that_brings_nothing_is_not_read_for_ever)
{
    int fd = open_fake(STREAM_OPEN_DONE);
    poke(fd);
    fake.wants = STREAM_WANTS_TURN; /* always, and read() says AGAIN */
    turn();
    cr_assert_gt(fake.reads, 100);
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(cs.beginner_count, 0);
    close(fd);
}
