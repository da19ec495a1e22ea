#include "broker/mqtt/message.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/expiry.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/step_tag.h"
#include "broker/mqtt/wire.h"

#include <assert.h>
#include <string.h>

_Static_assert(STEP_TAG_MAX <= UINT8_MAX, "its length has one byte");

struct message *message_create(const struct message_parts *parts)
{
    assert(parts->topic.len >= 1 && parts->topic.len <= UINT16_MAX);
    assert(parts->properties.len <= PACKET_REMAINING_MAX);
    assert(parts->payload.len <= PACKET_REMAINING_MAX);
    assert(parts->qos <= 2);
    assert(parts->publisher.len <= IDENTITY_PUBLISHER_MAX);
    assert(parts->step_tag.len <= STEP_TAG_MAX);
    size_t tag_size = parts->step_tag.len > 0 ? 1 + parts->step_tag.len : 0;
    struct message *m = mem_alloc(message_parts_size(parts) + tag_size);
    /* Setting one bit field would first wait for the cold memory. */
    *m = (struct message){.refs = 1,
                          .payload_len = (uint32_t)parts->payload.len,
                          .properties_len = (uint32_t)parts->properties.len,
                          .topic_len = (uint16_t)parts->topic.len,
                          .qos = parts->qos,
                          .retain = parts->retain,
                          .has_publisher = parts->publisher.len > 0,
                          .has_step_tag = tag_size > 0,
                          .origin = parts->origin,
                          .published_ms = parts->published_ms,
                          .expires_ms = parts->expires_ms};
    uint8_t *w = bytes_put(m->wire, parts->topic);
    w = bytes_put(w, parts->properties);
    w = bytes_put(w, parts->payload);
    if (parts->publisher.len > 0) {
        w = bytes_put_u16(w, (uint16_t)parts->publisher.len);
        w = bytes_put(w, parts->publisher);
    }
    if (tag_size > 0) {
        *w = (uint8_t)parts->step_tag.len;
        bytes_put(w + 1, parts->step_tag);
    }
    return m;
}

struct bytes message_publisher_encode(uint8_t *out, struct bytes client_id,
                                      struct bytes username)
{
    client_id.len = client_id.len <= MESSAGE_NAME_MAX ? client_id.len : 0;
    username.len = username.len <= MESSAGE_NAME_MAX ? username.len : 0;
    uint8_t *end = bytes_put_u16(out, (uint16_t)client_id.len);
    end = bytes_put(bytes_put(end, client_id), username);
    return bytes_of(out, (size_t)(end - out));
}

void message_publisher_decode(struct bytes publisher, struct bytes *client_id,
                              struct bytes *username)
{
    struct reader r = reader_of(publisher);
    (void)reader_bytes(&r, identity_all_tags(publisher).len);
    *client_id = reader_bytes(&r, reader_u16(&r));
    *username = reader_bytes(&r, reader_left(&r));
}

struct message *message_ref(struct message *m)
{
    /* Who makes a reference has one: nothing has to be ordered. */
    atomic_fetch_add_explicit(&m->refs, 1, memory_order_relaxed);
    return m;
}

void message_unref(struct message *m)
{
    if (m == NULL) {
        return;
    }
    /* No other thread can reach the message through its last reference. */
    uint32_t before = atomic_load_explicit(&m->refs, memory_order_acquire);
    if (before != 1) {
        before = atomic_fetch_sub_explicit(&m->refs, 1, memory_order_acq_rel);
    }
    assert(before > 0);
    if (before == 1) {
        mem_free(m);
    }
}

#define FORWARDED                                                              \
    (UINT64_C(1) << PROPERTY_PAYLOAD_FORMAT |                                  \
     UINT64_C(1) << PROPERTY_CONTENT_TYPE |                                    \
     UINT64_C(1) << PROPERTY_RESPONSE_TOPIC |                                  \
     UINT64_C(1) << PROPERTY_CORRELATION_DATA | UINT64_C(1) << PROPERTY_USER)

void message_filter_properties(struct buf *out, const struct properties *p)
{
    if ((p->present & FORWARDED) == 0) {
        return;
    }
    if ((p->present & ~FORWARDED) == 0) {
        buf_add(out, p->raw.p, p->raw.len);
        return;
    }
    struct reader r = reader_of(p->raw);
    struct property one;
    while (property_next(&r, &one)) {
        if ((FORWARDED >> one.id & 1u) != 0) {
            buf_add(out, one.raw.p, one.raw.len);
        }
    }
}

/* ---- flat form: flags, origin, times, then topic, properties and payload,
 * each behind its length. */

#define FLAT_QOS    0x03u
#define FLAT_RETAIN 0x04u
#define FLAT_PUBLISHER 0x08u /* it follows the payload */
#define FLAT_STEP_TAG  0x10u /* it comes last */
#define FLAT_HEAD_SIZE (1 + 3 * sizeof(uint64_t))

void message_parts_encode(struct buf *out, const struct message_parts *parts)
{
    uint8_t *w = buf_reserve(out, FLAT_HEAD_SIZE);
    *w++ = (uint8_t)(parts->qos | (parts->retain ? FLAT_RETAIN : 0) |
                     (parts->publisher.len > 0 ? FLAT_PUBLISHER : 0) |
                     (parts->step_tag.len > 0 ? FLAT_STEP_TAG : 0));
    w = bytes_put_u64(w, parts->origin);
    w = bytes_put_u64(w, parts->published_ms);
    (void)bytes_put_u64(w, parts->expires_ms);
    out->len += FLAT_HEAD_SIZE;
    buf_add_blob(out, parts->topic);
    buf_add_blob(out, parts->properties);
    buf_add_blob(out, parts->payload);
    if (parts->publisher.len > 0) {
        buf_add_blob(out, parts->publisher);
    }
    if (parts->step_tag.len > 0) {
        buf_add_blob(out, parts->step_tag);
    }
}

