#include "broker/mqtt/packet.h"

#include <criterion/criterion.h>

#define MP (-REASON_MALFORMED_PACKET)
#define PE (-REASON_PROTOCOL_ERROR)

static int decode_options(int version, uint8_t options)
{
    struct buf b = {0};
    buf_add_u16(&b, 1);
    buf_add(&b, "\0", version == MQTT_5_0 ? 1 : 0);
    buf_add(&b, "\0\1a", 3);
    buf_add_u8(&b, options);
    struct packet_subscribe s;
    int rc = packet_subscribe_decode(&s, version, buf_bytes(&b));
    buf_close(&b);
    return rc;
}

/* [MQTT-3.8.3-5], [MQTT-3-8.3-4] of 3.1.1 */
Test(packet_subscribe, options_are_judged_as_each_version_wants)
{
    for (unsigned o = 0; o < 256; o++) {
        bool qos_3 = (o & 3) == 3;
        int v5 = (o & 0xC0) != 0 ? MP : qos_3 || (o & 0x30) == 0x30 ? PE : 0;
        cr_assert_eq(decode_options(MQTT_5_0, (uint8_t)o), v5, "%02x", o);
        cr_assert_eq(decode_options(MQTT_3_1_1, (uint8_t)o), o <= 2 ? 0 : MP,
                     "%02x", o);
        cr_assert_eq(decode_options(MQTT_3_1, (uint8_t)o), qos_3 ? MP : 0,
                     "%02x", o);
    }
}

Test(packet_subscribe, filters_are_walked_in_order)
{
    const char body[] = "\0\7\2\x0b\x05\0\3a/b\x2e\0\1#\0\0\0\1";
    struct packet_subscribe s;
    cr_assert_eq(
        packet_subscribe_decode(&s, MQTT_5_0, bytes_of(body, sizeof body - 1)),
        0);
    cr_assert_eq(s.id, 7);
    cr_assert_eq(s.count, 3);
    cr_assert_eq(s.properties.subscription_id, 5);
    struct reader r = reader_of(s.filters);
    struct packet_filter f;
    cr_assert(packet_subscribe_next(&r, MQTT_5_0, &f));
    cr_assert(bytes_equal_str(f.filter, "a/b"));
    cr_assert_eq(f.qos, 2);
    cr_assert(f.no_local && f.retain_as_published);
    cr_assert_eq(f.retain_handling, 2);
    cr_assert(packet_subscribe_next(&r, MQTT_5_0, &f));
    cr_assert(bytes_equal_str(f.filter, "#"));
    cr_assert(!f.no_local && !f.retain_as_published);
    /* The empty filter is the session's to refuse. */
    cr_assert(packet_subscribe_next(&r, MQTT_5_0, &f));
    cr_assert_eq(f.filter.len, 0);
    cr_assert_eq(f.qos, 1);
    cr_assert_not(packet_subscribe_next(&r, MQTT_5_0, &f));
    cr_assert(reader_done(&r));
}

Test(packet_subscribe, options_of_5_0_mean_nothing_in_3_1)
{
    const char body[] = "\0\1\0\1a\xFE";
    struct packet_subscribe s;
    cr_assert_eq(
        packet_subscribe_decode(&s, MQTT_3_1, bytes_of(body, sizeof body - 1)),
        0);
    struct reader r = reader_of(s.filters);
    struct packet_filter f;
    cr_assert(packet_subscribe_next(&r, MQTT_3_1, &f));
    cr_assert_eq(f.qos, 2);
    cr_assert(!f.no_local && !f.retain_as_published);
    cr_assert_eq(f.retain_handling, 0);
}

/* [MQTT-3.8.3-4] */
Test(packet_subscribe, a_shared_filter_has_no_no_local)
{
    const char shared[] = "\0\1\0\0\x8$share/g\4";
    const char plain[] = "\0\1\0\0\x8$sharex/\4";
    struct packet_subscribe s;
    cr_assert_eq(packet_subscribe_decode(&s, MQTT_5_0,
                                         bytes_of(shared, sizeof shared - 1)),
                 PE);
    cr_assert_eq(packet_subscribe_decode(&s, MQTT_5_0,
                                         bytes_of(plain, sizeof plain - 1)),
                 0);
}

/* [MQTT-3.8.3-2] [MQTT-3.10.3-2]; 3.1 tolerates an empty list */
Test(packet_subscribe, a_request_names_a_filter)
{
    struct packet_subscribe s;
    struct packet_unsubscribe u;
    struct bytes body = bytes_of("\0\1", 2);
    cr_assert_eq(packet_subscribe_decode(&s, MQTT_3_1_1, body), PE);
    cr_assert_eq(packet_unsubscribe_decode(&u, MQTT_3_1_1, body), PE);
    cr_assert_eq(packet_subscribe_decode(&s, MQTT_3_1, body), 0);
    cr_assert_eq(s.count, 0);
    cr_assert_eq(packet_unsubscribe_decode(&u, MQTT_3_1, body), 0);
    cr_assert_eq(u.count, 0);
}

/* [MQTT-3.8.3-1] [MQTT-3.10.3-1] */
Test(packet_subscribe, filters_are_utf_8)
{
    struct packet_subscribe s;
    struct packet_unsubscribe u;
    cr_assert_eq(
        packet_subscribe_decode(&s, MQTT_3_1_1, bytes_of("\0\1\0\2a\0\0", 7)),
        MP);
    cr_assert_eq(packet_unsubscribe_decode(&u, MQTT_3_1_1,
                                           bytes_of("\0\1\0\2\xC0\xAF", 6)),
                 MP);
}

Test(packet_subscribe, unsubscribe_filters_are_walked_in_order)
{
    const char body[] = "\0\1\0\1a\0\2b/";
    struct packet_unsubscribe u;
    cr_assert_eq(packet_unsubscribe_decode(&u, MQTT_3_1_1,
                                           bytes_of(body, sizeof body - 1)),
                 0);
    cr_assert_eq(u.count, 2);
    struct reader r = reader_of(u.filters);
    struct bytes f = {0};
    cr_assert(packet_unsubscribe_next(&r, &f));
    cr_assert(bytes_equal_str(f, "a"));
    cr_assert(packet_unsubscribe_next(&r, &f));
    cr_assert(bytes_equal_str(f, "b/"));
    cr_assert_not(packet_unsubscribe_next(&r, &f));
}

static void check_encoded(int version, uint8_t type, const char *expected,
                          size_t len)
{
    static const uint8_t reasons[] = {0x02, 0x87, 0x11, 0x8F};
    struct buf b = {0};
    packet_suback_encode(&b, version, type, 9, reasons, sizeof reasons,
                         (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&b), bytes_of(expected, len)));
    buf_close(&b);
}

Test(packet_subscribe, codes_are_written_as_each_version_knows_them)
{
    check_encoded(MQTT_5_0, PACKET_SUBACK, "\x90\7\0\x9\0\2\x87\x11\x8F", 9);
    check_encoded(MQTT_5_0, PACKET_UNSUBACK, "\xB0\7\0\x9\0\2\x87\x11\x8F", 9);
    check_encoded(MQTT_3_1_1, PACKET_SUBACK, "\x90\6\0\x9\2\x80\x11\x80", 8);
    check_encoded(MQTT_3_1, PACKET_SUBACK, "\x90\6\0\x9\2\x80\x11\x80", 8);
    check_encoded(MQTT_3_1_1, PACKET_UNSUBACK, "\xB0\2\0\x9", 4);
}
