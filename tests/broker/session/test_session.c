#include "harness.h"

#include "base/counter.h"

TestSuite(session, .init = rig_setup, .fini = rig_teardown);

/* A life of a client in one stream of bytes. */
static void stream_of(struct buf *out, uint8_t version)
{
    struct packet_connect p = connect_of(version, "c");
    packet_connect_encode(out, &p);
    struct packet_filter f = {.filter = bytes_str("a/+"), .qos = 1};
    packet_subscribe_encode(out, version, 1, &f, 1, (struct bytes){0});
    for (uint8_t qos = 0; qos < 3; qos++) {
        struct packet_publish m = {.qos = qos,
                                   .id = qos > 0 ? 10 + qos : 0,
                                   .topic = bytes_str("a/b"),
                                   .payload = bytes_str("payload")};
        packet_publish_encode(out, version, &m, (struct bytes){0});
    }
    packet_ack_encode(out, version, PACKET_PUBACK, 1, 0, (struct bytes){0});
    packet_ack_encode(out, version, PACKET_PUBREL, 12, 0, (struct bytes){0});
    packet_ping_encode(out, PACKET_PINGREQ);
}

/* All that a client was sent but the SUBACK, which comes when other nodes have
 * answered. */
static void output_of(struct client *c, struct buf *out)
{
    struct got g;
    int subacks = 0;
    while ((g = client_next(c)).h.type != 0) {
        if (g.h.type == PACKET_SUBACK) {
            subacks++;
        } else {
            buf_add_u8(out, (uint8_t)(g.h.type << 4 | g.h.flags));
            buf_add(out, g.body.p, g.body.len);
        }
    }
    cr_assert_eq(subacks, 1);
}

/* Only one client at a time: forgets the last one and what it proposed. */
static void forget_client(struct client *c)
{
    client_gone(c);
    client_free(c);
    mem_free(c);
    rig.client_count = 0;
    for (size_t i = 0; i < rig.proposed_count; i++) {
        buf_close(&rig.proposed[i].raw);
    }
    memset(rig.proposed, 0, sizeof(rig.proposed));
    rig.proposed_count = 0;
}

static void feed(struct client *c, const uint8_t *p, size_t len)
{
    buf_add(&c->input, p, len);
    rig_turn();
}

Test(session, a_stream_cut_at_any_byte_gives_the_same_answers)
{
    const uint8_t versions[] = {MQTT_3_1, MQTT_3_1_1, MQTT_5_0};
    for (size_t v = 0; v < 3; v++) {
        struct buf stream = {0};
        stream_of(&stream, versions[v]);
        struct buf whole = {0};
        for (size_t cut = 0; cut <= stream.len; cut++) {
            struct client *c = client_new(versions[v]);
            feed(c, stream.data, cut);
            feed(c, stream.data + cut, stream.len - cut);
            struct buf got = {0};
            output_of(c, cut == 0 ? &whole : &got);
            cr_assert_gt(whole.len, 40);
            if (cut > 0) {
                cr_assert(bytes_equal(buf_bytes(&got), buf_bytes(&whole)),
                          "cut at %zu", cut);
            }
            buf_close(&got);
            forget_client(c);
        }
        buf_close(&stream);
        buf_close(&whole);
    }
}

Test(session, the_rest_of_a_packet_is_asked_for)
{
    struct client *c = connected(MQTT_5_0, "c");
    const uint8_t head[] = {0x30, 0x80, 0x01, 0, 1};
    size_t used = 9;
    size_t need = 0;
    cr_assert_eq(session_input(c->s, head, 1, &used, &need), SESSION_MORE);
    cr_assert_eq(used, 0);
    cr_assert_eq(need, 0);
    cr_assert_eq(session_input(c->s, head, 5, &used, &need), SESSION_MORE);
    cr_assert_eq(used, 0);
    cr_assert_eq(need, 131);
}

Test(session, pings_are_answered)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    const uint8_t ping[] = {0xC0, 0};
    feed(c, ping, 2);
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_PINGRESP);
    cr_assert_eq(g.body.len, 0);
}

struct error_case {
    const char *name;
    uint8_t reason;
    uint8_t bytes[24];
    size_t len;
};

#define CASE(name, reason, ...)                                                \
    {                                                                          \
        name, reason, {__VA_ARGS__}, sizeof((uint8_t[]){__VA_ARGS__})          \
    }

