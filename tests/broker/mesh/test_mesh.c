#include "broker/mesh/mesh.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/mesh/frame.h"
#include "broker/route/exchange.h"
#include "tests/support/logging.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <event2/event.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Two nodes, 1 and 2, in one event base over loopback. */
struct node {
    struct mesh *mesh;
    uint64_t id, incarnation;
    int listener;
    char address[64];
    struct event *acceptable;
    struct node *other;
    bool closed;  /* refuses connections */
    bool mute;    /* answers a START, then nothing any more */
    int accepted; /* descriptor accepted last: a duplicate */
    unsigned accepts;

    /* what arrived, in order: the numbers in the payloads */
    uint32_t *got;
    size_t got_count, got_cap;
    uint64_t last_group, last_member, last_after;
    uint64_t applied; /* frames after more are held */
    uint64_t acked[64];
    size_t acked_count;
    uint64_t lost_member; /* the last one */
    unsigned lost, lost_sent;
    unsigned rooms, unreachable;
    struct lag_notice lag; /* the last one */
};

static struct event_base *base;
static struct node nodes[3]; /* 0 is not used */

static bool on_received(void *ctx, struct message *m, uint64_t group,
                        uint64_t member, uint64_t after)
{
    struct node *n = ctx;
    if (after > n->applied) {
        return false;
    }
    uint32_t number = 0;
    cr_assert_geq(m->payload_len, sizeof number);
    memcpy(&number, message_payload(m).p, sizeof number);
    n->got = mem_grow(n->got, &n->got_cap, n->got_count + 1, sizeof *n->got);
    n->got[n->got_count++] = number;
    n->last_group = group;
    n->last_member = member;
    n->last_after = after;
    return true;
}

static void on_acked(void *ctx, uint64_t ticket)
{
    struct node *n = ctx;
    n->acked[n->acked_count++ % 64] = ticket;
}

static void on_lost(void *ctx, struct message *m, uint64_t group,
                    uint64_t member, bool sent)
{
    struct node *n = ctx;
    cr_assert_eq(group, 5);
    cr_assert_eq(n->acked_count, 0); /* this comes first */
    n->lost_member = member;
    n->lost++;
    n->lost_sent += sent;
}

static void on_room(void *ctx)
{
    ((struct node *)ctx)->rooms++;
}

static void on_lag(void *ctx, const struct lag_notice *notice)
{
    ((struct node *)ctx)->lag = *notice;
}

static void on_unreachable(void *ctx, uint64_t node, uint64_t incarnation)
{
    struct node *n = ctx;
    cr_assert_eq(node, n->other->id);
    n->unreachable++;
}

/* The hello of these tests: nothing is said. */
static void *hello_begin(void *ctx, uint64_t to_node, uint32_t worker)
{
    return ctx;
}
static int hello_step(void *hello, struct buf *in, struct buf *out)
{
    return 1;
}
static void hello_end(void *hello)
{
}

