#include "harness.h"

#include "base/counter.h"

TestSuite(limits, .init = rig_setup, .fini = rig_teardown);

/* ---- sizes */

Test(limits, a_payload_that_is_too_large_is_dropped_and_the_flow_completed)
{
    rig.host.limits.message_size_max = 4;
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 2);
    struct client *c = connected(MQTT_5_0, "c");
    uint64_t dropped = counter_sum(COUNTER_DROPPED_MESSAGE_SIZE);
    publish(c, "t", "12345", 0, 0);
    publish(c, "t", "12345", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_QUOTA_EXCEEDED);
    publish(c, "t", "12345", 2, 2);
    expect_ack(c, PACKET_PUBREC, 2, REASON_QUOTA_EXCEEDED);
    struct client *old = connected(MQTT_3_1_1, "old");
    publish(old, "t", "12345", 1, 1);
    expect_ack(old, PACKET_PUBACK, 1, 0);
    expect_nothing(s);
    cr_assert_eq(counter_sum(COUNTER_DROPPED_MESSAGE_SIZE), dropped + 4);
    publish(c, "t", "1234", 1, 3);
    expect_publish(s, "t", "1234", 1);
}

Test(limits, a_run_does_not_get_past_the_size_limit)
{
    rig.host.limits.message_size_max = 4;
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 0);
    struct client *c = connected(MQTT_3_1_1, "c");
    publish(c, "t", "1", 0, 0);
    publish(c, "t", "2", 0, 0);
    expect_publish(s, "t", "1", 0);
    expect_publish(s, "t", "2", 0);
    struct buf b = {0};
    const char *payloads[] = {"ok", "too long", "fine"};
    for (size_t i = 0; i < 3; i++) {
        struct packet_publish p = {.topic = bytes_str("t"),
                                   .payload = bytes_str(payloads[i])};
        packet_publish_encode(&b, MQTT_3_1_1, &p, (struct bytes){0});
    }
    client_send(c, &b);
    buf_close(&b);
    expect_publish(s, "t", "ok", 0);
    expect_publish(s, "t", "fine", 0);
    expect_nothing(s);
}

Test(limits, topics_and_filters_have_a_depth_and_a_length)
{
    rig.host.limits.topic_levels_max = 3;
    rig.host.limits.topic_length_max = 10;
    struct client *c = connected(MQTT_5_0, "c");
    const struct {
        const char *topic;
        uint8_t reason;
    } topics[] = {{"a/b/c", REASON_NO_MATCHING_SUBSCRIBERS},
                  {"a/b/c/", REASON_TOPIC_NAME_INVALID},
                  {"0123456789", REASON_NO_MATCHING_SUBSCRIBERS},
                  {"0123456789a", REASON_TOPIC_NAME_INVALID},
                  {"$delayed/9/a/b/c/d", REASON_TOPIC_NAME_INVALID},
                  {"$delayed/9/a/b/c", REASON_SUCCESS}};
    uint64_t refused = counter_sum(COUNTER_TOPIC_OVER_LIMITS);
    for (uint16_t i = 0; i < 6; i++) {
        publish(c, topics[i].topic, "x", 1, (uint16_t)(i + 1));
        expect_ack(c, PACKET_PUBACK, (uint16_t)(i + 1), topics[i].reason);
    }
    const struct packet_filter f[] = {{.filter = bytes_str("a/+/#")},
                                      {.filter = bytes_str("a/b/c/#")},
                                      {.filter = bytes_str("$share/g/a/b/#")},
                                      {.filter = bytes_str("0123456789/")}};
    send_subscribe(c, 9, f, 4, 0);
    const uint8_t reasons[] = {0, REASON_TOPIC_FILTER_INVALID, 0,
                               REASON_TOPIC_FILTER_INVALID};
    expect_reasons(c, PACKET_SUBACK, 9, reasons, 4);
    struct client *d = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "d");
    p.has_will = true;
    p.will_topic = bytes_str("a/b/c/d");
    client_connect(d, &p);
    expect_connack(d, REASON_TOPIC_NAME_INVALID, NULL);
    cr_assert_eq(counter_sum(COUNTER_TOPIC_OVER_LIMITS), refused + 6);
}

