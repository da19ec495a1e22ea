#include "broker/session/core/recheck.h"
#include "harness.h"

#define INTERVAL_MS 60000U
#define LATEST_MS   (INTERVAL_MS + INTERVAL_MS / 4)

static uint32_t interval_ms(void *ctx, unsigned listener)
{
    return INTERVAL_MS;
}

static void setup(void)
{
    rig_setup();
    rig.host.access.recheck_ms = interval_ms;
}

TestSuite(recheck, .init = setup, .fini = rig_teardown);

/* Returns the number of requests that were sent. */
static unsigned wait_ms(uint64_t ms)
{
    unsigned before = rig.access_asked;
    rig.host.now_ms += ms;
    rig_turn();
    return rig.access_asked - before;
}

static void answer(uint64_t conn, uint32_t ticket, uint8_t reason)
{
    recheck_answered(&rig.host, &(struct exchange_access){.conn = conn,
                                                          .ticket = ticket,
                                                          .reason = reason,
                                                          .recheck = true});
}

static void expect_allowed(struct client *c, const char *topic)
{
    publish(c, topic, "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
}

static struct client *sensor(void)
{
    struct client *c = connected(MQTT_5_0, "sensor");
    expect_allowed(c, "t");
    return c;
}

Test(recheck, a_silent_client_loses_the_permission_at_each_qos)
{
    struct client *c = sensor();
    subscribe(c, "t", 0);
    for (int i = 0; i < 3; i++) { /* until they take the path for bursts */
        publish(c, "t", "x", 0, 0);
        expect_publish(c, "t", "x", 0);
    }
    rig.denied_topic = "t";
    cr_assert_eq(wait_ms(INTERVAL_MS - 1), 0);
    cr_assert_eq(wait_ms(INTERVAL_MS / 4), 2);
    cr_assert_eq(wait_ms(LATEST_MS), 0);
    publish(c, "t", "x", 0, 0);
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NOT_AUTHORIZED);
    expect_nothing(c);
}

Test(recheck, a_slow_or_failing_source_does_not_affect_the_client)
{
    struct client *c = sensor();
    rig.later_topic = "t";
    cr_assert_eq(wait_ms(LATEST_MS), 1);
    cr_assert_eq(wait_ms(LATEST_MS), 0);
    expect_allowed(c, "t");
    answer(c->conn, rig.ticket, REASON_SERVER_BUSY);
    expect_allowed(c, "t");
    cr_assert_eq(wait_ms(LATEST_MS), 1);
}

Test(recheck, an_answer_about_the_previous_topic_is_ignored)
{
    struct client *c = sensor();
    rig.later_topic = "t";
    cr_assert_eq(wait_ms(LATEST_MS), 1);
    uint32_t ticket = rig.ticket;
    expect_allowed(c, "u");
    rig.later_topic = "u";
    answer(c->conn, ticket, REASON_NOT_AUTHORIZED);
    expect_allowed(c, "u");
}

Test(recheck, a_fleet_is_spread_out_and_its_requests_are_limited)
{
    struct client *gone = sensor();
    rig.later_topic = "t";
    cr_assert_eq(wait_ms(LATEST_MS), 1);
    uint64_t conn = gone->conn;
    uint32_t ticket = rig.ticket;
    client_gone(gone);
    rig.later_topic = NULL;
    for (int i = 0; i < 40; i++) {
        expect_allowed(sensor(), "t");
    }
    unsigned first_half = wait_ms(INTERVAL_MS + INTERVAL_MS / 8);
    cr_assert(first_half > 10 && first_half < 30);
    rig.later_topic = "t";
    cr_assert_eq(wait_ms(LATEST_MS),
                 RECHECK_PENDING_MAX / rig.host.workers - 1);
    answer(conn, ticket, REASON_SUCCESS);
    cr_assert_eq(wait_ms(0), 1);
}

Test(recheck, an_idle_fleet_causes_few_requests_and_delays_no_revocation)
{
    struct client *fleet[40];
    for (int i = 0; i < 40; i++) {
        fleet[i] = sensor();
    }
    for (int round = 0; round < 2; round++) {
        cr_assert_eq(wait_ms(LATEST_MS),
                     RECHECK_IDLE_RATE_MAX / rig.host.workers);
    }
    for (int i = 0; i < 40; i++) {
        expect_allowed(fleet[i], "t");
    }
    cr_assert_eq(wait_ms(LATEST_MS), 40);
}

Test(recheck, the_permission_to_receive_expires_too)
{
    rig.deliver_decided = true;
    struct client *c = sensor();
    struct client *reader = connected(MQTT_5_0, "reader");
    subscribe(reader, "t", 0);
    publish(c, "t", "x", 0, 0);
    expect_publish(reader, "t", "x", 0);
    rig.denied_topic = "t";
    rig.denied_client = "reader";
    (void)wait_ms(INTERVAL_MS);
    publish(c, "t", "x", 0, 0);
    expect_nothing(reader);
}
