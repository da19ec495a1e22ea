/* All packet decoders. The input is one packet, as in tests/vectors; it is
 * decoded as each version's and either side's. What is accepted must survive
 * encoding and decoding again, and of what clients send in 3.1.1 and 5.0 a
 * second decoder must say the same. */
#include "tests/broker/mqtt/any_packet.h"
#include "tests/fuzz/reference.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Reads every byte of a view. */
static unsigned touch(struct bytes b)
{
    unsigned sum = 0;
    for (size_t i = 0; i < b.len; i++) {
        sum += b.p[i];
    }
    return sum;
}

static unsigned touch_properties(const struct properties *p)
{
    unsigned sum = touch(p->content_type) + touch(p->response_topic) +
                   touch(p->correlation_data) + touch(p->assigned_client_id) +
                   touch(p->authentication_method) +
                   touch(p->authentication_data) + touch(p->response_info) +
                   touch(p->server_reference) + touch(p->reason_string);
    struct reader r = reader_of(p->raw);
    struct property one;
    while (p->raw.len > 0 && property_next(&r, &one)) {
        sum += touch(one.value) + touch(one.pair) + touch(one.raw);
    }
    assert(p->raw.len == 0 || reader_done(&r));
    return sum;
}

static unsigned touch_packet(const struct any_packet *p)
{
    return touch(p->connect.client_id) + touch(p->connect.will_topic) +
           touch(p->connect.will_payload) + touch(p->connect.username) +
           touch(p->connect.password) +
           touch_properties(&p->connect.properties) +
           touch_properties(&p->connect.will_properties) +
           touch_properties(&p->connack_properties) + touch(p->publish.topic) +
           touch(p->publish.payload) +
           touch_properties(&p->publish.properties) +
           touch_properties(&p->ack.properties) +
           touch_properties(&p->subscribe.properties) +
           touch_properties(&p->unsubscribe.properties) +
           touch(p->suback.reasons) + touch_properties(&p->suback.properties) +
           touch_properties(&p->disconnect.properties) +
           touch_properties(&p->auth.properties);
}

static bool same(struct bytes b, struct field f)
{
    return bytes_equal(b, bytes_of(f.p, f.len));
}

static void compare_properties(const struct properties *p,
                               const struct field *f)
{
    for (unsigned id = 0; id < REFERENCE_IDS; id++) {
        assert(property_has(p, (enum property_id)id) == f[id].present);
    }
    assert(p->payload_format == f[0x01].number);
    assert(p->message_expiry == f[0x02].number);
    assert(p->subscription_id == f[0x0B].number);
    assert(p->session_expiry == f[0x11].number);
    assert(p->request_problem_info == f[0x17].number);
    assert(p->will_delay == f[0x18].number);
    assert(p->request_response_info == f[0x19].number);
    assert(p->receive_maximum == f[0x21].number);
    assert(p->topic_alias_maximum == f[0x22].number);
    assert(p->topic_alias == f[0x23].number);
    assert(p->maximum_packet_size == f[0x27].number);
    assert(same(p->content_type, f[0x03]));
    assert(same(p->response_topic, f[0x08]));
    assert(same(p->correlation_data, f[0x09]));
    assert(same(p->authentication_method, f[0x15]));
    assert(same(p->authentication_data, f[0x16]));
    assert(same(p->reason_string, f[0x1F]));
}

static void compare_connect(const struct packet_connect *c,
                            const struct reference *r)
{
    int flags = c->has_username << 7 | c->has_password << 6 |
                c->will_retain << 5 | c->will_qos << 3 | c->has_will << 2 |
                c->clean_start << 1;
    assert(flags == (int)r->connect_flags && c->version == r->level);
    assert(c->keep_alive == r->keep_alive && same(c->client_id, r->client_id));
    assert(same(c->will_topic, r->topic) && same(c->will_payload, r->payload));
    assert(same(c->username, r->username) && same(c->password, r->password));
    compare_properties(&c->properties, r->properties);
    compare_properties(&c->will_properties, r->will_properties);
}

static void compare_filters(struct bytes list, const struct reference *r)
{
    struct reader in = reader_of(list);
    for (size_t i = 0; i < r->count && i < REFERENCE_FILTERS; i++) {
        struct packet_filter f = {0};
        bool more = r->type == PACKET_SUBSCRIBE
                        ? packet_subscribe_next(&in, (int)r->level, &f)
                        : packet_unsubscribe_next(&in, &f.filter);
        int options = f.retain_handling << 4 | f.retain_as_published << 3 |
                      f.no_local << 2 | f.qos;
        assert(more && same(f.filter, r->filters[i]));
        assert(options == (int)r->filters[i].number);
    }
}

static void compare(const struct any_packet *p, bool taken, struct bytes input)
{
    struct reference r;
    bool good = reference_decode(&r, (uint32_t)p->version, input.p, input.len);
    assert(taken == good || r.level == MQTT_3_1);
    if (!good) {
        return;
    }
    const struct packet_publish *m = &p->publish;
    assert(p->header.type == r.type);
    switch (r.type) {
    case PACKET_CONNECT:
        compare_connect(&p->connect, &r);
        break;
    case PACKET_PUBLISH:
        assert((m->dup << 3 | m->qos << 1 | m->retain) == (int)r.flags);
        assert(m->id == r.id);
        assert(same(m->topic, r.topic) && same(m->payload, r.payload));
        compare_properties(&m->properties, r.properties);
        break;
    case PACKET_SUBSCRIBE:
        assert(p->subscribe.id == r.id && p->subscribe.count == r.count);
        compare_filters(p->subscribe.filters, &r);
        compare_properties(&p->subscribe.properties, r.properties);
        break;
    case PACKET_UNSUBSCRIBE:
        assert(p->unsubscribe.id == r.id && p->unsubscribe.count == r.count);
        compare_filters(p->unsubscribe.filters, &r);
        compare_properties(&p->unsubscribe.properties, r.properties);
        break;
    case PACKET_DISCONNECT:
        assert(p->disconnect.reason == r.reason);
        compare_properties(&p->disconnect.properties, r.properties);
        break;
    case PACKET_AUTH:
        assert(p->auth.reason == r.reason);
        compare_properties(&p->auth.properties, r.properties);
        break;
    default: /* acknowledgements; of a PINGREQ all is zero */
        assert(p->ack.id == r.id && p->ack.reason == r.reason);
        compare_properties(&p->ack.properties, r.properties);
    }
}

static void check(struct bytes input, int version, bool from_client)
{
    struct any_packet p;
    int rc = any_packet_decode(&p, version, from_client, input);
    if (from_client && version != MQTT_3_1) {
        compare(&p, rc == 0, input);
    }
    if (rc != 0) {
        assert(rc == ANY_PACKET_INCOMPLETE || (rc <= -0x80 && rc >= -0xA2));
        return;
    }
    volatile unsigned sum = touch_packet(&p);
    (void)sum;
    struct buf wire = {0};
    any_packet_encode(&wire, &p);
    struct any_packet again;
    rc = any_packet_decode(&again, version, from_client, buf_bytes(&wire));
    assert(rc == 0);
    struct buf twice = {0};
    any_packet_encode(&twice, &again);
    assert(bytes_equal(buf_bytes(&wire), buf_bytes(&twice)));
    buf_close(&wire);
    buf_close(&twice);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (int version = MQTT_3_1; size > 0 && version <= MQTT_5_0; version++) {
        check(bytes_of(data, size), version, true);
        check(bytes_of(data, size), version, false);
    }
    return 0;
}