static void on_acceptable(evutil_socket_t fd, short what, void *ctx)
{
    struct node *n = ctx;
    int in = accept4(fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (in < 0) {
        return;
    }
    if (n->closed) {
        close(in);
        return;
    }
    n->accepts++;
    if (n->mute) {
        struct buf ack = {0};
        mesh_frame_ack(&ack, 0);
        cr_assert_eq(write(in, ack.data, ack.len), (ssize_t)ack.len);
        buf_close(&ack);
    }
    if (n->accepted >= 0) {
        close(n->accepted);
    }
    if (n->mute) {
        n->accepted = in;
        return;
    }
    n->accepted = dup(in);
    struct exchange_mesh conn = {.channel.fd = in,
                                 .node = n->other->id,
                                 .incarnation = n->other->incarnation,
                                 .worker = 0};
    mesh_accept(n->mesh, &conn);
}

static void listen_on_loopback(struct node *n)
{
    struct sockaddr_in a = {.sin_family = AF_INET,
                            .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    n->listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    cr_assert_eq(bind(n->listener, (void *)&a, sizeof a), 0);
    cr_assert_eq(listen(n->listener, 16), 0);
    cr_assert_eq(getsockname(n->listener, (void *)&a, &len), 0);
    (void)snprintf(n->address, sizeof n->address, "127.0.0.1:%u",
                   (unsigned)ntohs(a.sin_port));
    n->acceptable =
        event_new(base, n->listener, EV_READ | EV_PERSIST, on_acceptable, n);
    event_add(n->acceptable, NULL);
}

static void create(struct node *n, size_t link_bytes_max,
                   unsigned unreachable_ms)
{
    struct mesh_options opt = {.base = base,
                               .link_bytes_max = link_bytes_max,
                               .unreachable_ms = unreachable_ms,
                               .dialer = {.begin = hello_begin,
                                          .step = hello_step,
                                          .end = hello_end,
                                          .ctx = n},
                               .events = {.received = on_received,
                                          .acked = on_acked,
                                          .lost = on_lost,
                                          .room = on_room,
                                          .lag = on_lag,
                                          .timed_out = on_unreachable,
                                          .ctx = n}};
    n->mesh = mesh_create(&opt);
}

/* Tells `n` who is live. */
static void tell(struct node *n, bool other_lives)
{
    struct exchange_peer v = {.id = n->other->id,
                              .incarnation = n->other->incarnation};
    memcpy(v.address, n->other->address, sizeof v.address);
    struct exchange_nodes live = {.self = n->id,
                                  .live = UINT64_C(1) << n->id |
                                          (uint64_t)other_lives << n->other->id,
                                  .incarnation = n->incarnation,
                                  .count = 1,
                                  .v = &v};
    mesh_nodes(n->mesh, &live);
}

static void open_pair(size_t link_bytes_max, unsigned unreachable_ms)
{
    for (unsigned i = 1; i <= 2; i++) {
        nodes[i] = (struct node){.id = i,
                                 .incarnation = 10 + i,
                                 .other = &nodes[3 - i],
                                 .accepted = -1};
        listen_on_loopback(&nodes[i]);
    }
    for (unsigned i = 1; i <= 2; i++) {
        create(&nodes[i], link_bytes_max, unreachable_ms);
        tell(&nodes[i], true);
    }
}

static void setup(void)
{
    hash_init();
    log_only(0);
    base = event_base_new();
}

static void teardown(void)
{
    for (unsigned i = 1; i <= 2; i++) {
        struct node *n = &nodes[i];
        if (n->mesh == NULL) {
            continue;
        }
        mesh_destroy(n->mesh);
        event_free(n->acceptable);
        close(n->listener);
        if (n->accepted >= 0) {
            close(n->accepted);
        }
        mem_free(n->got);
    }
    event_base_free(base);
}

TestSuite(mesh, .init = setup, .fini = teardown, .timeout = 60);

static void turn(void)
{
    for (unsigned i = 1; i <= 2; i++) {
        if (nodes[i].mesh != NULL) {
            mesh_flush(nodes[i].mesh);
        }
    }
    struct timeval guard = {.tv_usec = 20000};
    event_base_loopexit(base, &guard);
    event_base_loop(base, EVLOOP_ONCE);
}

#define RUN_UNTIL(condition)                                                   \
    do {                                                                       \
        turn();                                                                \
    } while (!(condition))

static bool send_sized(struct node *from, uint32_t number, uint8_t qos,
                       size_t size, uint64_t after, uint64_t ticket)
{
    uint8_t *payload = mem_zalloc(1, size);
    memcpy(payload, &number, sizeof number);
    struct message *m = message_create(
        &(struct message_parts){.topic = bytes_str("a/b"),
                                .payload = bytes_of(payload, size),
                                .qos = qos});
    mem_free(payload);
    bool sent = mesh_send(from->mesh, UINT64_C(1) << from->other->id, m, 0, 0,
                          after, ticket);
    message_unref(m);
    return sent;
}

static bool send_number(struct node *from, uint32_t number, uint64_t ticket)
{
    return send_sized(from, number, 1, 16, 0, ticket);
}

static void cut(struct node *n)
{
    cr_assert_geq(n->accepted, 0);
    shutdown(n->accepted, SHUT_RDWR);
}

static void check_in_order(const struct node *n, size_t count)
{
    cr_assert_eq(n->got_count, count);
    for (uint32_t i = 0; i < count; i++) {
        cr_assert_eq(n->got[i], i, "frame %u", i);
    }
}

/* ---- a quiet network */

Test(mesh, messages_arrive_in_order_both_ways_and_are_acknowledged_once)
{
    open_pair(1 << 20, 5000);
    for (uint32_t i = 0; i < 50; i++) {
        cr_assert(send_number(&nodes[1], i, 100 + i));
        cr_assert(send_number(&nodes[2], i, 0));
    }
    RUN_UNTIL(nodes[1].acked_count == 50 && nodes[2].got_count == 50 &&
              nodes[1].got_count == 50);
    check_in_order(&nodes[1], 50);
    check_in_order(&nodes[2], 50);
    cr_assert_eq(nodes[2].acked_count, 0);
    bool seen[50] = {false};
    for (size_t i = 0; i < 50; i++) {
        uint64_t ticket = nodes[1].acked[i] - 100;
        cr_assert_lt(ticket, 50);
        cr_assert_not(seen[ticket]);
        seen[ticket] = true;
    }
}

/* What it received may be for other workers of the node: they are given it in
 * between. */
Test(mesh, a_message_is_acknowledged_at_the_end_of_the_turn)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 1));
    while (nodes[2].got_count == 0) {
        turn();
    }
    for (int i = 0; i < 5; i++) {
        event_base_loop(base, EVLOOP_NONBLOCK);
        cr_assert_eq(nodes[1].acked_count, 0);
    }
    RUN_UNTIL(nodes[1].acked_count == 1);
}

