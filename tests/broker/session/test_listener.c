/* What a listener says of the clients that come through it. */
#include "harness.h"

TestSuite(listener, .init = rig_setup, .fini = rig_teardown);

Test(listener, versions_that_it_does_not_speak_are_refused)
{
    rig.listeners[1].versions = SESSION_VERSION_BIT(MQTT_5_0);
    const uint8_t old[] = {MQTT_3_1, MQTT_3_1_1};
    for (size_t i = 0; i < 2; i++) {
        struct client *c = client_on(old[i], 1, NULL);
        struct packet_connect p = connect_of(old[i], "c");
        client_connect(c, &p);
        expect_connack(c, REASON_UNSUPPORTED_VERSION, NULL);
        cr_assert(c->closed);
    }
    connected_on(MQTT_5_0, 1, "d");
    rig.listeners[1].versions = SESSION_VERSION_BIT(MQTT_3_1_1);
    struct client *c = client_on(MQTT_5_0, 1, NULL);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    expect_connack(c, REASON_UNSUPPORTED_VERSION, NULL);
    connected_on(MQTT_3_1_1, 1, "e");
}

Test(listener, each_has_its_own_limits)
{
    rig.listeners[1].qos_max = 0;
    rig.listeners[1].retain_available = false;
    rig.listeners[1].topic_alias_max = 0;
    struct client *c = client_on(MQTT_5_0, 1, NULL);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    struct properties props;
    client_connect(c, &p);
    expect_connack(c, 0, &props);
    cr_assert_eq(props.maximum_qos, 0);
    cr_assert(property_has(&props, PROPERTY_MAXIMUM_QOS));
    cr_assert(property_has(&props, PROPERTY_RETAIN_AVAILABLE));
    cr_assert_not(property_has(&props, PROPERTY_TOPIC_ALIAS_MAXIMUM));
    publish(c, "t", "x", 1, 1);
    expect_closed(c, REASON_QOS_NOT_SUPPORTED);
    c = connected_on(MQTT_5_0, 0, "d");
    publish_with(c, "t", "x", 2, 1, true, NULL);
    expect_ack(c, PACKET_PUBREC, 1, 0);
}

/* What a client was told holds as long as it is connected. */
Test(listener, a_reload_does_not_change_what_was_announced)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct session_listener stricter = rig.listeners[0];
    stricter.qos_max = 0;
    stricter.retain_available = false;
    rig.host.listeners = &stricter;
    rig.host.access_generation++;
    publish(c, "t", "x", 2, 1);
    expect_ack(c, PACKET_PUBREC, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    struct client *d = connected(MQTT_5_0, "d");
    publish(d, "t", "x", 1, 1);
    expect_closed(d, REASON_QOS_NOT_SUPPORTED);
    rig.host.listeners = rig.listeners;
}

Test(listener, assigned_ids_have_its_prefix)
{
    snprintf(rig.listeners[1].client_id_prefix,
             sizeof(rig.listeners[1].client_id_prefix), "edge-");
    struct client *c = client_on(MQTT_5_0, 1, NULL);
    struct packet_connect p = connect_of(MQTT_5_0, "");
    struct properties props;
    client_connect(c, &p);
    expect_connack(c, 0, &props);
    cr_assert_eq(memcmp(props.assigned_client_id.p, "edge-", 5), 0);
}

Test(listener, the_user_name_may_be_the_client_id)
{
    rig.listeners[0].username_as_client_id = true;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "ignored");
    p.has_username = true;
    p.username = bytes_str("meter-7");
    struct properties props;
    client_connect(c, &p);
    expect_connack(c, 0, &props);
    cr_assert_not(property_has(&props, PROPERTY_ASSIGNED_CLIENT_ID));
    cr_assert_str_eq(rig.who, "meter-7/meter-7");
    cr_assert(bytes_equal_str(last_proposed(COMMAND_OPEN)->open.client_id,
                              "meter-7"));
    p.client_id = bytes_str("");
    c = client_new(MQTT_5_0);
    client_connect(c, &p);
    expect_connack(c, 0, &props);
    cr_assert(bytes_equal_str(props.assigned_client_id, "meter-7"));
    p = connect_of(MQTT_5_0, "nameless");
    c = client_new(MQTT_5_0);
    client_connect(c, &p);
    expect_connack(c, REASON_CLIENT_ID_NOT_VALID, NULL);
    p.version = MQTT_3_1_1;
    c = client_new(MQTT_3_1_1);
    client_connect(c, &p);
    expect_connack(c, REASON_CLIENT_ID_NOT_VALID, NULL);
    p = connect_of(MQTT_5_0, "x");
    c = client_on(MQTT_5_0, 0, "proved");
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    cr_assert_str_eq(rig.who, "proved/proved");
}

