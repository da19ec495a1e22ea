/* Connections without a broker: a session made for the purpose, whose packets
 * are 'E' echo, 'C' echo and close, 'Q' close without a word, 'H' hold, 'S' may
 * be skipped, each followed by four bytes of length and a body. */
#ifndef TESTS_NET_CONNECTION_FIXTURE_H
#define TESTS_NET_CONNECTION_FIXTURE_H

#include "base/counter.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/net/connection_private.h"
#include "broker/session/disconnects.h"
#include "broker/session/listener_share.h"
#include "tests/support/logging.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

struct session {
    struct session_peer peer;
    struct session_host *host;
    char address[64];
    uint64_t limit_ms;
    uint8_t disconnected;
    bool expired;
    bool stranger; /* is not let in */
    size_t kept;   /* of its CONNECT */
    unsigned writable, skipped;
    size_t packets, bytes;
    struct session **where; /* cleared at the end */
};

static struct event_base *base;
static struct session_host host;
static struct connections cs;
static struct session *newest;
static char newest_username[64]; /* empty: none was proved */
static char newest_certificate_name[64];
static unsigned created, destroyed;
static bool own_clock; /* host.now_ms is the test's */

/* ---- the session */

void session_count_towards(struct session *s, unsigned listener)
{
}

struct session *session_create(struct session_host *h,
                               const struct session_peer *peer)
{
    struct session *s = mem_zalloc(1, sizeof *s);
    s->peer = *peer;
    (void)snprintf(s->address, sizeof s->address, "%s", peer->address);
    (void)snprintf(newest_username, sizeof newest_username, "%s",
                   peer->username == NULL ? "" : peer->username);
    (void)snprintf(
        newest_certificate_name, sizeof newest_certificate_name, "%s",
        peer->certificate_name == NULL ? "" : peer->certificate_name);
    s->host = h;
    s->limit_ms = h->limits.connect_timeout_ms;
    created++;
    newest = s;
    return s;
}

struct disconnect session_record_end(const struct session *s,
                                     uint64_t duration_ms)
{
    return (struct disconnect){.duration_ms = duration_ms};
}

void session_destroy(struct session *s)
{
    destroyed++;
    if (s->where != NULL) {
        *s->where = NULL;
    }
    mem_free(s);
}

enum session_verdict session_input(struct session *s, const uint8_t *p,
                                   size_t len, size_t *used, size_t *need)
{
    while (len - *used >= 5) {
        struct reader r = reader_of(bytes_of(p + *used, len - *used));
        uint8_t type = reader_u8(&r);
        uint32_t size = reader_u32(&r);
        if (reader_left(&r) < size) {
            *need = 5 + (size_t)size;
            return SESSION_MORE;
        }
        *used += 5 + (size_t)size;
        s->packets++;
        s->bytes += size;
        if (type == 'E' || type == 'C') {
            outbox_add(s->peer.out, r.p, size);
            outbox_mark_delivery(s->peer.out);
        }
        if (type == 'C' || type == 'Q') {
            return SESSION_CLOSE;
        }
        if (type == 'H') {
            s->host->hold(s->peer.connection);
            return SESSION_HOLD;
        }
    }
    *need = 0;
    return SESSION_MORE;
}

void session_note_unread(struct session *s, struct bytes start)
{
}

size_t session_skippable_head(const struct session *s, struct bytes start)
{
    return start.p[0] == 'S' ? 5 : 0;
}

enum session_verdict session_input_skipped(struct session *s, struct bytes head,
                                           bool *is_used)
{
    cr_assert(head.len == 5 && head.p[0] == 'S');
    *is_used = true;
    s->skipped++;
    return SESSION_MORE;
}

bool session_postpones_end(struct session *s)
{
    return false;
}

void session_hear_out(struct session *s)
{
    s->host->drain(s->peer.connection, false);
}

void session_writable(struct session *s)
{
    s->writable++;
}

bool session_is_let_in(const struct session *s)
{
    return !s->stranger;
}

bool session_awaits_login(const struct session *s)
{
    return false;
}

