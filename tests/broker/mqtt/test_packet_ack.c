#include "broker/mqtt/packet.h"

#include <criterion/criterion.h>

#define MP (-REASON_MALFORMED_PACKET)
#define PE (-REASON_PROTOCOL_ERROR)

static int decode(struct packet_ack *out, uint8_t type, int version,
                  const char *body, size_t len)
{
    return packet_ack_decode(out, type, version, bytes_of(body, len), true);
}

Test(packet_ack, the_short_forms_mean_success_and_no_properties)
{
    struct packet_ack a;
    for (unsigned t = PACKET_PUBACK; t <= PACKET_PUBCOMP; t++) {
        uint8_t type = (uint8_t)t;
        cr_assert_eq(decode(&a, type, MQTT_5_0, "\1\2", 2), 0);
        cr_assert_eq(a.id, 0x102);
        cr_assert_eq(a.type, type);
        cr_assert_eq(a.reason, 0);
        const char *code = t >= PACKET_PUBREL ? "\1\2\x92" : "\1\2\x87";
        cr_assert_eq(decode(&a, type, MQTT_5_0, code, 3), 0);
        cr_assert_eq(a.reason, (uint8_t)code[2]);
        cr_assert_eq(a.properties.present, 0);
    }
}

Test(packet_ack, acks_of_3_x_are_two_bytes)
{
    struct packet_ack a;
    for (int version = MQTT_3_1; version <= MQTT_3_1_1; version++) {
        cr_assert_eq(decode(&a, PACKET_PUBACK, version, "\0\1", 2), 0);
        cr_assert_eq(decode(&a, PACKET_PUBACK, version, "\0\1\0", 3), MP);
        cr_assert_eq(decode(&a, PACKET_PUBACK, version, "\1", 1), MP);
    }
}

Test(packet_ack, packet_id_0_is_refused)
{
    struct packet_ack a;
    cr_assert_eq(decode(&a, PACKET_PUBCOMP, MQTT_5_0, "\0\0", 2), PE);
    cr_assert_eq(decode(&a, PACKET_PUBREC, MQTT_3_1_1, "\0\0", 2), PE);
}

Test(packet_ack, properties_follow_the_code)
{
    struct packet_ack a;
    cr_assert_eq(
        decode(&a, PACKET_PUBREC, MQTT_5_0, "\0\1\x97\6\x1f\0\3why", 10), 0);
    cr_assert_eq(a.reason, REASON_QUOTA_EXCEEDED);
    cr_assert(bytes_equal_str(a.properties.reason_string, "why"));
    cr_assert_eq(decode(&a, PACKET_PUBREC, MQTT_5_0, "\0\1\x97\0\0", 5), MP);
    cr_assert_eq(decode(&a, PACKET_PUBREC, MQTT_5_0, "\0\1\x97\2\1\1", 6), MP);
}

static void check_encoded(int version, uint8_t type, uint8_t reason,
                          struct bytes properties, struct bytes expected)
{
    struct buf b = {0};
    packet_ack_encode(&b, version, type, 7, reason, properties);
    cr_assert(bytes_equal(buf_bytes(&b), expected));
    buf_close(&b);
}

Test(packet_ack, the_shortest_form_is_written)
{
    struct bytes none = {0};
    struct bytes why = bytes_of("\x1f\0\1w", 4);
    check_encoded(MQTT_5_0, PACKET_PUBACK, 0, none, bytes_of("\x40\2\0\7", 4));
    check_encoded(MQTT_5_0, PACKET_PUBACK, 0x10, none,
                  bytes_of("\x40\3\0\7\x10", 5));
    check_encoded(MQTT_5_0, PACKET_PUBREL, 0, none, bytes_of("\x62\2\0\7", 4));
    check_encoded(MQTT_5_0, PACKET_PUBREC, 0, why,
                  bytes_of("\x50\x8\0\7\0\4\x1f\0\1w", 10));
    check_encoded(MQTT_3_1_1, PACKET_PUBREC, 0x97, why,
                  bytes_of("\x50\2\0\7", 4));
    check_encoded(MQTT_3_1, PACKET_PUBCOMP, 0, none, bytes_of("\x70\2\0\7", 4));
}
