#include "harness.h"

TestSuite(connect, .init = rig_setup, .fini = rig_teardown);

Test(connect, every_version_gets_its_connack)
{
    const uint8_t versions[] = {MQTT_3_1, MQTT_3_1_1, MQTT_5_0};
    for (size_t i = 0; i < 3; i++) {
        struct client *c = connected(versions[i], "c");
        expect_nothing(c);
        cr_assert_not(c->closed);
    }
    cr_assert_eq(count_proposed(COMMAND_OPEN), 3);
}

Test(connect, session_present_is_reported_but_not_to_3_1)
{
    rig.present = true;
    struct client *c = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "c");
    p.clean_start = false;
    client_connect(c, &p);
    cr_assert(expect_connack(c, 0, NULL).session_present);
    struct client *old = client_new(MQTT_3_1);
    p.version = MQTT_3_1;
    client_connect(old, &p);
    cr_assert_not(expect_connack(old, 0, NULL).session_present);
}

Test(connect, nothing_is_sent_before_the_registry_has_answered)
{
    rig.manual = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    expect_nothing(c);
    cr_assert(c->held);
    cr_assert_eq(session_idle_limit_ms(c->s), 0);
    rig.manual = false;
    rig_turn();
    expect_connack(c, 0, NULL);
}

Test(connect, packets_pipelined_behind_connect_are_taken_after_it)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf b = {0};
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    packet_connect_encode(&b, &p);
    struct packet_filter f = {.filter = bytes_str("a"), .qos = 1};
    packet_subscribe_encode(&b, MQTT_5_0, 1, &f, 1, (struct bytes){0});
    struct packet_publish m = {
        .qos = 1, .id = 2, .topic = bytes_str("a"), .payload = bytes_str("x")};
    packet_publish_encode(&b, MQTT_5_0, &m, (struct bytes){0});
    packet_ping_encode(&b, PACKET_PINGREQ);
    client_send(c, &b);
    buf_close(&b);
    expect_connack(c, 0, NULL);
    uint8_t granted = 1;
    expect_reasons(c, PACKET_SUBACK, 1, &granted, 1);
    expect_publish(c, "a", "x", 1);
    expect_ack(c, PACKET_PUBACK, 2, 0);
    cr_assert_eq(client_next(c).h.type, PACKET_PINGRESP);
}

Test(connect, nothing_behind_a_refused_connect_is_processed)
{
    rig.auth_reason = REASON_BAD_USER_OR_PASSWORD;
    struct client *c = client_new(MQTT_5_0);
    struct buf b = {0};
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    packet_connect_encode(&b, &p);
    packet_ping_encode(&b, PACKET_PINGREQ);
    client_send(c, &b);
    buf_close(&b);
    expect_connack(c, REASON_BAD_USER_OR_PASSWORD, NULL);
    expect_nothing(c);
    cr_assert(c->closed);
    cr_assert_eq(rig.proposed_count, 0);
}

Test(connect, a_first_packet_other_than_connect_closes_without_a_word)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf b = {0};
    packet_ping_encode(&b, PACKET_PINGREQ);
    client_send(c, &b);
    buf_close(&b);
    cr_assert(c->closed);
    expect_nothing(c);
}

Test(connect, a_second_connect_is_a_protocol_error)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    expect_closed(c, REASON_PROTOCOL_ERROR);
}

Test(connect, an_unknown_version_is_told_so)
{
    const uint8_t v6[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T',
                          6,    2,  0, 0, 0,   0,   0};
    struct client *c = client_new(MQTT_5_0);
    buf_add(&c->input, v6, sizeof(v6));
    rig_turn();
    expect_connack(c, REASON_UNSUPPORTED_VERSION, NULL);
    cr_assert(c->closed);
    const uint8_t v2[] = {0x10, 12, 0, 4, 'M', 'Q', 'T', 'T', 2, 2, 0, 0, 0, 0};
    struct client *old = client_new(MQTT_3_1_1);
    buf_add(&old->input, v2, sizeof(v2));
    rig_turn();
    expect_connack(old, REASON_UNSUPPORTED_VERSION, NULL);
}

