/* What listeners let in: limits of the node, of a listener, of an address;
 * families, interfaces; and which transports they speak. */
#include "base/error.h"
#include "tests/broker/net/worker_fixture.h"
#include "tests/broker/transport/tls_fixture.h"
#include "tests/support/peer_name.h"
#include "tests/support/skip.h"

#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <sys/resource.h>

TestSuite(listener, .init = setup, .fini = teardown, .timeout = 60);

static struct admission *admission;
static struct session_limits limits; /* those that are not 0 */
static struct tls_context *context;

static void adjust_limits(struct worker_options *opt)
{
    opt->admission = admission;
    opt->limits.connections_max = limits.connections_max;
    opt->limits.address_connections_max = limits.address_connections_max;
    opt->limits.unauthenticated_max = limits.unauthenticated_max;
    opt->limits.client_bytes_rate = limits.client_bytes_rate;
    opt->tls = context == NULL ? NULL : &context;
}

static struct listener_options begin(unsigned n)
{
    struct listener_options l = on_loopback();
    admission = admission_create();
    adjust = adjust_limits;
    start(&l, n);
    return l;
}

static void end(void)
{
    stop_all();
    cr_assert_eq(admission_count(admission), 0);
    admission_destroy(admission);
}

static int dial_from(const char *source, uint16_t port)
{
    struct sockaddr_in from = {.sin_family = AF_INET};
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    inet_pton(AF_INET, source, &from.sin_addr);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(bind(fd, (void *)&from, sizeof from), 0);
    cr_assert_eq(connect(fd, (void *)&to, sizeof to), 0);
    return fd;
}

static void greet(int fd)
{
    say_connect(fd, MQTT_3_1_1, 60);
    expect(fd, "\x20\x02\0\0", 4);
}

static void send_all(int fd, const void *p, size_t len)
{
    cr_assert_eq(send(fd, p, len, MSG_NOSIGNAL), (ssize_t)len);
}

static void wait_for(uint32_t count)
{
    while (admission_count(admission) != count) {
        (void)inbox_wait(cluster, 1);
    }
}

/* ---- limits */

Test(listener, the_node_has_no_more_connections_than_it_may)
{
    limits.connections_max = 5;
    struct listener_options l = begin(2);
    int fds[5];
    for (int i = 0; i < 5; i++) {
        fds[i] = client(l.port);
    }
    for (int i = 0; i < 10; i++) { /* whichever worker it comes to */
        int more = dial(l.port);
        expect(more, "", 0);
        close(more);
    }
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_NODE), 10);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_LIMIT), 10);
    close(fds[0]);
    wait_for(4);
    fds[0] = client(l.port);
    for (int i = 0; i < 5; i++) {
        ping(fds[i]);
        close(fds[i]);
    }
    wait_for(0);
    end();
}

Test(listener, an_address_has_no_more_connections_than_it_may)
{
    limits.address_connections_max = 2;
    struct listener_options l = begin(2);
    int a = client(l.port);
    int b = client(l.port);
    for (int i = 0; i < 10; i++) {
        int more = dial(l.port);
        expect(more, "", 0);
        close(more);
    }
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_ADDRESS), 10);
    int other = dial_from("127.0.0.2", l.port);
    greet(other);
    close(a);
    wait_for(2);
    a = client(l.port);
    ping(a);
    ping(b);
    close(a);
    close(b);
    close(other);
    end();
}

Test(listener, who_says_nothing_makes_room)
{
    limits.unauthenticated_max = 3;
    struct listener_options l = begin(1);
    int served = client(l.port);
    int silent[3];
    for (int i = 0; i < 3; i++) {
        silent[i] = dial(l.port);
        wait_for((uint32_t)i + 2);
    }
    int late = client(l.port);
    expect(silent[1], "", 0); /* the older half is spared */
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_UNAUTHENTICATED), 1);
    greet(silent[0]);
    greet(silent[2]);
    ping(served);
    ping(late);
    for (int i = 0; i < 3; i++) {
        close(silent[i]);
    }
    close(served);
    close(late);
    end();
}