/* ---- SUBSCRIBE */

Test(limits, a_subscribe_with_too_many_filters_is_refused_as_a_whole)
{
    rig.host.limits.packet_filters_max = 2;
    const struct packet_filter f[] = {{.filter = bytes_str("a")},
                                      {.filter = bytes_str("b")},
                                      {.filter = bytes_str("c")}};
    struct client *c = connected(MQTT_5_0, "c");
    send_subscribe(c, 1, f, 3, 0);
    const uint8_t quota[] = {REASON_QUOTA_EXCEEDED, REASON_QUOTA_EXCEEDED,
                             REASON_QUOTA_EXCEEDED};
    expect_reasons(c, PACKET_SUBACK, 1, quota, 3);
    struct session_info info;
    session_info(c->s, &info);
    cr_assert_eq(info.subscriptions, 0);
    send_subscribe(c, 2, f, 2, 0);
    const uint8_t granted[] = {0, 0};
    expect_reasons(c, PACKET_SUBACK, 2, granted, 2);
    struct client *old = connected(MQTT_3_1_1, "old");
    send_subscribe(old, 1, f, 3, 0);
    const uint8_t failure[] = {0x80, 0x80, 0x80};
    expect_reasons(old, PACKET_SUBACK, 1, failure, 3);
    struct client *oldest = connected(MQTT_3_1, "oldest");
    send_subscribe(oldest, 1, f, 3, 0);
    cr_assert(oldest->closed); /* there is no code for it */
}

/* [MQTT-2.2.1-3] */
Test(limits, a_packet_id_that_is_in_use_is_refused_in_5_0)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 2, 7);
    expect_ack(c, PACKET_PUBREC, 7, REASON_NO_MATCHING_SUBSCRIBERS);
    publish(c, "t", "y", 1, 7);
    expect_ack(c, PACKET_PUBACK, 7, REASON_PACKET_ID_IN_USE);
    struct packet_filter f = {.filter = bytes_str("a")};
    send_subscribe(c, 7, &f, 1, 0);
    const uint8_t in_use = REASON_PACKET_ID_IN_USE;
    expect_reasons(c, PACKET_SUBACK, 7, &in_use, 1);
    struct buf b = {0};
    packet_unsubscribe_encode(&b, MQTT_5_0, 7, &f.filter, 1, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
    expect_reasons(c, PACKET_UNSUBACK, 7, &in_use, 1);
    send_ack(c, PACKET_PUBREL, 7, 0);
    expect_ack(c, PACKET_PUBCOMP, 7, 0);
    publish(c, "t", "y", 1, 7);
    expect_ack(c, PACKET_PUBACK, 7, REASON_NO_MATCHING_SUBSCRIBERS);
    struct client *old = connected(MQTT_3_1_1, "old");
    publish(old, "t", "x", 2, 7);
    expect_ack(old, PACKET_PUBREC, 7, 0);
    publish(old, "t", "y", 1, 7);
    expect_ack(old, PACKET_PUBACK, 7, 0);
}

/* ---- windows */

Test(limits, a_client_over_its_receive_maximum_may_be_tolerated)
{
    rig.host.limits.receive_max = 2;
    rig.host.limits.receive_max_lenient = true;
    struct client *c = connected(MQTT_5_0, "c");
    uint64_t over = counter_sum(COUNTER_CLIENT_OVER_RECEIVE_MAXIMUM);
    rig.manual = true;
    for (uint16_t id = 1; id <= 5; id++) {
        publish_with(c, "t", "x", 1, id, true, NULL);
    }
    cr_assert_not(c->closed);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_OVER_RECEIVE_MAXIMUM), over + 3);
    rig.manual = false;
    rig_turn();
    for (uint16_t id = 1; id <= 5; id++) {
        expect_ack(c, PACKET_PUBACK, id, 0);
    }
}