Test(connect, a_malformed_connect_is_answered_in_5_0_only)
{
    uint8_t reserved_bit[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T',
                              5,    3,  0, 0, 0,   0,   0};
    struct client *c = client_new(MQTT_5_0);
    buf_add(&c->input, reserved_bit, sizeof(reserved_bit));
    rig_turn();
    expect_connack(c, REASON_MALFORMED_PACKET, NULL);
    uint8_t old_bit[] = {0x10, 12, 0, 4, 'M', 'Q', 'T', 'T', 4, 3, 0, 0, 0, 0};
    struct client *old = client_new(MQTT_3_1_1);
    buf_add(&old->input, old_bit, sizeof(old_bit));
    rig_turn();
    expect_nothing(old);
    cr_assert(old->closed);
}

Test(connect, an_empty_id_is_replaced_and_told)
{
    struct client *a = client_new(MQTT_5_0);
    struct client *b = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "");
    p.clean_start = false;
    struct properties pa;
    struct properties pb;
    client_connect(a, &p);
    expect_connack(a, 0, &pa);
    client_connect(b, &p);
    expect_connack(b, 0, &pb);
    cr_assert_eq(pa.assigned_client_id.len, strlen("auto-") + 32);
    cr_assert_not(bytes_equal(pa.assigned_client_id, pb.assigned_client_id));
    cr_assert(bytes_equal(last_proposed(COMMAND_OPEN)->open.client_id,
                          pb.assigned_client_id));
}

Test(connect, an_empty_id_needs_a_clean_session_in_3_1_1_and_is_none_in_3_1)
{
    struct client *c = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "");
    p.clean_start = false;
    client_connect(c, &p);
    expect_connack(c, REASON_CLIENT_ID_NOT_VALID, NULL);
    struct client *old = client_new(MQTT_3_1);
    p = connect_of(MQTT_3_1, "");
    client_connect(old, &p);
    expect_connack(old, REASON_CLIENT_ID_NOT_VALID, NULL);
    rig.host.limits.empty_client_id = false;
    struct client *c5 = client_new(MQTT_5_0);
    p = connect_of(MQTT_5_0, "");
    client_connect(c5, &p);
    expect_connack(c5, REASON_CLIENT_ID_NOT_VALID, NULL);
}

Test(connect, connack_tells_the_limits)
{
    rig.listeners[0].qos_max = 1;
    rig.listeners[0].retain_available = false;
    rig.host.limits.keep_alive_max = 60;
    rig.host.limits.session_expiry_max = 100;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    struct buf raw = {0};
    property_put_u32(&raw, PROPERTY_SESSION_EXPIRY, 1000);
    p.properties.raw = buf_bytes(&raw);
    client_connect(c, &p);
    buf_close(&raw);
    struct properties props;
    expect_connack(c, 0, &props);
    cr_assert_eq(props.receive_maximum, 20);
    cr_assert_eq(props.topic_alias_maximum, 5);
    cr_assert_eq(props.maximum_packet_size, 1 << 20);
    cr_assert_eq(props.server_keep_alive, 60);
    cr_assert_eq(props.session_expiry, 100);
    cr_assert(property_has(&props, PROPERTY_MAXIMUM_QOS));
    cr_assert_eq(props.maximum_qos, 1);
    cr_assert(property_has(&props, PROPERTY_RETAIN_AVAILABLE));
    cr_assert_eq(session_idle_limit_ms(c->s), 90000);
    cr_assert_not(property_has(&props, PROPERTY_ASSIGNED_CLIENT_ID));
}