/* For its links, its files and whoever looks after it. */
Test(listener, clients_leave_descriptors_for_the_node)
{
    enum { ALL = 200, LEFT = 10 };
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = ALL;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
    struct listener_options l = begin(1);
    int fds[ALL];
    size_t n = 0;
    while (counter_sum(COUNTER_CLIENT_REFUSED_LIMIT) == 0) {
        fds[n++] = dial(l.port);
        while (admission_count(admission) != n &&
               counter_sum(COUNTER_CLIENT_REFUSED_LIMIT) == 0) {
            (void)inbox_wait(cluster, 1);
        }
    }
    expect(fds[n - 1], "", 0);
    int own[LEFT];
    for (size_t i = 0; i < LEFT; i++) {
        own[i] = open("/dev/null", O_RDONLY);
        cr_assert_geq(own[i], 0);
    }
    for (size_t i = 0; i < LEFT; i++) {
        close(own[i]);
    }
    for (size_t i = 0; i < n; i++) {
        close(fds[i]);
    }
    int later = client(l.port);
    ping(later);
    close(later);
    end();
}

/* The workers together keep to it, each to its part. */
Test(listener, workers_divide_who_may_say_nothing)
{
    limits.unauthenticated_max = 6;
    struct listener_options l = begin(2);
    int fds[40];
    for (int i = 0; i < 40; i++) {
        fds[i] = dial(l.port);
    }
    while (counter_sum(COUNTER_CLIENT_REFUSED_UNAUTHENTICATED) < 34) {
        (void)inbox_wait(cluster, 1);
    }
    wait_for(6);
    for (int i = 0; i < 40; i++) {
        close(fds[i]);
    }
    end();
}

Test(listener, a_client_that_sends_too_fast_is_slowed_down)
{
    limits.client_bytes_rate = 20000;
    struct listener_options l = begin(1);
    int fd = client(l.port);
    static char pings[30000];
    static char pongs[30000];
    for (size_t i = 0; i < sizeof pings; i += 2) {
        memcpy(pings + i, "\xC0", 2);
    }
    uint64_t began = clock_mono_ms();
    send_all(fd, pings, sizeof pings); /* a second's worth comes at once */
    for (size_t n = 0; n < sizeof pongs;) {
        ssize_t more = recv(fd, pongs + n, sizeof pongs - n, 0);
        cr_assert_gt(more, 0);
        n += (size_t)more;
    }
    uint64_t took = clock_mono_ms() - began;
    cr_assert(took >= 450 && took < 5000, "%lu", (unsigned long)took);
    cr_assert_gt(counter_sum(COUNTER_CLIENT_THROTTLED_BYTES), 0);
    close(fd);
    end();
}

/* ---- the counting itself */

Test(listener, addresses_count_by_what_a_peer_cannot_choose)
{
    struct admission *a = admission_create();
    uint64_t t[4];
    cr_assert(admission_enter_address(a, "2001:db8::1", 1, &t[0]));
    cr_assert_not(admission_enter_address(a, "2001:db8::f:2", 1, &t[1]));
    cr_assert(admission_enter_address(a, "2001:db8:0:1::1", 1, &t[1]));
    cr_assert(admission_enter_address(a, "10.0.0.1", 1, &t[2]));
    cr_assert(admission_enter_address(a, "10.0.0.2", 1, &t[3]));
    uint64_t none = 1;
    cr_assert(admission_enter_address(a, "unix", 1, &none));
    cr_assert(admission_enter_address(a, "unix", 1, &none));
    cr_assert_eq(none, 0);
    cr_assert(admission_enter_address(a, "10.0.0.1", 0, &none)); /* no limit */
    cr_assert_eq(none, 0);
    for (int i = 0; i < 4; i++) {
        admission_leave_address(a, t[i]);
    }
    admission_leave_address(a, 0);
    admission_destroy(a);
}

Test(listener, an_address_is_banned_alone)
{
    struct admission *a = admission_create();
    admission_set_banned(a, "2001:db8::1", true);
    admission_set_banned(a, "10.0.0.1", true);
    admission_set_banned(a, "10.0.0.1", true);
    admission_set_banned(a, "unix", true);
    cr_assert(admission_is_banned(a, "10.0.0.1"));
    cr_assert(admission_is_banned(a, "2001:db8:0::1"));
    cr_assert_not(admission_is_banned(a, "2001:db8::2"));
    cr_assert_not(admission_is_banned(a, "10.0.0.2"));
    cr_assert_not(admission_is_banned(a, "unix"));
    admission_set_banned(a, "10.0.0.1", false);
    admission_set_banned(a, "10.0.0.1", false);
    cr_assert_not(admission_is_banned(a, "10.0.0.1"));
    admission_destroy(a);
}

