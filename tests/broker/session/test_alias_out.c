#include "broker/session/containers/alias_out.h"

#include "harness.h"

TestSuite(alias_out, .init = rig_setup, .fini = rig_teardown);

/* ---- the table */

static struct alias_use find(struct alias_out *t, const char *topic)
{
    struct bytes b = bytes_str(topic);
    return alias_out_find(t, b, (uint32_t)hash_bytes(b.p, b.len) | 1u);
}

static void set(struct alias_out *t, const char *topic, uint16_t alias)
{
    struct bytes b = bytes_str(topic);
    alias_out_set(t, b, (uint32_t)hash_bytes(b.p, b.len) | 1u, alias);
}

Test(alias_out, a_topic_gets_an_alias_at_its_second_use)
{
    struct alias_out *t = alias_out_create(2);
    cr_assert_eq(find(t, "one").alias, 0); /* too short to gain anything */
    cr_assert_eq(find(t, "one").alias, 0);
    cr_assert_eq(find(t, "first").alias, 0);
    struct alias_use use = find(t, "first");
    cr_assert_eq(use.alias, 1);
    cr_assert_not(use.known);
    cr_assert_not(find(t, "first").known); /* it was not sent */
    set(t, "first", 1);
    use = find(t, "first");
    cr_assert_eq(use.alias, 1);
    cr_assert(use.known);
    find(t, "second");
    cr_assert_eq(find(t, "second").alias, 2);
    set(t, "second", 2);
    alias_out_close(t);
}

Test(alias_out, an_alias_moves_from_the_topic_unused_for_longest_and_rested)
{
    struct alias_out *t = alias_out_create(2);
    const char *topics[] = {"first", "second"};
    for (uint16_t i = 0; i < 2; i++) {
        find(t, topics[i]);
        find(t, topics[i]);
        set(t, topics[i], (uint16_t)(i + 1));
    }
    find(t, "third");
    cr_assert_eq(find(t, "third").alias, 0); /* both were used just now */
    for (int i = 0; i < 10; i++) {
        cr_assert(find(t, "first").known);
    }
    struct alias_use use = find(t, "third");
    cr_assert_eq(use.alias, 2);
    cr_assert_not(use.known);
    set(t, "third", 2);
    cr_assert(find(t, "third").known);
    cr_assert_not(find(t, "second").known);
    alias_out_close(t);
}

Test(alias_out, topics_that_come_once_leave_aliases_alone)
{
    struct alias_out *t = alias_out_create(10);
    for (int i = 0; i < 1000; i++) {
        char topic[32];
        snprintf(topic, sizeof(topic), "random/%d", i);
        cr_assert_eq(find(t, topic).alias, 0);
    }
    alias_out_close(t);
}

Test(alias_out, memory_is_bounded_in_bytes)
{
    struct alias_out *t = alias_out_create(UINT16_MAX);
    char *topic = mem_zalloc(1, 20001);
    size_t given = 0;
    for (int i = 0; i < 20; i++) {
        memset(topic, 'a' + i, 20000);
        find(t, topic);
        struct alias_use use = find(t, topic);
        if (use.alias != 0) {
            set(t, topic, use.alias);
            given++;
        }
    }
    cr_assert_eq(given, ALIAS_OUT_BYTES / 20000);
    mem_free(topic);
    alias_out_close(t);
}

/* ---- sessions */

static struct client *aliased(const char *id, uint16_t client_max,
                              uint32_t packet_max)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf raw = {0};
    if (client_max > 0) {
        property_put_u16(&raw, PROPERTY_TOPIC_ALIAS_MAXIMUM, client_max);
    }
    if (packet_max > 0) {
        property_put_u32(&raw, PROPERTY_MAXIMUM_PACKET_SIZE, packet_max);
    }
    client_connect_with(c, id, &raw);
    expect_connack(c, 0, NULL);
    return c;
}

/* The next PUBLISH: its topic as sent and its alias. */
static void expect_named(struct client *c, const char *topic, uint16_t alias)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_PUBLISH, "type %u", g.h.type);
    struct packet_publish p;
    cr_assert_eq(packet_publish_decode(&p, &g.h, c->version, g.body, false), 0);
    cr_assert(bytes_equal_str(p.topic, topic), "topic %.*s", (int)p.topic.len,
              (const char *)p.topic.p);
    cr_assert_eq(p.properties.topic_alias, alias, "alias %u",
                 p.properties.topic_alias);
}

