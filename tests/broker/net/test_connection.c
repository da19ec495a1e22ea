#include "tests/broker/net/connection_fixture.h"
#include "tests/support/skip.h"

#include <errno.h>
#include <fcntl.h>

TestSuite(connection, .init = setup, .fini = teardown, .timeout = 60);

/* ---- input */

Test(connection, what_the_session_learns_of_its_peer)
{
    int fd = open_one(NULL);
    cr_assert_str_eq(newest->address, "10.1.2.3");
    cr_assert_str_eq(newest_username, "");
    cr_assert_eq(newest->peer.port, 99);
    cr_assert_eq(EXCHANGE_CONN_WORKER(newest->peer.conn), 3);
    uint64_t first = newest->peer.conn;
    int other = open_one(NULL);
    cr_assert_neq(newest->peer.conn, first);
    close(fd);
    close(other);
    turn();
    cr_assert_eq(cs.count, 0);
}

Test(connection, an_idle_one_owns_no_buffers)
{
    int fd = open_one(NULL);
    const struct connection *c = connection_of(newest);
    put_packet(fd, 'E', 100);
    put(fd, "E\0\0", 3);
    turn();
    cr_assert_not_null(c->kept);
    put(fd, "\0\1x", 3);
    turn();
    cr_assert_eq(newest->packets, 2);
    cr_assert_null(c->kept);
    cr_assert_null(c->out.first);
    cr_assert_not(c->writing);
    cr_assert_leq(sizeof *c, 312);
    close(fd);
}

/* Whatever the pieces are in which packets of all sizes arrive. */
Test(connection, packets_are_put_together_from_any_pieces)
{
    struct rand r;
    rand_seed(&r, 5);
    int fd = open_one(NULL);
    struct buf all = {0};
    struct buf want = {0};
    struct buf got = {0};
    put_packet(fd, 'E', 0); /* the beginning is over */
    turn();
    for (int i = 0; i < 120; i++) {
        static const size_t sizes[] = {0, 10, 300, 5000, 70000, 400000};
        size_t size = rand_below(&r, 1 + sizes[rand_below(&r, 6)]);
        size_t before = all.len;
        add_packet(&all, 'E', size);
        buf_add(&want, all.data + before + 5, size);
    }
    size_t sent = 0;
    while (got.len < want.len) {
        static const size_t sizes[] = {1, 3, 100, 4000, 100000};
        size_t n = 1 + rand_below(&r, sizes[rand_below(&r, 5)]);
        n = n < all.len - sent ? n : all.len - sent;
        ssize_t w = write(fd, all.data + sent, n);
        sent += w > 0 ? (size_t)w : 0;
        turn();
        uint8_t *to = buf_reserve(&got, 300000);
        ssize_t in = read(fd, to, 300000);
        got.len += in > 0 ? (size_t)in : 0;
    }
    cr_assert(bytes_equal(buf_bytes(&want), buf_bytes(&got)));
    buf_close(&all);
    buf_close(&want);
    buf_close(&got);
    close(fd);
}

Test(connection, a_promised_length_costs_no_memory)
{
    int fd = open_one(NULL);
    const struct connection *c = connection_of(newest);
    put_packet(fd, 'E', 0); /* the beginning is over */
    turn();
    put(fd, "E\x10\0\0\0", 5);
    turn();
    cr_assert_leq(c->kept->cap, 64);
    uint8_t block[1000] = {0};
    for (int i = 0; i < 200; i++) {
        put(fd, block, sizeof block);
        turn();
        cr_assert_leq(c->kept->cap, 2 * c->kept->len + 4096);
    }
    cr_assert_eq(c->kept->len, 200005);
    close(fd);
}

Test(connection, a_beginner_that_sends_too_much_is_dropped)
{
    int fd = open_one(NULL);
    put(fd, "E\0\1\0\0", 5);
    uint8_t block[1000] = {0};
    for (int i = 0; i < 10; i++) {
        put(fd, block, sizeof block);
        turn();
    }
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(destroyed, 1);
    close(fd);
}

