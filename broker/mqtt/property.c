#include "broker/mqtt/property.h"

#include "broker/mqtt/packet.h"
#include "broker/mqtt/topic.h"
#include "broker/mqtt/wire.h"

#include <assert.h>
#include <stddef.h>

enum property_type {
    TYPE_NONE, /* no such property */
    TYPE_FLAG, /* a byte that is 0 or 1: all byte properties are */
    TYPE_U16,
    TYPE_U32,
    TYPE_VARINT,
    TYPE_STRING,
    TYPE_BINARY,
    TYPE_PAIR,
};

/* One row of table 2-4, split by direction. */
struct property_rule {
    uint8_t type;
    uint8_t offset;  /* of the value in struct properties */
    uint32_t client; /* where it may stand: bit = packet type or will */
    uint32_t server;
};

#define IN(place)  (1u << (place))
#define AT(member) ((uint8_t)offsetof(struct properties, member))
#define NOWHERE    0u
#define IN_MESSAGE (IN(PACKET_PUBLISH) | IN(PROPERTY_IN_WILL))
#define IN_PUBLISH IN(PACKET_PUBLISH)
#define IN_CONNECT IN(PACKET_CONNECT)
#define IN_CONNACK IN(PACKET_CONNACK)
#define IN_AUTH    IN(PACKET_AUTH)
#define IN_ACK                                                                 \
    (IN(PACKET_PUBACK) | IN(PACKET_PUBREC) | IN(PACKET_PUBREL) |               \
     IN(PACKET_PUBCOMP))
#define IN_LEAVE (IN(PACKET_DISCONNECT) | IN_AUTH)

static const struct property_rule rules[PROPERTY_ID_MAX] = {
    [PROPERTY_PAYLOAD_FORMAT] = {TYPE_FLAG, AT(payload_format), IN_MESSAGE,
                                 IN_PUBLISH},
    [PROPERTY_MESSAGE_EXPIRY] = {TYPE_U32, AT(message_expiry), IN_MESSAGE,
                                 IN_PUBLISH},
    [PROPERTY_CONTENT_TYPE] = {TYPE_STRING, AT(content_type), IN_MESSAGE,
                               IN_PUBLISH},
    [PROPERTY_RESPONSE_TOPIC] = {TYPE_STRING, AT(response_topic), IN_MESSAGE,
                                 IN_PUBLISH},
    [PROPERTY_CORRELATION_DATA] = {TYPE_BINARY, AT(correlation_data),
                                   IN_MESSAGE, IN_PUBLISH},
    [PROPERTY_SUBSCRIPTION_ID] = {TYPE_VARINT, AT(subscription_id),
                                  IN(PACKET_SUBSCRIBE), IN_PUBLISH},
    [PROPERTY_SESSION_EXPIRY] = {TYPE_U32, AT(session_expiry),
                                 IN_CONNECT | IN(PACKET_DISCONNECT),
                                 IN_CONNACK},
    [PROPERTY_ASSIGNED_CLIENT_ID] = {TYPE_STRING, AT(assigned_client_id),
                                     NOWHERE, IN_CONNACK},
    [PROPERTY_SERVER_KEEP_ALIVE] = {TYPE_U16, AT(server_keep_alive), NOWHERE,
                                    IN_CONNACK},
    [PROPERTY_AUTHENTICATION_METHOD] = {TYPE_STRING, AT(authentication_method),
                                        IN_CONNECT | IN_AUTH,
                                        IN_CONNACK | IN_AUTH},
    [PROPERTY_AUTHENTICATION_DATA] = {TYPE_BINARY, AT(authentication_data),
                                      IN_CONNECT | IN_AUTH,
                                      IN_CONNACK | IN_AUTH},
    [PROPERTY_REQUEST_PROBLEM_INFO] = {TYPE_FLAG, AT(request_problem_info),
                                       IN_CONNECT, NOWHERE},
    [PROPERTY_WILL_DELAY] = {TYPE_U32, AT(will_delay), IN(PROPERTY_IN_WILL),
                             NOWHERE},
    [PROPERTY_REQUEST_RESPONSE_INFO] = {TYPE_FLAG, AT(request_response_info),
                                        IN_CONNECT, NOWHERE},
    [PROPERTY_RESPONSE_INFO] = {TYPE_STRING, AT(response_info), NOWHERE,
                                IN_CONNACK},
    [PROPERTY_SERVER_REFERENCE] = {TYPE_STRING, AT(server_reference), NOWHERE,
                                   IN_CONNACK | IN(PACKET_DISCONNECT)},
    [PROPERTY_REASON_STRING] = {TYPE_STRING, AT(reason_string),
                                IN_ACK | IN_LEAVE,
                                IN_ACK | IN_LEAVE | IN_CONNACK |
                                    IN(PACKET_SUBACK) | IN(PACKET_UNSUBACK)},
    [PROPERTY_RECEIVE_MAXIMUM] = {TYPE_U16, AT(receive_maximum), IN_CONNECT,
                                  IN_CONNACK},
    [PROPERTY_TOPIC_ALIAS_MAXIMUM] = {TYPE_U16, AT(topic_alias_maximum),
                                      IN_CONNECT, IN_CONNACK},
    [PROPERTY_TOPIC_ALIAS] = {TYPE_U16, AT(topic_alias), IN_PUBLISH,
                              IN_PUBLISH},
    [PROPERTY_MAXIMUM_QOS] = {TYPE_FLAG, AT(maximum_qos), NOWHERE, IN_CONNACK},
    [PROPERTY_RETAIN_AVAILABLE] = {TYPE_FLAG, AT(retain_available), NOWHERE,
                                   IN_CONNACK},
    [PROPERTY_USER] = {TYPE_PAIR, 0,
                       IN_CONNECT | IN_MESSAGE | IN_ACK | IN_LEAVE |
                           IN(PACKET_SUBSCRIBE) | IN(PACKET_UNSUBSCRIBE),
                       IN_CONNACK | IN_PUBLISH | IN_ACK | IN_LEAVE |
                           IN(PACKET_SUBACK) | IN(PACKET_UNSUBACK)},
    [PROPERTY_MAXIMUM_PACKET_SIZE] = {TYPE_U32, AT(maximum_packet_size),
                                      IN_CONNECT, IN_CONNACK},
    [PROPERTY_WILDCARD_AVAILABLE] = {TYPE_FLAG, AT(wildcard_available), NOWHERE,
                                     IN_CONNACK},
    [PROPERTY_SUBSCRIPTION_IDS_AVAILABLE] = {TYPE_FLAG,
                                             AT(subscription_ids_available),
                                             NOWHERE, IN_CONNACK},
    [PROPERTY_SHARED_AVAILABLE] = {TYPE_FLAG, AT(shared_available), NOWHERE,
                                   IN_CONNACK},
};

