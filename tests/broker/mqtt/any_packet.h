/* Decodes and encodes packets of every type through one entry point; shared by
 * the unit tests and the fuzz targets. */
#ifndef TESTS_MQTT_ANY_PACKET_H
#define TESTS_MQTT_ANY_PACKET_H

#include "base/mem.h"
#include "broker/mqtt/packet.h"

#include <assert.h>

struct any_packet {
    struct packet_header header;
    int version;
    bool from_client;
    struct packet_connect connect;
    struct packet_connack connack;
    struct properties connack_properties;
    struct packet_publish publish;
    struct packet_ack ack;
    struct packet_subscribe subscribe;
    struct packet_unsubscribe unsubscribe;
    struct packet_suback suback;
    struct packet_disconnect disconnect;
    struct packet_auth auth;
};

/* any_packet_decode(): the input ends before the packet does. */
#define ANY_PACKET_INCOMPLETE 1

static inline int any_packet_decode_body(struct any_packet *p,
                                         struct bytes body)
{
    uint8_t type = p->header.type;
    switch ((enum packet_type)type) {
    case PACKET_CONNECT:
        return packet_connect_decode(&p->connect, body);
    case PACKET_CONNACK:
        return packet_connack_decode(&p->connack, &p->connack_properties,
                                     p->version, body);
    case PACKET_PUBLISH:
        return packet_publish_decode(&p->publish, &p->header, p->version, body,
                                     p->from_client);
    case PACKET_PUBACK:
    case PACKET_PUBREC:
    case PACKET_PUBREL:
    case PACKET_PUBCOMP:
        return packet_ack_decode(&p->ack, type, p->version, body,
                                 p->from_client);
    case PACKET_SUBSCRIBE:
        return packet_subscribe_decode(&p->subscribe, p->version, body);
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
        return packet_suback_decode(&p->suback, type, p->version, body);
    case PACKET_UNSUBSCRIBE:
        return packet_unsubscribe_decode(&p->unsubscribe, p->version, body);
    case PACKET_PINGREQ:
    case PACKET_PINGRESP:
        return 0;
    case PACKET_DISCONNECT:
        return packet_disconnect_decode(&p->disconnect, p->version, body,
                                        p->from_client);
    case PACKET_AUTH:
        return packet_auth_decode(&p->auth, body, p->from_client);
    }
    return -REASON_MALFORMED_PACKET;
}

/* Decodes the packet at the beginning of `wire` as a connection would: 0,
 * minus a reason code, or ANY_PACKET_INCOMPLETE. */
static inline int any_packet_decode(struct any_packet *p, int version,
                                    bool from_client, struct bytes wire)
{
    bool minimal = true;
    *p = (struct any_packet){.version = version, .from_client = from_client};
    ssize_t size = packet_header_decode(&p->header, wire.p, wire.len, &minimal);
    if (size == 0) {
        return ANY_PACKET_INCOMPLETE;
    }
    if (size < 0) {
        return (int)size;
    }
    int rc = packet_header_check(&p->header, version, from_client);
    if (rc != 0) {
        return rc;
    }
    if (version == MQTT_5_0 && !minimal) {
        return -REASON_MALFORMED_PACKET;
    }
    if (wire.len - (size_t)size < p->header.remaining) {
        return ANY_PACKET_INCOMPLETE;
    }
    return any_packet_decode_body(p,
                                  bytes_of(wire.p + size, p->header.remaining));
}

static inline void any_subscribe_encode(struct buf *out,
                                        const struct any_packet *p)
{
    const struct packet_subscribe *s = &p->subscribe;
    struct packet_filter *filters = mem_zalloc(s->count + 1, sizeof *filters);
    struct reader r = reader_of(s->filters);
    size_t n = 0;
    while (packet_subscribe_next(&r, p->version, &filters[n])) {
        n++;
        assert(n <= s->count);
    }
    assert(n == s->count && reader_done(&r));
    packet_subscribe_encode(out, p->version, s->id, filters, n,
                            s->properties.raw);
    mem_free(filters);
}

static inline void any_unsubscribe_encode(struct buf *out,
                                          const struct any_packet *p)
{
    const struct packet_unsubscribe *u = &p->unsubscribe;
    struct bytes *filters = mem_zalloc(u->count + 1, sizeof *filters);
    struct reader r = reader_of(u->filters);
    size_t n = 0;
    while (packet_unsubscribe_next(&r, &filters[n])) {
        n++;
        assert(n <= u->count);
    }
    assert(n == u->count && reader_done(&r));
    packet_unsubscribe_encode(out, p->version, u->id, filters, n,
                              u->properties.raw);
    mem_free(filters);
}

/* Encodes what was decoded. */
static inline void any_packet_encode(struct buf *out,
                                     const struct any_packet *p)
{
    uint8_t type = p->header.type;
    switch ((enum packet_type)type) {
    case PACKET_CONNECT:
        packet_connect_encode(out, &p->connect);
        return;
    case PACKET_CONNACK:
        packet_connack_encode(out, p->version, &p->connack);
        return;
    case PACKET_PUBLISH:
        packet_publish_encode(out, p->version, &p->publish,
                              p->publish.properties.raw);
        return;
    case PACKET_PUBACK:
    case PACKET_PUBREC:
    case PACKET_PUBREL:
    case PACKET_PUBCOMP:
        packet_ack_encode(out, p->version, type, p->ack.id, p->ack.reason,
                          p->ack.properties.raw);
        return;
    case PACKET_SUBSCRIBE:
        any_subscribe_encode(out, p);
        return;
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
        packet_suback_encode(out, p->version, type, p->suback.id,
                             p->suback.reasons.p, p->suback.reasons.len,
                             p->suback.properties.raw);
        return;
    case PACKET_UNSUBSCRIBE:
        any_unsubscribe_encode(out, p);
        return;
    case PACKET_PINGREQ:
    case PACKET_PINGRESP:
        packet_ping_encode(out, type);
        return;
    case PACKET_DISCONNECT:
        packet_disconnect_encode(out, p->version, p->disconnect.reason,
                                 p->disconnect.properties.raw);
        return;
    case PACKET_AUTH:
        packet_auth_encode(out, p->auth.reason, p->auth.properties.raw);
        return;
    }
    assert(false);
}

#endif