Test(limits, by_default_only_qos2_ends_at_the_receive_maximum)
{
    rig.host.limits.receive_max = 2;
    rig.host.limits.receive_max_qos2_only = true;
    struct client *c = connected(MQTT_5_0, "c");
    rig.manual = true;
    for (uint16_t id = 1; id <= 7; id++) {
        publish_with(c, "t", "x", id <= 5 ? 1 : 2, id, true, NULL);
    }
    cr_assert_not(c->closed);
    publish_with(c, "t", "x", 2, 8, true, NULL);
    expect_closed(c, REASON_RECEIVE_MAXIMUM_EXCEEDED);
}

Test(limits, an_unavailable_backend_is_not_a_failed_login)
{
    uint64_t failures = counter_sum(COUNTER_AUTHENTICATION_FAILURE);
    rig.auth_reason = REASON_SERVER_UNAVAILABLE;
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    client_connect(c, &p);
    expect_connack(c, REASON_SERVER_UNAVAILABLE, NULL);
    cr_assert_eq(counter_sum(COUNTER_AUTHENTICATION_FAILURE), failures);
}

Test(limits, a_window_may_be_full_of_bytes)
{
    rig.host.limits.inflight_bytes_max = 10;
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = connected(MQTT_5_0, "s");
    subscribe(s, "t", 2);
    uint64_t waited = counter_sum(COUNTER_DELIVERY_WAITED_INFLIGHT_BYTES);
    publish(c, "t", "123456", 1, 1);
    publish(c, "t", "a message larger than the limit", 2, 2);
    publish(c, "t", "x", 1, 3);
    cr_assert_eq(expect_publish(s, "t", "123456", 1).id, 1);
    cr_assert_eq(
        expect_publish(s, "t", "a message larger than the limit", 2).id, 2);
    expect_nothing(s);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_WAITED_INFLIGHT_BYTES),
                 waited + 1);
    send_ack(s, PACKET_PUBACK, 1, 0);
    expect_nothing(s);
    send_ack(s, PACKET_PUBREC, 2, 0);
    expect_ack(s, PACKET_PUBREL, 2, 0);
    send_ack(s, PACKET_PUBCOMP, 2, 0);
    cr_assert_eq(expect_publish(s, "t", "x", 1).id, 3);
}

/* ---- rates */

static void publish_many(struct client *c, int count)
{
    struct buf b = {0};
    for (int i = 0; i < count; i++) {
        struct packet_publish p = {.topic = bytes_str("t")};
        packet_publish_encode(&b, c->version, &p, (struct bytes){0});
    }
    client_send(c, &b);
    buf_close(&b);
}

static int count_got(struct client *c)
{
    int n = 0;
    while (client_next(c).h.type == PACKET_PUBLISH) {
        n++;
    }
    return n;
}

Test(limits, a_client_is_held_to_its_message_rate)
{
    rig.host.limits.client_messages_rate = 20;
    struct client *s = connected(MQTT_3_1_1, "s");
    subscribe(s, "t", 0);
    struct client *c = connected(MQTT_3_1_1, "c");
    struct client *other = connected(MQTT_3_1_1, "other");
    uint64_t held = counter_sum(COUNTER_CLIENT_HELD_MESSAGE_RATE);
    publish_many(c, 50);
    cr_assert_eq(count_got(s), 20);
    cr_assert(c->held);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_HELD_MESSAGE_RATE), held + 1);
    publish_many(other, 3);
    cr_assert_eq(count_got(s), 3);
    rig.host.now_ms += 99; /* not worth it yet */
    rig_turn();
    cr_assert_eq(count_got(s), 0);
    rig.host.now_ms += 51;
    rig_turn();
    cr_assert_eq(count_got(s), 3);
    for (int i = 0; i < 10 && c->input.len > 0; i++) {
        rig.host.now_ms += 1000;
        session_host_tick(&rig.host);
        rig_turn();
        cr_assert_leq(count_got(s), 20);
    }
    cr_assert_eq(c->input.len, 0);
    cr_assert_not(c->held);
}

