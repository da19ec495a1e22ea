/* What a client writes to its connection, and reads from it. */
#include "tests/sim/sim_mqtt.h"

#include "base/mem.h"

/* ---- reading */

static uint64_t number_in(struct bytes payload)
{
    struct reader r = reader_of(payload);
    return reader_u64(&r);
}

static uint64_t property_in(struct bytes properties, const char *name)
{
    struct reader r = reader_of(properties);
    struct property p;
    uint64_t number = 0;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        bool found = p.id == PROPERTY_USER && bytes_equal_str(p.value, name);
        for (size_t i = 0; found && i < p.pair.len; i++) {
            number = number * 10 + (uint64_t)(p.pair.p[i] - '0');
        }
    }
    return number;
}

static bool is_true(struct bytes properties, const char *name)
{
    struct reader r = reader_of(properties);
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, name)) {
            return bytes_equal_str(p.pair, "true");
        }
    }
    return false;
}

/* 0, or what the decoder says against it. */
static int decode(struct mq_packet *out, const struct packet_header *h,
                  struct bytes body)
{
    union {
        struct packet_connack connack;
        struct packet_publish publish;
        struct packet_ack ack;
        struct packet_suback suback;
        struct packet_disconnect disconnect;
    } p;
    struct properties props;
    int rc = 0;
    *out = (struct mq_packet){.type = h->type};
    switch (h->type) {
    case PACKET_CONNACK:
        rc = packet_connack_decode(&p.connack, &props, MQTT_5_0, body);
        out->present = p.connack.session_present;
        out->reason = p.connack.reason;
        return rc;
    case PACKET_PUBLISH:
        rc = packet_publish_decode(&p.publish, h, MQTT_5_0, body, false);
        out->qos = p.publish.qos;
        out->dup = p.publish.dup;
        out->retain = p.publish.retain;
        out->id = p.publish.id;
        out->message = number_in(p.publish.payload);
        out->attempt =
            (uint32_t)property_in(p.publish.properties.raw, "job-attempt");
        out->job_id = property_in(p.publish.properties.raw, "job-id");
        out->ts = property_in(p.publish.properties.raw, "ts");
        out->skipped = property_in(p.publish.properties.raw, "stream-skipped");
        return rc;
    case PACKET_PUBACK:
    case PACKET_PUBREC:
    case PACKET_PUBREL:
    case PACKET_PUBCOMP:
        rc = packet_ack_decode(&p.ack, h->type, MQTT_5_0, body, false);
        out->id = p.ack.id;
        out->reason = p.ack.reason;
        return rc;
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
        rc = packet_suback_decode(&p.suback, h->type, MQTT_5_0, body);
        out->id = p.suback.id;
        out->reason = p.suback.reasons.p[0];
        out->retained_sent = is_true(p.suback.properties.raw, "retained-sent");
        return rc;
    case PACKET_DISCONNECT:
        rc = packet_disconnect_decode(&p.disconnect, MQTT_5_0, body, false);
        out->reason = p.disconnect.reason;
        return rc;
    case PACKET_PINGRESP:
        return body.len == 0 ? 0 : -1;
    default:
        return -1;
    }
}

bool mq_read(struct mq_conn *c, struct mq_packet *out)
{
    struct packet_header h;
    ssize_t n = c->down.len == 0
                    ? 0
                    : packet_header_decode(&h, c->down.data, c->down.len, NULL);
    if (n == 0 || (n > 0 && (size_t)n + h.remaining > c->down.len)) {
        return false;
    }
    if (n < 0 ||
        decode(out, &h, bytes_of(c->down.data + n, h.remaining)) != 0) {
        sim_fail("%s is sent something malformed", mq_roles[c->client].id);
        return false;
    }
    buf_consume(&c->down, (size_t)n + h.remaining);
    if (c->blocked) {
        mq_wake(c);
    }
    return true;
}

/* ---- writing */