/* ---- mount points */

static struct client *mounted(uint8_t version, const char *id)
{
    rig.listeners[1].mount_point = "site/7/";
    return connected_on(version, 1, id);
}

Test(listener, a_mount_point_stands_before_all_topics_and_nobody_sees_it)
{
    struct client *m = mounted(MQTT_5_0, "m");
    struct client *n = mounted(MQTT_3_1_1, "n");
    struct client *out = connected(MQTT_5_0, "out");
    subscribe(n, "#", 0);
    subscribe(out, "#", 1);
    subscribe(m, "a/+", 1);
    cr_assert_str_eq(rig.subscribed_filters, "site/7/a/+:1");
    for (uint16_t i = 1; i <= 3; i++) {
        publish(m, "a/b", "x", 1, i);
        cr_assert_str_eq(rig.asked, "0:site/7/a/b:1");
        expect_publish(m, "a/b", "x", 1);
        expect_ack(m, PACKET_PUBACK, i, 0);
        expect_publish(n, "a/b", "x", 0);
        expect_publish(out, "site/7/a/b", "x", 1);
    }
    publish(out, "a/b", "y", 0, 0);
    expect_publish(out, "a/b", "y", 0);
    publish(out, "site/7/a/c", "z", 0, 0);
    expect_publish(out, "site/7/a/c", "z", 0);
    expect_publish(n, "a/c", "z", 0);
    expect_publish(m, "a/c", "z", 0);
    expect_nothing(m);
    expect_nothing(n);
}

Test(listener, a_topic_that_spells_the_mount_point_is_below_it)
{
    struct client *m = mounted(MQTT_5_0, "m");
    struct client *out = connected(MQTT_5_0, "out");
    subscribe(out, "#", 0);
    publish(m, "site/7/a", "x", 0, 0);
    expect_publish(out, "site/7/site/7/a", "x", 0);
    publish(m, "a", "x", 0, 0);
    publish(m, "a", "x", 0, 0);
    publish(m, "site/7/a", "x", 0, 0);
    expect_publish(out, "site/7/a", "x", 0);
    expect_publish(out, "site/7/a", "x", 0);
    expect_publish(out, "site/7/site/7/a", "x", 0);
}

Test(listener, it_stands_behind_prefixes_that_mean_something)
{
    struct client *m = mounted(MQTT_5_0, "m");
    subscribe(m, "$share/g/a/#", 1);
    cr_assert_str_eq(rig.subscribed_filters, "$share/g/site/7/a/#:1");
    cr_assert_str_eq(rig.asked, "1:site/7/a/#:1");
    subscribe(m, "$queue/b", 0);
    cr_assert_str_eq(rig.subscribed_filters, "$queue/site/7/b:0");
    publish(m, "$delayed/5/c", "x", 1, 1);
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert(bytes_equal_str(p->message.topic, "site/7/c"));
    cr_assert_eq(p->delay, 5000);
    expect_ack(m, PACKET_PUBACK, 1, 0);
    const struct bytes filters[] = {bytes_str("$share/g/a/#"), bytes_str("b")};
    struct buf b = {0};
    packet_unsubscribe_encode(&b, MQTT_5_0, 3, filters, 2, (struct bytes){0});
    client_send(m, &b);
    buf_close(&b);
    const uint8_t reasons[] = {0, REASON_NO_SUBSCRIPTION_EXISTED};
    expect_reasons(m, PACKET_UNSUBACK, 3, reasons, 2);
    cr_assert_str_eq(rig.subscribed_filters,
                     "-$share/g/site/7/a/#:0,-site/7/b:17");
}

