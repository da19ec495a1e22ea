/* Dialling a node that is slow to answer, or whose name is. */
#include "base/clock.h"
#include "base/hash.h"
#include "base/net/linked_hosts.h"
#include "broker/mesh/mesh.h"
#include "broker/route/exchange.h"
#include "tests/support/logging.h"
#include "tests/support/skip.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <dlfcn.h>
#include <event2/event.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PEER_NAME "peer.test"
#define NAMED_IP  "127.0.0.1"
#define LINKED_IP "127.0.0.2"
#define DEAD_IP   "127.0.0.3"
#define SPARE_IP  "127.0.0.4"

/* No attempt reaches its time limit during a test. */
enum { SELF = 1, PEER = 2, UNREACHABLE_MS = 600000, WAIT_MAX_MS = 20000 };

static _Atomic enum { ANSWERS, FAILS, HANGS } name_service;
static atomic_uint lookups;
static atomic_bool name_has_dead_address;  /* before NAMED_IP */
static atomic_bool name_has_spare_address; /* between those two */
static bool hello_succeeds;
static bool hello_replies; /* to each byte, and ends at a '!' or a '.' */

static struct event_base *base;
static struct mesh *mesh;
static unsigned unreachable; /* reports */
static int named_listener, linked_listener;
static uint16_t port; /* of both */

/* Replaces the C library's function in this program. */
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
int getaddrinfo(const char *host, const char *service,
                const struct addrinfo *hints, struct addrinfo **found)
{
    __typeof__(getaddrinfo) *original = NULL;
    *(void **)&original = dlsym(RTLD_NEXT, "getaddrinfo");
    if (host != NULL && strcmp(host, PEER_NAME) == 0 &&
        (hints->ai_flags & AI_NUMERICHOST) == 0) {
        lookups++;
        while (name_service == HANGS) {
            usleep(1000);
        }
        if (name_service == FAILS) {
            return EAI_AGAIN;
        }
        host = NAMED_IP;
        if (name_has_dead_address &&
            original(DEAD_IP, service, hints, found) == 0) {
            found = &(*found)->ai_next;
        }
        if (name_has_spare_address &&
            original(SPARE_IP, service, hints, found) == 0) {
            found = &(*found)->ai_next;
        }
    }
    return original(host, service, hints, found);
}

/* `hello_succeeds` needs no answer from the peer. */
static void *hello_begin(void *ctx, uint64_t to_node, uint32_t worker)
{
    return &mesh;
}

static int hello_step(void *hello, struct buf *in, struct buf *out)
{
    if (!hello_replies || in->len == 0) {
        return hello_succeeds;
    }
    bool is_accepted = in->data[0] == '!' || in->data[0] == '.';
    if (in->data[0] != '.') { /* which gets no reply */
        buf_add(out, in->data, in->len);
    }
    buf_clear(in);
    return is_accepted;
}

static void hello_end(void *hello)
{
}

static struct sockaddr_in address_of(const char *ip)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(port)};
    cr_assert_eq(inet_pton(AF_INET, ip, &a.sin_addr), 1);
    return a;
}

/* Chooses `port` if that is 0. */
static int listen_on(const char *ip)
{
    struct sockaddr_in a = address_of(ip);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    cr_assert_geq(fd, 0);
    cr_assert_eq(bind(fd, (void *)&a, sizeof a), 0);
    cr_assert_eq(listen(fd, 16), 0);
    cr_assert_eq(getsockname(fd, (void *)&a, &(socklen_t){sizeof a}), 0);
    port = ntohs(a.sin_port);
    return fd;
}

static void turn(void)
{
    event_base_loopexit(base, &(struct timeval){.tv_usec = 5000});
    event_base_dispatch(base);
}

/* Runs the mesh until a connection arrives, and returns that. */
static int next_connection(int listener)
{
    uint64_t until_ms = clock_mono_ms() + WAIT_MAX_MS;
    int fd = accept(listener, NULL, NULL);
    while (fd < 0) {
        cr_assert_lt(clock_mono_ms(), until_ms, "the address is not dialled");
        turn();
        fd = accept(listener, NULL, NULL);
    }
    return fd;
}