void session_abandon_login(struct session *s)
{
    cr_assert_fail("no session of this fixture waits for a login");
}

size_t session_stranger_bytes(const struct session *s)
{
    return s->kept;
}

uint64_t session_idle_limit_ms(const struct session *s)
{
    return s->limit_ms;
}

void session_info(const struct session *s, struct session_info *out)
{
    *out = (struct session_info){.client_id = bytes_str("c"),
                                 .address = "127.0.0.1",
                                 .version = MQTT_5_0};
}

struct bytes session_alias_topic(const struct session *s, bool from_client,
                                 uint16_t alias)
{
    return (struct bytes){0};
}

void session_idle_expired(struct session *s)
{
    s->expired = true;
    outbox_add(s->peer.out, "late", 4);
}

void session_disconnect(struct session *s, uint8_t reason)
{
    s->disconnected = reason;
    outbox_add(s->peer.out, "bye", 3);
}

/* ---- fixture */

static inline void setup(void)
{
    hash_init();
    log_only(0);
    (void)signal(SIGPIPE, SIG_IGN); /* as the daemon does */
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    base = event_base_new();
    host = (struct session_host){.worker = 3};
    host.limits.connect_size_max = 10000;
    host.limits.connect_timeout_ms = 10000;
    host.limits.outbox_bytes_max = 1 << 20;
    outbox_pool_init(&host.pool, 1 << 20);
    connections_init(&cs, base, &host);
    connections_wake(&cs);
}

static inline void teardown(void)
{
    connections_close(&cs);
    cr_assert_eq(created, destroyed);
    outbox_pool_close(&host.pool);
    event_base_free(base);
}

static inline void on_left(void *ctx, unsigned listener, uint64_t ticket)
{
    _Atomic uint32_t *count = ctx;
    cr_assert_eq(listener, 4);
    if (count != NULL) {
        atomic_fetch_sub(count, 1);
    }
}

/* A socket as a stream; returns the other end, non-blocking both. */
static inline int open_pair(struct stream *s)
{
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    stream_tcp_open(s, pair[0]);
    return pair[1];
}

/* A connection with that stream. */
static inline void open_stream(const struct stream *s, bool proxied)
{
    struct stream_peer peer = {.address = "10.1.2.3", .port = 99};
    struct connection_origin origin = {.listener = 4,
                                       .listener_name = "test",
                                       .peer = &peer,
                                       .proxied = proxied};
    connection_open(&cs, s, &origin);
}

/* The peer's end of a new connection. */
static inline int open_one(_Atomic uint32_t *count)
{
    struct stream stream;
    int fd = open_pair(&stream);
    cs.events.left = on_left;
    cs.events.ctx = count;
    open_stream(&stream, false);
    return fd;
}

static inline void end_turn(void)
{
    connections_end_sessions(&cs);
    connections_flush(&cs);
    connections_reap(&cs);
}

static inline void turn(void)
{
    cs.awake = own_clock;
    connections_wake(&cs);
    connections_resume(&cs);
    event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
    end_turn();
}

static inline void add_packet(struct buf *b, char type, size_t size)
{
    buf_add_u8(b, (uint8_t)type);
    buf_add_u32(b, (uint32_t)size);
    for (size_t i = 0; i < size; i++) {
        buf_add_u8(b, (uint8_t)(size + i));
    }
}

static inline void put(int fd, const void *p, size_t n)
{
    cr_assert_eq(write(fd, p, n), (ssize_t)n);
}

static inline void put_packet(int fd, char type, size_t size)
{
    struct buf b = {0};
    add_packet(&b, type, size);
    put(fd, b.data, b.len);
    buf_close(&b);
}

static inline struct connection *connection_of(const struct session *s)
{
    return s->peer.connection;
}

/* Time passes, second by second; the clock is the test's. */
static inline void pass(uint64_t ms)
{
    for (uint64_t left = ms; left > 0;) {
        uint64_t step = left < 1000 ? left : 1000;
        host.now_ms += step;
        left -= step;
        connections_tick(&cs);
        end_turn();
    }
}

#endif
