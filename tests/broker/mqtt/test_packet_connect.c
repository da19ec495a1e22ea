#include "broker/mqtt/packet.h"

#include <criterion/criterion.h>

#define MP (-REASON_MALFORMED_PACKET)
#define PE (-REASON_PROTOCOL_ERROR)

/* A CONNECT body of this name, level and flags with all fields that the flags
 * ask for. */
static void make_connect(struct buf *b, const char *name, unsigned level,
                         unsigned flags)
{
    buf_add_u16(b, (uint16_t)strlen(name));
    buf_add_str(b, name);
    buf_add_u8(b, (uint8_t)level);
    buf_add_u8(b, (uint8_t)flags);
    buf_add_u16(b, 30);
    bool v5 = level == 5;
    buf_add(b, "\0", v5 ? 1 : 0);
    buf_add(b, "\0\2id", 4);
    if ((flags & 4) != 0) {
        buf_add(b, "\0", v5 ? 1 : 0);
        buf_add(b, "\0\1t\0\1p", 6);
    }
    buf_add(b, "\0\1u", (flags & 0x80) != 0 ? 3 : 0);
    buf_add(b, "\0\1w", (flags & 0x40) != 0 ? 3 : 0);
}

static int decode_with_flags(struct packet_connect *out, const char *name,
                             unsigned level, unsigned flags)
{
    struct buf b = {0};
    make_connect(&b, name, level, flags);
    int rc = packet_connect_decode(out, buf_bytes(&b));
    buf_close(&b);
    return rc;
}

static bool flags_valid(unsigned flags, unsigned level)
{
    bool will = (flags & 4) != 0;
    if (will && (flags & 0x18) == 0x18) {
        return false; /* [MQTT-3.1.2-12] */
    }
    if (level != 5 && (flags & 0xC0) == 0x40) {
        return false; /* [MQTT-3.1.2-22] of 3.1.1 */
    }
    if (level == 3) {
        return true;
    }
    /* [MQTT-3.1.2-3] [MQTT-3.1.2-11] [MQTT-3.1.2-13] */
    return (flags & 1) == 0 && (will || (flags & 0x38) == 0);
}

static void check_flags(const char *name, unsigned level)
{
    for (unsigned flags = 0; flags < 256; flags++) {
        struct packet_connect p;
        int rc = decode_with_flags(&p, name, level, flags);
        cr_assert_eq(rc, flags_valid(flags, level) ? 0 : MP,
                     "level %u flags %02x: %d", level, flags, rc);
        if (rc != 0) {
            continue;
        }
        cr_assert_eq(p.version, level);
        cr_assert_eq(p.clean_start, (flags & 2) != 0);
        cr_assert_eq(p.has_will, (flags & 4) != 0);
        cr_assert_eq(p.will_qos, p.has_will ? flags >> 3 & 3 : 0);
        cr_assert_eq(p.will_retain, p.has_will && (flags & 0x20) != 0);
        cr_assert_eq(p.has_username, (flags & 0x80) != 0);
        cr_assert_eq(p.has_password, (flags & 0x40) != 0);
        cr_assert_eq(p.keep_alive, 30);
    }
}

Test(packet_connect, all_256_flags_are_judged_as_each_version_wants)
{
    check_flags("MQIsdp", 3);
    check_flags("MQTT", 4);
    check_flags("MQTT", 5);
}

/* [MQTT-3.1.3-1] */
Test(packet_connect, fields_arrive_in_their_places)
{
    struct buf b = {0};
    make_connect(&b, "MQTT", 4, 0xEE);
    struct packet_connect p;
    cr_assert_eq(packet_connect_decode(&p, buf_bytes(&b)), 0);
    cr_assert(bytes_equal_str(p.client_id, "id"));
    cr_assert(bytes_equal_str(p.will_topic, "t"));
    cr_assert(bytes_equal_str(p.will_payload, "p"));
    cr_assert(bytes_equal_str(p.username, "u"));
    cr_assert(bytes_equal_str(p.password, "w"));
    cr_assert_eq(p.will_qos, 1);
    buf_close(&b);
}

