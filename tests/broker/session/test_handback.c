/* Deliveries of groups that a member rejects, cannot take, or never finishes.
 */
#include "harness.h"

#include "broker/session/flow/handback.h"

#define GROUP 7u

TestSuite(handback, .init = rig_setup, .fini = rig_teardown);

static void give_entry(struct client *c, uint64_t entry, const char *text)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_MEMBER,
                                    .conn = c->conn,
                                    .session = 101,
                                    .group = GROUP,
                                    .seq = entry,
                                    .qos = 1,
                                    .message = message_made("job", text, 1)});
}

static void give_durable(struct client *c, uint64_t seq, const char *text)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_DELIVER,
                                    .conn = c->conn,
                                    .seq = seq,
                                    .qos = 1,
                                    .message = message_made("job", text, 1)});
}

static void revoke_one(struct client *c, uint64_t group, uint64_t seq)
{
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_REVOKE, .conn = c->conn, .group = group, .seq = seq});
}

/* The position among all proposed commands of the one that reports `first` with
 * this kind; -1 if none does. */
static int reported_at(enum command_ack_kind kind, uint64_t first)
{
    for (size_t i = 0; i < rig.proposed_count; i++) {
        const struct command *c = &rig.proposed[i].c;
        if (c->type != COMMAND_ACK) {
            continue;
        }
        struct reader r = reader_of(c->ack.ranges);
        struct command_ack_range range;
        while (command_ack_next(&r, &range)) {
            if (range.kind == kind && range.first == first) {
                return (int)i;
            }
        }
    }
    return -1;
}

static struct client *connected_with(uint8_t property, uint16_t value)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf properties = {0};
    if (property == PROPERTY_RECEIVE_MAXIMUM) {
        property_put_u16(&properties, property, value);
    } else {
        property_put_u32(&properties, property, value);
    }
    client_connect_with(c, "c", &properties);
    expect_connack(c, 0, NULL);
    return c;
}

Test(handback, a_negative_acknowledgement_is_reported_as_such)
{
    struct client *clean = connected(MQTT_5_0, "clean");
    give_entry(clean, 11, "x");
    send_ack(clean, PACKET_PUBACK, expect_publish(clean, "job", "x", 1).id,
             REASON_UNSPECIFIED);
    cr_assert_geq(reported_at(COMMAND_ACK_GROUP_REJECTED, 11), 0);
    struct client *kept = connected_durable(MQTT_5_0, "kept");
    give_durable(kept, 1, "x");
    send_ack(kept, PACKET_PUBACK, expect_publish(kept, "job", "x", 1).id,
             REASON_UNSPECIFIED);
    cr_assert_geq(reported_at(COMMAND_ACK_REJECTED, 1), 0);
}

Test(handback, a_message_too_large_for_the_member_is_refused)
{
    struct client *c = connected_with(PROPERTY_MAXIMUM_PACKET_SIZE, 40);
    give_entry(c, 11, "0123456789012345678901234567890123456789");
    expect_nothing(c);
    cr_assert_geq(reported_at(COMMAND_ACK_GROUP_REFUSED, 11), 0);
}

Test(handback, unsent_deliveries_are_reported_before_the_close)
{
    struct client *c = connected(MQTT_5_0, "c");
    for (uint64_t entry = 1; entry <= 5; entry++) { /* the window is 4 */
        give_entry(c, entry, "x");
    }
    client_gone(c);
    cr_assert_eq(rig.proposed[rig.proposed_count - 1].c.type, COMMAND_CLOSED);
    cr_assert_geq(reported_at(COMMAND_ACK_GROUP_UNSENT, 5), 0);
    cr_assert_eq(reported_at(COMMAND_ACK_GROUP_UNSENT, 4), -1);
    give_entry(c, 6, "late");
    cr_assert_geq(reported_at(COMMAND_ACK_GROUP_UNSENT, 6), 0);
}

Test(handback, a_revoked_delivery_frees_its_place_in_the_window)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    for (uint64_t entry = 1; entry <= 4; entry++) {
        give_entry(c, entry, "sent");
        expect_publish(c, "job", "sent", 1);
    }
    give_entry(c, 5, "revoked while it waits");
    give_entry(c, 6, "next");
    revoke_one(c, GROUP, 5);
    expect_nothing(c);
    revoke_one(c, GROUP, 1);
    revoke_one(c, GROUP, 1);
    cr_assert_eq(expect_publish(c, "job", "next", 1).id, 5);
    give_entry(c, 7, "waits");
    send_ack(c, PACKET_PUBACK, 1, 0);
    cr_assert_geq(reported_at(COMMAND_ACK_GROUP, 1), 0);
    expect_nothing(c);
}

Test(handback, revoked_deliveries_count_against_receive_maximum)
{
    struct client *c = connected_with(PROPERTY_RECEIVE_MAXIMUM, 4);
    for (uint64_t entry = 1; entry <= 5; entry++) {
        give_entry(c, entry, "x");
    }
    revoke_one(c, GROUP, 1);
    for (int i = 0; i < 4; i++) {
        expect_publish(c, "job", "x", 1);
    }
    expect_nothing(c);
    revoke_one(c, GROUP, 2);
    expect_closed(c, REASON_QUOTA_EXCEEDED);
}

Test(handback, a_client_that_never_acknowledges_is_disconnected)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    for (uint64_t entry = 1; entry <= REVOKED_MAX; entry++) {
        cr_assert_not(c->closed);
        give_entry(c, entry, "x");
        expect_publish(c, "job", "x", 1);
        revoke_one(c, GROUP, entry);
    }
    expect_closed(c, REASON_QUOTA_EXCEEDED);
}

Test(handback, the_packet_id_of_a_revoked_delivery_is_never_reused)
{
    struct client *c = connected_durable(MQTT_5_0, "c");
    for (uint64_t seq = 1; seq <= 5; seq++) {
        give_durable(c, seq, "x");
    }
    revoke_one(c, 0, 5);
    cr_assert_geq(reported_at(COMMAND_ACK_REFUSED, 5), 0);
    revoke_one(c, 0, 1);
    for (int i = 0; i < 4; i++) {
        expect_publish(c, "job", "x", 1);
    }
    give_durable(c, 1 + COMMAND_DELIVERY_IDS, "same id");
    expect_closed(c, REASON_QUOTA_EXCEEDED);
}

Test(handback, a_drain_waits_for_acknowledgements_and_sends_nothing_new)
{
    struct client *c = connected(MQTT_5_0, "c");
    give_entry(c, 1, "sent");
    uint16_t id = expect_publish(c, "job", "sent", 1).id;
    cr_assert_not(session_host_drain(&rig.host));
    give_entry(c, 2, "held back");
    send_ack(c, PACKET_PUBACK, id, 0);
    expect_nothing(c);
    cr_assert(session_host_drain(&rig.host));
    client_gone(c);
    cr_assert_geq(reported_at(COMMAND_ACK_GROUP_UNSENT, 2), 0);
}