/* ---- sockets */

static int option(int fd, int level, int name)
{
    int value = -1;
    socklen_t len = sizeof value;
    cr_assert_eq(getsockopt(fd, level, name, &value, &len), 0);
    return value;
}

/* The socket of this process that is connected to `fd`. */
static int other_end(int fd)
{
    struct sockaddr_in mine;
    socklen_t len = sizeof mine;
    getsockname(fd, (void *)&mine, &len);
    for (int other = 3; other < 1000; other++) {
        struct sockaddr_in peer = {0};
        len = sizeof peer;
        if (getpeername(other, (void *)&peer, &len) == 0 &&
            peer.sin_port == mine.sin_port) {
            return other;
        }
    }
    cr_assert_fail("no other end");
    return -1;
}

Test(listener, a_peer_that_is_gone_is_found_out)
{
    struct listener_options l = begin(1);
    int fd = client(l.port);
    int accepted = other_end(fd);
    cr_assert_eq(option(accepted, SOL_SOCKET, SO_KEEPALIVE), 1);
    cr_assert_eq(option(accepted, IPPROTO_TCP, TCP_KEEPIDLE), 60);
    cr_assert_eq(option(accepted, IPPROTO_TCP, TCP_KEEPINTVL), 15);
    cr_assert_eq(option(accepted, IPPROTO_TCP, TCP_KEEPCNT), 4);
    cr_assert_eq(option(accepted, IPPROTO_TCP, TCP_NODELAY), 1);
    close(fd);
    end();
}

/* By IPv4 and IPv6 of loopback: 1 and 2. */
static unsigned reachable(uint16_t port)
{
    struct sockaddr_in a4 = {.sin_family = AF_INET,
                             .sin_port = htons(port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_in6 a6 = {.sin6_family = AF_INET6,
                              .sin6_port = htons(port),
                              .sin6_addr = in6addr_loopback};
    int v4 = socket(AF_INET, SOCK_STREAM, 0);
    int v6 = socket(AF_INET6, SOCK_STREAM, 0);
    unsigned by = connect(v4, (void *)&a4, sizeof a4) == 0 ? 1 : 0;
    by |= connect(v6, (void *)&a6, sizeof a6) == 0 ? 2 : 0;
    close(v4);
    close(v6);
    return by;
}

static unsigned reachable_with(const char *address, uint8_t family)
{
    struct listener_options l = on_loopback();
    (void)snprintf(l.address, sizeof l.address, "%s", address);
    l.family = family;
    start(&l, 1);
    unsigned by = reachable(l.port);
    stop_all();
    return by;
}

Test(listener, families_are_those_asked_for)
{
    int probe = socket(AF_INET6, SOCK_STREAM, 0);
    struct sockaddr_in6 a = {.sin6_family = AF_INET6,
                             .sin6_addr = in6addr_loopback};
    bool has_v6 = probe >= 0 && bind(probe, (void *)&a, sizeof a) == 0;
    close(probe);
    cr_assert_eq(reachable_with("127.0.0.1", 0), 1);
    cr_assert_eq(reachable_with("localhost", 4), 1);
    if (!has_v6) {
        SKIP_TEST("no IPv6 here");
    }
    cr_assert_eq(reachable_with("::1", 0), 2);
    cr_assert_eq(reachable_with("::1", 6), 2);
}

static int try_listen(const struct listener_options *l, char *error)
{
    struct worker_options opt = options(l, 0, 1);
    struct worker *w = worker_create(&opt);
    int rc = worker_listen(w, error);
    worker_destroy(w);
    return rc;
}

Test(listener, an_address_of_the_other_family_is_an_error)
{
    struct listener_options l = on_loopback();
    char error[256] = "";
    l.family = 6;
    cr_assert_lt(try_listen(&l, error), 0);
    cr_assert_not_null(strstr(error, "127.0.0.1"), "%s", error);
}

Test(listener, an_interface_that_is_none_is_an_error_with_a_sentence)
{
    struct listener_options l = on_loopback();
    char error[256] = "";
    l.interface = "none0";
    cr_assert_lt(try_listen(&l, error), 0);
    cr_assert_not_null(strstr(error, "bind_interface none0"), "%s", error);
    l.interface = "lo";
    int rc = try_listen(&l, error);
    cr_assert(rc == 0 || strstr(error, "CAP_NET_RAW") != NULL, "%s", error);
}

Test(listener, an_address_that_another_node_has_is_an_error)
{
    struct listener_options l = begin(2);
    char error[256] = "";
    cr_assert_eq(try_listen(&l, error), ERR_BUSY);
    cr_assert_not_null(strstr(error, "in use"), "%s", error);
    end();
}

/* ---- transports */

static void start_one(struct listener_options *l)
{
    admission = admission_create();
    adjust = adjust_limits;
    start(l, 1);
}

#define PROXY_LINE "PROXY TCP4 192.0.2.7 10.0.0.1 56324 1883\r\n"

Test(listener, behind_a_proxy_the_client_counts)
{
    struct listener_options l = on_loopback();
    l.proxy = 1;
    limits.address_connections_max = 1;
    start_one(&l);
    int fds[2];
    for (int i = 0; i < 2; i++) {
        fds[i] = dial(l.port);
        send_all(fds[i], PROXY_LINE, sizeof PROXY_LINE - 1);
        if (i == 0) {
            greet(fds[i]);
            cr_assert_str_eq(seen_peer, "192.0.2.7");
        } else {
            expect(fds[i], "", 0);
        }
    }
    int other = dial(l.port);
    send_all(other, "PROXY TCP4 192.0.2.8 10.0.0.1 1 1883\r\n", 38);
    greet(other);
    int without = dial(l.port);
    say_connect(without, MQTT_3_1_1, 60);
    expect(without, "", 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_PROXY), 1);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_ADDRESS), 1);
    close(fds[0]);
    close(fds[1]);
    close(other);
    close(without);
    end();
}

