#include "harness.h"

#include "broker/session/core/host_state.h"
#include "broker/session/flow/returns.h"

TestSuite(durable, .init = rig_setup, .fini = rig_teardown);

static void deliver(struct client *c, uint64_t seq, const char *payload,
                    uint8_t qos, bool dup)
{
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_DELIVER,
        .conn = c->conn,
        .session = client_session(c),
        .seq = seq,
        .qos = qos,
        .dup = dup,
        .message = message_made("t", payload, qos)});
}

static void pubrel(struct client *c, uint64_t seq)
{
    give_delivery(&(struct exchange_delivery){.kind = EXCHANGE_PUBREL,
                                              .conn = c->conn,
                                              .session = client_session(c),
                                              .seq = seq});
}

static struct command_ack_range ack_at(size_t i)
{
    const struct command *c = last_proposed(COMMAND_ACK);
    cr_assert_not_null(c);
    cr_assert_lt(i, c->ack.count);
    struct reader r = reader_of(c->ack.ranges);
    struct command_ack_range range = {0};
    for (size_t k = 0; k <= i; k++) {
        cr_assert(command_ack_next(&r, &range));
    }
    return range;
}

static void expect_range(size_t i, enum command_ack_kind kind, uint64_t first,
                         uint64_t count)
{
    struct command_ack_range r = ack_at(i);
    cr_assert_eq(r.kind, kind);
    cr_assert_eq(r.first, first);
    cr_assert_eq(r.count, count);
}

Test(durable, the_packet_id_follows_from_the_sequence_number)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    deliver(s, 65534, "a", 1, false);
    cr_assert_eq(expect_publish(s, "t", "a", 1).id, 65535);
    deliver(s, 65535, "b", 1, false);
    cr_assert_eq(expect_publish(s, "t", "b", 1).id, 1);
}

Test(durable, acknowledgements_become_ranges_of_one_command)
{
    const uint16_t n = RETURNS_BATCHES_MAX;
    rig.host.limits.inflight_max = n + 3;
    struct client *s = connected_durable(MQTT_5_0, "s");
    uint64_t session = rig.next_session;
    for (uint64_t seq = 0; seq < n + 3u; seq++) {
        deliver(s, seq, "x", 1, false);
        expect_publish(s, "t", "x", 1);
    }
    rig.manual = true;
    for (uint16_t id = 1; id <= n; id++) {
        send_ack(s, PACKET_PUBACK, id, 0); /* leaves at once */
    }
    send_ack(s, PACKET_PUBACK, n + 1, 0); /* gather behind them */
    send_ack(s, PACKET_PUBACK, n + 2, 0);
    send_ack(s, PACKET_PUBACK, n + 3, REASON_UNSPECIFIED);
    rig.manual = false;
    rig_turn();
    session_host_flush(&rig.host);
    rig_turn();
    cr_assert_eq(count_proposed(COMMAND_ACK), n + 1u);
    expect_range(0, COMMAND_ACK_DONE, n, 2);
    expect_range(1, COMMAND_ACK_REJECTED, n + 2, 1);
    cr_assert_eq(ack_at(0).session, session);
}

Test(durable, what_exceeds_the_window_waits_in_order)
{
    rig.host.limits.inflight_max = 2;
    struct client *s = connected_durable(MQTT_5_0, "s");
    char payload[] = "0";
    for (uint64_t seq = 0; seq < 4; seq++) {
        payload[0] = (char)('0' + seq);
        deliver(s, seq, payload, 1, false);
    }
    expect_publish(s, "t", "0", 1);
    expect_publish(s, "t", "1", 1);
    expect_nothing(s);
    send_ack(s, PACKET_PUBACK, 1, 0);
    expect_publish(s, "t", "2", 1);
    expect_nothing(s);
    send_ack(s, PACKET_PUBACK, 3, 0);
    expect_publish(s, "t", "3", 1);
}