Test(connect, what_is_not_limited_is_not_mentioned)
{
    rig.host.limits.receive_max = UINT16_MAX;
    rig.listeners[0].topic_alias_max = 0;
    rig.host.limits.packet_size_max = PACKET_REMAINING_MAX + 5;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    struct properties props;
    expect_connack(c, 0, &props);
    cr_assert_eq(props.present, 0);
}

Test(connect, open_carries_the_client_and_its_will)
{
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "client");
    struct buf raw = {0};
    property_put_u16(&raw, PROPERTY_RECEIVE_MAXIMUM, 3);
    p.properties.raw = buf_bytes(&raw);
    struct buf will = {0};
    property_put_u32(&will, PROPERTY_WILL_DELAY, 7);
    property_put_u32(&will, PROPERTY_MESSAGE_EXPIRY, 30);
    property_put_pair(&will, bytes_str("k"), bytes_str("v"));
    p.has_will = true;
    p.will_qos = 2;
    p.will_retain = true;
    p.will_topic = bytes_str("w");
    p.will_payload = bytes_str("gone");
    p.will_properties.raw = buf_bytes(&will);
    p.has_username = true;
    p.username = bytes_str("user");
    p.keep_alive = 10;
    client_connect(c, &p);
    buf_close(&raw);
    buf_close(&will);
    expect_connack(c, 0, NULL);
    const struct command_open *o = &last_proposed(COMMAND_OPEN)->open;
    cr_assert(bytes_equal_str(o->client_id, "client"));
    cr_assert(bytes_equal_str(o->username, "user"));
    cr_assert(bytes_equal_str(o->peer, "127.0.0.1"));
    cr_assert(bytes_equal_str(o->listener, "tcp:default"));
    cr_assert_eq(o->conn, c->conn);
    cr_assert_eq(o->receive_max, 3);
    cr_assert_eq(o->queue_max, 8);
    cr_assert_eq(o->expiry_s, 0);
    cr_assert(o->clean_start);
    cr_assert_eq(o->keep_alive, 10);
    cr_assert(o->will.present && o->will.retain);
    cr_assert_eq(o->will.qos, 2);
    cr_assert_eq(o->will.delay_s, 7);
    cr_assert_eq(o->will.expiry_s, 30);
    cr_assert(bytes_equal_str(o->will.topic, "w"));
    cr_assert(bytes_equal_str(o->will.payload, "gone"));
    cr_assert_eq(o->will.properties.len, 7); /* the user property alone */
}

Test(connect, clean_session_0_of_3_1_1_never_expires_but_for_the_limit)
{
    rig.host.limits.session_expiry_max = 3600;
    struct client *c = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "c");
    p.clean_start = false;
    client_connect(c, &p);
    cr_assert_eq(last_proposed(COMMAND_OPEN)->open.expiry_s, 3600);
}

Test(connect, wills_that_we_could_not_publish_are_refused)
{
    const struct {
        const char *topic;
        uint8_t reason;
    } cases[] = {{"$SYS/x", REASON_TOPIC_NAME_INVALID},
                 {"$delayed/5/x", REASON_TOPIC_NAME_INVALID},
                 {"forbidden", REASON_NOT_AUTHORIZED}};
    rig.denied_topic = "forbidden";
    for (size_t i = 0; i < 3; i++) {
        struct client *c = client_new(MQTT_5_0);
        struct packet_connect p = connect_of(MQTT_5_0, "c");
        p.has_will = true;
        p.will_topic = bytes_str(cases[i].topic);
        client_connect(c, &p);
        expect_connack(c, cases[i].reason, NULL);
    }
    rig.listeners[0].qos_max = 0;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.has_will = true;
    p.will_qos = 1;
    p.will_topic = bytes_str("w");
    client_connect(c, &p);
    expect_connack(c, REASON_QOS_NOT_SUPPORTED, NULL);
}

