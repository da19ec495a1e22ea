/* decode(encode(x)) = x for random packets of every type and version. */
#include "tests/broker/mqtt/any_packet.h"
#include "tests/broker/mqtt/random_packet.h"

#include <criterion/criterion.h>

#define ROUNDS 400

static const int versions[] = {MQTT_3_1, MQTT_3_1_1, MQTT_5_0};

struct fixture {
    struct rand rand;
    struct buf pool; /* what the random packet points into */
    struct any_packet packet;
};

static bool flip(struct fixture *f)
{
    return rand_below(&f->rand, 2) != 0;
}

static uint16_t any_id(struct fixture *f)
{
    return (uint16_t)(1 + rand_below(&f->rand, 65535));
}

static struct bytes list_for(struct fixture *f, int where)
{
    const struct any_packet *p = &f->packet;
    if (p->version != MQTT_5_0) {
        return (struct bytes){0};
    }
    return random_properties(&f->pool, &f->rand, where, p->from_client);
}

static uint8_t any_reason(struct fixture *f)
{
    const struct any_packet *p = &f->packet;
    for (;;) {
        uint8_t code = (uint8_t)rand_u64(&f->rand);
        if (reason_valid_in(p->header.type, code, p->from_client)) {
            return code;
        }
    }
}

static struct bytes text(struct fixture *f, size_t min)
{
    return random_text(&f->pool, &f->rand, min, 40);
}

static void make_connect(struct fixture *f)
{
    struct packet_connect *c = &f->packet.connect;
    c->version = (uint8_t)f->packet.version;
    c->bridge = c->version != MQTT_5_0 && flip(f);
    c->clean_start = flip(f);
    c->keep_alive = (uint16_t)rand_u64(&f->rand);
    c->client_id = text(f, 0);
    c->properties.raw = list_for(f, PACKET_CONNECT);
    c->has_will = flip(f);
    if (c->has_will) {
        c->will_qos = (uint8_t)rand_below(&f->rand, 3);
        c->will_retain = flip(f);
        c->will_properties.raw = list_for(f, PROPERTY_IN_WILL);
        c->will_topic = text(f, 1);
        c->will_payload = random_binary(&f->pool, &f->rand, 300);
    }
    c->has_username = flip(f);
    c->has_password = (c->has_username || c->version == MQTT_5_0) && flip(f);
    c->username = c->has_username ? text(f, 0) : (struct bytes){0};
    c->password = c->has_password ? random_binary(&f->pool, &f->rand, 20)
                                  : (struct bytes){0};
}

static void make_connack(struct fixture *f)
{
    static const uint8_t v3[] = {0, 0x84, 0x85, 0x88, 0x86, 0x87};
    struct packet_connack *c = &f->packet.connack;
    c->reason = f->packet.version == MQTT_5_0
                    ? any_reason(f)
                    : v3[rand_below(&f->rand, sizeof v3)];
    c->session_present =
        c->reason == 0 && f->packet.version != MQTT_3_1 && flip(f);
    c->properties = list_for(f, PACKET_CONNACK);
}

static void make_publish(struct fixture *f)
{
    struct packet_publish *p = &f->packet.publish;
    p->qos = (uint8_t)rand_below(&f->rand, 3);
    p->dup = p->qos > 0 && flip(f);
    p->retain = flip(f);
    p->id = p->qos > 0 ? any_id(f) : 0;
    p->properties.raw = list_for(f, PACKET_PUBLISH);
    p->topic = text(f, 1);
    p->payload = random_binary(&f->pool, &f->rand, 20000);
}

static void make_ack(struct fixture *f)
{
    struct packet_ack *a = &f->packet.ack;
    a->type = f->packet.header.type;
    a->id = any_id(f);
    if (f->packet.version == MQTT_5_0) {
        a->reason = any_reason(f);
        a->properties.raw = flip(f) ? list_for(f, a->type) : (struct bytes){0};
    }
}