Test(durable, pubrel_of_qos_2_follows_the_commit_of_pubrec)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    deliver(s, 4, "x", 2, false);
    cr_assert_eq(expect_publish(s, "t", "x", 2).id, 5);
    send_ack(s, PACKET_PUBREC, 5, 0);
    expect_range(0, COMMAND_ACK_RECEIVED, 4, 1);
    expect_nothing(s);
    send_ack(s, PACKET_PUBREC, 5, 0); /* impatient */
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
    pubrel(s, 4);
    expect_ack(s, PACKET_PUBREL, 5, 0);
    send_ack(s, PACKET_PUBCOMP, 5, 0);
    expect_range(0, COMMAND_ACK_DONE, 4, 1);
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.inflight, 0);
}

Test(durable, a_refused_pubrec_finishes_the_message)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    deliver(s, 4, "x", 2, false);
    expect_publish(s, "t", "x", 2);
    send_ack(s, PACKET_PUBREC, 5, REASON_QUOTA_EXCEEDED);
    expect_range(0, COMMAND_ACK_REJECTED, 4, 1);
    expect_nothing(s);
}

Test(durable, resumption_repeats_with_dup_and_goes_on_with_pubrel)
{
    rig.present = true;
    struct client *s = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "s");
    p.clean_start = false;
    client_connect(s, &p);
    cr_assert(expect_connack(s, 0, NULL).session_present);
    deliver(s, 10, "again", 1, true);
    pubrel(s, 11);
    deliver(s, 12, "new", 1, false);
    struct packet_publish again = expect_publish(s, "t", "again", 1);
    cr_assert(again.dup);
    cr_assert_eq(again.id, 11);
    expect_ack(s, PACKET_PUBREL, 12, 0);
    cr_assert_not(expect_publish(s, "t", "new", 1).dup);
    send_ack(s, PACKET_PUBCOMP, 12, 0);
    expect_range(0, COMMAND_ACK_DONE, 11, 1);
}

Test(durable, a_resumed_session_has_its_subscriptions)
{
    rig.manual = true;
    struct client *s = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "s");
    p.clean_start = false;
    client_connect(s, &p);
    exchange_free(rig_take_type(EXCHANGE_COMMAND));
    struct exchange_opened *o = mem_zalloc(1, sizeof(*o));
    o->item.type = EXCHANGE_OPENED;
    o->conn = s->conn;
    o->session = 7;
    o->present = true;
    o->durable = true;
    o->expiry_s = UINT32_MAX;
    buf_add_str(&o->text, "plain$share/g/shared");
    o->count = 2;
    o->filters = mem_zalloc(2, sizeof(*o->filters));
    o->filters[0].full = bytes_of(o->text.data, 5);
    o->filters[1].full = bytes_of(o->text.data + 5, 15);
    session_host_receive(&rig.host, &o->item);
    rig.manual = false;
    rig_turn();
    expect_connack(s, 0, NULL);
    cr_assert_str_eq(rig.subscribed_filters, "plain:0");
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.subscriptions, 2);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "plain", "x", 0, 0);
    expect_publish(s, "plain", "x", 0);
    client_gone(s);
    cr_assert_str_eq(rig.subscribed_filters, "-plain:0");
}

Test(durable, a_message_too_large_is_refused_at_once)
{
    struct client *s = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "s");
    struct buf raw = {0};
    property_put_u32(&raw, PROPERTY_SESSION_EXPIRY, 100);
    property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, 20);
    p.properties.raw = buf_bytes(&raw);
    client_connect(s, &p);
    buf_close(&raw);
    expect_connack(s, 0, NULL);
    deliver(s, 3, "01234567890123456789", 1, false);
    expect_nothing(s);
    rig_turn();
    expect_range(0, COMMAND_ACK_REFUSED, 3, 1);
}

Test(durable, a_late_delivery_needs_the_right_to_it)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    rig.denied_topic = "t";
    rig.deliver_decided = true;
    rig.host.access_generation++;
    deliver(s, 3, "x", 1, false);
    expect_nothing(s);
    rig_turn();
    expect_range(0, COMMAND_ACK_REFUSED, 3, 1);
}