Test(connect, authentication_methods_are_refused_where_there_are_none)
{
    rig.host.access.exchange = NULL;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    struct buf raw = {0};
    property_put_bytes(&raw, PROPERTY_AUTHENTICATION_METHOD,
                       bytes_str("SCRAM"));
    p.properties.raw = buf_bytes(&raw);
    client_connect(c, &p);
    buf_close(&raw);
    expect_connack(c, REASON_BAD_AUTHENTICATION_METHOD, NULL);
}

Test(connect, a_client_that_the_access_decision_refuses_is_not_let_in)
{
    rig.auth_reason = REASON_NOT_AUTHORIZED;
    struct client *c = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "c");
    client_connect(c, &p);
    expect_connack(c, REASON_NOT_AUTHORIZED, NULL);
}

Test(connect, a_large_connect_is_refused_by_its_header)
{
    rig.host.limits.connect_size_max = 20;
    const uint8_t head[] = {0x10, 200, 1, 0, 4, 'M', 'Q', 'T', 'T', 5, 2};
    struct client *c = client_new(MQTT_5_0);
    buf_add(&c->input, head, sizeof(head));
    rig_turn();
    expect_connack(c, REASON_PACKET_TOO_LARGE, NULL);
    cr_assert(c->closed);
}

Test(connect, a_refusal_of_the_registry_becomes_a_connack)
{
    rig.manual = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    struct exchange_close *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_CLOSE;
    x->conn = c->conn;
    x->reason = REASON_SERVER_UNAVAILABLE;
    session_host_receive(&rig.host, &x->item);
    expect_connack(c, REASON_SERVER_UNAVAILABLE, NULL);
    cr_assert(c->closed);
}

Test(connect, a_connection_lost_while_opening_is_closed_when_its_id_is_known)
{
    rig.manual = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    session_destroy(c->s);
    c->s = NULL;
    rig.manual = false;
    rig_turn();
    const struct command *closed = last_proposed(COMMAND_CLOSED);
    cr_assert_not_null(closed);
    cr_assert_eq(closed->closed.session, rig.next_session);
    cr_assert_eq(closed->closed.conn, c->conn);
    cr_assert_eq(count_proposed(COMMAND_CLOSED), 1);
}

Test(connect, the_end_of_a_connection_is_proposed_once_behind_its_publishes)
{
    struct client *c = connected_durable(MQTT_5_0, "c");
    uint64_t session = rig.next_session;
    rig.manual = true;
    publish_with(c, "t", "x", 0, 0, true, NULL);
    session_destroy(c->s);
    c->s = NULL;
    rig.manual = false;
    rig_turn();
    cr_assert_eq(rig.proposed[rig.proposed_count - 2].c.type, COMMAND_PUBLISH);
    const struct command *last = &rig.proposed[rig.proposed_count - 1].c;
    cr_assert_eq(last->type, COMMAND_CLOSED);
    cr_assert_eq(last->closed.session, session);
    cr_assert_not(last->closed.discard_will);
}

static void disconnect(struct client *c, uint8_t reason, int64_t expiry)
{
    struct buf props = {0};
    if (expiry >= 0) {
        property_put_u32(&props, PROPERTY_SESSION_EXPIRY, (uint32_t)expiry);
    }
    struct buf b = {0};
    packet_disconnect_encode(&b, c->version, reason, buf_bytes(&props));
    client_send(c, &b);
    buf_close(&b);
    buf_close(&props);
}

