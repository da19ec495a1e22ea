#include "broker/mqtt/packet.h"

#include <criterion/criterion.h>

#define MP (-REASON_MALFORMED_PACKET)
#define PE (-REASON_PROTOCOL_ERROR)

Test(packet, a_header_is_decoded_as_soon_as_it_is_whole)
{
    const uint8_t wire[] = {0x32, 0xFF, 0xFF, 0xFF, 0x7F, 0x00};
    struct packet_header h;
    for (size_t len = 0; len < 5; len++) {
        cr_assert_eq(packet_header_decode(&h, wire, len, NULL), 0);
    }
    bool minimal = false;
    cr_assert_eq(packet_header_decode(&h, wire, 5, &minimal), 5);
    cr_assert_eq(packet_header_decode(&h, wire, 6, &minimal), 5);
    cr_assert_eq(h.type, PACKET_PUBLISH);
    cr_assert_eq(h.flags, 2);
    cr_assert_eq(h.remaining, PACKET_REMAINING_MAX);
    cr_assert_eq(h.size, 5);
    cr_assert(minimal);
}

/* [MQTT-1.5.5-1] */
Test(packet, a_fifth_length_byte_is_malformed_before_it_is_there)
{
    const uint8_t wire[] = {0x30, 0x80, 0x80, 0x80, 0x80};
    struct packet_header h;
    cr_assert_eq(packet_header_decode(&h, wire, 4, NULL), 0);
    cr_assert_eq(packet_header_decode(&h, wire, 5, NULL), MP);
}

Test(packet, a_length_that_could_be_shorter_is_reported)
{
    static const uint8_t padded[][5] = {{0x30, 0x80, 0x00},
                                        {0x30, 0xFF, 0x00},
                                        {0x30, 0x80, 0x80, 0x00},
                                        {0x30, 0xFF, 0xFF, 0xFF, 0x00}};
    struct packet_header h;
    for (size_t i = 0; i < 4; i++) {
        bool minimal = true;
        cr_assert_gt(packet_header_decode(&h, padded[i], 5, &minimal), 2);
        cr_assert_not(minimal);
    }
    cr_assert_eq(h.remaining, 2097151);
}

Test(packet, variable_byte_integers_come_back)
{
    static const uint32_t values[] = {
        0,     1,       127,     128,       16383,
        16384, 2097151, 2097152, 268435454, PACKET_REMAINING_MAX};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        uint8_t wire[5] = {0x30};
        uint8_t *end = packet_varint_put(wire + 1, values[i]);
        cr_assert_eq((size_t)(end - wire) - 1, packet_varint_size(values[i]));
        struct packet_header h;
        bool minimal = false;
        cr_assert_eq(
            packet_header_decode(&h, wire, (size_t)(end - wire), &minimal),
            end - wire);
        cr_assert_eq(h.remaining, values[i]);
        cr_assert(minimal);
    }
}

static int check(unsigned type, unsigned flags, int version, bool from_client)
{
    struct packet_header h = {
        .type = (uint8_t)type, .flags = (uint8_t)flags, .size = 2};
    return packet_header_check(&h, version, from_client);
}

/* [MQTT-2.1.3-1], [MQTT-2.2.2-2] of 3.1.1 */
Test(packet, reserved_flags_have_one_value)
{
    for (unsigned type = PACKET_CONNECT; type <= PACKET_AUTH; type++) {
        if (type == PACKET_PUBLISH) {
            continue;
        }
        bool two = type == PACKET_PUBREL || type == PACKET_SUBSCRIBE ||
                   type == PACKET_UNSUBSCRIBE;
        for (unsigned flags = 0; flags < 16; flags++) {
            bool right = flags == (two ? 2u : 0u);
            int a = check(type, flags, MQTT_5_0, true);
            int b = check(type, flags, MQTT_5_0, false);
            cr_assert_eq(a == 0 || b == 0, right, "type %u flags %u", type,
                         flags);
            cr_assert(a == 0 || a == MP || a == PE);
        }
    }
}

Test(packet, a_side_sends_only_its_own_types)
{
    static const uint8_t client[] = {PACKET_CONNECT, PACKET_SUBSCRIBE,
                                     PACKET_UNSUBSCRIBE, PACKET_PINGREQ};
    static const uint8_t server[] = {PACKET_CONNACK, PACKET_SUBACK,
                                     PACKET_UNSUBACK, PACKET_PINGRESP};
    for (size_t i = 0; i < 4; i++) {
        unsigned flags = i == 1 || i == 2 ? 2 : 0;
        cr_assert_eq(check(client[i], flags, MQTT_5_0, true), 0);
        cr_assert_eq(check(client[i], flags, MQTT_5_0, false), PE);
        cr_assert_eq(check(server[i], 0, MQTT_5_0, false), 0);
        cr_assert_eq(check(server[i], 0, MQTT_5_0, true), PE);
    }
    cr_assert_eq(check(0, 0, MQTT_5_0, true), MP);
    cr_assert_eq(check(0, 0, MQTT_3_1_1, false), MP);
}

/* [MQTT-3.1.0-1] */
Test(packet, only_connect_comes_first)
{
    for (unsigned type = 0; type < 16; type++) {
        for (unsigned flags = 0; flags < 16; flags++) {
            cr_assert_eq(check(type, flags, 0, true) == 0,
                         type == PACKET_CONNECT && flags == 0);
        }
    }
}

Test(packet, auth_is_a_packet_of_5_0_only)
{
    cr_assert_eq(check(PACKET_AUTH, 0, MQTT_5_0, true), 0);
    cr_assert_eq(check(PACKET_AUTH, 0, MQTT_3_1_1, true), MP);
    cr_assert_eq(check(PACKET_AUTH, 0, MQTT_3_1, false), MP);
}

Test(packet, clients_of_3_1_may_mark_what_they_repeat)
{
    cr_assert_eq(check(PACKET_PUBREL, 0xA, MQTT_3_1, true), 0);
    cr_assert_eq(check(PACKET_SUBSCRIBE, 0xA, MQTT_3_1, true), 0);
    cr_assert_eq(check(PACKET_UNSUBSCRIBE, 0xA, MQTT_3_1, true), 0);
    cr_assert_eq(check(PACKET_PUBREC, 0x8, MQTT_3_1, true), MP);
    cr_assert_eq(check(PACKET_PUBREL, 0x8, MQTT_3_1, true), MP);
    cr_assert_eq(check(PACKET_PUBREL, 0xA, MQTT_3_1_1, true), MP);
}

/* [MQTT-3.3.1-2] [MQTT-3.3.1-4] */
Test(packet, publish_flags_make_sense)
{
    for (unsigned flags = 0; flags < 16; flags++) {
        unsigned qos = flags >> 1 & 3;
        bool dup = (flags & 8) != 0;
        bool right = qos < 3 && (qos > 0 || !dup);
        cr_assert_eq(check(PACKET_PUBLISH, flags, MQTT_5_0, true),
                     right ? 0 : MP);
        cr_assert_eq(check(PACKET_PUBLISH, flags, MQTT_3_1_1, false),
                     right ? 0 : MP);
        cr_assert_eq(check(PACKET_PUBLISH, flags, MQTT_3_1, true),
                     qos < 3 ? 0 : MP);
    }
}

Test(packet, pings_have_no_body)
{
    struct packet_header h = {.type = PACKET_PINGREQ, .remaining = 1};
    cr_assert_eq(packet_header_check(&h, MQTT_5_0, true), MP);
    h.type = PACKET_PINGRESP;
    cr_assert_eq(packet_header_check(&h, MQTT_3_1_1, false), MP);
}
