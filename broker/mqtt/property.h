/* MQTT 5.0 properties (§2.2.2). Decoding validates ids, types, repetition and
 * values; strings and binary data point into the packet. */
#ifndef BROKER_MQTT_PROPERTY_H
#define BROKER_MQTT_PROPERTY_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

enum property_id {
    PROPERTY_PAYLOAD_FORMAT = 0x01,
    PROPERTY_MESSAGE_EXPIRY = 0x02,
    PROPERTY_CONTENT_TYPE = 0x03,
    PROPERTY_RESPONSE_TOPIC = 0x08,
    PROPERTY_CORRELATION_DATA = 0x09,
    PROPERTY_SUBSCRIPTION_ID = 0x0B,
    PROPERTY_SESSION_EXPIRY = 0x11,
    PROPERTY_ASSIGNED_CLIENT_ID = 0x12,
    PROPERTY_SERVER_KEEP_ALIVE = 0x13,
    PROPERTY_AUTHENTICATION_METHOD = 0x15,
    PROPERTY_AUTHENTICATION_DATA = 0x16,
    PROPERTY_REQUEST_PROBLEM_INFO = 0x17,
    PROPERTY_WILL_DELAY = 0x18,
    PROPERTY_REQUEST_RESPONSE_INFO = 0x19,
    PROPERTY_RESPONSE_INFO = 0x1A,
    PROPERTY_SERVER_REFERENCE = 0x1C,
    PROPERTY_REASON_STRING = 0x1F,
    PROPERTY_RECEIVE_MAXIMUM = 0x21,
    PROPERTY_TOPIC_ALIAS_MAXIMUM = 0x22,
    PROPERTY_TOPIC_ALIAS = 0x23,
    PROPERTY_MAXIMUM_QOS = 0x24,
    PROPERTY_RETAIN_AVAILABLE = 0x25,
    PROPERTY_USER = 0x26,
    PROPERTY_MAXIMUM_PACKET_SIZE = 0x27,
    PROPERTY_WILDCARD_AVAILABLE = 0x28,
    PROPERTY_SUBSCRIPTION_IDS_AVAILABLE = 0x29,
    PROPERTY_SHARED_AVAILABLE = 0x2A,
    PROPERTY_ID_MAX = 0x2B,
};

/* Where a property list stands: the 15 packet types, and the will. */
#define PROPERTY_IN_WILL 16

/* All single-valued properties of one list. `present` has bit (1 << id) for
 * each that was there; values of absent ones are zero. User properties and
 * subscription ids stay in `raw` and are walked with property_next(). */
struct properties {
    uint64_t present;
    struct bytes raw; /* the list without its length */
    uint8_t payload_format;
    uint8_t request_problem_info;
    uint8_t request_response_info;
    uint8_t maximum_qos;
    uint8_t retain_available;
    uint8_t wildcard_available;
    uint8_t subscription_ids_available;
    uint8_t shared_available;
    uint16_t server_keep_alive;
    uint16_t receive_maximum;
    uint16_t topic_alias_maximum;
    uint16_t topic_alias;
    uint32_t message_expiry; /* s */
    uint32_t session_expiry; /* s */
    uint32_t will_delay;     /* s */
    uint32_t maximum_packet_size;
    uint32_t subscription_id; /* the first one */
    struct bytes content_type;
    struct bytes response_topic;
    struct bytes correlation_data;
    struct bytes assigned_client_id;
    struct bytes authentication_method;
    struct bytes authentication_data;
    struct bytes response_info;
    struct bytes server_reference;
    struct bytes reason_string;
};

static inline bool property_has(const struct properties *p, enum property_id id)
{
    return (p->present >> id & 1u) != 0;
}

/* Decodes a list (length and content) at the reader; `where` is a packet type
 * or PROPERTY_IN_WILL; `from_client` tells the direction. Returns 0 or minus a
 * reason code (0x81 malformed, 0x82 protocol error). Linear in the length. */
int property_decode(struct properties *out, struct reader *r, int where,
                    bool from_client);

/* One property of a validated list. */
struct property {
    enum property_id id;
    uint32_t number;    /* byte, u16, u32 and varint types */
    struct bytes value; /* string, binary; key of a pair */
    struct bytes pair;  /* value of a pair */
    struct bytes raw;   /* the whole property as encoded, id included */
};

/* Walks a validated list; false at the end. */
bool property_next(struct reader *r, struct property *out);
/* The value of the first user property of this name in a validated list; empty
 * if there is none. */
struct bytes property_find_pair(struct bytes list, const char *name);

/* Encoders; they write id and value. */
void property_put_u8(struct buf *b, enum property_id id, uint8_t v);
void property_put_u16(struct buf *b, enum property_id id, uint16_t v);
void property_put_u32(struct buf *b, enum property_id id, uint32_t v);
void property_put_bytes(struct buf *b, enum property_id id, struct bytes v);
void property_put_pair(struct buf *b, struct bytes key, struct bytes value);

#endif