/* A list of filters as SUBSCRIBE (with options) or UNSUBSCRIBE has it. */
static struct bytes make_filters(struct fixture *f, uint32_t count,
                                 bool options)
{
    struct buf list = {0};
    for (uint32_t i = 0; i < count; i++) {
        struct bytes one = text(f, 0);
        buf_add_u16(&list, (uint16_t)one.len);
        buf_add(&list, one.p, one.len);
        if (options) {
            uint64_t o = rand_below(&f->rand, 3);
            if (f->packet.version == MQTT_5_0) {
                o |= rand_below(&f->rand, 4) << 2;
                o |= rand_below(&f->rand, 3) << 4;
            }
            buf_add_u8(&list, (uint8_t)o);
        }
    }
    size_t start = f->pool.len;
    buf_add(&f->pool, list.data, list.len);
    buf_close(&list);
    return bytes_of(f->pool.data + start, f->pool.len - start);
}

static void make_subscribe(struct fixture *f)
{
    struct packet_subscribe *s = &f->packet.subscribe;
    s->id = any_id(f);
    s->properties.raw = list_for(f, PACKET_SUBSCRIBE);
    s->count = (uint32_t)(1 + rand_below(&f->rand, 8));
    s->filters = make_filters(f, s->count, true);
}

static void make_unsubscribe(struct fixture *f)
{
    struct packet_unsubscribe *u = &f->packet.unsubscribe;
    u->id = any_id(f);
    u->properties.raw = list_for(f, PACKET_UNSUBSCRIBE);
    u->count = (uint32_t)(1 + rand_below(&f->rand, 8));
    u->filters = make_filters(f, u->count, false);
}

static void make_suback(struct fixture *f)
{
    struct packet_suback *s = &f->packet.suback;
    s->id = any_id(f);
    s->properties.raw = list_for(f, f->packet.header.type);
    bool v5 = f->packet.version == MQTT_5_0;
    if (!v5 && f->packet.header.type == PACKET_UNSUBACK) {
        return;
    }
    static const uint8_t v3[] = {0, 1, 2, 0x80};
    size_t start = f->pool.len;
    for (uint64_t n = 1 + rand_below(&f->rand, 8); n > 0; n--) {
        buf_add_u8(&f->pool, v5 ? any_reason(f) : v3[rand_below(&f->rand, 4)]);
    }
    s->reasons = bytes_of(f->pool.data + start, f->pool.len - start);
}

static void make_packet(struct fixture *f)
{
    struct any_packet *p = &f->packet;
    switch ((enum packet_type)p->header.type) {
    case PACKET_CONNECT:
        make_connect(f);
        break;
    case PACKET_CONNACK:
        make_connack(f);
        break;
    case PACKET_PUBLISH:
        make_publish(f);
        break;
    case PACKET_PUBACK:
    case PACKET_PUBREC:
    case PACKET_PUBREL:
    case PACKET_PUBCOMP:
        make_ack(f);
        break;
    case PACKET_SUBSCRIBE:
        make_subscribe(f);
        break;
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
        make_suback(f);
        break;
    case PACKET_UNSUBSCRIBE:
        make_unsubscribe(f);
        break;
    case PACKET_PINGREQ:
    case PACKET_PINGRESP:
        break;
    case PACKET_DISCONNECT:
        if (p->version == MQTT_5_0) {
            p->disconnect.reason = any_reason(f);
            p->disconnect.properties.raw = list_for(f, PACKET_DISCONNECT);
        }
        break;
    case PACKET_AUTH:
        p->auth.reason = any_reason(f);
        p->auth.properties.raw = list_for(f, PACKET_AUTH);
        break;
    }
}

