/* The 15 control packets of MQTT 3.1, 3.1.1 and 5.0: structs, decoders and
 * encoders, both directions. Pure: no connection, no log, no allocation in
 * decoders; decoded views point into the input.
 *
 * A decoder gets the packet's body (after the fixed header) as a span and
 * returns 0 or minus a reason code (0x81, 0x82 or narrower); after an error
 * *out is undefined. An encoder appends a whole packet to a buffer. */
#ifndef BROKER_MQTT_PACKET_H
#define BROKER_MQTT_PACKET_H

#include "base/bytes.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/reason.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum packet_type {
    PACKET_CONNECT = 1,
    PACKET_CONNACK,
    PACKET_PUBLISH,
    PACKET_PUBACK,
    PACKET_PUBREC,
    PACKET_PUBREL,
    PACKET_PUBCOMP,
    PACKET_SUBSCRIBE,
    PACKET_SUBACK,
    PACKET_UNSUBSCRIBE,
    PACKET_UNSUBACK,
    PACKET_PINGREQ,
    PACKET_PINGRESP,
    PACKET_DISCONNECT,
    PACKET_AUTH,
};

/* Protocol levels as on the wire. */
enum mqtt_version { MQTT_3_1 = 3, MQTT_3_1_1 = 4, MQTT_5_0 = 5 };

#define PACKET_REMAINING_MAX    268435455u
#define PACKET_TOPIC_LEVELS_MAX 200u /* bounds the work per topic */

struct packet_header {
    uint8_t type;  /* enum packet_type, or 0 / 15 as received */
    uint8_t flags; /* low four bits */
    uint32_t remaining;
    uint8_t size; /* of the fixed header: 2..5 bytes */
};

/* > 0: bytes of the fixed header; 0: incomplete; < 0: minus a reason code
 * (a fifth length byte [MQTT-1.5.5-1]). Non-minimal lengths are reported in
 * *minimal = false, since 3.1.1 allows them; minimal may be NULL. */
ssize_t packet_header_decode(struct packet_header *out, const uint8_t *src,
                             size_t len, bool *minimal);

/* Checks type and flag bits for a packet that arrives from a client (or, with
 * from_client false, from a server). `version` 0 before CONNECT. 3.1 clients
 * may set DUP on PUBREL, SUBSCRIBE, UNSUBSCRIBE. Returns 0 or minus reason. */
int packet_header_check(const struct packet_header *h, int version,
                        bool from_client);

/* Bytes of a variable byte integer (1..4), and writing one; v <= max. */
static inline size_t packet_varint_size(uint32_t v)
{
    return v < 128u ? 1 : v < 16384u ? 2 : v < 2097152u ? 3 : 4;
}
/* Returns the end of what was written. */
static inline uint8_t *packet_varint_put(uint8_t *out, uint32_t v)
{
    while (v >= 128u) {
        *out++ = (uint8_t)(v | 0x80u);
        v >>= 7;
    }
    *out++ = (uint8_t)v;
    return out;
}

/* ---- CONNECT */
struct packet_connect {
    uint8_t version;  /* enum mqtt_version */
    bool bridge;      /* bit 7 of the level was set (mosquitto's bridges) */
    bool clean_start; /* Clean Session of 3.x */
    bool has_will;
    bool has_username;
    bool has_password;
    uint8_t will_qos;
    bool will_retain;
    uint16_t keep_alive; /* s */
    struct bytes client_id;
    struct properties properties; /* zero for 3.x */
    struct properties will_properties;
    struct bytes will_topic;
    struct bytes will_payload;
    struct bytes username;
    struct bytes password;
};
/* -0x84 for an unknown protocol name or level: out->version then holds the
 * level that was asked for, so that the refusal can be shaped for it. */
int packet_connect_decode(struct packet_connect *out, struct bytes body);
void packet_connect_encode(struct buf *out, const struct packet_connect *p);

/* ---- CONNACK. Encode: `properties` is the encoded list without its length. */
struct packet_connack {
    bool session_present;
    uint8_t reason; /* 5.0 code; mapped for 3.x by the encoder */
    struct bytes properties;
};
/* Appends nothing for 3.x when reason_connack_v3() knows no code: the
 * connection is just closed then. The decoder gives 3.x return codes as their
 * 5.0 reasons. */
void packet_connack_encode(struct buf *out, int version,
                           const struct packet_connack *p);
