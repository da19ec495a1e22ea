/* A plain MQTT client on a blocking socket, for tests: its own few lines of
 * codec, so that it does not share the broker's mistakes. Every wait is bounded
 * (10 s unless told). Nothing here asserts: failures are return values.
 * Owner: one thread per client. */
#ifndef TESTS_SUPPORT_MQTT_CLIENT_H
#define TESTS_SUPPORT_MQTT_CLIENT_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

enum mqtt_type {
    MQTT_CONNECT = 1,
    MQTT_CONNACK,
    MQTT_PUBLISH,
    MQTT_PUBACK,
    MQTT_PUBREC,
    MQTT_PUBREL,
    MQTT_PUBCOMP,
    MQTT_SUBSCRIBE,
    MQTT_SUBACK,
    MQTT_UNSUBSCRIBE,
    MQTT_UNSUBACK,
    MQTT_PINGREQ,
    MQTT_PINGRESP,
    MQTT_DISCONNECT,
};

#define MQTT_TIMEOUT_MS 10000

/* One packet that arrived. Texts are terminated and cut where they do not
 * fit. */
struct mqtt_packet {
    uint8_t type; /* enum mqtt_type */
    uint8_t qos;
    bool dup, retain;
    bool present;   /* CONNACK: session present */
    uint8_t reason; /* return or reason code; 0 where left out */
    uint16_t id;
    char topic[128];
    char payload[128];
    size_t payload_len; /* uncut */
};

struct mqtt_client {
    int fd;          /* -1: not connected */
    uint8_t version; /* 4: MQTT 3.1.1, 5: MQTT 5.0 */
    uint16_t next_id;
    bool present; /* of the CONNACK */
    struct buf in;
    struct mqtt_packet *early; /* arrived while another was waited for */
    size_t early_count, early_cap;
};

struct mqtt_connect {
    const char *client_id;
    const char *username; /* NULL: none */
    uint8_t version;      /* 0: 5 */
    bool keep;            /* a session that stays: no clean start, and for
                             5.0 a session expiry of an hour */
};

/* Dials 127.0.0.1; 0 or -1. */
int mqtt_client_dial(struct mqtt_client *c, uint16_t port);
/* Dials and connects: the CONNACK's code, or -1. */
int mqtt_client_connect(struct mqtt_client *c, uint16_t port,
                        const struct mqtt_connect *opt);
/* The SUBACK's code (granted QoS or >= 0x80), or -1. */
int mqtt_client_subscribe(struct mqtt_client *c, const char *filter,
                          uint8_t qos);
/* With its whole handshake: the PUBACK's or PUBREC's code (QoS 0: 0), or
 * -1. */
int mqtt_client_publish(struct mqtt_client *c, const char *topic,
                        const char *payload, uint8_t qos, bool retain);
/* The next packet of any type: 1, 0 when none came in time, -1 at the end of
 * the connection. */
int mqtt_client_receive(struct mqtt_client *c, struct mqtt_packet *out,
                        int timeout_ms);
/* The next PUBLISH, acknowledged to the end of its handshake; same results. */
int mqtt_client_message(struct mqtt_client *c, struct mqtt_packet *out,
                        int timeout_ms);
/* Returns when the server has read all that was sent: 0 or -1. */
int mqtt_client_ping(struct mqtt_client *c);
/* DISCONNECT, then close. */
void mqtt_client_disconnect(struct mqtt_client *c);
/* Just closes the socket and frees; accepts a closed one. */
void mqtt_client_close(struct mqtt_client *c);

#endif
