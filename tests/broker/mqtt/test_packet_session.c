#include "broker/mqtt/packet.h"

#include <criterion/criterion.h>

#define MP (-REASON_MALFORMED_PACKET)
#define PE (-REASON_PROTOCOL_ERROR)

static int disconnect(struct packet_disconnect *out, int version,
                      bool from_client, const char *body, size_t len)
{
    return packet_disconnect_decode(out, version, bytes_of(body, len),
                                    from_client);
}

Test(packet_session, a_disconnect_without_a_body_is_normal)
{
    struct packet_disconnect d;
    cr_assert_eq(disconnect(&d, MQTT_5_0, true, "", 0), 0);
    cr_assert_eq(d.reason, 0);
    cr_assert_eq(disconnect(&d, MQTT_3_1_1, true, "", 0), 0);
    cr_assert_eq(disconnect(&d, MQTT_3_1, true, "", 0), 0);
}

Test(packet_session, a_disconnect_of_3_x_has_no_body_and_no_server_sends_it)
{
    struct packet_disconnect d;
    cr_assert_eq(disconnect(&d, MQTT_3_1_1, true, "\0", 1), MP);
    cr_assert_eq(disconnect(&d, MQTT_3_1_1, false, "", 0), PE);
}

/* [MQTT-3.14.2-1] */
Test(packet_session, each_side_disconnects_with_its_own_codes)
{
    struct packet_disconnect d;
    cr_assert_eq(disconnect(&d, MQTT_5_0, true, "\4", 1), 0);
    cr_assert_eq(d.reason, REASON_DISCONNECT_WITH_WILL);
    cr_assert_eq(disconnect(&d, MQTT_5_0, false, "\4", 1), PE);
    cr_assert_eq(disconnect(&d, MQTT_5_0, false, "\x8E", 1), 0);
    cr_assert_eq(disconnect(&d, MQTT_5_0, true, "\x8E", 1), PE);
    cr_assert_eq(disconnect(&d, MQTT_5_0, true, "\x42", 1), PE);
}

/* [MQTT-3.14.2-2] */
Test(packet_session, only_a_client_changes_its_session_expiry)
{
    const char body[] = "\0\5\x11\0\0\0\x9";
    struct packet_disconnect d;
    cr_assert_eq(disconnect(&d, MQTT_5_0, true, body, sizeof body - 1), 0);
    cr_assert_eq(d.properties.session_expiry, 9);
    cr_assert_eq(disconnect(&d, MQTT_5_0, false, body, sizeof body - 1), PE);
    cr_assert_eq(disconnect(&d, MQTT_5_0, true, "\0\0\0", 3), MP);
}

static int auth(struct packet_auth *out, bool from_client, const char *body,
                size_t len)
{
    return packet_auth_decode(out, bytes_of(body, len), from_client);
}

/* [MQTT-3.15.2-1] */
Test(packet_session, each_side_authenticates_with_its_own_codes)
{
    struct packet_auth a;
    cr_assert_eq(auth(&a, true, "\x18\4\x15\0\1m", 6), 0);
    cr_assert_eq(a.reason, REASON_CONTINUE_AUTHENTICATION);
    cr_assert(bytes_equal_str(a.properties.authentication_method, "m"));
    cr_assert_eq(auth(&a, true, "\x19\4\x15\0\1m", 6), 0);
    cr_assert_eq(auth(&a, false, "\x19\4\x15\0\1m", 6), PE);
    cr_assert_eq(auth(&a, false, "\0\4\x15\0\1m", 6), 0);
    cr_assert_eq(auth(&a, true, "\0\4\x15\0\1m", 6), PE);
    cr_assert_eq(auth(&a, false, "", 0), 0);
    cr_assert_eq(auth(&a, true, "", 0), PE);
}

Test(packet_session, an_auth_names_its_method)
{
    struct packet_auth a;
    cr_assert_eq(auth(&a, true, "\x18", 1), PE);
    cr_assert_eq(auth(&a, true, "\x18\0", 2), PE);
    cr_assert_eq(auth(&a, false, "\x18\4\x16\0\1d", 6), PE);
}

static void check_encoded(const struct buf *b, const char *expected, size_t len)
{
    cr_assert(bytes_equal(buf_bytes(b), bytes_of(expected, len)));
}

Test(packet_session, the_shortest_form_is_written)
{
    struct bytes none = {0};
    struct bytes method = bytes_of("\x15\0\1m", 4);
    struct buf b = {0};
    packet_disconnect_encode(&b, MQTT_3_1_1, 0x87, method);
    check_encoded(&b, "\xE0\0", 2);
    buf_clear(&b);
    packet_disconnect_encode(&b, MQTT_5_0, 0, none);
    check_encoded(&b, "\xE0\0", 2);
    buf_clear(&b);
    packet_disconnect_encode(&b, MQTT_5_0, 0x8E, none);
    check_encoded(&b, "\xE0\1\x8E", 3);
    buf_clear(&b);
    packet_disconnect_encode(&b, MQTT_5_0, 0, bytes_of("\x1c\0\1s", 4));
    check_encoded(&b, "\xE0\6\0\4\x1c\0\1s", 8);
    buf_clear(&b);
    packet_auth_encode(&b, 0, none);
    check_encoded(&b, "\xF0\0", 2);
    buf_clear(&b);
    packet_auth_encode(&b, 0x18, method);
    check_encoded(&b, "\xF0\6\x18\4\x15\0\1m", 8);
    buf_close(&b);
}

Test(packet_session, pings_are_two_bytes)
{
    struct buf b = {0};
    packet_ping_encode(&b, PACKET_PINGREQ);
    packet_ping_encode(&b, PACKET_PINGRESP);
    check_encoded(&b, "\xC0\0\xD0\0", 4);
    buf_close(&b);
}