static const struct error_case errors[] = {
    CASE("type 0", 0x81, 0x00, 0),
    CASE("CONNACK from a client", 0x82, 0x20, 2, 0, 0),
    CASE("SUBACK from a client", 0x82, 0x90, 3, 0, 1, 0),
    CASE("PINGRESP from a client", 0x82, 0xD0, 0),
    CASE("PINGREQ with a body", 0x81, 0xC0, 1, 0),
    CASE("PINGREQ with flags", 0x81, 0xC1, 0),
    CASE("a length of five bytes", 0x81, 0xC0, 0x80, 0x80, 0x80, 0x80, 1),
    CASE("a length that is not minimal", 0x81, 0xC0, 0x80, 0x00),
    CASE("QoS 3", 0x81, 0x36, 6, 0, 1, 't', 0, 1, 0),
    CASE("DUP at QoS 0", 0x81, 0x38, 4, 0, 1, 't', 0),
    CASE("packet id 0", 0x82, 0x32, 6, 0, 1, 't', 0, 0, 0),
    CASE("an empty topic without alias", 0x82, 0x30, 3, 0, 0, 0),
    CASE("a wildcard in a topic", 0x90, 0x30, 5, 0, 2, '#', '/', 0),
    CASE("a NUL in a topic", 0x81, 0x30, 5, 0, 2, 'a', 0, 0),
    CASE("a surrogate in a topic", 0x81, 0x30, 6, 0, 3, 0xED, 0xA0, 0x80, 0),
    CASE("a subscription id in PUBLISH", 0x82, 0x30, 6, 0, 1, 't', 2, 0x0B, 1),
    CASE("alias 0", 0x94, 0x30, 7, 0, 1, 't', 3, 0x23, 0, 0),
    CASE("a property that does not belong", 0x81, 0x30, 9, 0, 1, 't', 5, 0x11,
         0, 0, 0, 1),
    CASE("a property twice", 0x82, 0x30, 8, 0, 1, 't', 4, 0x01, 0, 0x01, 0),
    CASE("payload format 2", 0x82, 0x30, 6, 0, 1, 't', 2, 0x01, 2),
    CASE("PUBACK with a foreign code", 0x81, 0x40, 3, 0, 1, 0x92),
    CASE("PUBACK for id 0", 0x82, 0x40, 2, 0, 0),
    CASE("PUBREL with flags 0", 0x81, 0x60, 2, 0, 1),
    CASE("SUBSCRIBE with flags 0", 0x81, 0x80, 7, 0, 1, 0, 0, 1, 't', 0),
    CASE("SUBSCRIBE without filter", 0x82, 0x82, 3, 0, 1, 0),
    CASE("SUBSCRIBE with reserved bits", 0x81, 0x82, 7, 0, 1, 0, 0, 1, 't',
         0x40),
    CASE("SUBSCRIBE at QoS 3", 0x82, 0x82, 7, 0, 1, 0, 0, 1, 't', 3),
    CASE("SUBSCRIBE with retain handling 3", 0x82, 0x82, 7, 0, 1, 0, 0, 1, 't',
         0x30),
    CASE("SUBSCRIBE with subscription id 0", 0x82, 0x82, 9, 0, 1, 2, 0x0B, 0, 0,
         1, 't', 0),
    CASE("UNSUBSCRIBE without filter", 0x82, 0xA2, 3, 0, 1, 0),
    CASE("DISCONNECT with a server's code", 0x82, 0xE0, 1, 0x8E),
    CASE("DISCONNECT with flags", 0x81, 0xE1, 0),
    CASE("AUTH without method in CONNECT", 0x82, 0xF0, 0),
};

Test(session, every_breach_of_the_protocol_closes_with_its_reason)
{
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        struct client *c = connected(MQTT_5_0, "c");
        feed(c, errors[i].bytes, errors[i].len);
        cr_assert(c->closed, "%s", errors[i].name);
        struct got g = client_next(c);
        cr_assert_eq(g.h.type, PACKET_DISCONNECT, "%s", errors[i].name);
        cr_assert_eq(g.body.p[0], errors[i].reason, "%s: %02x", errors[i].name,
                     g.body.p[0]);
        client_gone(c);
        cr_assert_not(last_proposed(COMMAND_CLOSED)->closed.discard_will);
    }
}

Test(session, old_versions_are_closed_without_a_word)
{
    static const struct error_case old[] = {
        CASE("AUTH", 0, 0xF0, 0),
        CASE("a wildcard", 0, 0x30, 4, 0, 2, '#', '/'),
        CASE("packet id 0", 0, 0x32, 5, 0, 1, 't', 0, 0),
        CASE("an empty topic", 0, 0x30, 2, 0, 0),
        CASE("DISCONNECT with a body", 0, 0xE0, 1, 0),
    };
    for (size_t i = 0; i < sizeof(old) / sizeof(old[0]); i++) {
        struct client *c = connected(MQTT_3_1_1, "c");
        feed(c, old[i].bytes, old[i].len);
        cr_assert(c->closed, "%s", old[i].name);
        expect_nothing(c);
    }
}

Test(session, lengths_of_3_1_1_need_not_be_minimal)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    const uint8_t ping[] = {0xC0, 0x80, 0x00};
    feed(c, ping, sizeof(ping));
    cr_assert_not(c->closed);
    cr_assert_eq(client_next(c).h.type, PACKET_PINGRESP);
}

