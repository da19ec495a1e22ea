#include "cluster/net/link.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/mem.h"
#include "base/net/endpoint.h"
#include "cluster/cluster.h"
#include "cluster/common/message.h"
#include "cluster/net/gate.h"
#include "tests/base/tls/tls_fixture.h"
#include "tests/support/logging.h"
#include "tests/support/port.h"

#include <criterion/criterion.h>
#include <event2/event.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PATIENCE_MS 10000u
#define DEAD_MS     1000u

/* One end: a gate and its links, all ends on one base. */
struct end {
    struct hello_self self;
    _Atomic uint64_t incarnation;
    struct cluster_member member;
    struct gate *gate;
    struct inbox *inbox; /* where the gate posts to */
    struct links *links;
    struct channel_context *tls;
    bool refuses; /* closes each connection after the hello */
    int ups, downs;
    uint64_t last_node;
    struct buf heard; /* bodies of core frames, one after the other */
    size_t frames;
};

static struct event_base *base;
static struct event *timer;

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
}

static void set_up(void)
{
    base = event_base_new();
    timer = event_new(base, -1, EV_PERSIST, on_timer, NULL);
    struct timeval tick = {.tv_usec = 5000};
    event_add(timer, &tick);
}

static void tear_down(void)
{
    event_free(timer);
    event_base_free(base);
}

TestSuite(link, .init = set_up, .fini = tear_down);

static void on_up(void *ctx, uint64_t node)
{
    struct end *e = ctx;
    e->ups++;
    e->last_node = node;
}

static void on_down(void *ctx, uint64_t node)
{
    struct end *e = ctx;
    e->downs++;
}

static bool on_frame(void *ctx, uint64_t node, const struct wire_frame *f)
{
    struct end *e = ctx;
    if (f->kind != WIRE_CORE) {
        return false;
    }
    e->frames++;
    buf_add(&e->heard, f->body.p, f->body.len);
    return true;
}

static const struct links_events events = {
    .up = on_up, .down = on_down, .frame = on_frame};

static void on_arrived(void *ctx, struct inbox_item *item)
{
    struct end *e = ctx;
    cr_assert_eq(item->type, CLUSTER_ARRIVED);
    struct gate_arrival *a = (struct gate_arrival *)(void *)item;
    if (e->refuses) {
        channel_close(&a->channel);
    } else {
        links_adopt(e->links, &a->channel, a->intro.from, buf_bytes(&a->rest));
    }
    gate_arrival_free(a);
}

static void end_open_gate(struct end *e)
{
    e->inbox = inbox_create(base, on_arrived, e);
    struct gate_options opt = {.listen = e->member.address,
                               .self = &e->self,
                               .incarnation = &e->incarnation,
                               .dead_ms = DEAD_MS,
                               .tls = e->tls,
                               .arrived = e->inbox};
    char error[256];
    cr_assert_eq(gate_open(&e->gate, &opt, error), 0, "%s", error);
}

static void end_open_tls(struct end *e, uint64_t id, const char *secret,
                         struct channel_context *tls)
{
    *e = (struct end){.self = {.id = id, .name_hash = 1},
                      .member = {.id = id},
                      .tls = tls};
    strcpy(e->self.secrets.primary, secret != NULL ? secret : "");
    (void)snprintf(e->member.address, sizeof e->member.address, "127.0.0.1:%u",
                   port_free());
    struct links_options opt = {.base = base,
                                .self = &e->self,
                                .incarnation = &e->incarnation,
                                .tls = tls,
                                .dead_ms = DEAD_MS,
                                .events = &events,
                                .ctx = e};
    e->links = links_create(&opt);
    end_open_gate(e);
}

static void end_open(struct end *e, uint64_t id, const char *secret)
{
    end_open_tls(e, id, secret, NULL);
}

static void end_close(struct end *e)
{
    gate_close(e->gate);
    inbox_destroy(e->inbox);
    links_destroy(e->links);
    channel_context_unref(e->tls);
    buf_close(&e->heard);
}

/* Runs the loop for both ends until `done` says so. */
static void run_until(struct end *a, struct end *b, bool (*done)(void))
{
    uint64_t end = clock_mono_ms() + PATIENCE_MS;
    while (!done()) {
        uint64_t now = clock_mono_ms();
        cr_assert_lt(now, end, "timed out");
        event_base_loop(base, EVLOOP_ONCE);
        links_tick(a->links, now);
        links_tick(b->links, now);
        links_flush(a->links);
        links_flush(b->links);
    }
}