/* [MQTT-3.1.2-1] [MQTT-3.1.2-2] */
Test(packet_connect, unknown_protocols_are_refused_with_their_level)
{
    static const struct {
        const char *name;
        unsigned level;
    } cases[] = {{"MQTT", 6},   {"MQTT", 3},     {"MQTT", 0},    {"mqtt", 4},
                 {"MQIsdp", 4}, {"MQIsdp", 5},   {"MQTT", 0x85}, {"", 5},
                 {"MQTT", 255}, {"MQIsdp", 0x84}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct packet_connect p;
        int rc = decode_with_flags(&p, cases[i].name, cases[i].level, 2);
        cr_assert_eq(rc, -REASON_UNSUPPORTED_VERSION);
        cr_assert_eq(p.version, cases[i].level);
    }
}

Test(packet_connect, a_bridge_is_recognised_by_its_level)
{
    struct packet_connect p;
    cr_assert_eq(decode_with_flags(&p, "MQIsdp", 0x83, 2), 0);
    cr_assert_eq(p.version, MQTT_3_1);
    cr_assert(p.bridge);
    cr_assert_eq(decode_with_flags(&p, "MQTT", 0x84, 2), 0);
    cr_assert_eq(p.version, MQTT_3_1_1);
    cr_assert(p.bridge);
    cr_assert_eq(decode_with_flags(&p, "MQTT", 4, 2), 0);
    cr_assert_not(p.bridge);
}

Test(packet_connect, in_3_1_the_remaining_length_wins_over_the_flags)
{
    const char both[] = "\0\6MQIsdp\3\xC2\0\0\0\2id";
    const char one[] = "\0\6MQIsdp\3\xC2\0\0\0\2id\0\1u";
    const char half[] = "\0\6MQIsdp\3\xC2\0\0\0\2id\0";
    struct packet_connect p;
    cr_assert_eq(packet_connect_decode(&p, bytes_of(both, sizeof both - 1)), 0);
    cr_assert_not(p.has_username);
    cr_assert_not(p.has_password);
    cr_assert_eq(packet_connect_decode(&p, bytes_of(one, sizeof one - 1)), 0);
    cr_assert(p.has_username);
    cr_assert_not(p.has_password);
    cr_assert_eq(packet_connect_decode(&p, bytes_of(half, sizeof half - 1)),
                 MP);
}

Test(packet_connect, will_properties_are_apart_from_those_of_the_connection)
{
    struct buf b = {0};
    buf_add(&b, "\0\4MQTT\5\6\0\0", 10);
    buf_add(&b, "\5\x11\0\0\0\7", 6); /* session expiry */
    buf_add(&b, "\0\1c", 3);
    buf_add(&b, "\5\x18\0\0\0\x9", 6); /* will delay */
    buf_add(&b, "\0\1t\0\0", 5);
    struct packet_connect p;
    cr_assert_eq(packet_connect_decode(&p, buf_bytes(&b)), 0);
    cr_assert_eq(p.properties.session_expiry, 7);
    cr_assert_eq(p.will_properties.will_delay, 9);
    cr_assert_eq(p.will_properties.session_expiry, 0);
    buf_close(&b);
}

/* [MQTT-3.2.2-6] and byte 1 of 3.1, which is reserved */
Test(packet_connect, session_present_goes_with_success_only)
{
    static const struct {
        int version;
        uint8_t reason;
        const char *wire;
        size_t len;
    } cases[] = {
        {MQTT_3_1, 0, "\x20\2\0\0", 4},
        {MQTT_3_1_1, 0, "\x20\2\1\0", 4},
        {MQTT_3_1_1, REASON_NOT_AUTHORIZED, "\x20\2\0\5", 4},
        {MQTT_5_0, 0, "\x20\3\1\0\0", 5},
        {MQTT_5_0, REASON_NOT_AUTHORIZED, "\x20\3\0\x87\0", 5},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct packet_connack p = {.session_present = true,
                                   .reason = cases[i].reason};
        struct buf b = {0};
        packet_connack_encode(&b, cases[i].version, &p);
        cr_assert(
            bytes_equal(buf_bytes(&b), bytes_of(cases[i].wire, cases[i].len)));
        buf_close(&b);
    }
}

/* [MQTT-3.2.2-6] of 3.1.1 */
Test(packet_connect, no_connack_is_written_without_a_fitting_code)
{
    struct packet_connack p = {.reason = REASON_MALFORMED_PACKET};
    struct buf b = {0};
    packet_connack_encode(&b, MQTT_3_1_1, &p);
    cr_assert_eq(b.len, 0);
    packet_connack_encode(&b, MQTT_5_0, &p);
    cr_assert_eq(b.len, 5);
    buf_close(&b);
}