Test(connect, disconnect_discards_the_will_unless_it_says_otherwise)
{
    struct client *c = connected(MQTT_5_0, "c");
    disconnect(c, 0, -1);
    cr_assert(c->closed);
    expect_nothing(c);
    client_gone(c);
    cr_assert(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    c = connected(MQTT_5_0, "c");
    disconnect(c, REASON_DISCONNECT_WITH_WILL, -1);
    client_gone(c);
    cr_assert_not(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    c = connected(MQTT_3_1_1, "c");
    disconnect(c, 0, -1);
    client_gone(c);
    cr_assert(last_proposed(COMMAND_CLOSED)->closed.discard_will);
}

Test(connect, a_bridge_of_mosquitto_is_let_in_without_its_will)
{
    struct client *c = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "c");
    p.bridge = true;
    p.has_will = true;
    p.will_topic = bytes_str("$SYS/broker/connection/c/state");
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    cr_assert_not(last_proposed(COMMAND_OPEN)->open.will.present);
}

/* Unless it was here before: its earlier will has given way to this one. */
Test(connect, who_is_gone_before_the_connack_has_no_will)
{
    for (int i = 0; i < 2; i++) {
        rig.present = i == 1;
        rig.manual = true;
        struct client *c = client_new(MQTT_5_0);
        struct packet_connect p = connect_of(MQTT_5_0, "c");
        client_connect(c, &p);
        client_gone(c);
        rig.manual = false;
        rig_turn();
        cr_assert_eq(last_proposed(COMMAND_CLOSED)->closed.discard_will,
                     !rig.present);
    }
}

Test(connect, disconnect_may_change_the_expiry_but_not_raise_it_from_0)
{
    struct client *c = connected_durable(MQTT_5_0, "c");
    disconnect(c, 0, 5);
    client_gone(c);
    cr_assert(last_proposed(COMMAND_CLOSED)->closed.expiry_set);
    cr_assert_eq(last_proposed(COMMAND_CLOSED)->closed.expiry_s, 5);
    c = connected(MQTT_5_0, "d");
    disconnect(c, 0, 5);
    expect_closed(c, REASON_PROTOCOL_ERROR);
    client_gone(c);
    cr_assert_not(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    cr_assert_not(last_proposed(COMMAND_CLOSED)->closed.expiry_set);
}

Test(connect, nothing_behind_disconnect_is_processed)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    struct buf b = {0};
    packet_disconnect_encode(&b, MQTT_3_1_1, 0, (struct bytes){0});
    packet_ping_encode(&b, PACKET_PINGREQ);
    client_send(c, &b);
    buf_close(&b);
    expect_nothing(c);
    cr_assert(c->closed);
    cr_assert_eq(c->input.len, 0);
}

Test(connect, a_taken_over_connection_is_told_and_stops)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct exchange_close *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_CLOSE;
    x->conn = c->conn;
    x->session = rig.next_session;
    x->reason = REASON_SESSION_TAKEN_OVER;
    session_host_receive(&rig.host, &x->item);
    expect_closed(c, REASON_SESSION_TAKEN_OVER);
    client_gone(c);
    cr_assert_eq(last_proposed(COMMAND_CLOSED)->closed.reason,
                 REASON_SESSION_TAKEN_OVER);
}

Test(connect, keep_alive_is_one_and_a_half_times_what_was_asked)
{
    struct client *c = client_new(MQTT_5_0);
    cr_assert_eq(session_idle_limit_ms(c->s), 10000);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.keep_alive = 7;
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    cr_assert_eq(session_idle_limit_ms(c->s), 10500);
    session_idle_expired(c->s);
    expect_closed(c, REASON_KEEP_ALIVE_TIMEOUT);
}

Test(connect, a_node_that_was_declared_down_closes_its_clients)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *old = connected(MQTT_3_1_1, "d");
    struct exchange_node *n = mem_zalloc(1, sizeof(*n));
    n->item.type = EXCHANGE_INCARNATION;
    session_host_receive(&rig.host, &n->item);
    expect_closed(c, REASON_USE_ANOTHER_SERVER);
    expect_closed(old, 0);
}

Test(connect, an_open_that_nobody_answers_is_refused_in_time)
{
    rig.manual = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    rig.host.now_ms += rig.host.limits.connect_timeout_ms - 1;
    session_host_tick(&rig.host);
    expect_nothing(c);
    rig.host.now_ms++;
    session_host_tick(&rig.host);
    expect_connack(c, REASON_SERVER_UNAVAILABLE, NULL);
    cr_assert(c->closed);
}