static void link_cluster(void)
{
    struct sockaddr_in a = address_of(LINKED_IP);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_geq(fd, 0);
    cr_assert_eq(connect(fd, (void *)&a, sizeof a), 0);
    linked_host_set(PEER, fd);
    close(next_connection(linked_listener));
    close(fd);
}

static void announce_peer(const char *host)
{
    struct exchange_peer peer = {.id = PEER, .incarnation = 1};
    (void)snprintf(peer.address, sizeof peer.address, "%s:%u", host, port);
    mesh_nodes(mesh, &(struct exchange_nodes){.self = SELF,
                                              .live = 1U << SELF | 1U << PEER,
                                              .incarnation = 1,
                                              .count = 1,
                                              .v = &peer});
}

static void on_unreachable(void *ctx, uint64_t node, uint64_t incarnation)
{
    unreachable++;
}

static void create_mesh(unsigned unreachable_ms)
{
    mesh = mesh_create(&(struct mesh_options){
        .base = base,
        .link_bytes_max = 1U << 20,
        .unreachable_ms = unreachable_ms,
        .dialer = {.begin = hello_begin, .step = hello_step, .end = hello_end},
        .events = {.timed_out = on_unreachable}});
}

static void setup(void)
{
    hash_init();
    log_only(0);
    base = event_base_new();
    named_listener = listen_on(NAMED_IP);
    linked_listener = listen_on(LINKED_IP);
    link_cluster();
    create_mesh(UNREACHABLE_MS);
}

static void teardown(void)
{
    name_service = FAILS;
    mesh_destroy(mesh);
    event_base_free(base);
    close(named_listener);
    close(linked_listener);
}

TestSuite(dial, .init = setup, .fini = teardown, .timeout = 60);

Test(dial, a_failed_attempt_is_repeated_while_one_lookup_hangs)
{
    name_service = HANGS;
    announce_peer(PEER_NAME);
    for (int i = 0; i < 3; i++) {
        close(next_connection(linked_listener));
    }
    cr_assert_leq(lookups, 1);
}

Test(dial, a_late_answer_replaces_a_silent_linked_host)
{
    name_service = HANGS;
    announce_peer(PEER_NAME);
    int silent = next_connection(linked_listener);
    name_service = ANSWERS;
    close(next_connection(named_listener));
    close(silent);
}

Test(dial, a_failed_lookup_is_repeated_while_the_linked_host_is_silent)
{
    name_service = FAILS;
    announce_peer(PEER_NAME);
    int silent = next_connection(linked_listener);
    name_service = ANSWERS;
    close(next_connection(named_listener));
    close(silent);
}

Test(dial, the_linked_host_is_dialled_if_the_names_address_refuses)
{
    cr_assert_eq(shutdown(named_listener, SHUT_RD), 0);
    announce_peer(PEER_NAME);
    close(next_connection(linked_listener));
}

/* A listener whose backlog is full ignores further connections. */
static int silence(int listener, const char *ip)
{
    cr_assert_eq(listen(listener, 0), 0);
    struct sockaddr_in a = address_of(ip);
    int filler = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_geq(filler, 0);
    cr_assert_eq(connect(filler, (void *)&a, sizeof a), 0);
    return filler;
}

Test(dial, the_linked_host_is_dialled_if_the_names_address_is_silent)
{
    int filler = silence(named_listener, NAMED_IP);
    announce_peer(PEER_NAME);
    close(next_connection(linked_listener));
    close(filler);
}

/* Behind NAT, the linked host is no way to a distant node. */
Test(dial, a_slow_connection_to_the_name_is_not_given_up)
{
    int filler = silence(named_listener, NAMED_IP);
    announce_peer(PEER_NAME);
    int silent = next_connection(linked_listener);
    close(next_connection(named_listener)); /* the filler's */
    close(next_connection(named_listener));
    close(silent);
    close(filler);
}