Test(connection, a_new_beginner_displaces_the_oldest_of_the_newer_half)
{
    static struct session *first; /* the teardown writes to it */
    static struct session *second;
    static struct session *middle;
    enum { N = CONNECTION_BEGINNERS_MAX + 1 };
    static int fds[N];
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    if (files.rlim_cur < 2 * N + 100) {
        SKIP_TEST("too few descriptors");
    }
    fds[0] = open_one(NULL);
    first = newest;
    first->where = &first;
    fds[1] = open_one(NULL);
    second = newest;
    second->where = &second;
    put_packet(fds[0], 'E', 0); /* has begun */
    turn();
    for (int i = 2; i < N; i++) {
        fds[i] = open_one(NULL);
        if (i == 1 + N / 2) {
            middle = newest;
            middle->where = &middle;
        }
    }
    end_turn();
    cr_assert_eq(cs.count, N);
    int last = open_one(NULL);
    end_turn();
    cr_assert_not_null(first);
    cr_assert_not_null(second);
    cr_assert_null(middle);
    cr_assert_eq(cs.count, N);
    close(last);
    for (int i = 0; i < N; i++) {
        close(fds[i]);
    }
}

Test(connection, beginners_together_keep_no_more_than_so_much)
{
    enum { N = 200, BLOCK = 100000 };
    static uint8_t block[BLOCK];
    static int fds[N];
    struct session *small = NULL;
    struct session *first = NULL;
    struct session *middle = NULL;
    host.limits.connect_size_max = 1 << 20;
    int modest = open_one(NULL);
    small = newest;
    small->where = &small;
    put(modest, "E\0\0\1\0", 5);
    for (int i = 0; i < N; i++) {
        fds[i] = open_one(NULL);
        if (i == 0) {
            first = newest;
            first->where = &first;
        } else if (i == N / 2) {
            middle = newest;
            middle->where = &middle;
        }
        put(fds[i], "E\0\x0f\0\0", 5);
        for (int k = 0; k < 3; k++) {
            put(fds[i], block, BLOCK);
            turn();
        }
        cr_assert_leq(cs.beginner_bytes, CONNECTION_BEGINNERS_BYTES);
    }
    cr_assert_not_null(small);
    cr_assert_not_null(first); /* it is in the older half */
    cr_assert_null(middle);
    cr_assert_gt(cs.count, 50);
    cr_assert_lt(cs.count, N);
    close(modest);
    for (int i = 0; i < N; i++) {
        close(fds[i]);
    }
    for (int i = 0; i < 3; i++) {
        turn();
    }
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(cs.beginner_bytes, 0);
}

/* ---- hold and resume */

Test(connection, a_held_one_reads_nothing_and_continues_where_it_was)
{
    int fd = open_one(NULL);
    struct session *s = newest;
    struct buf b = {0};
    add_packet(&b, 'H', 0);
    add_packet(&b, 'E', 10);
    add_packet(&b, 'H', 3);
    add_packet(&b, 'E', 20);
    put(fd, b.data, b.len);
    turn();
    cr_assert_eq(s->packets, 1);
    put_packet(fd, 'E', 30); /* stays in the socket */
    turn();
    turn();
    cr_assert_eq(s->packets, 1);
    host.resume(s->peer.connection);
    cr_assert_eq(s->packets, 1); /* not from within the call */
    cr_assert(connections_pending(&cs));
    turn();
    cr_assert_eq(s->packets, 3);
    host.resume(s->peer.connection);
    host.resume(s->peer.connection); /* once is enough */
    turn();
    turn();
    cr_assert_eq(s->packets, 5);
    cr_assert_null(connection_of(s)->kept);
    uint8_t got[100];
    cr_assert_eq(read(fd, got, sizeof got), 60);
    buf_close(&b);
    close(fd);
}

Test(connection, a_packet_that_is_held_midway_of_a_large_one_waits)
{
    int fd = open_one(NULL);
    struct session *s = newest;
    put_packet(fd, 'E', 0);
    turn();
    struct buf b = {0};
    add_packet(&b, 'H', 20000);
    size_t head = b.len - 100;
    add_packet(&b, 'E', 10);
    put(fd, b.data, head);
    turn();
    put(fd, b.data + head, b.len - head);
    turn();
    cr_assert_eq(s->packets, 2);
    host.resume(s->peer.connection);
    turn();
    cr_assert_eq(s->packets, 3);
    buf_close(&b);
    close(fd);
}

static void put_in_pieces(int fd, struct bytes all, size_t piece)
{
    for (size_t at = 0; at < all.len; at += piece) {
        put(fd, all.p + at, all.len - at < piece ? all.len - at : piece);
        turn();
    }
    turn();
}

