#include "tests/broker/net/worker_fixture.h"
#include "tests/support/skip.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/un.h>

TestSuite(worker, .init = setup, .fini = teardown, .timeout = 60);

Test(worker, a_client_connects_pings_and_leaves)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int fd = client(l.port);
    ping(fd);
    cr_assert_eq(send(fd, "\xE0\0", 2, MSG_NOSIGNAL), 2);
    expect(fd, "", 0);
    close(fd);
}

Test(worker, a_message_goes_from_one_client_to_another)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int subscriber = client(l.port);
    int publisher = client(l.port);
    struct packet_filter f = {.filter = bytes_str("a/+")};
    struct buf b = {0};
    packet_subscribe_encode(&b, MQTT_3_1_1, 7, &f, 1, (struct bytes){0});
    transmit(subscriber, &b);
    expect(subscriber, "\x90\x03\0\x07\0", 5);
    struct packet_publish p = {.topic = bytes_str("a/b"),
                               .payload = bytes_str("hello")};
    struct buf packet = {0};
    packet_publish_encode(&packet, MQTT_3_1_1, &p, (struct bytes){0});
    for (int i = 0; i < 100; i++) {
        buf_add(&b, packet.data, packet.len);
    }
    transmit(publisher, &b);
    for (int i = 0; i < 100; i++) {
        expect(subscriber, packet.data, packet.len);
    }
    buf_close(&packet);
    close(subscriber);
    close(publisher);
}

Test(worker, a_large_message_arrives_whole)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int fd = client(l.port);
    struct packet_filter f = {.filter = bytes_str("#")};
    struct buf b = {0};
    packet_subscribe_encode(&b, MQTT_3_1_1, 7, &f, 1, (struct bytes){0});
    transmit(fd, &b);
    expect(fd, "\x90\x03\0\x07\0", 5);
    uint8_t *payload = mem_zalloc(1, 900000);
    for (size_t i = 0; i < 900000; i++) {
        payload[i] = (uint8_t)(i * 31);
    }
    struct packet_publish p = {.topic = bytes_str("big"),
                               .payload = bytes_of(payload, 900000)};
    packet_publish_encode(&b, MQTT_3_1_1, &p, (struct bytes){0});
    cr_assert_eq(send(fd, b.data, b.len, MSG_NOSIGNAL), (ssize_t)b.len);
    struct buf got = {0};
    while (got.len < b.len) {
        uint8_t *to = buf_reserve(&got, 65536);
        ssize_t n = recv(fd, to, 65536, 0);
        cr_assert_gt(n, 0);
        got.len += (size_t)n;
    }
    cr_assert(bytes_equal(buf_bytes(&got), buf_bytes(&b)));
    buf_close(&got);
    buf_close(&b);
    mem_free(payload);
    close(fd);
}

Test(worker, a_client_that_says_nothing_is_closed_after_the_connect_timeout)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int fd = dial(l.port);
    uint64_t began = clock_mono_ms();
    expect(fd, "", 0);
    uint64_t took = clock_mono_ms() - began;
    cr_assert(took >= 1900 && took < 5000, "%lu", (unsigned long)took);
    close(fd);
}

Test(worker, a_silent_client_is_closed_after_one_and_a_half_keep_alives)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int fd = dial(l.port);
    say_connect(fd, MQTT_3_1_1, 1);
    expect(fd, "\x20\x02\0\0", 4);
    uint64_t began = clock_mono_ms();
    expect(fd, "", 0);
    uint64_t took = clock_mono_ms() - began;
    cr_assert(took >= 1400 && took < 4000, "%lu", (unsigned long)took);
    close(fd);
}

Test(worker, clients_are_told_when_it_stops)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int fd = dial(l.port);
    say_connect(fd, MQTT_5_0, 60);
    struct buf connack = receive(fd);
    cr_assert_eq(connack.data[0], 0x20);
    buf_close(&connack);
    worker_stop(workers[0], 2000);
    worker_stop(workers[0], 2000); /* once is enough */
    struct buf bye = receive(fd);
    cr_assert_geq(bye.len, 3);
    cr_assert_eq(bye.data[0], 0xE0);
    cr_assert_eq(bye.data[2], 0x8B);
    buf_close(&bye);
    expect(fd, "", 0);
    close(fd);
}

Test(worker, a_full_listener_refuses_until_somebody_leaves)
{
    struct listener_options l = on_loopback();
    _Atomic uint32_t count = 0;
    l.connections = &count;
    l.connections_max = 2;
    start(&l, 1);
    int a = client(l.port);
    int b = client(l.port);
    int c = dial(l.port);
    expect(c, "", 0);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_LISTENER), 1);
    close(c);
    ping(a);
    close(b);
    while (atomic_load(&count) > 1) {
        (void)inbox_wait(cluster, 1);
    }
    b = client(l.port);
    ping(b);
    close(a);
    close(b);
    stop_all();
    cr_assert_eq(atomic_load(&count), 0);
}