Test(limits, a_message_that_waits_for_something_else_costs_once)
{
    rig.host.limits.client_messages_rate = 2;
    struct client *c = connected(MQTT_5_0, "c");
    for (int i = 0; i < 4; i++) {
        rig.later_topic = i == 0 ? "t" : NULL;
        publish(c, "t", "x", 1, (uint16_t)(i + 1));
        if (i == 0) {
            cr_assert(c->held);
            rig.later_topic = NULL;
            give_access(c, rig.ticket, 0, "");
        }
        cr_assert_eq(c->held, i >= 2);
    }
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    expect_ack(c, PACKET_PUBACK, 2, REASON_NO_MATCHING_SUBSCRIBERS);
    expect_nothing(c);
    rig.host.limits.client_messages_rate = 0; /* a reload lifts it */
    rig.host.now_ms += 50;
    session_host_tick(&rig.host);
    rig_turn();
    expect_ack(c, PACKET_PUBACK, 3, REASON_NO_MATCHING_SUBSCRIBERS);
    expect_ack(c, PACKET_PUBACK, 4, REASON_NO_MATCHING_SUBSCRIBERS);
}

static uint8_t try_connect(uint8_t version, const char *id)
{
    struct client *c = client_new(version);
    struct packet_connect p = connect_of(version, id);
    client_connect(c, &p);
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_CONNACK);
    cr_assert_eq(c->closed, g.body.p[1] != 0);
    return g.body.p[1];
}

Test(limits, connects_of_the_node_have_a_rate_shared_by_its_workers)
{
    rig.host.limits.connect_rate = 6; /* of two workers */
    uint64_t refused = counter_sum(COUNTER_CLIENT_REFUSED_CONNECT_RATE);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(try_connect(MQTT_5_0, "c"), 0);
    }
    cr_assert_eq(try_connect(MQTT_5_0, "c"), REASON_CONNECTION_RATE_EXCEEDED);
    cr_assert_eq(try_connect(MQTT_3_1_1, "c"), 3);
    cr_assert_eq(counter_sum(COUNTER_CLIENT_REFUSED_CONNECT_RATE), refused + 2);
    rig.host.now_ms += 340;
    cr_assert_eq(try_connect(MQTT_3_1_1, "c"), 0);
    cr_assert_eq(try_connect(MQTT_3_1_1, "c"), 3);
}

static void take_over(struct client *c)
{
    struct exchange_close *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_CLOSE;
    x->conn = c->conn;
    x->session = client_session(c);
    x->reason = REASON_SESSION_TAKEN_OVER;
    session_host_receive(&rig.host, &x->item);
}

Test(limits, clients_that_fight_for_an_id_must_pause)
{
    rig.host.limits.takeover_rate = 2;
    for (int i = 0; i < 2; i++) {
        take_over(connected(MQTT_5_0, "mine"));
    }
    cr_assert_eq(try_connect(MQTT_5_0, "mine"),
                 REASON_CONNECTION_RATE_EXCEEDED);
    cr_assert_eq(try_connect(MQTT_3_1, "mine"), 3);
    cr_assert_eq(try_connect(MQTT_5_0, "other"), 0);
    rig.host.now_ms += 1001;
    cr_assert_eq(try_connect(MQTT_5_0, "mine"), 0);
    rig.host.limits.takeover_rate = 0;
    for (int i = 0; i < 5; i++) {
        take_over(connected(MQTT_5_0, "mine"));
    }
    cr_assert_eq(try_connect(MQTT_5_0, "mine"), 0);
}