void message_encode(struct buf *out, const struct message *m)
{
    const struct message_parts parts = message_parts_of(m);
    message_parts_encode(out, &parts);
}

struct bytes message_publisher_read(struct reader *r)
{
    struct bytes publisher = reader_blob(r);
    size_t names = publisher.len - identity_all_tags(publisher).len;
    r->failed |= publisher.len == 0 || names > MESSAGE_PUBLISHER_MAX;
    return publisher;
}

int message_decode(struct message_parts *out, struct reader *r)
{
    *out = (struct message_parts){0};
    uint8_t flags = reader_u8(r);
    out->qos = flags & FLAT_QOS;
    out->retain = (flags & FLAT_RETAIN) != 0;
    out->origin = reader_u64(r);
    out->published_ms = reader_u64(r);
    out->expires_ms = reader_u64(r);
    out->topic = reader_blob(r);
    out->properties = reader_blob(r);
    out->payload = reader_blob(r);
    if ((flags & FLAT_PUBLISHER) != 0) {
        out->publisher = message_publisher_read(r);
        flags ^= FLAT_PUBLISHER;
    }
    if ((flags & FLAT_STEP_TAG) != 0) {
        out->step_tag = reader_blob(r);
        r->failed |= out->step_tag.len == 0 || out->step_tag.len > STEP_TAG_MAX;
        flags ^= FLAT_STEP_TAG;
    }
    if (r->failed || (flags & ~(FLAT_QOS | FLAT_RETAIN)) != 0 || out->qos > 2) {
        return ERR_CORRUPT;
    }
    if (out->topic.len < 1 || out->topic.len > UINT16_MAX) {
        return ERR_CORRUPT;
    }
    size_t size = out->topic.len + out->properties.len + out->payload.len;
    return size <= PACKET_REMAINING_MAX ? 0 : ERR_CORRUPT;
}

/* ---- delivery */

#define EXPIRY_SIZE 5u /* id and four bytes */
#define ALIAS_SIZE  3u /* id and two bytes */

static struct bytes delivery_topic(const struct message *m,
                                   const struct message_delivery *d)
{
    assert(!d->named || d->topic.len <= m->topic_len);
    return d->named ? d->topic : message_topic(m);
}

/* Bytes of the property list without its length. */
static size_t delivery_list_size(const struct message *m,
                                 const struct message_delivery *d)
{
    size_t size = m->properties_len;
    if (m->expires_ms != 0) {
        size += EXPIRY_SIZE;
    }
    if (d->alias != 0) {
        size += ALIAS_SIZE;
    }
    for (size_t i = 0; i < d->subscription_id_count; i++) {
        size += 1 + packet_varint_size(d->subscription_ids[i]);
    }
    return size;
}

/* What follows the fixed header; *list gets the size of the properties. */
static size_t delivery_remaining(const struct message *m,
                                 const struct message_delivery *d, size_t *list)
{
    size_t size =
        2u + delivery_topic(m, d).len + (d->qos > 0 ? 2u : 0u) + m->payload_len;
    if (d->version < MQTT_5_0) {
        *list = 0;
        return size;
    }
    *list = delivery_list_size(m, d);
    return size + packet_varint_size((uint32_t)*list) + *list;
}

size_t message_publish_size(const struct message *m,
                            const struct message_delivery *d)
{
    size_t list = 0;
    size_t remaining = delivery_remaining(m, d, &list);
    return 1 + packet_varint_size((uint32_t)remaining) + remaining;
}

static uint8_t *put_list(uint8_t *w, const struct message *m,
                         const struct message_delivery *d, size_t list)
{
    w = packet_varint_put(w, (uint32_t)list);
    if (list == 0) {
        return w;
    }
    if (d->alias != 0) {
        *w++ = PROPERTY_TOPIC_ALIAS;
        w = bytes_put_u16(w, d->alias);
    }
    if (m->expires_ms != 0) {
        *w++ = PROPERTY_MESSAGE_EXPIRY;
        w = bytes_put_u32(
            w, expiry_seconds_left(m->published_ms, m->expires_ms, d->now_ms));
    }
    for (size_t i = 0; i < d->subscription_id_count; i++) {
        *w++ = PROPERTY_SUBSCRIPTION_ID;
        w = packet_varint_put(w, d->subscription_ids[i]);
    }
    return bytes_put(w, message_properties(m));
}

void message_publish_encode(struct buf *out, const struct message *m,
                            const struct message_delivery *d)
{
    size_t list = 0;
    size_t remaining = delivery_remaining(m, d, &list);
    bool dup = d->dup && d->qos > 0; /* [MQTT-3.3.1-2] */
    unsigned first = PACKET_PUBLISH << 4 | (dup ? 8u : 0) |
                     (unsigned)d->qos << 1 | (d->retain ? 1u : 0);
    uint8_t *w = wire_begin(out, (uint8_t)first, remaining);
    w = wire_put_string(w, delivery_topic(m, d));
    if (d->qos > 0) {
        w = bytes_put_u16(w, d->id);
    }
    if (d->version >= MQTT_5_0) {
        w = put_list(w, m, d, list);
    }
    bytes_put(w, message_payload(m));
}