#define UPGRADE                                                                \
    "GET /ws HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n"                    \
    "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"                     \
    "Sec-WebSocket-Protocol: mqtt\r\n"                                         \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"

/* Up to the blank line. */
static void read_answer(int fd, char *out, size_t size)
{
    size_t len = 0;
    while (len + 1 < size && recv(fd, out + len, 1, 0) == 1) {
        out[++len] = '\0';
        if (len >= 4 && strcmp(out + len - 4, "\r\n\r\n") == 0) {
            return;
        }
    }
}

Test(listener, websockets_carry_mqtt)
{
    struct listener_options l = on_loopback();
    l.protocol = LISTENER_WEBSOCKETS;
    l.ws_path = "/ws";
    start_one(&l);
    int fd = dial(l.port);
    char answer[512] = "";
    send_all(fd, UPGRADE, sizeof UPGRADE - 1);
    read_answer(fd, answer, sizeof answer);
    cr_assert_eq(strncmp(answer, "HTTP/1.1 101 ", 13), 0, "%s", answer);
    /* CONNECT, masked by zeros; CONNACK comes in a frame */
    send_all(fd, "\x82\x8E\0\0\0\0\x10\x0c\0\4MQTT\4\2\0\x3c\0\0", 20);
    uint8_t got[6] = {0};
    for (size_t n = 0; n < sizeof got;) {
        (void)inbox_wait(cluster, 1);
        ssize_t more = recv(fd, got + n, sizeof got - n, MSG_DONTWAIT);
        n += more > 0 ? (size_t)more : 0;
    }
    cr_assert_eq(memcmp(got, "\x82\4\x20\2\0\0", 6), 0);
    close(fd);
    fd = dial(l.port);
    send_all(fd, "GET /other HTTP/1.1\r\nHost: a\r\n\r\n", 32);
    read_answer(fd, answer, sizeof answer);
    cr_assert_eq(strncmp(answer, "HTTP/1.1 404 ", 13), 0, "%s", answer);
    close(fd);
    end();
}

/* ---- TLS, and a reload */