/* [MQTT-3.3.2-11] [MQTT-3.1.2-26] */
Test(alias_out, a_receiver_that_takes_aliases_is_given_them)
{
    rig.listeners[0].topic_alias_broker_max = 2;
    struct client *c = connected(MQTT_5_0, "c");
    struct client *a = aliased("a", 10, 0);
    struct client *b = aliased("b", 1, 0);
    struct client *plain = connected(MQTT_5_0, "plain");
    struct client *old = connected(MQTT_3_1_1, "old");
    struct client *all[] = {a, b, plain, old};
    for (size_t i = 0; i < 4; i++) {
        subscribe(all[i], "#", 1);
    }
    const char *topics[] = {"sensor/1", "sensor/2", "sensor/3"};
    for (uint16_t round = 0; round < 4; round++) {
        for (uint16_t i = 0; i < 3; i++) {
            publish(c, topics[i], "x", round % 2, 1);
        }
        for (uint16_t i = 0; i < 3; i++) {
            bool known = round >= 2;
            expect_named(a, i < 2 && known ? "" : topics[i],
                         i < 2 && round >= 1 ? (uint16_t)(i + 1) : 0);
            expect_named(b, i < 1 && known ? "" : topics[i],
                         i < 1 && round >= 1 ? 1 : 0);
            expect_named(plain, topics[i], 0);
            expect_named(old, topics[i], 0);
        }
        for (size_t i = 0; i < 4 && round % 2 == 1; i++) {
            for (uint16_t k = 0; k < 3; k++) {
                send_ack(all[i], PACKET_PUBACK,
                         (uint16_t)(round / 2 * 3 + k + 1), 0);
            }
        }
    }
}

/* [MQTT-3.1.2-27] */
Test(alias_out, none_are_given_unless_both_sides_want_them)
{
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s[2] = {aliased("a", 10, 0), NULL};
    rig.listeners[0].topic_alias_broker_max = 10;
    s[1] = aliased("b", 0, 0);
    for (size_t i = 0; i < 2; i++) {
        subscribe(s[i], "#", 0);
    }
    for (int k = 0; k < 4; k++) {
        publish(c, "a/topic", "x", 0, 0);
        expect_named(s[0], "a/topic", 0);
        expect_named(s[1], "a/topic", 0);
    }
}

/* [MQTT-3.3.2-7]: what is sent again on a new connection has its topic. */
Test(alias_out, aliases_end_with_the_connection)
{
    rig.listeners[0].topic_alias_broker_max = 10;
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = aliased("s", 10, 0);
    subscribe(s, "#", 0);
    for (int i = 0; i < 3; i++) {
        publish(c, "a/topic", "x", 0, 0);
        expect_named(s, i < 2 ? "a/topic" : "", i < 1 ? 0 : 1);
    }
    client_gone(s);
    s = aliased("s", 10, 0);
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_DELIVER,
        .conn = s->conn,
        .session = client_session(s),
        .seq = 3,
        .qos = 1,
        .dup = true,
        .message = message_made("a/topic", "x", 1)});
    expect_named(s, "a/topic", 0);
}

Test(alias_out, the_size_is_judged_as_it_is_sent)
{
    rig.listeners[0].topic_alias_broker_max = 10;
    struct client *c = connected(MQTT_5_0, "c");
    struct client *s = aliased("s", 10, 30);
    subscribe(s, "#", 0);
    const char *fits = "0123456789012"; /* with the topic, without alias */
    publish(c, "longer/topic", fits, 0, 0);
    expect_named(s, "longer/topic", 0);
    publish(c, "longer/topic", fits, 0, 0);
    expect_named(s, "longer/topic", 0); /* no room to give an alias */
    publish(c, "longer/topic", "x", 0, 0);
    expect_named(s, "longer/topic", 1);
    const char *more = "0123456789012345678901"; /* needs the alias */
    publish(c, "longer/topic", more, 0, 0);
    expect_named(s, "", 1);
    publish(c, "other-/topic", more, 0, 0);
    expect_nothing(s);
    struct session_info info;
    session_info(s->s, &info);
    cr_assert_eq(info.dropped_too_large, 1);
}

Test(alias_out, large_payloads_and_mount_points_go_with_aliases)
{
    rig.listeners[0].topic_alias_broker_max = 10;
    rig.listeners[0].mount_point = "site/";
    struct client *s = aliased("s", 10, 0);
    subscribe_full(
        s, &(struct packet_filter){.filter = bytes_str("#"), .qos = 1}, 8);
    struct client *out = connected_on(MQTT_5_0, 1, "out");
    char *large = mem_zalloc(1, 5000);
    memset(large, 'x', 4999);
    for (uint16_t i = 1; i <= 3; i++) {
        publish(out, "site/topic", large, 1, i);
        struct got g = client_next(s);
        struct packet_publish p;
        cr_assert_eq(packet_publish_decode(&p, &g.h, MQTT_5_0, g.body, false),
                     0);
        cr_assert(bytes_equal_str(p.topic, i < 3 ? "topic" : ""));
        cr_assert_eq(p.properties.topic_alias, i > 1 ? 1 : 0);
        cr_assert_eq(p.properties.subscription_id, 8);
        cr_assert(bytes_equal_str(p.payload, large));
    }
    mem_free(large);
}
