/* client_bytes_rate. */
#include "tests/broker/net/connection_fixture.h"

TestSuite(rate, .init = setup, .fini = teardown, .timeout = 60);

static int begun(uint64_t rate)
{
    host.limits.client_bytes_rate = rate;
    own_clock = true;
    int fd = open_one(NULL);
    put_packet(fd, 'E', 0);
    turn();
    cr_assert_eq(newest->packets, 1);
    return fd;
}

/* Milliseconds pass, as the loop would see them. */
static void wait_ms(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 20) {
        host.now_ms += 20;
        connections_on_refill(-1, 0, &cs);
        turn();
    }
}

static void put_packets(int fd, size_t n, size_t size)
{
    struct buf b = {0};
    for (size_t i = 0; i < n; i++) {
        add_packet(&b, 'E', size);
    }
    put(fd, b.data, b.len);
    buf_close(&b);
}

Test(rate, without_one_nothing_is_kept)
{
    int fd = begun(0);
    put_packets(fd, 100, 995);
    turn();
    cr_assert_eq(newest->packets, 101);
    cr_assert_null(connection_of(newest)->more);
    close(fd);
}

Test(rate, a_client_within_it_is_not_held_up)
{
    int fd = begun(10000);
    for (int i = 0; i < 50; i++) {
        put_packets(fd, 1, 900);
        turn();
        cr_assert_eq(newest->packets, (size_t)i + 2);
        wait_ms(100);
    }
    cr_assert_eq(counter_sum(COUNTER_CLIENT_THROTTLED_BYTES), 0);
    close(fd);
}

/* A second's worth at once, then as fast as the rate. */
Test(rate, a_client_beyond_it_is_read_no_faster)
{
    int fd = begun(10000);
    struct connection *c = connection_of(newest);
    put_packets(fd, 100, 995);
    turn();
    cr_assert_leq(newest->bytes, 10000);
    cr_assert(c->throttled);
    cr_assert_not(c->reading);
    cr_assert(event_pending(cs.refill, EV_TIMEOUT, NULL));
    cr_assert_eq(counter_sum(COUNTER_CLIENT_THROTTLED_BYTES), 1);
    turn();
    turn();
    cr_assert_leq(newest->bytes, 10000);
    for (size_t s = 1; s <= 8; s++) {
        wait_ms(1000);
        cr_assert_leq(newest->bytes, 10000 * (s + 1));
        cr_assert_geq(newest->bytes, 10000 * (s + 1) - 2500);
    }
    wait_ms(2000);
    cr_assert_eq(newest->packets, 101); /* none is lost */
    cr_assert_not(c->throttled);
    close(fd);
}

Test(rate, a_large_packet_comes_through_slowly_and_is_no_silence)
{
    int fd = begun(10000);
    newest->limit_ms = 2000;
    put_packets(fd, 1, 60000);
    for (int i = 0; i < 7; i++) {
        wait_ms(1000);
        connections_tick(&cs);
        end_turn();
    }
    cr_assert_eq(destroyed, 0);
    cr_assert_eq(newest->packets, 2);
    close(fd);
}

/* The read that completes one brings what is behind it, too. */
Test(rate, large_packets_in_a_row_are_read_no_faster)
{
    int fd = begun(10000);
    put_packets(fd, 20, 5000);
    turn();
    for (size_t s = 1; s <= 8; s++) {
        wait_ms(1000);
        cr_assert_leq(newest->bytes, 10000 * (s + 1));
        cr_assert_geq(newest->bytes, 10000 * (s + 1) - 7500);
    }
    wait_ms(3000);
    cr_assert_eq(newest->packets, 21);
    close(fd);
}

Test(rate, a_large_packet_whose_end_empties_the_bucket_is_taken)
{
    int fd = begun(10000);
    put_packets(fd, 1, 10995);
    turn();
    wait_ms(100);
    cr_assert_eq(newest->packets, 2);
    close(fd);
}

Test(rate, an_odd_rate_loses_nothing_to_rounding)
{
    int fd = begun(77);
    put_packets(fd, 200, 2);
    wait_ms(10000);
    size_t read = newest->packets * 7;
    cr_assert(read > 770 && read <= 77 * 11 + 7, "%zu", read);
    close(fd);
}