Test(listener, reserved_topics_do_not_lead_out_of_it)
{
    rig.host.limits.system_publish = true;
    struct client *m = mounted(MQTT_5_0, "m");
    struct client *out = connected(MQTT_5_0, "out");
    subscribe(out, "#", 0);
    subscribe(out, "$SYS/#", 0);
    const char *topics[] = {"$SYS/x", "$share/g/x", "$queue/x"};
    for (uint16_t i = 0; i < 3; i++) {
        publish(m, topics[i], "x", 1, (uint16_t)(i + 1));
        expect_ack(m, PACKET_PUBACK, (uint16_t)(i + 1),
                   REASON_TOPIC_NAME_INVALID);
    }
    rig.listeners[1].mount_point = "$";
    struct client *odd = connected_on(MQTT_5_0, 1, "odd");
    publish(odd, "SYS/x", "x", 1, 1);
    expect_ack(odd, PACKET_PUBACK, 1, REASON_TOPIC_NAME_INVALID);
    struct packet_filter f = {.filter = bytes_str("share/g/x")};
    send_subscribe(odd, 2, &f, 1, 0);
    const uint8_t invalid = REASON_TOPIC_FILTER_INVALID;
    expect_reasons(odd, PACKET_SUBACK, 2, &invalid, 1);
    expect_nothing(out);
}

Test(listener, topics_that_are_too_long_with_it_are_refused)
{
    struct client *m = mounted(MQTT_5_0, "m");
    char *topic = mem_zalloc(1, UINT16_MAX);
    memset(topic, 'a', UINT16_MAX - 6);
    publish(m, topic, "x", 1, 1);
    expect_ack(m, PACKET_PUBACK, 1, REASON_TOPIC_NAME_INVALID);
    struct packet_filter f = {.filter = bytes_str(topic)};
    send_subscribe(m, 2, &f, 1, 0);
    const uint8_t invalid = REASON_TOPIC_FILTER_INVALID;
    expect_reasons(m, PACKET_SUBACK, 2, &invalid, 1);
    topic[UINT16_MAX - 7] = '\0'; /* now it fits */
    publish(m, topic, "x", 1, 3);
    expect_ack(m, PACKET_PUBACK, 3, REASON_NO_MATCHING_SUBSCRIBERS);
    mem_free(topic);
}

Test(listener, wills_have_it_too)
{
    rig.listeners[1].mount_point = "site/7/";
    struct client *c = client_on(MQTT_5_0, 1, NULL);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.has_will = true;
    p.will_topic = bytes_str("w");
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    cr_assert(bytes_equal_str(last_proposed(COMMAND_OPEN)->open.will.topic,
                              "site/7/w"));
    cr_assert_str_eq(rig.asked, "0:site/7/w:0");
}

Test(listener, durable_and_large_messages_come_without_it)
{
    rig.listeners[1].mount_point = "site/7/";
    struct client *c = client_on(MQTT_5_0, 1, NULL);
    struct buf props = {0};
    property_put_u32(&props, PROPERTY_SESSION_EXPIRY, 100);
    client_connect_with(c, "c", &props);
    expect_connack(c, 0, NULL);
    char *large = mem_zalloc(1, 5000);
    memset(large, 'x', 4999);
    const char *topics[] = {"site/7/t", "site/8/t", "site/7/", "site/7/u"};
    for (uint64_t seq = 0; seq < 4; seq++) {
        give_delivery(&(struct exchange_delivery){
            .kind = EXCHANGE_DELIVER,
            .conn = c->conn,
            .session = client_session(c),
            .seq = seq,
            .qos = 1,
            .message = message_made(topics[seq], large, 1)});
    }
    cr_assert_eq(expect_publish(c, "t", large, 1).id, 1);
    cr_assert_eq(expect_publish(c, "u", large, 1).id, 4);
    expect_nothing(c);
    rig_turn();
    /* What lies outside is done. */
    cr_assert_geq(count_proposed(COMMAND_ACK), 1);
    mem_free(large);
}

/* ---- bridges of Mosquitto, known by bit 7 of their protocol level */

Test(listener, a_bridge_does_not_get_its_own_messages_and_sees_retain)
{
    struct client *b = client_new(MQTT_3_1_1);
    struct packet_connect p = connect_of(MQTT_3_1_1, "bridge");
    p.bridge = true;
    client_connect(b, &p);
    expect_connack(b, 0, NULL);
    struct client *c = connected(MQTT_3_1_1, "c");
    subscribe(b, "#", 0);
    subscribe(c, "#", 0);
    publish(b, "t", "x", 0, 0);
    expect_publish(c, "t", "x", 0);
    expect_nothing(b);
    struct message *m = message_create(&(struct message_parts){
        .topic = bytes_str("r"), .payload = bytes_str("y"), .retain = true});
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_PUBLISH, .message = m});
    cr_assert(expect_publish(b, "r", "y", 0).retain);
    cr_assert_not(expect_publish(c, "r", "y", 0).retain);
}