Test(dial, each_attempt_tries_every_address)
{
    announce_peer(PEER_NAME);
    for (int i = 0; i < 2; i++) {
        close(next_connection(named_listener));
        close(next_connection(linked_listener));
    }
}

/* Behind NAT, the linked host refuses too. */
Test(dial, a_failing_linked_host_skips_no_address_of_the_name)
{
    name_has_dead_address = true;
    cr_assert_eq(shutdown(linked_listener, SHUT_RD), 0);
    announce_peer(PEER_NAME);
    close(next_connection(named_listener));
}

/* Two time limits in a row would get the node declared down. */
Test(dial, silent_addresses_do_not_hold_up_the_next_one)
{
    name_has_dead_address = true;
    name_has_spare_address = true;
    int first = listen_on(DEAD_IP);
    int second = listen_on(SPARE_IP);
    int first_filler = silence(first, DEAD_IP);
    int second_filler = silence(second, SPARE_IP);
    cr_assert_eq(shutdown(linked_listener, SHUT_RD), 0);
    announce_peer(PEER_NAME);
    close(next_connection(named_listener));
    close(first_filler);
    close(second_filler);
    close(first);
    close(second);
}

Test(dial, a_slow_address_is_not_given_up_for_the_next_one)
{
    name_has_dead_address = true;
    int slow = listen_on(DEAD_IP);
    int slow_filler = silence(slow, DEAD_IP);
    int filler = silence(named_listener, NAMED_IP);
    linked_host_clear(PEER);
    announce_peer(PEER_NAME);
    for (int i = 0; i < 120; i++) {
        turn();
    }
    close(next_connection(slow)); /* the filler's */
    close(next_connection(slow));
    close(filler);
    close(slow_filler);
    close(slow);
}

Test(dial, a_fast_address_that_fails_does_not_hide_a_slow_one)
{
    name_has_dead_address = true;
    int slow = listen_on(DEAD_IP);
    int filler = silence(slow, DEAD_IP);
    linked_host_clear(PEER);
    announce_peer(PEER_NAME);
    close(next_connection(named_listener));
    for (int i = 0; i < 120; i++) {
        turn();
    }
    close(next_connection(slow)); /* the filler's */
    close(next_connection(slow));
    close(filler);
    close(slow);
}

Test(dial, the_name_is_tried_again_if_the_linked_host_never_answers)
{
    announce_peer(PEER_NAME);
    close(next_connection(named_listener));
    int silent = next_connection(linked_listener);
    close(next_connection(named_listener));
    close(silent);
}

Test(dial, a_slow_linked_host_is_kept_after_a_failed_handshake_at_the_name)
{
    announce_peer(PEER_NAME);
    close(next_connection(named_listener));
    int slow = next_connection(linked_listener);
    unsigned before = lookups;
    cr_assert_eq(send(slow, "x", 1, MSG_NOSIGNAL), 1);
    for (int i = 0; i < 160; i++) {
        turn();
    }
    cr_assert_eq(lookups, before);
    close(slow);
}

/* Runs the mesh until it has ended its hello, and sends frames. */
static void await_start(int fd)
{
    uint64_t until_ms = clock_mono_ms() + WAIT_MAX_MS;
    char first = 0;
    while (recv(fd, &first, 1, MSG_DONTWAIT) != 1) {
        cr_assert_lt(clock_mono_ms(), until_ms, "the link does not start");
        turn();
    }
}

Test(dial, a_name_that_has_worked_is_dialled_first_again)
{
    announce_peer(PEER_NAME);
    close(next_connection(named_listener));
    int filler = silence(linked_listener, LINKED_IP);
    hello_succeeds = true;
    int working = next_connection(named_listener);
    await_start(working);
    close(next_connection(linked_listener)); /* the filler's */

    close(working);
    close(next_connection(named_listener));
    cr_assert_lt(accept(linked_listener, NULL, NULL), 0);
    close(filler);
}

