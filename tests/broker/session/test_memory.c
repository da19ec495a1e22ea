/* What is refused when the node is short of memory. */
#include "harness.h"

#include "broker/session/core/memory.h"
#include "broker/session/core/session_state.h"

TestSuite(memory, .init = rig_setup, .fini = rig_teardown);

static void expect_subscription(struct client *c, unsigned n, uint8_t reason)
{
    char filter[16];
    (void)snprintf(filter, sizeof(filter), "t/%u", n);
    struct packet_filter f = {.filter = bytes_str(filter), .qos = 1};
    send_subscribe(c, 9, &f, 1, 0);
    expect_reasons(c, PACKET_SUBACK, 9, &reason, 1);
}

Test(memory, near_the_limit_a_client_gets_a_few_subscriptions)
{
    rig.host.memory = SESSION_MEMORY_TIGHT;
    struct client *c = connected(MQTT_5_0, "c");
    for (unsigned i = 0; i < MEMORY_SUBSCRIPTIONS; i++) {
        expect_subscription(c, i, 1);
    }
    expect_subscription(c, 99, REASON_QUOTA_EXCEEDED);
    expect_subscription(c, 0, 1); /* it exists */
    rig.host.memory = SESSION_MEMORY_AMPLE;
    expect_subscription(c, 99, 1);
}

Test(memory, at_the_limit_consumers_connect_from_a_reserve)
{
    rig.host.workers = MEMORY_RESERVE_CONNECTIONS / 2;
    rig.host.memory = SESSION_MEMORY_EXHAUSTED;
    struct client *first = connected(MQTT_5_0, "first");
    expect_subscription(first, 0, 1);
    expect_subscription(first, 1, 1);
    (void)connected(MQTT_5_0, "second");
    struct client *third = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "third");
    client_connect(third, &p);
    expect_connack(third, REASON_QUOTA_EXCEEDED, NULL);
    (void)connected_durable(MQTT_3_1_1, "resumes");
    client_gone(first);
    (void)connected(MQTT_5_0, "fourth");
}

Test(memory, at_the_limit_a_publisher_may_not_leave_much_state)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    rig.host.memory = SESSION_MEMORY_EXHAUSTED;
    for (uint16_t id = 1; id <= MEMORY_QOS2_IDS; id++) {
        publish(c, "t", "x", 2, id);
        expect_ack(c, PACKET_PUBREC, id, 0);
    }
    publish(c, "t", "x", 1, 1000);
    expect_ack(c, PACKET_PUBACK, 1000, 0);
    publish(c, "t", "x", 2, 1001);
    expect_closed(c, REASON_QUOTA_EXCEEDED);
}

Test(memory, a_publisher_keeps_little_after_a_burst)
{
    const uint16_t burst = 200;
    struct client *c = connected_durable(MQTT_3_1_1, "p");
    rig.manual = true;
    for (uint16_t id = 1; id <= burst; id++) {
        publish(c, "t", "x", 2, id);
    }
    const struct publisher *p = session_by_conn(&rig.host, c->conn)->publisher;
    cr_assert_geq(p->slot_cap, burst);
    rig.manual = false;
    rig_turn();
    for (uint16_t id = 1; id <= burst; id++) {
        expect_ack(c, PACKET_PUBREC, id, 0);
    }
    cr_assert_lt(p->slot_cap, burst);
    publish(c, "t", "x", 2, burst + 1);
    expect_ack(c, PACKET_PUBREC, burst + 1, 0);
}
