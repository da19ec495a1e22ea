#include "tests/broker/net/worker_fixture.h"

#include "broker/net/pacer.h"

#define DEVICES    400U
#define ROUNDS_MAX 1000U

static int devices[DEVICES];

TestSuite(gathering, .init = setup, .fini = teardown, .timeout = 120);

static void with_gathering(struct worker_options *opt)
{
    opt->gather_interval_us = 5000;
    opt->quota_millicpus = 1; /* so the worker is busy on any machine */
    opt->limits.connect_timeout_ms = 100000;
}

static void with_busy_poll(struct worker_options *opt)
{
    with_gathering(opt);
    opt->busy_poll_us = 1;
}

static void expect_four_bytes(int fd, const char *expected)
{
    char got[4];
    cr_assert_eq(recv(fd, got, sizeof got, MSG_WAITALL), 4);
    cr_assert_arr_eq(got, expected, sizeof got);
}

static void connect_devices(void)
{
    static struct listener_options listener;
    listener = on_loopback();
    start(&listener, 1);
    for (unsigned i = 0; i < DEVICES; i++) {
        devices[i] = dial(listener.port);
        say_connect(devices[i], MQTT_3_1_1, 0);
    }
    while (sessions < DEVICES) {
        (void)inbox_wait(cluster, 100);
    }
    for (unsigned i = 0; i < DEVICES; i++) {
        expect_four_bytes(devices[i], "\x20\x02\0\0");
    }
}

/* After a silence, each device publishes at QoS 1 and gets its PUBACK. */
static void publish_round(void)
{
    (void)poll(NULL, 0, PACER_SILENCE_MS + 2);
    for (unsigned i = 0; i < DEVICES; i++) {
        cr_assert_eq(send(devices[i], "\x32\x05\0\x01t\0\x07", 7, MSG_NOSIGNAL),
                     7);
    }
    for (unsigned i = 0; i < DEVICES; i++) {
        expect_four_bytes(devices[i], "\x40\x02\0\x07");
    }
}

Test(gathering, a_worker_that_gathers_answers_every_device)
{
    adjust = with_gathering;
    connect_devices();
    for (unsigned i = 0; counter_sum(COUNTER_WORKER_GATHER_SLEEPS) < 10; i++) {
        cr_assert_lt(i, ROUNDS_MAX, "the worker never gathered");
        publish_round();
    }
}

Test(gathering, busy_poll_turns_it_off)
{
    adjust = with_busy_poll;
    connect_devices();
    for (unsigned i = 0; i < 8; i++) {
        publish_round();
    }
    cr_assert_eq(counter_sum(COUNTER_WORKER_GATHER_SLEEPS), 0);
}