static_assert(sizeof(struct properties) <= UINT8_MAX,
              "offsets of values fit a byte");

/* The id's rule; TYPE_NONE for ids that do not exist. All ids are below 128,
 * so that the variable byte integer of an id is one byte. */
static const struct property_rule *rule_of(uint8_t id)
{
    return &rules[id < PROPERTY_ID_MAX ? id : 0];
}

/* Reads one property at `r`; false at the end, on an unknown id or a value
 * that is cut off (r->failed then). */
static bool property_read(struct reader *r, struct property *out)
{
    if (r->failed || reader_left(r) == 0) {
        return false;
    }
    const uint8_t *start = r->p;
    uint8_t id = reader_u8(r);
    *out = (struct property){.id = (enum property_id)id};
    switch ((enum property_type)rule_of(id)->type) {
    case TYPE_NONE:
        r->failed = true;
        return false;
    case TYPE_FLAG:
        out->number = reader_u8(r);
        break;
    case TYPE_U16:
        out->number = reader_u16(r);
        break;
    case TYPE_U32:
        out->number = reader_u32(r);
        break;
    case TYPE_VARINT:
        out->number = wire_varint(r);
        break;
    case TYPE_STRING:
    case TYPE_BINARY:
        out->value = wire_string(r);
        break;
    case TYPE_PAIR:
        out->value = wire_string(r);
        out->pair = wire_string(r);
        break;
    }
    out->raw = bytes_of(start, (size_t)(r->p - start));
    return !r->failed;
}

bool property_next(struct reader *r, struct property *out)
{
    return property_read(r, out);
}

/* [MQTT-2.2.2.2]: only user properties repeat, and the subscription ids of a
 * PUBLISH from a server. */
static bool may_repeat(enum property_id id, int where)
{
    return id == PROPERTY_USER ||
           (id == PROPERTY_SUBSCRIPTION_ID && where == PACKET_PUBLISH);
}

static bool zero_is_an_error(enum property_id id)
{
    return id == PROPERTY_RECEIVE_MAXIMUM ||
           id == PROPERTY_MAXIMUM_PACKET_SIZE || id == PROPERTY_SUBSCRIPTION_ID;
}

/* The limits of the value itself. */
static int property_check_value(const struct property *p, uint8_t type)
{
    if (type == TYPE_FLAG && p->number > 1) {
        return WIRE_PROTOCOL_ERROR;
    }
    if (type == TYPE_STRING || type == TYPE_PAIR) {
        if (!utf8_valid(p->value) || !utf8_valid(p->pair)) {
            return WIRE_MALFORMED;
        }
        /* [MQTT-3.3.2-14]; a topic name is not empty [MQTT-4.7.3-1]. */
        if (p->id == PROPERTY_RESPONSE_TOPIC && !topic_name_valid(p->value)) {
            return WIRE_PROTOCOL_ERROR;
        }
        return 0;
    }
    if (p->number == 0 && zero_is_an_error(p->id)) {
        return WIRE_PROTOCOL_ERROR;
    }
    if (p->number == 0 && p->id == PROPERTY_TOPIC_ALIAS) {
        return -REASON_TOPIC_ALIAS_INVALID; /* [MQTT-3.3.2-8] */
    }
    return 0;
}

