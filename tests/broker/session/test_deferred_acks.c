/* Acknowledgements that wait for the commit of the next publish. */
#include "harness.h"

#include "broker/session/flow/returns.h"

#define GROUP 7u

static void set_up(void)
{
    rig_setup();
    rig.host.ack_delay_ms = SESSION_ACK_DELAY_MS;
    rig.host.limits.inflight_max = 20;
}

TestSuite(deferred_acks, .init = set_up, .fini = rig_teardown);

/* Returns the packet id. A `group` of 0 is the session's own queue. */
static uint16_t deliver(struct client *c, uint64_t group, uint64_t seq,
                        uint8_t qos)
{
    give_delivery(&(struct exchange_delivery){
        .kind = group != 0 ? EXCHANGE_MEMBER : EXCHANGE_DELIVER,
        .conn = c->conn,
        .session = client_session(c),
        .group = group,
        .seq = seq,
        .qos = qos,
        .message = message_made("t", "x", qos)});
    return expect_publish(c, "t", "x", qos).id;
}

/* How many messages, each acknowledged at once, precede the first proposal. */
static uint64_t acks_per_command(struct client *c, uint64_t group)
{
    uint64_t n = 0;
    while (count_proposed(COMMAND_ACK) == 0 && n < 1000) {
        send_ack(c, PACKET_PUBACK, deliver(c, group, ++n, 1), 0);
    }
    return n;
}

static struct client *with_deferred_ack(void)
{
    struct client *c = connected_durable(MQTT_5_0, "s");
    send_ack(c, PACKET_PUBACK, deliver(c, 0, 1, 1), 0);
    cr_assert_eq(count_proposed(COMMAND_ACK), 0);
    return c;
}

Test(deferred_acks, one_is_proposed_after_the_delay)
{
    (void)with_deferred_ack();
    cr_assert_eq(rig.host.acks_due_ms, rig.host.now_ms + SESSION_ACK_DELAY_MS);
    rig.host.now_ms = rig.host.acks_due_ms;
    rig_turn();
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
    cr_assert_eq(rig.host.acks_due_ms, 0);
}

Test(deferred_acks, one_goes_with_the_next_publish)
{
    struct client *publisher = connected_durable(MQTT_5_0, "p");
    (void)with_deferred_ack();
    publish(publisher, "t", "x", 2, 1);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 1);
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
}

Test(deferred_acks, one_precedes_the_end_of_its_connection)
{
    client_gone(with_deferred_ack());
    cr_assert_eq(rig.proposed[rig.proposed_count - 2].c.type, COMMAND_ACK);
    cr_assert_eq(rig.proposed[rig.proposed_count - 1].c.type, COMMAND_CLOSED);
}

Test(deferred_acks, one_precedes_a_change_of_subscriptions)
{
    subscribe(with_deferred_ack(), "other", 1);
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
}

Test(deferred_acks, they_take_a_quarter_of_a_sessions_window_at_most)
{
    cr_assert_eq(acks_per_command(connected_durable(MQTT_5_0, "s"), 0), 64);
}

Test(deferred_acks, a_group_member_with_a_window_of_one_is_not_slowed)
{
    rig.host.limits.inflight_max = 1;
    cr_assert_eq(acks_per_command(connected(MQTT_5_0, "s"), GROUP), 1);
}

Test(deferred_acks, they_take_a_quarter_of_a_members_window_at_most)
{
    cr_assert_eq(acks_per_command(connected(MQTT_5_0, "s"), GROUP), 5);
}

Test(deferred_acks, a_backlog_is_not_slowed)
{
    struct client *c = connected_durable(MQTT_5_0, "s");
    uint16_t first = deliver(c, 0, 1, 1);
    for (uint64_t seq = 2; seq <= 5; seq++) {
        (void)deliver(c, 0, seq, 1);
    }
    send_ack(c, PACKET_PUBACK, first, 0);
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
}

Test(deferred_acks, the_fifth_batch_waits_for_a_commit)
{
    struct client *c = connected_durable(MQTT_5_0, "s");
    uint16_t ids[RETURNS_BATCHES_MAX + 1];
    for (unsigned i = 0; i <= RETURNS_BATCHES_MAX; i++) {
        ids[i] = deliver(c, 0, i + 1, 2);
    }
    rig.manual = true;
    struct inbox_item *batches[RETURNS_BATCHES_MAX + 1];
    for (unsigned i = 0; i <= RETURNS_BATCHES_MAX; i++) {
        send_ack(c, PACKET_PUBREC, ids[i], 0);
        batches[i] = (void *)rig_take_type(EXCHANGE_BATCH);
        cr_assert_eq(batches[i] != NULL, i < RETURNS_BATCHES_MAX);
    }
    rig.manual = false;
    for (unsigned i = 0; i < RETURNS_BATCHES_MAX; i++) {
        session_host_receive(&rig.host, batches[i]);
        rig_turn();
        cr_assert_eq(count_proposed(COMMAND_ACK), 1);
    }
}

Test(deferred_acks, pubrec_and_rejections_do_not_wait)
{
    struct client *c = connected_durable(MQTT_5_0, "s");
    send_ack(c, PACKET_PUBREC, deliver(c, 0, 1, 2), 0);
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
    send_ack(c, PACKET_PUBACK, deliver(c, 0, 2, 1), REASON_UNSPECIFIED);
    cr_assert_eq(count_proposed(COMMAND_ACK), 2);
}
