/* What the client is told beyond the bare code. */
#include "harness.h"

TestSuite(reply, .init = rig_setup, .fini = rig_teardown);

static bool has_sentence(const struct properties *p)
{
    return p->reason_string.len > 10;
}

static struct properties next_ack(struct client *c, uint8_t type)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, type, "type %u", g.h.type);
    struct packet_ack p;
    cr_assert_eq(packet_ack_decode(&p, type, c->version, g.body, false), 0);
    return p.properties;
}

static struct properties next_suback(struct client *c, uint8_t type)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, type, "type %u", g.h.type);
    struct packet_suback p;
    cr_assert_eq(packet_suback_decode(&p, type, c->version, g.body), 0);
    return p.properties;
}

static struct properties next_disconnect(struct client *c, uint8_t reason)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_DISCONNECT, "type %u", g.h.type);
    struct packet_disconnect p;
    cr_assert_eq(packet_disconnect_decode(&p, c->version, g.body, false), 0);
    cr_assert_eq(p.reason, reason);
    return p.properties;
}

/* Everything that a client can be refused, once. */
static void be_refused(struct client *c)
{
    rig.denied_topic = "no";
    publish(c, "no", "x", 1, 1);
    publish(c, "no", "x", 2, 2);
    struct packet_filter f = {.filter = bytes_str("no")};
    send_subscribe(c, 3, &f, 1, 0);
    const struct bytes filter = bytes_str("#/no");
    struct buf b = {0};
    packet_unsubscribe_encode(&b, MQTT_5_0, 4, &filter, 1, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
    session_disconnect(c->s, REASON_ADMINISTRATIVE_ACTION);
}

static void expect_sentences(struct client *c, bool wanted)
{
    struct properties p = next_ack(c, PACKET_PUBACK);
    cr_assert_eq(has_sentence(&p), wanted);
    p = next_ack(c, PACKET_PUBREC);
    cr_assert_eq(has_sentence(&p), wanted);
    p = next_suback(c, PACKET_SUBACK);
    cr_assert_eq(has_sentence(&p), wanted);
    p = next_suback(c, PACKET_UNSUBACK);
    cr_assert_eq(has_sentence(&p), wanted);
    p = next_disconnect(c, REASON_ADMINISTRATIVE_ACTION);
    cr_assert_eq(has_sentence(&p), wanted);
}

Test(reply, errors_come_with_a_sentence)
{
    struct client *c = connected(MQTT_5_0, "c");
    be_refused(c);
    expect_sentences(c, true);
}

/* [MQTT-3.1.2-29] */
Test(reply, who_wants_no_problem_information_gets_none)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf props = {0};
    property_put_u8(&props, PROPERTY_REQUEST_PROBLEM_INFO, 0);
    client_connect_with(c, "c", &props);
    expect_connack(c, 0, NULL);
    be_refused(c);
    expect_sentences(c, false);
    c = client_new(MQTT_5_0);
    property_put_u8(&props, PROPERTY_REQUEST_PROBLEM_INFO, 1);
    client_connect_with(c, "c", &props);
    expect_connack(c, 0, NULL);
    be_refused(c);
    expect_sentences(c, true);
}

/* [MQTT-3.4.2-2] [MQTT-3.5.2-2] [MQTT-3.9.2-1] [MQTT-3.11.2-1]
 * [MQTT-3.14.2-3] */
Test(reply, a_sentence_that_does_not_fit_is_left_out)
{
    rig.listeners[0].topic_alias_max = 0;
    rig.host.limits.receive_max = UINT16_MAX;
    rig.host.limits.packet_size_max = PACKET_REMAINING_MAX;
    struct client *c = client_new(MQTT_5_0);
    struct buf props = {0};
    property_put_u32(&props, PROPERTY_MAXIMUM_PACKET_SIZE, 12);
    client_connect_with(c, "c", &props);
    expect_connack(c, 0, NULL);
    be_refused(c);
    expect_sentences(c, false);
}

/* [MQTT-3.2.2-19] */
Test(reply, a_refused_connect_says_why_as_far_as_it_fits)
{
    rig.auth_reason = REASON_BAD_USER_OR_PASSWORD;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    struct properties props;
    expect_connack(c, REASON_BAD_USER_OR_PASSWORD, &props);
    cr_assert(has_sentence(&props));
    c = client_new(MQTT_5_0);
    struct buf raw = {0};
    property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, 20);
    client_connect_with(c, "c", &raw);
    expect_connack(c, REASON_BAD_USER_OR_PASSWORD, &props);
    cr_assert_not(has_sentence(&props));
    /* Also where the refusal comes before anything else is looked at. */
    rig.host.limits.empty_client_id = false;
    c = client_new(MQTT_5_0);
    property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, 20);
    client_connect_with(c, "", &raw);
    expect_connack(c, REASON_CLIENT_ID_NOT_VALID, &props);
    cr_assert_not(has_sentence(&props));
}

Test(reply, success_is_said_in_the_shortest_form)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 0);
    publish(c, "t", "x", 1, 1);
    cr_assert_eq(client_next(c).h.remaining, 2);
    publish(c, "nobody", "x", 1, 2);
    cr_assert_eq(client_next(c).h.remaining, 3);
    publish(c, "t", "x", 2, 3);
    cr_assert_eq(client_next(c).h.remaining, 2);
    send_ack(c, PACKET_PUBREL, 3, 0);
    cr_assert_eq(client_next(c).h.remaining, 2);
    send_ack(c, PACKET_PUBREL, 3, 0);
    cr_assert_eq(client_next(c).h.remaining, 3); /* 0x92, no sentence */
}