void mq_write_connect(struct mq_conn *c, uint32_t expiry_s, uint64_t will)
{
    const struct mq_role *role = &mq_roles[c->client];
    struct buf props = {0};
    struct buf will_props = {0};
    struct buf payload = {0};
    property_put_u32(&props, PROPERTY_SESSION_EXPIRY, expiry_s);
    property_put_u16(&props, PROPERTY_RECEIVE_MAXIMUM,
                     (uint16_t)role->receive_max);
    property_put_u32(&will_props, PROPERTY_WILL_DELAY, role->will_delay_s);
    buf_add_u64(&payload, will);
    const struct packet_connect p = {.version = MQTT_5_0,
                                     .clean_start = c->clean,
                                     .client_id = bytes_str(role->id),
                                     .has_username = c->named,
                                     .username = bytes_str("named"),
                                     .properties.raw = buf_bytes(&props),
                                     .has_will = will != 0,
                                     .will_qos = will != 0 ? 1 : 0,
                                     .will_topic = bytes_str(role->will),
                                     .will_payload = buf_bytes(&payload),
                                     .will_properties.raw =
                                         buf_bytes(&will_props)};
    packet_connect_encode(&c->up, &p);
    buf_close(&props);
    buf_close(&will_props);
    buf_close(&payload);
}

/* $delayed/<ms>ms;id=…;every=…;times=…/ */
static void put_delay(struct buf *topic, const struct mq_message *m,
                      const struct mq_out *o)
{
    buf_printf(topic, "$delayed/%ums", o->delay_ms);
    if (m->name != 0) {
        buf_printf(topic, ";id=%s", mq_names[m->name]);
    }
    if (m->every_s != 0) {
        buf_printf(topic, ";every=%u;times=%u", m->every_s, m->times);
    }
    buf_add_u8(topic, '/');
}

void mq_write_publish(struct mq_conn *c, const struct mq_message *m,
                      const struct mq_out *o, bool dup)
{
    struct buf topic = {0};
    struct buf payload = {0};
    if (m->delayed) {
        put_delay(&topic, m, o);
    }
    buf_add_str(&topic, mq_topics[m->topic]);
    buf_add_u64(&payload, o->message);
    const struct packet_publish p = {.qos = o->qos,
                                     .dup = dup,
                                     .retain = m->retain,
                                     .id = o->id,
                                     .topic = buf_bytes(&topic),
                                     .payload = buf_bytes(&payload)};
    packet_publish_encode(&c->up, MQTT_5_0, &p, (struct bytes){0});
    buf_close(&topic);
    buf_close(&payload);
    mq_wake(c);
}

void mq_write_ack(struct mq_conn *c, uint8_t type, uint16_t id)
{
    packet_ack_encode(&c->up, MQTT_5_0, type, id, 0, (struct bytes){0});
    mq_wake(c);
}

void mq_write_rejection(struct mq_conn *c, uint16_t id)
{
    packet_ack_encode(&c->up, MQTT_5_0, PACKET_PUBACK, id, REASON_UNSPECIFIED,
                      (struct bytes){0});
    mq_wake(c);
}

void mq_write_subscribe(struct mq_conn *c, unsigned sub, bool wanted)
{
    const struct packet_filter f = {
        .filter = bytes_str(mq_roles[c->client].subs[sub].filter),
        .qos = mq_roles[c->client].subs[sub].qos};
    uint16_t id = (uint16_t)(MQ_SUB_ID + sub);
    if (wanted) {
        packet_subscribe_encode(&c->up, MQTT_5_0, id, &f, 1, (struct bytes){0});
    } else {
        packet_unsubscribe_encode(&c->up, MQTT_5_0, id, &f.filter, 1,
                                  (struct bytes){0});
    }
    mq_wake(c);
}

void mq_write_disconnect(struct mq_conn *c)
{
    packet_disconnect_encode(&c->up, MQTT_5_0, 0, (struct bytes){0});
    mq_wake(c);
}