Test(mesh, a_member_and_an_index_travel_with_the_message)
{
    open_pair(1 << 20, 5000);
    nodes[2].applied = 77;
    struct message *m = message_create(
        &(struct message_parts){.topic = bytes_str("t"),
                                .properties = bytes_of("\x01\x01", 2),
                                .payload = bytes_str("\1\2\3\4"),
                                .qos = 2,
                                .retain = true,
                                .origin = 9,
                                .published_ms = 8,
                                .expires_ms = 7});
    cr_assert(mesh_send(nodes[1].mesh, 1u << 2, m, 1234567, 7654321, 77, 1));
    message_unref(m);
    RUN_UNTIL(nodes[1].acked_count == 1);
    cr_assert_eq(nodes[2].last_group, 1234567);
    cr_assert_eq(nodes[2].last_member, 7654321);
    cr_assert_eq(nodes[2].last_after, 77);
}

Test(mesh, a_lag_notice_passes_a_link_that_waits)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    cr_assert_eq(mesh_excess(nodes[1].mesh, 2), -(1 << 18));
    cr_assert(send_sized(&nodes[1], 1, 1, 1 << 18, 77, 2));
    cr_assert_gt(mesh_excess(nodes[1].mesh, 2), 0);
    cr_assert_lt(mesh_excess(nodes[1].mesh, 3), 0);
    mesh_report_lag(nodes[2].mesh, &(struct lag_notice){5, 9, true});
    RUN_UNTIL(nodes[1].lag.publisher == 9);
    cr_assert_eq(nodes[1].acked_count, 1);
}

Test(mesh, large_messages_pass_too)
{
    open_pair(64 << 20, 5000);
    for (uint32_t i = 0; i < 4; i++) {
        cr_assert(send_sized(&nodes[1], i, 1, 3000000, 0, i + 1));
    }
    RUN_UNTIL(nodes[1].acked_count == 4);
    check_in_order(&nodes[2], 4);
}

Test(mesh, nobody_waits_for_a_node_that_is_not_live)
{
    open_pair(1 << 20, 5000);
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("t"), .payload = bytes_str("1234"), .qos = 1});
    cr_assert(mesh_send(nodes[1].mesh, UINT64_C(1) << 40, m, 0, 0, 0, 5));
    message_unref(m);
    cr_assert_eq(nodes[1].acked_count, 0); /* not from within the call */
    mesh_flush(nodes[1].mesh);
    cr_assert_eq(nodes[1].acked_count, 1);
    cr_assert_eq(nodes[1].acked[0], 5);
}