static struct end one, two;

static bool both_up(void)
{
    return links_up(one.links, 2) && links_up(two.links, 1);
}

static bool both_down(void)
{
    return one.downs > 0 && two.downs > 0;
}

static void know_each_other(void)
{
    struct cluster_member all[2] = {one.member, two.member};
    links_members(one.links, all, 2);
    links_members(two.links, all, 2);
}

Test(link, two_members_are_linked_by_one_connection)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    know_each_other();
    run_until(&one, &two, both_up);
    cr_assert_eq(one.ups, 1);
    cr_assert_eq(two.ups, 1);
    cr_assert_eq(one.last_node, 2);
    cr_assert_eq(one.downs + two.downs, 0);
    end_close(&one);
    end_close(&two);
}

static bool heard_all(void)
{
    return one.frames == 2 && two.frames == 1000;
}

static void exchange_frames(void)
{
    know_each_other();
    run_until(&one, &two, both_up);
    uint8_t *large = mem_zalloc(5 << 20, 1);
    large[(5 << 20) - 1] = 9;
    for (uint32_t i = 0; i < 1000; i++) {
        links_send(one.links, 2, WIRE_CORE, bytes_of(&i, sizeof i));
    }
    links_send(two.links, 1, WIRE_CORE, bytes_of(large, 5 << 20));
    links_send(two.links, 1, WIRE_CORE, bytes_str("end"));
    run_until(&one, &two, heard_all);
    for (uint32_t i = 0; i < 1000; i++) {
        uint32_t got = 0;
        memcpy(&got, two.heard.data + i * sizeof i, sizeof got);
        cr_assert_eq(got, i);
    }
    cr_assert_eq(one.heard.len, (5u << 20) + 3);
    cr_assert_eq(one.heard.data[(5 << 20) - 1], 9);
    mem_free(large);
    end_close(&one);
    end_close(&two);
}

Test(link, frames_go_both_ways_in_order_also_large_ones)
{
    end_open(&one, 1, "secret");
    end_open(&two, 2, "secret");
    exchange_frames();
}

/* ---- with certificates */

Test(link, frames_go_both_ways_encrypted)
{
    tls_fixture_make(3);
    end_open_tls(&one, 1, NULL, tls_fixture_context(1));
    end_open_tls(&two, 2, NULL, tls_fixture_context(2));
    exchange_frames();
    tls_fixture_remove();
}

static uint64_t refused_before;

static bool two_is_refused(void)
{
    return counter_sum(COUNTER_CLUSTER_REFUSED_NODE) > refused_before;
}

/* Node 3's certificate where node 2 is said to be, and the other way round. */
Test(link, a_certificate_is_good_for_its_own_node_only)
{
    tls_fixture_make(3);
    refused_before = counter_sum(COUNTER_CLUSTER_REFUSED_NODE);
    end_open_tls(&one, 1, NULL, tls_fixture_context(1));
    end_open_tls(&two, 2, NULL, tls_fixture_context(3));
    links_members(one.links, &two.member, 1); /* one dials */
    run_until(&one, &two, two_is_refused);
    refused_before = counter_sum(COUNTER_CLUSTER_REFUSED_NODE);
    links_members(one.links, NULL, 0);
    links_members(two.links, &one.member, 1); /* two dials */
    run_until(&one, &two, two_is_refused);
    cr_assert_eq(one.ups + two.ups, 0);
    end_close(&one);
    end_close(&two);
    tls_fixture_remove();
}

/* The blank node knows nobody: the members dial it. */
Test(link, a_node_that_knows_nobody_is_reached_by_a_larger_id)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    links_members(two.links, &one.member, 1);
    run_until(&one, &two, both_up);
    cr_assert_eq(one.ups, 1);
    end_close(&one);
    end_close(&two);
}

static bool two_up_twice(void)
{
    return both_up() && two.ups == 2;
}

Test(link, a_peer_that_comes_back_is_linked_again)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    know_each_other();
    run_until(&one, &two, both_up);
    struct links_options again = {.base = base,
                                  .self = &one.self,
                                  .incarnation = &one.incarnation,
                                  .dead_ms = DEAD_MS,
                                  .events = &events,
                                  .ctx = &one};
    links_destroy(one.links);
    one.links = links_create(&again);
    know_each_other();
    run_until(&one, &two, two_up_twice);
    cr_assert_eq(two.downs, 1);
    end_close(&one);
    end_close(&two);
}