static int property_check_place(const struct property_rule *rule, int where,
                                bool from_client)
{
    uint32_t allowed = from_client ? rule->client : rule->server;
    if ((allowed >> where & 1u) != 0) {
        return 0;
    }
    uint32_t other = from_client ? rule->server : rule->client;
    return (other >> where & 1u) != 0 ? WIRE_PROTOCOL_ERROR : WIRE_MALFORMED;
}

static void property_store(struct properties *out, const struct property *p,
                           const struct property_rule *rule)
{
    uint8_t *at = (uint8_t *)out + rule->offset;
    switch ((enum property_type)rule->type) {
    case TYPE_FLAG:
        *at = (uint8_t)p->number;
        break;
    case TYPE_U16: {
        uint16_t v = (uint16_t)p->number;
        memcpy(at, &v, sizeof v);
        break;
    }
    case TYPE_U32:
    case TYPE_VARINT:
        memcpy(at, &p->number, sizeof p->number);
        break;
    case TYPE_STRING:
    case TYPE_BINARY:
        memcpy(at, &p->value, sizeof p->value);
        break;
    case TYPE_PAIR:
    case TYPE_NONE:
        break;
    }
}

static int property_accept(struct properties *out, const struct property *p,
                           int where, bool from_client)
{
    const struct property_rule *rule = rule_of((uint8_t)p->id);
    int rc = property_check_place(rule, where, from_client);
    if (rc == 0) {
        rc = property_check_value(p, rule->type);
    }
    if (rc != 0) {
        return rc;
    }
    bool first = !property_has(out, p->id);
    if (!first && !may_repeat(p->id, where)) {
        return WIRE_PROTOCOL_ERROR;
    }
    if (first) {
        property_store(out, p, rule);
        out->present |= UINT64_C(1) << p->id;
    }
    return 0;
}

int property_decode(struct properties *out, struct reader *r, int where,
                    bool from_client)
{
    assert(where >= PACKET_CONNECT && where <= PROPERTY_IN_WILL);
    *out = (struct properties){0};
    if (!r->failed && reader_left(r) > 0 && *r->p == 0) {
        r->p++; /* no properties: the usual case */
        return 0;
    }
    struct bytes raw = reader_bytes(r, wire_varint(r));
    if (r->failed) {
        return WIRE_MALFORMED;
    }
    out->raw = raw;
    struct reader list = reader_of(raw);
    struct property p;
    while (property_read(&list, &p)) {
        int rc = property_accept(out, &p, where, from_client);
        if (rc != 0) {
            return rc;
        }
    }
    if (list.failed) {
        return WIRE_MALFORMED;
    }
    /* §3.1.2.11.10, §3.15.2.2.3 */
    if (property_has(out, PROPERTY_AUTHENTICATION_DATA) &&
        !property_has(out, PROPERTY_AUTHENTICATION_METHOD)) {
        return WIRE_PROTOCOL_ERROR;
    }
    return 0;
}

void property_put_u8(struct buf *b, enum property_id id, uint8_t v)
{
    buf_add_u8(b, (uint8_t)id);
    buf_add_u8(b, v);
}

void property_put_u16(struct buf *b, enum property_id id, uint16_t v)
{
    buf_add_u8(b, (uint8_t)id);
    buf_add_u16(b, v);
}

void property_put_u32(struct buf *b, enum property_id id, uint32_t v)
{
    buf_add_u8(b, (uint8_t)id);
    buf_add_u32(b, v);
}

void property_put_bytes(struct buf *b, enum property_id id, struct bytes v)
{
    size_t size = 1 + 2 + v.len;
    uint8_t *out = buf_reserve(b, size);
    out[0] = (uint8_t)id;
    wire_put_string(out + 1, v);
    b->len += size;
}

void property_put_pair(struct buf *b, struct bytes key, struct bytes value)
{
    size_t size = 1 + 2 + key.len + 2 + value.len;
    uint8_t *out = buf_reserve(b, size);
    out[0] = PROPERTY_USER;
    wire_put_string(wire_put_string(out + 1, key), value);
    b->len += size;
}

struct bytes property_find_pair(struct bytes list, const char *name)
{
    struct reader r = reader_of(list);
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, name)) {
            return p.pair;
        }
    }
    return (struct bytes){0};
}