static void check_common(const struct any_packet *a, const struct any_packet *b)
{
    cr_assert(bytes_equal(a->connect.client_id, b->connect.client_id));
    cr_assert(bytes_equal(a->connect.will_topic, b->connect.will_topic));
    cr_assert(bytes_equal(a->connect.will_payload, b->connect.will_payload));
    cr_assert(bytes_equal(a->connect.username, b->connect.username));
    cr_assert(bytes_equal(a->connect.password, b->connect.password));
    cr_assert_eq(a->connect.keep_alive, b->connect.keep_alive);
    cr_assert_eq(a->connect.clean_start, b->connect.clean_start);
    cr_assert_eq(a->connect.will_qos, b->connect.will_qos);
    cr_assert_eq(a->connack.reason, b->connack.reason);
    cr_assert_eq(a->connack.session_present, b->connack.session_present);
    cr_assert(bytes_equal(a->publish.topic, b->publish.topic));
    cr_assert(bytes_equal(a->publish.payload, b->publish.payload));
    cr_assert(
        bytes_equal(a->publish.properties.raw, b->publish.properties.raw));
    cr_assert_eq(a->publish.qos, b->publish.qos);
    cr_assert_eq(a->publish.dup, b->publish.dup);
    cr_assert_eq(a->publish.retain, b->publish.retain);
    cr_assert_eq(a->publish.id, b->publish.id);
    cr_assert_eq(a->ack.id, b->ack.id);
    cr_assert_eq(a->ack.reason, b->ack.reason);
    cr_assert(bytes_equal(a->ack.properties.raw, b->ack.properties.raw));
    cr_assert_eq(a->subscribe.id, b->subscribe.id);
    cr_assert_eq(a->subscribe.count, b->subscribe.count);
    cr_assert(bytes_equal(a->subscribe.filters, b->subscribe.filters));
    cr_assert_eq(a->unsubscribe.count, b->unsubscribe.count);
    cr_assert(bytes_equal(a->unsubscribe.filters, b->unsubscribe.filters));
    cr_assert(bytes_equal(a->suback.reasons, b->suback.reasons));
    cr_assert_eq(a->disconnect.reason, b->disconnect.reason);
    cr_assert_eq(a->auth.reason, b->auth.reason);
}

static void check_once(struct fixture *f)
{
    make_packet(f);
    struct buf wire = {0};
    any_packet_encode(&wire, &f->packet);
    struct any_packet back;
    int rc = any_packet_decode(&back, f->packet.version, f->packet.from_client,
                               buf_bytes(&wire));
    cr_assert_eq(rc, 0, "type %u version %d: %d", f->packet.header.type,
                 f->packet.version, rc);
    cr_assert_eq(back.header.size + back.header.remaining, wire.len);
    check_common(&f->packet, &back);
    struct buf again = {0};
    any_packet_encode(&again, &back);
    cr_assert(bytes_equal(buf_bytes(&wire), buf_bytes(&again)));
    buf_close(&wire);
    buf_close(&again);
}

static void check_type(uint8_t type, int version, bool from_client)
{
    struct packet_header h = {.type = type,
                              .flags = type == PACKET_PUBREL ||
                                               type == PACKET_SUBSCRIBE ||
                                               type == PACKET_UNSUBSCRIBE
                                           ? 2
                                           : 0};
    bool silent = type == PACKET_DISCONNECT && version != MQTT_5_0;
    if (packet_header_check(&h, version, from_client) != 0 ||
        (silent && !from_client)) {
        return;
    }
    struct fixture f = {0};
    rand_seed(&f.rand, (uint64_t)type * 100 + (uint64_t)version);
    pool_open(&f.pool);
    for (int i = 0; i < ROUNDS; i++) {
        f.pool.len = 0;
        f.packet = (struct any_packet){
            .header = h, .version = version, .from_client = from_client};
        check_once(&f);
    }
    buf_close(&f.pool);
}

Test(packet_roundtrip, random_packets_come_back_as_they_were)
{
    for (size_t v = 0; v < 3; v++) {
        for (uint8_t type = PACKET_CONNECT; type <= PACKET_AUTH; type++) {
            check_type(type, versions[v], true);
            check_type(type, versions[v], false);
        }
    }
}

/* Every type goes through in 5.0, whoever sends it. */
Test(packet_roundtrip, no_type_is_left_out)
{
    for (uint8_t type = PACKET_CONNECT; type <= PACKET_AUTH; type++) {
        struct packet_header h = {.type = type};
        h.flags = type == PACKET_PUBREL || type == PACKET_SUBSCRIBE ||
                          type == PACKET_UNSUBSCRIBE
                      ? 2
                      : 0;
        cr_assert(packet_header_check(&h, MQTT_5_0, true) == 0 ||
                  packet_header_check(&h, MQTT_5_0, false) == 0);
    }
}