static bool twice_up(void)
{
    return both_up() && one.ups >= 2 && two.ups >= 2;
}

/* Node 2 accepts a connection of node 1 from 127.0.0.9. Returns its far end. */
static int arrive_from_another_host(void)
{
    char address[32];
    struct endpoint at;
    (void)snprintf(address, sizeof address, "127.0.0.9:%u", port_free());
    cr_assert_eq(endpoint_numeric(address, &at), 0);
    int listener = endpoint_listen(&at);
    struct channel channel = {.fd = endpoint_dial(&at)};
    cr_assert_eq(poll(&(struct pollfd){listener, POLLIN, 0}, 1, PATIENCE_MS), 1);
    int far = accept(listener, NULL, NULL);
    close(listener);
    links_adopt(two.links, &channel, 1, (struct bytes){0});
    return far;
}

static bool one_has_a_frame(void)
{
    return one.frames > 0;
}

Test(link, a_replaced_host_cannot_take_the_link_of_its_replacement)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    know_each_other();
    run_until(&one, &two, both_up);
    links_members(one.links, &one.member, 1); /* from now on, only two dials */
    close(arrive_from_another_host());
    run_until(&one, &two, twice_up);
    for (int i = 0; i < 5; i++) {
        close(arrive_from_another_host());
    }
    links_send(two.links, 1, WIRE_CORE, bytes_str("x"));
    run_until(&one, &two, one_has_a_frame);
    cr_assert_eq(two.downs, 1);
    end_close(&one);
    end_close(&two);
}

static bool one_was_refused_six_times(void)
{
    return one.downs >= 6;
}

Test(link, a_host_that_is_refused_after_the_hello_backs_off)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    two.refuses = true;
    uint64_t start_ms = clock_mono_ms();
    links_members(one.links, &two.member, 1);
    run_until(&one, &two, one_was_refused_six_times);
    cr_assert_geq(clock_mono_ms() - start_ms,
                  (uint64_t)(1 + 2 + 4 + 8 + 16) * LINK_BACKOFF_MIN_MS / 2);
    two.refuses = false;
    run_until(&one, &two, both_up);
    end_close(&one);
    end_close(&two);
}

static int broken_listener;

static bool one_is_connected(void)
{
    return poll(&(struct pollfd){.fd = broken_listener, .events = POLLIN}, 1,
                0) == 1;
}

Test(link, alternating_reasons_are_each_logged_once)
{
    FILE *log = tmpfile();
    log_to(fileno(log),
           (struct log_options){.mask = LOG_MASK(LOG_LEVEL_WARNING)});
    end_open(&one, 1, NULL);
    struct cluster_member broken = {.id = 2};
    (void)snprintf(broken.address, sizeof broken.address, "127.0.0.1:%u",
                   port_free());
    struct endpoint at;
    cr_assert_eq(endpoint_numeric(broken.address, &at), 0);
    broken_listener = endpoint_listen(&at);
    links_members(one.links, &broken, 1);
    int peers[5];
    for (int i = 0; i < 5; i++) {
        run_until(&one, &one, one_is_connected);
        peers[i] = accept(broken_listener, NULL, NULL);
        if (i % 2 == 0) {
            cr_assert_eq(send(peers[i], "no such frame", 13, MSG_NOSIGNAL), 13);
        }
        cr_assert_eq(shutdown(peers[i], SHUT_WR), 0);
    }
    end_close(&one);
    log_only(0);

    rewind(log);
    int failures = 0;
    for (char line[512]; fgets(line, sizeof line, log) != NULL;) {
        failures += strstr(line, "cannot reach") != NULL;
    }
    cr_assert_eq(failures, 2);
    for (int i = 0; i < 5; i++) {
        close(peers[i]);
    }
    close(broken_listener);
    (void)fclose(log);
}

Test(link, a_full_queue_resets_the_link)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    know_each_other();
    run_until(&one, &two, both_up);
    size_t len = (size_t)16 << 20;
    uint8_t *large = mem_zalloc(len, 1);
    for (int i = 0; i < 5; i++) { /* nothing is written in between */
        links_send(one.links, 2, WIRE_CORE, bytes_of(large, len));
    }
    cr_assert_eq(one.downs, 0, "not from within links_send()");
    run_until(&one, &two, both_down);
    run_until(&one, &two, twice_up);
    mem_free(large);
    end_close(&one);
    end_close(&two);
}