int packet_connack_decode(struct packet_connack *out, struct properties *props,
                          int version, struct bytes body);

/* ---- PUBLISH */
struct packet_publish {
    uint8_t qos;
    bool dup;
    bool retain;
    uint16_t id;        /* 0 at QoS 0 */
    struct bytes topic; /* empty: by alias */
    struct properties properties;
    struct bytes payload;
};
/* Checks UTF-8, wildcards and emptiness of the topic too. `from_client`
 * refuses subscription ids [MQTT-3.3.4-6]. */
int packet_publish_decode(struct packet_publish *out,
                          const struct packet_header *h, int version,
                          struct bytes body, bool from_client);
/* `properties` is the encoded list without its length (5.0 only). */
void packet_publish_encode(struct buf *out, int version,
                           const struct packet_publish *p,
                           struct bytes properties);

/* ---- PUBACK, PUBREC, PUBREL, PUBCOMP */
struct packet_ack {
    uint8_t type;
    uint8_t reason; /* 0 for 3.x */
    uint16_t id;
    struct properties properties; /* decode only */
};
int packet_ack_decode(struct packet_ack *out, uint8_t type, int version,
                      struct bytes body, bool from_client);
/* `properties` (5.0) may be empty: the short forms are used [MQTT-2.2.2-1]. */
void packet_ack_encode(struct buf *out, int version, uint8_t type, uint16_t id,
                       uint8_t reason, struct bytes properties);

/* ---- SUBSCRIBE */
struct packet_filter {
    struct bytes filter; /* as sent, $share/… included; UTF-8 checked */
    uint8_t qos;
    bool no_local;
    bool retain_as_published;
    uint8_t retain_handling; /* 0..2 */
};
struct packet_subscribe {
    uint16_t id;
    struct properties properties;
    uint32_t count;       /* filters, >= 1 (3.1: >= 0) */
    struct bytes filters; /* raw list; walk with packet_subscribe_next */
};
/* Validates every filter's encoding and option bits; filter *syntax*
 * (topic_filter_parse) is the session's business: it answers per filter. */
int packet_subscribe_decode(struct packet_subscribe *out, int version,
                            struct bytes body);
bool packet_subscribe_next(struct reader *r, int version,
                           struct packet_filter *out);
void packet_subscribe_encode(struct buf *out, int version, uint16_t id,
                             const struct packet_filter *filters, size_t n,
                             struct bytes properties);

/* ---- UNSUBSCRIBE: filters walked with packet_unsubscribe_next */
struct packet_unsubscribe {
    uint16_t id;
    struct properties properties;
    uint32_t count;
    struct bytes filters;
};
int packet_unsubscribe_decode(struct packet_unsubscribe *out, int version,
                              struct bytes body);
bool packet_unsubscribe_next(struct reader *r, struct bytes *filter);
void packet_unsubscribe_encode(struct buf *out, int version, uint16_t id,
                               const struct bytes *filters, size_t n,
                               struct bytes properties);

/* ---- SUBACK, UNSUBACK: one reason per filter; for 3.1.1 every code >= 0x80
 * is sent as 0x80; for 3.1 too (its SUBACK has none, see MQTT 3.1 §3.9); 3.x
 * UNSUBACK carries no codes. */
void packet_suback_encode(struct buf *out, int version, uint8_t type,
                          uint16_t id, const uint8_t *reasons, size_t n,
                          struct bytes properties);
struct packet_suback {
    uint16_t id;
    struct properties properties;
    struct bytes reasons;
};
int packet_suback_decode(struct packet_suback *out, uint8_t type, int version,
                         struct bytes body);

/* ---- PINGREQ, PINGRESP: no body */
void packet_ping_encode(struct buf *out, uint8_t type);

/* ---- DISCONNECT, AUTH */
struct packet_disconnect {
    uint8_t reason;
    struct properties properties;
};
int packet_disconnect_decode(struct packet_disconnect *out, int version,
                             struct bytes body, bool from_client);
void packet_disconnect_encode(struct buf *out, int version, uint8_t reason,
                              struct bytes properties);
struct packet_auth {
    uint8_t reason;
    struct properties properties;
};
int packet_auth_decode(struct packet_auth *out, struct bytes body,
                       bool from_client);
void packet_auth_encode(struct buf *out, uint8_t reason,
                        struct bytes properties);

#endif