Test(durable, acknowledgements_are_proposed_before_the_end_of_the_session)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    deliver(s, 1, "x", 1, false);
    deliver(s, 2, "x", 1, false);
    expect_publish(s, "t", "x", 1);
    expect_publish(s, "t", "x", 1);
    rig.manual = true;
    send_ack(s, PACKET_PUBACK, 2, 0);
    send_ack(s, PACKET_PUBACK, 3, 0); /* waits for the first command */
    session_destroy(s->s);
    s->s = NULL;
    rig.manual = false;
    rig_turn();
    cr_assert_eq(count_proposed(COMMAND_ACK), 2);
    cr_assert_eq(rig.proposed[rig.proposed_count - 1].c.type, COMMAND_CLOSED);
}

/* ---- the end says what was sent */

static void expect_unsent_from(struct client *c, uint64_t seq)
{
    client_gone(c);
    const struct command *closed = last_proposed(COMMAND_CLOSED);
    cr_assert_not_null(closed);
    cr_assert_eq(closed->closed.unsent_from, seq, "unsent from %llu",
                 (unsigned long long)closed->closed.unsent_from);
}

Test(durable, a_connection_that_was_given_nothing_has_sent_nothing)
{
    expect_unsent_from(connected_durable(MQTT_5_0, "s"), 1);
}

Test(durable, what_waits_for_the_window_is_not_sent)
{
    rig.host.limits.inflight_max = 2;
    struct client *s = connected_durable(MQTT_5_0, "s");
    for (uint64_t seq = 1; seq <= 4; seq++) {
        deliver(s, seq, "x", 1, false);
    }
    expect_unsent_from(s, 3);
}

Test(durable, numbers_may_be_missing_between_what_was_sent)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    deliver(s, 3, "x", 1, true);
    deliver(s, 9, "x", 2, false);
    expect_publish(s, "t", "x", 1);
    send_ack(s, PACKET_PUBACK, 4, 0);
    expect_unsent_from(s, 10);
}

Test(durable, a_connection_lost_while_opening_has_sent_nothing)
{
    rig.manual = true;
    struct client *s = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "s");
    p.clean_start = false;
    client_connect(s, &p);
    rig.manual = false;
    expect_unsent_from(s, 1);
}

Test(durable, a_command_of_acknowledgements_is_repeated_until_it_is_applied)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    deliver(s, 1, "x", 1, false);
    rig.manual = true;
    send_ack(s, PACKET_PUBACK, 2, 0);
    struct exchange_batch *b =
        (struct exchange_batch *)(void *)rig_take_type(EXCHANGE_BATCH);
    cr_assert_not_null(b);
    b->status = ERR_UNKNOWN;
    session_host_receive(&rig.host, &b->item);
    rig.manual = false;
    rig_turn();
    expect_range(0, COMMAND_ACK_DONE, 1, 1);
    cr_assert_not(s->closed);
    cr_assert_eq(host_state(&rig.host)->acks_flying, 0);
}

Test(durable, releases_wait_while_too_much_is_proposed)
{
    struct client *s = connected_durable(MQTT_5_0, "s");
    struct client *p = connected(MQTT_3_1_1, "p");
    size_t size = 900u << 10;
    char *payload = mem_alloc(size + 1);
    memset(payload, 'x', size);
    payload[size] = '\0';
    rig.manual = true;
    for (uint16_t id = 1; id <= 5; id++) {
        publish_with(p, "t", payload, 1, id, true, NULL);
    }
    mem_free(payload);
    struct buf b = {0};
    for (uint16_t id = 1; id <= 100; id++) {
        packet_ack_encode(&b, s->version, PACKET_PUBREL, id, 0,
                          (struct bytes){0});
    }
    client_send(s, &b);
    buf_close(&b);
    cr_assert(s->held);
    rig.manual = false;
    rig_turn();
    cr_assert_not(s->held);
    for (uint16_t id = 1; id <= 100; id++) {
        expect_ack(s, PACKET_PUBCOMP, id, 0);
    }
}