Test(link, an_unknown_frame_resets_the_link)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    know_each_other();
    run_until(&one, &two, both_up);
    links_send(one.links, 2, WIRE_HELLO, bytes_str("again?"));
    run_until(&one, &two, both_down);
    end_close(&one);
    end_close(&two);
}

static uint64_t later_ms;

static bool later(void)
{
    return clock_mono_ms() >= later_ms;
}

Test(link, another_secret_never_links)
{
    end_open(&one, 1, "this");
    end_open(&two, 2, "that");
    know_each_other();
    later_ms = clock_mono_ms() + 400;
    run_until(&one, &two, later);
    cr_assert_eq(one.ups + two.ups, 0);
    end_close(&one);
    end_close(&two);
}

Test(link, pings_keep_an_idle_link_up)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    know_each_other();
    run_until(&one, &two, both_up);
    later_ms = clock_mono_ms() + DEAD_MS * 5 / 4;
    run_until(&one, &two, later);
    cr_assert_eq(one.downs + two.downs, 0);
    end_close(&one);
    end_close(&two);
}

/* ---- the gate alone */

static int dial_raw(void)
{
    struct endpoint to;
    cr_assert_eq(endpoint_numeric(one.member.address, &to), 0);
    int fd = socket(to.addr.ss_family, SOCK_STREAM, 0);
    cr_assert_eq(connect(fd, (struct sockaddr *)&to.addr, to.len), 0);
    return fd;
}

Test(link, without_a_secret_only_loopback_is_listened_on)
{
    struct hello_self self = {.id = 1};
    _Atomic uint64_t incarnation = 0;
    struct inbox *inbox = inbox_create(base, on_arrived, NULL);
    struct gate_options opt = {.listen = "0.0.0.0:0",
                               .self = &self,
                               .incarnation = &incarnation,
                               .arrived = inbox};
    struct gate *gate = NULL;
    char error[256] = "";
    cr_assert_lt(gate_open(&gate, &opt, error), 0);
    cr_assert_not_null(strstr(error, "secret"));
    strcpy(self.secrets.primary, "secret");
    cr_assert_eq(gate_open(&gate, &opt, error), 0, "%s", error);
    gate_close(gate);
    inbox_destroy(inbox);
}

static bool one_is_up(void)
{
    return links_up(one.links, 2);
}

static bool one_went_down(void)
{
    return one.downs == 1;
}

/* A peer that says its hello and then nothing, on a connection that lives. */
Test(link, a_silent_peer_is_given_up)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    int fd = dial_raw();
    struct hello_intro intro = {.from = 2, .to = 1, .purpose = HELLO_CONTROL};
    struct cluster_hello *h = hello_dial(&two.self, &intro);
    struct buf in = {0};
    struct buf out = {0};
    cr_assert_eq(cluster_hello_step(h, &in, &out), 0);
    cr_assert_eq(send(fd, out.data, out.len, 0), (ssize_t)out.len);
    run_until(&one, &two, one_is_up);
    run_until(&one, &two, one_went_down);
    cluster_hello_end(h);
    buf_close(&in);
    buf_close(&out);
    close(fd);
    end_close(&one);
    end_close(&two);
}

static int closed_fd;

static bool closed(void)
{
    char c;
    ssize_t n = recv(closed_fd, &c, 1, MSG_DONTWAIT | MSG_PEEK);
    if (n > 0) { /* the refusal */
        n = recv(closed_fd, &c, 1, MSG_DONTWAIT);
        return false;
    }
    return n == 0;
}

Test(link, garbage_at_the_gate_is_closed)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    closed_fd = dial_raw();
    cr_assert_eq(send(closed_fd, "GET / HTTP/1.0\r\n\r\n", 18, 0), 18);
    run_until(&one, &two, closed);
    close(closed_fd);
    end_close(&one);
    end_close(&two);
}

/* Strangers who only connect do not keep members out. */
Test(link, a_full_gate_lets_the_oldest_stranger_go)
{
    end_open(&one, 1, NULL);
    end_open(&two, 2, NULL);
    int fds[GATE_GUESTS_MAX + 1];
    for (size_t i = 0; i <= GATE_GUESTS_MAX; i++) {
        fds[i] = dial_raw();
    }
    closed_fd = fds[0];
    run_until(&one, &two, closed);
    links_members(two.links, &one.member, 1);
    run_until(&one, &two, both_up);
    for (size_t i = 0; i <= GATE_GUESTS_MAX; i++) {
        close(fds[i]);
    }
    end_close(&one);
    end_close(&two);
}
