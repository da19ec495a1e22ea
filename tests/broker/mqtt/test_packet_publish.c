#include "broker/mqtt/packet.h"

#include <criterion/criterion.h>

#define MP (-REASON_MALFORMED_PACKET)
#define PE (-REASON_PROTOCOL_ERROR)

static int decode(struct packet_publish *out, uint8_t flags, int version,
                  const char *body, size_t len)
{
    struct packet_header h = {.type = PACKET_PUBLISH,
                              .flags = flags,
                              .remaining = (uint32_t)len,
                              .size = 2};
    return packet_publish_decode(out, &h, version, bytes_of(body, len), true);
}

Test(packet_publish, the_parts_are_views_into_the_packet)
{
    const char body[] = "\0\3a/b\1\2\2\1\1payload";
    struct packet_publish p;
    cr_assert_eq(decode(&p, 0xD, MQTT_5_0, body, sizeof body - 1), 0);
    cr_assert_eq(p.qos, 2);
    cr_assert(p.dup && p.retain);
    cr_assert_eq(p.id, 0x102);
    cr_assert(bytes_equal_str(p.topic, "a/b"));
    cr_assert_eq(p.topic.p, (const uint8_t *)body + 2);
    cr_assert_eq(p.properties.payload_format, 1);
    cr_assert(bytes_equal_str(p.payload, "payload"));
}

/* [MQTT-2.2.1-2] */
Test(packet_publish, qos_0_has_no_packet_id)
{
    const char body[] = "\0\1a\1\2";
    struct packet_publish p;
    cr_assert_eq(decode(&p, 0, MQTT_3_1_1, body, sizeof body - 1), 0);
    cr_assert_eq(p.id, 0);
    cr_assert_eq(p.payload.len, 2);
}

/* [MQTT-2.2.1-3] */
Test(packet_publish, packet_id_0_is_refused)
{
    const char body[] = "\0\1a\0\0";
    struct packet_publish p;
    cr_assert_eq(decode(&p, 2, MQTT_3_1_1, body, sizeof body - 1), PE);
    cr_assert_eq(decode(&p, 4, MQTT_5_0, body, sizeof body - 1), PE);
}

/* [MQTT-3.3.2-1]; an alias may stand for the topic */
Test(packet_publish, an_empty_topic_needs_an_alias)
{
    const char alias[] = "\0\0\3\x23\0\1x";
    const char none[] = "\0\0\0x";
    struct packet_publish p;
    cr_assert_eq(decode(&p, 0, MQTT_5_0, alias, sizeof alias - 1), 0);
    cr_assert_eq(p.properties.topic_alias, 1);
    cr_assert_eq(decode(&p, 0, MQTT_5_0, none, sizeof none - 1), PE);
    cr_assert_eq(decode(&p, 0, MQTT_3_1_1, none, sizeof none - 1), MP);
}

/* [MQTT-3.3.2-2] */
Test(packet_publish, a_topic_has_no_wildcard_at_any_place)
{
    for (size_t len = 1; len < 40; len++) {
        for (size_t at = 0; at < len; at++) {
            char body[64] = {0};
            body[1] = (char)len;
            memset(body + 2, 'a', len);
            struct packet_publish p;
            cr_assert_eq(decode(&p, 0, MQTT_3_1_1, body, len + 2), 0);
            body[2 + at] = '+';
            cr_assert_eq(decode(&p, 0, MQTT_3_1_1, body, len + 2),
                         -REASON_TOPIC_NAME_INVALID);
            body[2 + at] = '#';
            cr_assert_eq(decode(&p, 0, MQTT_3_1_1, body, len + 2),
                         -REASON_TOPIC_NAME_INVALID);
            body[2 + at] = '\0';
            cr_assert_eq(decode(&p, 0, MQTT_3_1_1, body, len + 2), MP);
            body[2 + at] = (char)0x80;
            cr_assert_eq(decode(&p, 0, MQTT_3_1_1, body, len + 2), MP);
        }
    }
}

/* [MQTT-3.3.4-6] */
Test(packet_publish, subscription_ids_come_from_servers_only)
{
    const char body[] = "\0\1a\2\x0b\5";
    struct packet_header h = {.type = PACKET_PUBLISH};
    struct bytes b = bytes_of(body, sizeof body - 1);
    struct packet_publish p;
    cr_assert_eq(packet_publish_decode(&p, &h, MQTT_5_0, b, false), 0);
    cr_assert_eq(p.properties.subscription_id, 5);
    cr_assert_eq(packet_publish_decode(&p, &h, MQTT_5_0, b, true), PE);
}

Test(packet_publish, the_largest_topic_is_taken)
{
    struct buf b = {0};
    buf_add_u16(&b, 65535);
    for (size_t i = 0; i < 65535; i++) {
        buf_add_u8(&b, i % 400 == 399 ? '/' : 'x');
    }
    struct packet_header h = {.type = PACKET_PUBLISH};
    struct packet_publish p;
    cr_assert_eq(packet_publish_decode(&p, &h, MQTT_3_1_1, buf_bytes(&b), true),
                 0);
    cr_assert_eq(p.topic.len, 65535);
    buf_close(&b);
}

Test(packet_publish, properties_are_written_for_5_0_only)
{
    struct packet_publish p = {.qos = 1,
                               .id = 258,
                               .topic = bytes_str("t"),
                               .payload = bytes_str("x")};
    struct bytes list = bytes_of("\1\1", 2);
    struct buf b = {0};
    packet_publish_encode(&b, MQTT_5_0, &p, list);
    cr_assert(
        bytes_equal(buf_bytes(&b), bytes_of("\x32\x9\0\1t\1\2\2\1\1x", 11)));
    buf_clear(&b);
    packet_publish_encode(&b, MQTT_3_1_1, &p, list);
    cr_assert(bytes_equal(buf_bytes(&b), bytes_of("\x32\6\0\1t\1\2x", 8)));
    buf_close(&b);
}