Test(rate, a_reload_that_lifts_it_sets_clients_free)
{
    int fd = begun(1000);
    put_packets(fd, 100, 995);
    turn();
    cr_assert(connection_of(newest)->throttled);
    host.limits.client_bytes_rate = 0;
    wait_ms(20);
    turn();
    cr_assert_eq(newest->packets, 101);
    close(fd);
}

Test(rate, one_that_waits_may_end)
{
    int fd = begun(1000);
    put_packets(fd, 10, 995);
    turn();
    cr_assert_not(list_empty(&cs.throttled));
    host.close(newest->peer.connection, 0);
    end_turn();
    wait_ms(1000);
    cr_assert_eq(cs.count, 0);
    cr_assert(list_empty(&cs.throttled));
    close(fd);
    fd = begun(1000);
    put_packets(fd, 10, 995);
    turn();
    session_disconnect(newest, 0x8B);
    connection_kill(connection_of(newest));
    end_turn();
    cr_assert(list_empty(&cs.throttled));
    close(fd);
}

Test(rate, held_and_beyond_it_both_have_to_end)
{
    int fd = begun(1000);
    struct buf b = {0};
    add_packet(&b, 'E', 980);
    add_packet(&b, 'H', 5);
    add_packet(&b, 'E', 100);
    put(fd, b.data, b.len);
    turn();
    wait_ms(500);
    struct connection *c = connection_of(newest);
    cr_assert(c->held);
    size_t before = newest->packets;
    wait_ms(3000);
    cr_assert_eq(newest->packets, before);
    host.resume(newest->peer.connection);
    turn();
    wait_ms(1000);
    cr_assert_eq(newest->packets, 4);
    buf_close(&b);
    close(fd);
}

/* ---- at random */

struct storm {
    struct rand rand;
    struct buf bytes; /* of all packets */
    size_t written, packets;
    int fd;
};

static bool once_in(struct storm *s, uint64_t n)
{
    return rand_below(&s->rand, n) == 0;
}

static void add_some(struct storm *s)
{
    for (uint64_t n = rand_below(&s->rand, 6); n > 0; n--) {
        size_t most = once_in(s, 20) ? 400000 : once_in(s, 3) ? 20000 : 200;
        add_packet(&s->bytes, once_in(s, 6) ? 'H' : 'E',
                   rand_below(&s->rand, most));
        s->packets++;
    }
}

/* As far as the socket takes them; what comes back is read. */
static void send_some(struct storm *s, size_t most)
{
    static char echoes[1 << 20];
    size_t left = s->bytes.len - s->written;
    size_t n = most < left ? most : left;
    ssize_t written = n == 0 ? 0 : write(s->fd, s->bytes.data + s->written, n);
    s->written += written > 0 ? (size_t)written : 0;
    turn();
    while (read(s->fd, echoes, sizeof echoes) > 0) {
    }
}

static void go_on(struct storm *s)
{
    struct connection *c = connection_of(newest);
    host.now_ms += rand_below(&s->rand, 200);
    connections_on_refill(-1, 0, &cs);
    if (c->held && once_in(s, 3)) {
        host.resume(c);
        if (once_in(s, 3)) {
            host.drain(c, false);
        }
    }
}

Test(rate, whatever_happens_no_packet_is_lost)
{
    static const uint64_t rates[] = {0, 1000, 50000, 1000000};
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct storm s = {.fd = begun(0), .packets = 1};
        rand_seed(&s.rand, seed);
        for (int i = 0; i < 300; i++) {
            if (once_in(&s, 10)) {
                host.limits.client_bytes_rate = rates[rand_below(&s.rand, 4)];
            }
            if (s.bytes.len - s.written < 100000) {
                add_some(&s);
            }
            send_some(&s,
                      once_in(&s, 3) ? SIZE_MAX : rand_below(&s.rand, 100000));
            go_on(&s);
        }
        host.limits.client_bytes_rate = 0;
        for (int i = 0; i < 20000 && newest->packets < s.packets; i++) {
            send_some(&s, SIZE_MAX);
            go_on(&s);
        }
        cr_assert_eq(newest->packets, s.packets, "seed %d", (int)seed);
        buf_close(&s.bytes);
        close(s.fd);
        turn();
    }
}
