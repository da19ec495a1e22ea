#include "broker/mqtt/packet.h"
#include "broker/mqtt/reason.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

/* The packets' tables, written as they are printed in the standard. */
struct table {
    uint8_t type;
    const char *client; /* codes a client may send */
    const char *server;
};

#define DISCONNECT_BOTH                                                        \
    "00 80 81 82 83 8C 90 93 94 95 96 97 98 99 " /* 8C: table 2-6 only */
#define PUBACK   "00 10 80 83 87 90 91 97 99"
#define SUBACK   "00 01 02 80 83 87 8F 91 97 9E A1 A2"
#define UNSUBACK "00 11 80 83 87 8F 91"
#define CONNACK                                                                \
    "00 80 81 82 83 84 85 86 87 88 89 8A 8C 90 95 97 99 9A 9B 9C 9D 9F"

static const struct table tables[] = {
    {PACKET_CONNACK, CONNACK, CONNACK},
    {PACKET_PUBACK, PUBACK, PUBACK},
    {PACKET_PUBREC, PUBACK, PUBACK},
    {PACKET_PUBREL, "00 92", "00 92"},
    {PACKET_PUBCOMP, "00 92", "00 92"},
    {PACKET_SUBACK, SUBACK, SUBACK},
    {PACKET_UNSUBACK, UNSUBACK, UNSUBACK},
    {PACKET_DISCONNECT, DISCONNECT_BOTH "04",
     DISCONNECT_BOTH "87 89 8B 8D 8E 8F 9A 9B 9C 9D 9E 9F A0 A1 A2"},
    {PACKET_AUTH, "18 19", "00 18"},
};

static bool listed(const char *codes, unsigned code)
{
    char text[3];
    snprintf(text, sizeof text, "%02X", code);
    return strstr(codes, text) != NULL;
}

/* [MQTT-3.2.2-8] [MQTT-3.4.2-1] [MQTT-3.5.2-1] [MQTT-3.6.2-1] [MQTT-3.7.2-1]
 * [MQTT-3.9.3-2] [MQTT-3.11.3-2] [MQTT-3.14.2-1] [MQTT-3.15.2-1] */
Test(reason, every_packet_takes_the_codes_of_its_table)
{
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        const struct table *t = &tables[i];
        for (unsigned code = 0; code < 256; code++) {
            uint8_t c = (uint8_t)code;
            cr_assert_eq(reason_valid_in(t->type, c, true),
                         listed(t->client, code), "type %u code %02x", t->type,
                         code);
            cr_assert_eq(reason_valid_in(t->type, c, false),
                         listed(t->server, code), "type %u code %02x", t->type,
                         code);
        }
    }
}

Test(reason, packets_without_a_code_take_none)
{
    static const uint8_t types[] = {0,
                                    PACKET_CONNECT,
                                    PACKET_PUBLISH,
                                    PACKET_SUBSCRIBE,
                                    PACKET_UNSUBSCRIBE,
                                    PACKET_PINGREQ,
                                    PACKET_PINGRESP,
                                    16};
    for (size_t i = 0; i < sizeof types; i++) {
        for (unsigned code = 0; code < 256; code++) {
            cr_assert_not(reason_valid_in(types[i], (uint8_t)code, true));
            cr_assert_not(reason_valid_in(types[i], (uint8_t)code, false));
        }
    }
}

Test(reason, every_code_in_a_table_has_its_own_text)
{
    const char *seen[256] = {0};
    for (unsigned code = 0; code < 256; code++) {
        seen[code] = reason_text((uint8_t)code);
        cr_assert_not_null(seen[code]);
        bool known = false;
        for (unsigned type = 0; type < 16; type++) {
            known = known ||
                    reason_valid_in((uint8_t)type, (uint8_t)code, true) ||
                    reason_valid_in((uint8_t)type, (uint8_t)code, false);
        }
        if (known) {
            cr_assert_str_neq(seen[code], "unknown reason", "%02x", code);
        }
        for (unsigned other = 0; known && other < code; other++) {
            cr_assert_str_neq(seen[code], seen[other], "%02x %02x", code,
                              other);
        }
    }
    cr_assert_str_eq(reason_text(0x87), "not authorized");
    cr_assert_str_eq(reason_text(0x03), "unknown reason");
    cr_assert_str_eq(reason_text(0xFF), "unknown reason");
}

Test(reason, connack_codes_of_3_1_1_stand_for_what_they_mean)
{
    cr_assert_eq(reason_connack_v3(REASON_SUCCESS), 0);
    cr_assert_eq(reason_connack_v3(REASON_UNSUPPORTED_VERSION), 1);
    cr_assert_eq(reason_connack_v3(REASON_CLIENT_ID_NOT_VALID), 2);
    cr_assert_eq(reason_connack_v3(REASON_SERVER_UNAVAILABLE), 3);
    cr_assert_eq(reason_connack_v3(REASON_QUOTA_EXCEEDED), 3);
    cr_assert_eq(reason_connack_v3(REASON_BAD_USER_OR_PASSWORD), 4);
    cr_assert_eq(reason_connack_v3(REASON_NOT_AUTHORIZED), 5);
    cr_assert_eq(reason_connack_v3(REASON_BANNED), 5);
}

/* [MQTT-3.1.4-1] [MQTT-3.2.2-6] of 3.1.1 */
Test(reason, a_malformed_connect_has_no_code_in_3_1_1)
{
    cr_assert_eq(reason_connack_v3(REASON_MALFORMED_PACKET), 0xFF);
    cr_assert_eq(reason_connack_v3(REASON_PROTOCOL_ERROR), 0xFF);
    cr_assert_eq(reason_connack_v3(REASON_TOPIC_NAME_INVALID), 0xFF);
    cr_assert_eq(reason_connack_v3(0x42), 0xFF);
}