Test(connection, a_shortage_skips_exactly_one_packet)
{
    int fd = open_one(NULL);
    put_packet(fd, 'E', 0);
    turn();
    cs.input_limit = 1 << 20;
    cs.headroom = 0;
    host.memory = SESSION_MEMORY_TIGHT;
    cs.ample_ms = host.now_ms - 5000;
    struct buf b = {0};
    add_packet(&b, 'S', 70000);
    add_packet(&b, 'S', 90001);
    add_packet(&b, 'E', 10);
    unsigned rounds = 0;
    for (size_t piece = 997; piece < 20000; piece += 3001) {
        put_in_pieces(fd, buf_bytes(&b), piece);
        rounds++;
        cr_assert_eq(newest->skipped, 2 * rounds);
        cr_assert_eq(newest->bytes, 10 * (size_t)rounds);
        cr_assert(cs.input_bytes == 0 && list_empty(&cs.claims));
    }
    buf_close(&b);
    close(fd);
}

/* Returns the peer's end. Its packet lacks headroom if it is large. */
static int begin_skippable(size_t size)
{
    int fd = open_one(NULL);
    put_packet(fd, 'E', 0);
    turn();
    struct buf b = {0};
    add_packet(&b, 'S', size);
    put_in_pieces(fd, bytes_of(b.data, 18000), 6000);
    buf_close(&b);
    return fd;
}

static bool newest_skips(void)
{
    const struct connection *c = newest->peer.connection;
    return c->skips;
}

Test(connection, a_brief_shortage_skips_nothing)
{
    own_clock = true;
    cs.input_limit = 1 << 20;
    host.memory = SESSION_MEMORY_TIGHT;
    cs.ample_ms = host.now_ms;
    int fd = begin_skippable(70000);
    host.now_ms += 4999;
    connections_review_starved(&cs);
    cr_assert_not(newest_skips());
    host.now_ms += 1;
    connections_review_starved(&cs);
    cr_assert(newest_skips());
    close(fd);
}

Test(connection, an_overdue_turn_skips_all_large_packets_and_no_small_one)
{
    own_clock = true;
    cs.input_limit = 1000;
    int fds[] = {begin_skippable(70000), begin_skippable(70000), 0};
    const struct connection *second = newest->peer.connection;
    fds[2] = begin_skippable(60000);
    host.now_ms += 29999;
    connections_review_starved(&cs);
    cr_assert_not(second->skips);
    host.now_ms += 1;
    connections_review_starved(&cs);
    cr_assert(second->skips && !newest_skips());
    for (size_t i = 0; i < 3; i++) {
        close(fds[i]);
    }
}

/* ---- ends */

Test(connection, what_was_said_last_is_read_by_the_peer)
{
    _Atomic uint32_t count = 1;
    int fd = open_one(&count);
    struct buf b = {0};
    add_packet(&b, 'C', 50);
    add_packet(&b, 'E', 50); /* never looked at */
    put(fd, b.data, b.len);
    turn();
    cr_assert_eq(destroyed, 1); /* at once */
    cr_assert_eq(cs.count, 1);  /* lingers */
    put(fd, b.data, b.len);     /* thrown away, no reset */
    turn();
    uint8_t got[100];
    cr_assert_eq(read(fd, got, sizeof got), 50);
    cr_assert_eq(read(fd, got, sizeof got), 0);
    close(fd);
    turn();
    cr_assert_eq(cs.count, 0);
    cr_assert_eq(atomic_load(&count), 0);
    buf_close(&b);
}

Test(connection, nothing_to_say_closes_at_once)
{
    int fd = open_one(NULL);
    put_packet(fd, 'Q', 0);
    turn();
    cr_assert_eq(cs.count, 0);
    uint8_t got[10];
    cr_assert_eq(read(fd, got, sizeof got), 0);
    close(fd);
}

Test(connection, a_peer_that_never_closes_is_not_waited_for_long)
{
    int fd = open_one(NULL);
    put_packet(fd, 'C', 50);
    turn();
    cr_assert_eq(cs.count, 1);
    host.now_ms += (CONNECTION_LINGER_S + 1) * 1000;
    connections_tick(&cs);
    end_turn();
    cr_assert_eq(cs.count, 0);
    close(fd);
}

Test(connection, a_session_may_be_closed_from_elsewhere)
{
    int fd = open_one(NULL);
    outbox_add(newest->peer.out, "kicked", 6);
    host.close(newest->peer.connection, 0x98);
    host.close(newest->peer.connection, 0x98);
    cr_assert_eq(destroyed, 0);
    end_turn();
    cr_assert_eq(destroyed, 1);
    uint8_t got[10];
    cr_assert_eq(read(fd, got, sizeof got), 6);
    cr_assert_eq(read(fd, got, sizeof got), 0);
    close(fd);
    turn();
}