Test(dial, a_closed_address_costs_no_further_attempt)
{
    name_has_dead_address = true;
    hello_succeeds = true;
    linked_host_clear(PEER);
    announce_peer(PEER_NAME);
    int working = next_connection(named_listener);
    await_start(working);
    cr_assert_eq(lookups, 1);
    close(working);
    close(next_connection(named_listener));
    cr_assert_eq(lookups, 2);
}

Test(dial, a_host_that_accepts_and_stays_silent_does_not_hide_the_peer)
{
    name_has_dead_address = true;
    hello_replies = true;
    int hung = listen_on(DEAD_IP);
    announce_peer(PEER_NAME);
    int peer = next_connection(named_listener);
    cr_assert_eq(send(peer, "!", 1, MSG_NOSIGNAL), 1);
    await_start(peer);
    close(peer);
    close(hung);
}

/* A node that accepted both would keep the one that the dialer closes. */
Test(dial, only_one_answered_connection_continues_its_hello)
{
    hello_replies = true;
    announce_peer(PEER_NAME);
    int first = next_connection(named_listener);
    int second = next_connection(linked_listener);
    cr_assert_eq(send(first, "?", 1, MSG_NOSIGNAL), 1);
    await_start(first);
    cr_assert_eq(send(second, "?", 1, MSG_NOSIGNAL), 1);
    for (int i = 0; i < 40; i++) {
        turn();
    }
    cr_assert_lt(recv(second, &(char){0}, 1, MSG_DONTWAIT), 0);

    close(first);
    await_start(second);
    close(second);
}

/* Without a secret, a distant node accepts both before its first answer is
 * back, and keeps only the second. */
Test(dial, a_hello_of_one_round_is_repeated_alone_if_another_was_sent)
{
    hello_replies = true;
    announce_peer(PEER_NAME);
    int first = next_connection(named_listener);
    int second = next_connection(linked_listener);
    turn();
    cr_assert_eq(send(first, ".", 1, MSG_NOSIGNAL), 1);
    int alone = next_connection(named_listener);
    cr_assert_eq(recv(first, &(char){0}, 1, MSG_DONTWAIT), 0);
    cr_assert_eq(recv(second, &(char){0}, 1, MSG_DONTWAIT), 0);
    for (int i = 0; i < 80; i++) {
        turn();
    }
    cr_assert_lt(accept(linked_listener, NULL, NULL), 0);

    cr_assert_eq(send(alone, ".", 1, MSG_NOSIGNAL), 1);
    await_start(alone);
    close(first);
    close(second);
    close(alone);
}

Test(dial, an_ipv6_address_needs_no_brackets)
{
    int ipv6 = socket(AF_INET6, SOCK_STREAM, 0);
    if (ipv6 < 0) {
        SKIP_TEST("this machine has no IPv6");
    }
    close(ipv6);
    announce_peer("::ffff:" NAMED_IP);
    close(next_connection(named_listener));
}

Test(dial, a_slow_hello_at_the_names_address_causes_no_further_lookup)
{
    announce_peer(PEER_NAME);
    int slow = next_connection(named_listener);
    for (int i = 0; i < 80; i++) {
        turn();
    }
    cr_assert_eq(lookups, 1);
    close(slow);
}

Test(dial, each_step_of_a_handshake_has_the_whole_time_limit)
{
    enum { LIMIT_MS = 2000, STEP_MS = 500, STEPS = 6 };
    mesh_destroy(mesh);
    create_mesh(LIMIT_MS);
    announce_peer(NAMED_IP);
    int distant = next_connection(named_listener);
    for (int i = 0; i < STEPS; i++) {
        for (uint64_t due_ms = clock_mono_ms() + STEP_MS;
             clock_mono_ms() < due_ms;) {
            turn();
        }
        cr_assert_eq(send(distant, "x", 1, MSG_NOSIGNAL), 1);
    }
    cr_assert_eq(unreachable, 0);
    cr_assert_lt(accept(named_listener, NULL, NULL), 0, "it has dialled again");

    /* A handshake that stops is given up, and reported. */
    close(next_connection(named_listener));
    cr_assert_gt(unreachable, 0);
    close(distant);
}