Test(worker, two_workers_share_a_port_and_exchange_messages)
{
    struct listener_options l = on_loopback();
    start(&l, 2);
    int fds[20];
    for (int i = 0; i < 20; i++) {
        fds[i] = client(l.port);
    }
    cr_assert_gt(opens_by_worker[0], 0);
    cr_assert_gt(opens_by_worker[1], 0);
    for (int i = 0; i < 20; i++) {
        ping(fds[i]);
        close(fds[i]);
    }
}

Test(worker, a_unix_socket_is_handed_round)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/tmp/avocet_test_%d.sock",
                   (int)getpid());
    struct listener_options l = {
        .name = "unix:default", .policy = open_policy(), .fd = -1};
    memcpy(l.address, path, sizeof path);
    start(&l, 2);
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    memcpy(a.sun_path, path, sizeof path);
    for (int i = 0; i < 4; i++) {
        int fd = socket(AF_UNIX, SOCK_STREAM, 0);
        cr_assert_eq(connect(fd, (void *)&a, sizeof a), 0);
        say_connect(fd, MQTT_3_1_1, 60);
        expect(fd, "\x20\x02\0\0", 4);
        close(fd);
    }
    cr_assert_eq(opens_by_worker[0], 2);
    cr_assert_eq(opens_by_worker[1], 2);
    stop_all();
    cr_assert_neq(access(path, F_OK), 0); /* cleaned up */
}

Test(worker, an_inherited_socket_serves)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in a = {.sin_family = AF_INET,
                            .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    cr_assert_eq(bind(fd, (void *)&a, sizeof a), 0);
    cr_assert_eq(listen(fd, 16), 0);
    cr_assert_eq(getsockname(fd, (void *)&a, &len), 0);
    struct listener_options l = on_loopback();
    l.fd = fd;
    start(&l, 1);
    close(fd); /* it has its own */
    cr_assert_eq(l.port, ntohs(a.sin_port));
    int c = client(l.port);
    ping(c);
    close(c);
}

Test(worker, a_port_in_use_is_an_error_with_a_sentence)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in a = {.sin_family = AF_INET,
                            .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    cr_assert_eq(bind(fd, (void *)&a, sizeof a), 0);
    cr_assert_eq(listen(fd, 1), 0);
    cr_assert_eq(getsockname(fd, (void *)&a, &len), 0);
    struct listener_options l = on_loopback();
    l.port = ntohs(a.sin_port);
    struct worker_options opt = options(&l, 0, 1);
    struct worker *w = worker_create(&opt);
    char error[256] = "";
    cr_assert_lt(worker_listen(w, error), 0);
    cr_assert_not_null(strstr(error, "tcp:default"));
    cr_assert_not_null(strstr(error, "127.0.0.1"));
    worker_destroy(w); /* never started */
    close(fd);
}

Test(worker, an_address_that_is_none_is_an_error)
{
    struct listener_options l = on_loopback();
    memcpy(l.address, "300.1.1.1", 10);
    struct worker_options opt = options(&l, 0, 1);
    struct worker *w = worker_create(&opt);
    char error[256] = "";
    cr_assert_lt(worker_listen(w, error), 0);
    cr_assert_not_null(strstr(error, "300.1.1.1"));
    worker_destroy(w);
}

static void count_connections(void *owner, struct exchange_call *call)
{
    *(size_t *)call->arg = worker_connections(owner);
}

static struct exchange_call *come_back;
static void on_reply(void *ctx, struct inbox_item *item)
{
    come_back = container_of(item, struct exchange_call, item);
}

Test(worker, a_call_runs_on_it_and_comes_back)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int a = client(l.port);
    int b = client(l.port);
    struct inbox *mine = inbox_create(NULL, on_reply, NULL);
    size_t n = 0;
    struct exchange_call call = {.item = {.type = EXCHANGE_CALL},
                                 .fn = count_connections,
                                 .reply_to = mine,
                                 .arg = &n};
    inbox_post(worker_inbox(workers[0]), &call.item);
    (void)inbox_wait(mine, 5000);
    cr_assert_eq(come_back, &call);
    cr_assert_eq(n, 2);
    inbox_destroy(mine);
    close(a);
    close(b);
}

/* No descriptor left: accepting pauses, the rest goes on, and it recovers. */
Test(worker, running_out_of_descriptors_pauses_accepting)
{
    struct listener_options l = on_loopback();
    start(&l, 1);
    int served = client(l.port);
    int late = socket(AF_INET, SOCK_STREAM, 0);
    static int eaten[100000];
    int n = 0;
    while (n < 100000 && (eaten[n] = dup(served)) >= 0) {
        n++;
    }
    if (n == 100000) {
        while (n > 0) {
            close(eaten[--n]);
        }
        close(late);
        close(served);
        SKIP_TEST("descriptors do not run out");
    }
    struct sockaddr_in a = {.sin_family = AF_INET,
                            .sin_port = htons(l.port),
                            .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    cr_assert_eq(connect(late, (void *)&a, sizeof a), 0);
    expect(late, "", 0); /* refused, not left hanging */
    ping(served);
    while (n > 0) {
        close(eaten[--n]);
    }
    close(late);
    int again = client(l.port);
    ping(again);
    close(again);
    close(served);
}