Test(mesh, a_peer_may_have_a_name)
{
    open_pair(1 << 20, 5000);
    struct node *n = &nodes[2];
    const char *port = strrchr(n->address, ':');
    char address[64];
    (void)snprintf(address, sizeof address, "localhost%s", port);
    memcpy(n->address, address, sizeof address);
    n->incarnation++;
    tell(n, true);
    tell(&nodes[1], true);
    cr_assert(send_number(&nodes[1], 0, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
}

/* ---- what the receiver is not ready for */

Test(mesh, a_frame_waits_for_the_log_and_so_does_what_follows)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 1));
    cr_assert(send_sized(&nodes[1], 1, 1, 16, 50, 2));
    cr_assert(send_number(&nodes[1], 2, 3));
    RUN_UNTIL(nodes[1].acked_count == 1);
    cr_assert_eq(nodes[2].got_count, 1);
    mesh_resume(nodes[2].mesh); /* too early */
    cr_assert_eq(nodes[2].got_count, 1);
    nodes[2].applied = 50;
    mesh_resume(nodes[2].mesh);
    cr_assert_eq(nodes[2].got_count, 3);
    RUN_UNTIL(nodes[1].acked_count == 3);
    check_in_order(&nodes[2], 3);
}

Test(mesh, a_receiver_that_holds_is_not_taken_for_dead)
{
    open_pair(1 << 20, 500);
    cr_assert(send_sized(&nodes[1], 0, 1, 16, 50, 1));
    RUN_UNTIL(nodes[2].accepts > 0);
    uint64_t four_limits_later = clock_mono_ms() + 2000;
    RUN_UNTIL(clock_mono_ms() >= four_limits_later);
    cr_assert_eq(nodes[1].unreachable, 0);
    cr_assert_eq(nodes[2].accepts, 1);
    nodes[2].applied = 50;
    mesh_resume(nodes[2].mesh);
    RUN_UNTIL(nodes[1].acked_count == 1);
}

/* ---- a full link */

Test(mesh, a_full_link_refuses_and_tells_when_there_is_room)
{
    open_pair(20000, 5000);
    uint32_t sent = 0;
    while (send_number(&nodes[1], sent, 0)) {
        sent++;
    }
    cr_assert(sent > 50 && sent < 300);
    cr_assert_eq(nodes[1].rooms, 0);
    RUN_UNTIL(nodes[1].rooms > 0);
    cr_assert(send_number(&nodes[1], sent, 9));
    RUN_UNTIL(nodes[1].acked_count == 1);
    check_in_order(&nodes[2], sent + 1);
    cr_assert_eq(nodes[1].rooms, 1);
}