/* [MQTT-3.1.2-24] */
Test(reply, a_connack_that_the_client_cannot_take_ends_it)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf raw = {0};
    property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, 10);
    client_connect_with(c, "c", &raw);
    expect_connack(c, REASON_PACKET_TOO_LARGE, NULL);
    cr_assert(c->closed);
    client_gone(c);
    cr_assert_eq(count_proposed(COMMAND_CLOSED), 1);
}

/* ---- response information */

static struct properties connack_asking(uint8_t ask, const char *id,
                                        uint32_t packet_max)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf raw = {0};
    if (ask <= 1) {
        property_put_u8(&raw, PROPERTY_REQUEST_RESPONSE_INFO, ask);
    }
    property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, packet_max);
    client_connect_with(c, id, &raw);
    struct properties props;
    expect_connack(c, 0, &props);
    return props;
}

/* [MQTT-3.1.2-28] */
Test(reply, response_information_is_for_those_who_ask)
{
    struct properties p = connack_asking(1, "c", 1000);
    cr_assert_not(property_has(&p, PROPERTY_RESPONSE_INFO)); /* none is set */
    rig.host.limits.response_information = "answers/";
    p = connack_asking(1, "c", 1000);
    cr_assert(bytes_equal_str(p.response_info, "answers/c/"));
    p = connack_asking(0, "c", 1000);
    cr_assert_not(property_has(&p, PROPERTY_RESPONSE_INFO));
    p = connack_asking(2, "c", 1000);
    cr_assert_not(property_has(&p, PROPERTY_RESPONSE_INFO));
    p = connack_asking(1, "a-long-name-for-a-client", 40);
    cr_assert_not(property_has(&p, PROPERTY_RESPONSE_INFO)); /* no room */
    cr_assert_eq(p.receive_maximum, 20);
}

/* ---- another server */

Test(reply, who_is_sent_away_is_told_where_to)
{
    struct client *c = connected(MQTT_5_0, "c");
    session_disconnect(c->s, REASON_USE_ANOTHER_SERVER);
    struct properties p = next_disconnect(c, REASON_USE_ANOTHER_SERVER);
    cr_assert_not(property_has(&p, PROPERTY_SERVER_REFERENCE));
    rig.host.limits.server_reference = "mqtt.example:1883";
    c = connected(MQTT_5_0, "c");
    session_disconnect(c->s, REASON_SERVER_MOVED);
    p = next_disconnect(c, REASON_SERVER_MOVED);
    cr_assert(bytes_equal_str(p.server_reference, "mqtt.example:1883"));
    c = connected(MQTT_5_0, "c");
    session_disconnect(c->s, REASON_SERVER_SHUTTING_DOWN);
    p = next_disconnect(c, REASON_SERVER_SHUTTING_DOWN);
    cr_assert_not(property_has(&p, PROPERTY_SERVER_REFERENCE));
    struct client *old = connected(MQTT_3_1_1, "old");
    session_disconnect(old->s, REASON_USE_ANOTHER_SERVER);
    expect_closed(old, 0);
}

Test(reply, the_reference_is_worth_more_than_the_sentence)
{
    rig.host.limits.server_reference = "mqtt.example:1883";
    const uint32_t sizes[] = {30, 20};
    for (size_t i = 0; i < 2; i++) {
        struct client *c = client_new(MQTT_5_0);
        struct buf raw = {0};
        property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, sizes[i]);
        client_connect_with(c, "c", &raw);
        expect_connack(c, 0, NULL);
        session_disconnect(c->s, REASON_USE_ANOTHER_SERVER);
        struct properties p = next_disconnect(c, REASON_USE_ANOTHER_SERVER);
        cr_assert_eq(property_has(&p, PROPERTY_SERVER_REFERENCE), i == 0);
        cr_assert_not(has_sentence(&p));
    }
}

Test(reply, a_connect_is_refused_while_shutting_down_with_a_code_of_connack)
{
    rig.host.limits.server_reference = "elsewhere";
    rig.manual = true;
    const uint8_t reasons[][2] = {
        {REASON_SERVER_SHUTTING_DOWN, REASON_SERVER_UNAVAILABLE},
        {REASON_USE_ANOTHER_SERVER, REASON_USE_ANOTHER_SERVER}};
    for (size_t i = 0; i < 2; i++) {
        struct client *c = client_new(MQTT_5_0);
        struct packet_connect p = connect_of(MQTT_5_0, "c");
        client_connect(c, &p);
        session_disconnect(c->s, reasons[i][0]);
        struct properties props;
        expect_connack(c, reasons[i][1], &props);
        cr_assert_eq(property_has(&props, PROPERTY_SERVER_REFERENCE), i == 1);
    }
}

/* §3.14.2.2.2: the client asked for more than it got; that is no error. */
Test(reply, an_expiry_that_the_server_cut_to_0_may_be_set_in_disconnect)
{
    rig.host.limits.session_expiry_max = 0;
    struct client *c = client_new(MQTT_5_0);
    struct buf raw = {0};
    property_put_u32(&raw, PROPERTY_SESSION_EXPIRY, 100);
    client_connect_with(c, "c", &raw);
    expect_connack(c, 0, NULL);
    property_put_u32(&raw, PROPERTY_SESSION_EXPIRY, 50);
    struct buf b = {0};
    packet_disconnect_encode(&b, MQTT_5_0, 0, buf_bytes(&raw));
    client_send(c, &b);
    buf_close(&b);
    buf_close(&raw);
    expect_nothing(c);
    client_gone(c);
    cr_assert(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    cr_assert_eq(last_proposed(COMMAND_CLOSED)->closed.expiry_s, 0);
}