/* A handshake, CONNECT and CONNACK; the server's name is what it shows. */
static SSL *tls_greet(SSL_CTX *ctx, int fd, char *name, size_t size)
{
    SSL *ssl = SSL_new(ctx);
    SSL_set_fd(ssl, fd);
    cr_assert_eq(SSL_connect(ssl), 1);
    peer_common_name(ssl, name, size);
    cr_assert_eq(SSL_write(ssl, "\x10\x0c\0\4MQTT\4\2\0\x3c\0\0", 14), 14);
    int flags = fcntl(fd, F_GETFL);
    (void)fcntl(fd, F_SETFL, flags | O_NONBLOCK);
    char ack[4] = {0};
    while (SSL_read(ssl, ack, 4) != 4) {
        (void)inbox_wait(cluster, 1);
    }
    (void)fcntl(fd, F_SETFL, flags);
    cr_assert_eq(memcmp(ack, "\x20\2\0\0", 4), 0);
    return ssl;
}

static void apply(void *owner, struct exchange_call *call)
{
    worker_apply(owner, call->arg);
}

static bool applied;
static void on_applied(void *ctx, struct inbox_item *item)
{
    applied = true;
}

static void apply_settings(struct worker_settings *s)
{
    struct inbox *mine = inbox_create(NULL, on_applied, NULL);
    struct exchange_call call = {.item = {.type = EXCHANGE_CALL},
                                 .fn = apply,
                                 .reply_to = mine,
                                 .arg = s};
    applied = false;
    inbox_post(worker_inbox(workers[0]), &call.item);
    while (!applied) {
        (void)inbox_wait(mine, 100);
    }
    inbox_destroy(mine);
}

Test(listener, a_reload_shows_its_certificate_to_who_comes_then)
{
    tls_setup();
    struct listener_options l = on_loopback();
    l.tls = tls_named();
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    context = tls_open(&l.tls);
    start_one(&l);
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    tls_client_certificate(ctx, "ann");
    char name[64];
    int before = dial(l.port);
    SSL *old = tls_greet(ctx, before, name, sizeof name);
    cr_assert_str_eq(name, "server");
    cr_assert_str_eq(seen_username, "ann");
    cr_assert(seen_proved);
    /* files have changed */
    issue("server", &(struct subject){.name = "renewed"}, &authority);
    tls_context_unref(context);
    context = tls_open(&l.tls);
    struct worker_options opt = options(&l, 0, 1);
    struct worker_settings s = {
        .limits = opt.limits, .access = opt.access, .tls = &context};
    apply_settings(&s);
    tls_context_unref(context);
    int after = dial(l.port);
    SSL *new = tls_greet(ctx, after, name, sizeof name);
    cr_assert_str_eq(name, "renewed");
    cr_assert_eq(SSL_write(old, "\xC0\0", 2), 2);
    char pong[2] = {0};
    cr_assert_eq(SSL_read(old, pong, 2), 2);
    /* without a new one the old one stays: never none */
    struct tls_context *none = NULL;
    s.tls = &none;
    apply_settings(&s);
    int again = dial(l.port);
    SSL *third = tls_greet(ctx, again, name, sizeof name);
    cr_assert_str_eq(name, "renewed");
    SSL_free(old);
    SSL_free(new);
    SSL_free(third);
    SSL_CTX_free(ctx);
    close(before);
    close(after);
    close(again);
    end();
    tls_teardown();
}

Test(listener, a_reload_changes_limits_and_policies)
{
    struct listener_options l = on_loopback();
    start_one(&l);
    int before = client(l.port);
    struct session_listener only_5 = open_policy();
    only_5.versions = SESSION_VERSION_BIT(MQTT_5_0);
    struct worker_options opt = options(&l, 0, 1);
    struct worker_settings s = {
        .limits = opt.limits, .access = opt.access, .listeners = &only_5};
    uint32_t generation = worker_sessions(workers[0])->access_generation;
    apply_settings(&s);
    cr_assert_neq(worker_sessions(workers[0])->access_generation, generation);
    int fd = dial(l.port);
    say_connect(fd, MQTT_3_1_1, 60);
    struct buf refused = receive(fd);
    cr_assert(refused.len == 0 || (refused.len == 4 && refused.data[3] != 0));
    buf_close(&refused);
    close(fd);
    ping(before);
    s.limits.connections_max = 1;
    apply_settings(&s);
    wait_for(1);
    fd = dial(l.port);
    expect(fd, "", 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_NODE), 1);
    ping(before);
    close(fd);
    close(before);
    end();
}