Test(connection, a_reset_at_any_time_ends_it)
{
    /* with something to write */
    int fd = open_one(NULL);
    struct buf b = {0};
    for (int i = 0; i < 50; i++) {
        add_packet(&b, 'E', 3000);
    }
    put(fd, b.data, b.len);
    close(fd);
    turn();
    turn();
    cr_assert_eq(cs.count, 0);
    /* while held, found out when it is resumed */
    fd = open_one(NULL);
    put_packet(fd, 'H', 0);
    turn();
    close(fd);
    turn();
    cr_assert_eq(cs.count, 1);
    host.resume(newest->peer.connection);
    turn();
    turn();
    cr_assert_eq(cs.count, 0);
    /* while it is being closed */
    fd = open_one(NULL);
    put_packet(fd, 'C', 10);
    close(fd);
    turn();
    turn();
    cr_assert_eq(cs.count, 0);
    buf_close(&b);
}

/* ---- a peer that does not read */

Test(connection, a_peer_that_does_not_read_is_not_read_either)
{
    int fd = open_one(NULL);
    struct session *s = newest;
    const struct connection *c = connection_of(s);
    struct buf b = {0};
    for (int i = 0; i < 20; i++) {
        add_packet(&b, 'E', 3000);
    }
    size_t sent = 0;
    for (int i = 0; i < 2000; i++) {
        ssize_t n = write(fd, b.data, b.len);
        if (n != (ssize_t)b.len) {
            break; /* not read any more */
        }
        sent += b.len;
        turn();
    }
    cr_assert_lt(sent, 8u << 20);
    cr_assert(c->stalled);
    cr_assert(c->blocked);
    cr_assert_lt(c->out.bytes, host.limits.outbox_bytes_max + (1u << 20));
    cr_assert_eq(s->writable, 0);
    cr_assert_gt(s->packets, 0);
    /* it reads again */
    static uint8_t sink[1 << 20];
    size_t got = 0;
    while (c->stalled || c->out.bytes > 0) {
        ssize_t n = read(fd, sink, sizeof sink);
        got += n > 0 ? (size_t)n : 0;
        turn();
    }
    cr_assert_gt(s->writable, 0);
    cr_assert_not(c->writing);
    cr_assert_gt(got, host.limits.outbox_bytes_max);
    buf_close(&b);
    close(fd);
}

/* ---- time */

Test(connection, a_beginner_has_so_much_time_however_slowly_it_sends)
{
    int fd = open_one(NULL);
    own_clock = true;
    put(fd, "E\0", 2);
    for (int i = 0; i < 9; i++) {
        pass(1000);
        cr_assert_eq(cs.count, 1);
        event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    }
    pass(3000);
    cr_assert_eq(destroyed, 1);
    close(fd);
}

Test(connection, silence_ends_it_after_the_limit_and_never_before)
{
    int fd = open_one(NULL);
    struct session *s = newest;
    own_clock = true;
    put_packet(fd, 'E', 0);
    event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    s->limit_ms = 1500;
    for (int i = 0; i < 30; i++) {
        pass(1400);
        cr_assert_eq(destroyed, 0);
        put_packet(fd, 'E', 0);
        event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    }
    pass(1400);
    cr_assert_eq(destroyed, 0);
    pass(1700);
    cr_assert_eq(destroyed, 1);
    uint8_t got[10];
    cr_assert_eq(read(fd, got, sizeof got), 4); /* "late" */
    close(fd);
}

Test(connection, what_is_held_is_not_silent)
{
    int fd = open_one(NULL);
    struct session *s = newest;
    own_clock = true;
    put_packet(fd, 'H', 0);
    event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    s->limit_ms = 3000;
    pass(60000);
    cr_assert_eq(destroyed, 0);
    host.resume(s->peer.connection);
    connections_resume(&cs);
    pass(2000);
    cr_assert_eq(destroyed, 0);
    pass(3000);
    cr_assert_eq(destroyed, 1);
    close(fd);
}

Test(connection, all_are_told_when_the_worker_stops)
{
    int a = open_one(NULL);
    int b = open_one(NULL);
    connections_disconnect(&cs, 0x8B);
    end_turn();
    uint8_t got[10];
    cr_assert_eq(read(a, got, sizeof got), 3);
    cr_assert_eq(read(b, got, sizeof got), 3);
    cr_assert_eq(destroyed, 2);
    close(a);
    close(b);
    turn();
    cr_assert_eq(cs.count, 0);
}

/* ---- strangers: CONNECT came, who it is from is not settled */

static struct connection *connection_of_newest(void)
{
    return newest->peer.connection;
}