/* What clients of 3.1 do and later versions forbid. */
Test(session, clients_of_3_1_are_treated_as_3_1_has_it)
{
    struct client *c = client_new(MQTT_3_1);
    /* a reserved flag, and a user name that is announced but not there */
    const uint8_t connect[] = {0x10, 15, 0,    6, 'M', 'Q', 'I', 's', 'd',
                               'p',  3,  0x83, 0, 0,   0,   1,   'c'};
    feed(c, connect, sizeof(connect));
    struct packet_connack ack = expect_connack(c, 0, NULL);
    cr_assert_not(ack.session_present);
    const uint8_t subscribe_dup[] = {0x8A, 6, 0, 1, 0, 1, 't', 1};
    feed(c, subscribe_dup, sizeof(subscribe_dup));
    const uint8_t granted = 1;
    expect_reasons(c, PACKET_SUBACK, 1, &granted, 1);
    const uint8_t nothing[] = {0x82, 2, 0, 2, 0xA2, 2, 0, 3};
    feed(c, nothing, sizeof(nothing));
    expect_reasons(c, PACKET_SUBACK, 2, NULL, 0);
    expect_ack(c, PACKET_UNSUBACK, 3, 0);
    const uint8_t publish_dup[] = {0x38, 4, 0, 1, 'u', 'x'};
    feed(c, publish_dup, sizeof(publish_dup));
    publish(c, "u", "x", 2, 5);
    expect_ack(c, PACKET_PUBREC, 5, 0);
    publish(c, "u", "x", 2, 5); /* impatient: by its own timer */
    expect_ack(c, PACKET_PUBREC, 5, 0);
    const uint8_t pubrel_dup[] = {0x6A, 2, 0, 5};
    feed(c, pubrel_dup, sizeof(pubrel_dup));
    expect_ack(c, PACKET_PUBCOMP, 5, 0);
    feed(c, pubrel_dup, sizeof(pubrel_dup));
    expect_ack(c, PACKET_PUBCOMP, 5, 0);
    cr_assert_not(c->closed);
}

Test(session, an_empty_unsubscribe_of_3_1_bothers_nobody)
{
    struct client *c = connected_durable(MQTT_3_1, "c");
    rig.manual = true;
    const uint8_t nothing[] = {0xA2, 2, 0, 3};
    feed(c, nothing, sizeof(nothing));
    expect_ack(c, PACKET_UNSUBACK, 3, 0);
    cr_assert_null(rig_take());
}

Test(session, a_packet_too_large_is_refused_by_its_header)
{
    rig.host.limits.packet_size_max = 100;
    struct client *c = connected(MQTT_5_0, "c");
    const uint8_t head[] = {0x30, 99};
    feed(c, head, 2);
    expect_closed(c, REASON_PACKET_TOO_LARGE);
    struct client *ok = connected(MQTT_5_0, "d");
    const uint8_t fits[] = {0x30, 98};
    feed(ok, fits, 2);
    cr_assert_not(ok->closed);
}

Test(session, packets_and_messages_are_counted)
{
    uint64_t received = counter_sum(COUNTER_MESSAGES_QOS1_RECEIVED);
    uint64_t packets = counter_sum(COUNTER_PACKETS_RECEIVED);
    uint64_t sent = counter_sum(COUNTER_MESSAGES_SENT);
    uint64_t pubacks = counter_sum(COUNTER_PACKETS_PUBACK_SENT);
    struct client *c = connected(MQTT_5_0, "c");
    subscribe(c, "t", 0);
    publish(c, "t", "x", 1, 1);
    cr_assert_eq(counter_sum(COUNTER_MESSAGES_QOS1_RECEIVED), received + 1);
    cr_assert_eq(counter_sum(COUNTER_PACKETS_RECEIVED), packets + 3);
    cr_assert_eq(counter_sum(COUNTER_MESSAGES_SENT), sent + 1);
    cr_assert_eq(counter_sum(COUNTER_PACKETS_PUBACK_SENT), pubacks + 1);
    struct session_info info;
    session_info(c->s, &info);
    cr_assert_eq(info.received_packets, 3);
    cr_assert_eq(info.received_messages, 1);
    cr_assert_eq(info.sent_messages, 1);
    cr_assert_eq(info.sent_packets, 4);
}

Test(session, a_kicked_client_is_told_why)
{
    struct client *c = connected(MQTT_5_0, "c");
    session_disconnect(c->s, REASON_ADMINISTRATIVE_ACTION);
    expect_closed(c, REASON_ADMINISTRATIVE_ACTION);
    session_disconnect(c->s, REASON_SERVER_SHUTTING_DOWN); /* no second word */
    expect_nothing(c);
}