Test(mesh, qos_0_is_shed_before_it_takes_the_room_of_others)
{
    open_pair(20000, 5000);
    uint64_t dropped = counter_sum(COUNTER_MESH_DROPPED);
    for (uint32_t i = 0; i < 500; i++) {
        cr_assert(send_sized(&nodes[1], i, 0, 16, 0, 0));
    }
    cr_assert_gt(counter_sum(COUNTER_MESH_DROPPED), dropped);
    cr_assert(send_number(&nodes[1], 1000, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    size_t passed = 500 - (counter_sum(COUNTER_MESH_DROPPED) - dropped);
    cr_assert_eq(nodes[2].got_count, passed + 1);
    cr_assert_eq(nodes[2].got[passed], 1000);
}

Test(mesh, a_message_larger_than_the_limit_passes_an_empty_link)
{
    open_pair(1000, 5000);
    cr_assert(send_sized(&nodes[1], 0, 1, 50000, 0, 1));
    cr_assert_not(send_number(&nodes[1], 1, 2));
    RUN_UNTIL(nodes[1].acked_count == 1);
    cr_assert(send_number(&nodes[1], 1, 2));
    RUN_UNTIL(nodes[1].acked_count == 2);
}

Test(mesh, steady_small_messages_do_not_keep_out_a_larger_one_than_the_limit)
{
    open_pair(20000, 5000);
    for (uint32_t i = 0; i < 500; i++) {
        cr_assert(send_sized(&nodes[1], i, 0, 16, 0, 0));
    }
    cr_assert(send_sized(&nodes[1], 500, 1, 50000, 0, 1));
    cr_assert_not(send_sized(&nodes[1], 501, 1, 50000, 0, 2));
    RUN_UNTIL(nodes[1].acked_count == 1);
}

static bool send_as(uint64_t origin, const char *topic, uint32_t number,
                    size_t size)
{
    static uint8_t payload[1000000];
    memcpy(payload, &number, sizeof number);
    struct message *m = message_create(
        &(struct message_parts){.topic = bytes_str(topic),
                                .payload = bytes_of(payload, size),
                                .origin = origin,
                                .qos = origin == 1 ? 1 : 0});
    bool sent = mesh_send(nodes[1].mesh, 1u << 2, m, 0, 0, 0, number + 1);
    message_unref(m);
    return sent;
}

Test(mesh, only_other_publishers_and_topics_overtake_large_messages)
{
    open_pair(32 << 20, 5000);
    cr_assert(send_as(1, "large", 0, 1000000));
    cr_assert(send_as(1, "large", 1, 1000000));
    cr_assert(send_as(1, "large", 3, 1000000));
    cr_assert(send_as(1, "same publisher", 4, 4));
    cr_assert(send_as(2, "large", 5, 4));
    cr_assert(send_as(2, "after its own", 6, 4));
    cr_assert(send_as(3, "unrelated", 2, 4));
    RUN_UNTIL(nodes[2].got_count > 0);
    cut(&nodes[2]);
    RUN_UNTIL(mesh_is_idle(nodes[1].mesh));
    check_in_order(&nodes[2], 7);
}

Test(mesh, nothing_overtakes_a_fence)
{
    open_pair(32 << 20, 5000);
    for (uint32_t i = 0; i < 3; i++) {
        cr_assert(send_as(1, "large", i, 1000000));
    }
    mesh_fence(nodes[1].mesh);
    cr_assert(send_as(2, "unrelated", 3, 4));
    RUN_UNTIL(mesh_is_idle(nodes[1].mesh));
    check_in_order(&nodes[2], 4);
}

Test(mesh, large_messages_leave_bounded_room_for_others)
{
    open_pair(4100000, 5000);
    for (uint32_t i = 0; i < 5; i++) {
        cr_assert_eq(send_as(1, "large", i, 1000000), i < 4);
    }
    for (uint32_t i = 4; i < 24; i++) {
        cr_assert(send_as(2, "unrelated", i, 25000));
    }
    cr_assert_eq(counter_sum(COUNTER_MESH_DROPPED), 10);
    tell(&nodes[1], false); /* the peer leaves while frames wait */
    cr_assert_eq(nodes[1].acked_count, 24);
}

/* ---- a connection that breaks */

Test(mesh, frames_in_flight_are_neither_lost_nor_doubled_when_it_breaks)
{
    open_pair(64 << 20, 10000);
    struct rand r;
    rand_seed(&r, 99);
    uint32_t sent = 0;
    unsigned cuts = 0;
    while (nodes[2].got_count < 20000) {
        for (uint64_t i = rand_below(&r, 600); i > 0 && sent < 20000; i--) {
            cr_assert(send_sized(&nodes[1], sent++, 1, 200, 0, 0));
        }
        turn();
        if (nodes[2].accepts > cuts && rand_below(&r, 8) == 0 && cuts < 12) {
            cuts = nodes[2].accepts;
            cut(&nodes[2]);
        }
    }
    cr_assert_gt(nodes[2].accepts, 3);
    check_in_order(&nodes[2], 20000);
    cr_assert(send_number(&nodes[1], 20000, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    check_in_order(&nodes[2], 20001);
}

/* What was held when the connection broke comes again, once. */
Test(mesh, a_held_frame_survives_the_connection)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 0));
    cr_assert(send_sized(&nodes[1], 1, 1, 16, 50, 7));
    RUN_UNTIL(nodes[2].got_count == 1);
    unsigned accepts = nodes[2].accepts;
    cut(&nodes[2]);
    RUN_UNTIL(nodes[2].accepts > accepts);
    nodes[2].applied = 50;
    do {
        mesh_resume(nodes[2].mesh);
        turn();
    } while (nodes[1].acked_count == 0);
    check_in_order(&nodes[2], 2);
}

Test(mesh, a_node_without_a_link_is_told_after_the_limit_and_again)
{
    open_pair(1 << 20, 500);
    cr_assert(send_number(&nodes[1], 0, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    cr_assert_eq(nodes[1].unreachable, 0);
    nodes[2].closed = true;
    cut(&nodes[2]);
    RUN_UNTIL(nodes[1].unreachable >= 2);
    nodes[2].closed = false;
    cr_assert(send_number(&nodes[1], 1, 2));
    RUN_UNTIL(nodes[1].acked_count == 2);
    check_in_order(&nodes[2], 2);
}

/* The peer's machine takes our bytes, but nobody there answers any more. */
Test(mesh, a_silent_connection_is_given_up)
{
    open_pair(1 << 20, 100);
    nodes[2].mute = true;
    RUN_UNTIL(nodes[1].unreachable >= 1 && nodes[2].accepts >= 2);
    nodes[2].mute = false;
    cr_assert(send_number(&nodes[1], 0, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
}

/* ---- incarnations */

Test(mesh, a_peer_that_left_is_not_waited_for)
{
    open_pair(1 << 20, 5000);
    nodes[2].closed = true;
    uint64_t dropped = counter_sum(COUNTER_MESH_DROPPED);
    cr_assert(send_number(&nodes[1], 0, 1));
    cr_assert(send_number(&nodes[1], 1, 2));
    turn();
    cr_assert_eq(nodes[1].acked_count, 0);
    tell(&nodes[1], false);
    cr_assert_eq(nodes[1].acked_count, 2);
    cr_assert_eq(counter_sum(COUNTER_MESH_DROPPED), dropped + 2);
}

Test(mesh, what_members_on_a_node_that_left_did_not_get_comes_back)
{
    open_pair(1 << 20, 5000);
    nodes[2].closed = true;
    struct message *m = message_create(
        &(struct message_parts){.topic = bytes_str("t"), .qos = 1});
    cr_assert(mesh_send(nodes[1].mesh, 1u << 2, m, 5, 7, 0, 1));
    cr_assert(mesh_send(nodes[1].mesh, 1u << 2, m, 0, 0, 0, 2));
    cr_assert(mesh_send(nodes[1].mesh, 1u << 2, m, 5, 8, 0, 3));
    message_unref(m);
    turn();
    tell(&nodes[1], false);
    cr_assert_eq(nodes[1].lost, 2);
    cr_assert_eq(nodes[1].lost_sent, 0);
    cr_assert_eq(nodes[1].lost_member, 8);
    cr_assert_eq(nodes[1].acked_count, 3);
}

Test(mesh, numbers_begin_again_with_a_new_incarnation_of_the_receiver)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    /* Node 2 restarts; node 1 learns of it a little later. */
    nodes[2].incarnation = 30;
    mesh_destroy(nodes[2].mesh);
    create(&nodes[2], 1 << 20, 5000);
    tell(&nodes[2], true);
    cr_assert(send_number(&nodes[1], 1, 2)); /* to the old one */
    for (int i = 0; i < 5; i++) {
        turn();
    }
    cr_assert_eq(nodes[2].got_count, 1);
    tell(&nodes[1], true);
    cr_assert_eq(nodes[1].acked_count, 2); /* it left */
    cr_assert(send_number(&nodes[1], 1, 3));
    RUN_UNTIL(nodes[1].acked_count == 3);
    check_in_order(&nodes[2], 2);
}

Test(mesh, numbers_begin_again_with_a_new_incarnation_of_the_sender)
{
    open_pair(1 << 20, 5000);
    for (uint32_t i = 0; i < 10; i++) {
        cr_assert(send_number(&nodes[1], i, 0));
    }
    RUN_UNTIL(nodes[2].got_count == 10);
    nodes[1].incarnation = 31;
    tell(&nodes[1], true);
    cr_assert(send_number(&nodes[1], 10, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    check_in_order(&nodes[2], 11);
    tell(&nodes[2], true); /* it learns late: nothing changes */
    cr_assert(send_number(&nodes[1], 11, 2));
    RUN_UNTIL(nodes[1].acked_count == 2);
    check_in_order(&nodes[2], 12);
}

Test(mesh, a_closed_incarnation_is_not_listened_to)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 1));
    RUN_UNTIL(nodes[1].acked_count == 1);
    tell(&nodes[2], false);
    cr_assert(send_number(&nodes[1], 1, 2));
    for (int i = 0; i < 10; i++) {
        turn();
    }
    cr_assert_eq(nodes[2].got_count, 1);
    nodes[1].incarnation = 40;
    tell(&nodes[1], true);
    tell(&nodes[2], true);
    cr_assert(send_number(&nodes[1], 1, 3));
    RUN_UNTIL(nodes[1].acked_count == 3);
    check_in_order(&nodes[2], 2);
}

Test(mesh, the_same_news_twice_changes_nothing)
{
    open_pair(1 << 20, 5000);
    cr_assert(send_number(&nodes[1], 0, 1));
    tell(&nodes[1], true);
    tell(&nodes[1], true);
    RUN_UNTIL(nodes[1].acked_count == 1);
    tell(&nodes[2], true);
    cr_assert(send_number(&nodes[1], 1, 2));
    RUN_UNTIL(nodes[1].acked_count == 2);
    cr_assert_eq(nodes[2].accepts, 1);
    check_in_order(&nodes[2], 2);
}

/* ---- a peer that breaks the rules */

static void raw_peer(struct buf *frames)
{
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct exchange_mesh conn = {.channel.fd = pair[0],
                                 .node = 2,
                                 .incarnation = nodes[2].incarnation,
                                 .worker = 5,
                                 .rest = *frames};
    size_t before = nodes[1].got_count;
    mesh_accept(nodes[1].mesh, &conn);
    char answer[64];
    ssize_t n = 0;
    do {
        n = recv(pair[1], answer, sizeof answer, 0);
    } while (n > 0);
    cr_assert_eq(n, 0); /* closed */
    cr_assert_leq(nodes[1].got_count, before + 1);
    close(pair[1]);
    buf_close(frames);
}

Test(mesh, a_peer_that_breaks_the_rules_is_cut_off)
{
    open_pair(1 << 20, 5000);
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("t"), .payload = bytes_str("1234"), .qos = 1});
    struct mesh_start start = {.sender = nodes[2].incarnation,
                               .receiver = nodes[1].incarnation,
                               .base = 1};
    struct mesh_data first = {.seq = 1};
    struct mesh_data third = {.seq = 3};
    struct buf b = {0};
    mesh_frame_data(&b, &first, m); /* without START */
    raw_peer(&b);
    mesh_frame_ping(&b);
    raw_peer(&b);
    mesh_frame_ack(&b, 1);
    raw_peer(&b);
    mesh_frame_start(&b, &start);
    mesh_frame_lag(&b, &(struct lag_notice){.subscriber = 1});
    raw_peer(&b);
    mesh_frame_start(&b, &start);
    mesh_frame_start(&b, &start); /* twice */
    raw_peer(&b);
    mesh_frame_start(&b, &start);
    mesh_frame_data(&b, &first, m);
    mesh_frame_data(&b, &third, m); /* a gap */
    raw_peer(&b);
    start.receiver++; /* not us */
    mesh_frame_start(&b, &start);
    raw_peer(&b);
    start.receiver--;
    start.base = 9; /* what came before is nowhere */
    mesh_frame_start(&b, &start);
    raw_peer(&b);
    message_unref(m);
}