Test(connection, a_stranger_is_a_beginner)
{
    int fd = open_one(NULL);
    newest->stranger = true;
    newest->kept = 100 << 10;
    put_packet(fd, 'E', 10);
    turn();
    cr_assert_eq(newest->packets, 1);
    cr_assert_not(connection_of_newest()->begun);
    cr_assert_eq(cs.beginner_count, 1);
    cr_assert_eq(cs.beginner_bytes, 100 << 10);
    newest->stranger = false;
    put_packet(fd, 'E', 10);
    turn();
    cr_assert(connection_of_newest()->begun);
    cr_assert_eq(cs.beginner_count, 0);
    cr_assert_eq(cs.beginner_bytes, 0);
    close(fd);
}

Test(connection, a_stranger_that_is_resumed_is_a_beginner_still)
{
    int fd = open_one(NULL);
    newest->stranger = true;
    newest->kept = 5000;
    put_packet(fd, 'H', 10);
    put_packet(fd, 'E', 10);
    turn();
    cr_assert_eq(newest->packets, 1);
    host.resume(newest->peer.connection);
    turn();
    cr_assert_eq(newest->packets, 2);
    cr_assert_eq(cs.beginner_count, 1);
    cr_assert_eq(cs.beginner_bytes, 4 << 10);
    put_packet(fd, 'H', 10);
    turn();
    newest->stranger = false; /* let in, and held for another reason */
    host.hold(newest->peer.connection);
    cr_assert_eq(cs.beginner_count, 0);
    cr_assert_eq(cs.beginner_bytes, 0);
    host.resume(newest->peer.connection);
    turn();
    cr_assert_eq(cs.beginner_count, 0);
    close(fd);
}

Test(connection, strangers_together_keep_no_more_than_so_much)
{
    enum { N = 200, KEPT = 200 << 10 };
    static int fds[N];
    struct session *first = NULL; /* of the newer half */
    for (int i = 0; i < N; i++) {
        fds[i] = open_one(NULL);
        newest->stranger = true;
        newest->kept = KEPT;
        if (i == CONNECTION_BEGINNERS_BYTES / 2 / KEPT) {
            first = newest;
            first->where = &first;
        }
        put_packet(fds[i], 'E', 10);
        turn();
        cr_assert_leq(cs.beginner_bytes, CONNECTION_BEGINNERS_BYTES);
    }
    cr_assert_null(first);
    cr_assert_eq(cs.count, CONNECTION_BEGINNERS_BYTES / KEPT);
    for (int i = 0; i < N; i++) {
        close(fds[i]);
    }
    for (int i = 0; i < 3; i++) {
        turn();
    }
    cr_assert_eq(cs.beginner_bytes, 0);
}

/* Its client has gone elsewhere just when it was to go on. */
Test(connection, what_was_held_back_counts_too_when_it_is_drained)
{
    int fd = open_one(NULL);
    struct buf b = {0};
    add_packet(&b, 'H', 5);
    add_packet(&b, 'E', 100);
    put(fd, b.data, b.len);
    turn();
    cr_assert_eq(newest->packets, 1);
    host.resume(newest->peer.connection);
    host.drain(newest->peer.connection, false);
    cr_assert_eq(newest->packets, 2);
    put_packet(fd, 'E', 7);
    host.drain(newest->peer.connection, false);
    cr_assert_eq(newest->packets, 3);
    buf_close(&b);
    close(fd);
}

/* The kernel limits how many descriptors a user may have watched; one of a
 * file, which cannot be, fails likewise. */
Test(connection, one_that_cannot_be_watched_ends_alone)
{
    struct stream s;
    int other = open_one(NULL);
    struct session *before = newest;
    stream_tcp_open(&s, open("/dev/null", O_RDWR | O_CLOEXEC));
    open_stream(&s, false);
    turn();
    cr_assert_eq(cs.count, 1);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_LIMIT), 1);
    put_packet(other, 'E', 3);
    turn();
    cr_assert_eq(before->packets, 1);
    close(other);
}

/* A machine may stand still, and its clock not. */
Test(connection, what_came_meanwhile_counts_before_silence_does)
{
    int fds[2] = {open_one(NULL), open_one(NULL)};
    put_packet(fds[0], 'E', 3);
    put_packet(fds[1], 'E', 3);
    turn();
    own_clock = true;
    put_packet(fds[0], 'E', 3);
    host.now_ms += 100000;
    connections_tick(&cs);
    end_turn();
    cr_assert_eq(destroyed, 1);
    char got[16];
    cr_assert_eq(read(fds[0], got, sizeof got), 6);
    cr_assert_eq(read(fds[1], got, sizeof got), 7); /* "late" */
    close(fds[0]);
    close(fds[1]);
}
