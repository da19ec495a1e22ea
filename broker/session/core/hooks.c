/* Where plugins see, and may change, what a client sends. */
#include "broker/session/core/hooks.h"

#include "broker/mqtt/topic.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

static struct session_message message_of(const struct packet_publish *p)
{
    return (struct session_message){.topic = p->topic,
                                    .payload = p->payload,
                                    .properties = p->properties.raw,
                                    .qos = p->qos,
                                    .retain = p->retain};
}

/* ---- PUBLISH */

/* Hooks see the real topic; what stands before it ($delayed/…) stays. */
static size_t topic_prefix(struct bytes topic)
{
    struct topic_publish t;
    bool delayed = topic.len > 0 && topic.p[0] == '$' &&
                   topic_publish_parse(&t, topic) == 0 &&
                   t.kind == TOPIC_DELAYED;
    return delayed ? (size_t)(t.topic.p - topic.p) : 0;
}

static bool take_topic(struct session *s, struct packet_publish *p,
                       struct bytes topic, size_t prefix)
{
    struct buf *changed = &host_state(s->host)->changed[0];
    if (prefix > 0) {
        struct buf whole = {0};
        buf_add(&whole, p->topic.p, prefix);
        buf_add(&whole, topic.p, topic.len);
        buf_close(changed);
        *changed = whole;
        topic = buf_bytes(changed);
    }
    p->topic = topic;
    return topic_name_check(topic) == 0;
}

/* Validates them as those of a client are. */
static bool take_properties(struct session *s, struct packet_publish *p,
                            struct bytes list)
{
    struct buf *changed = &host_state(s->host)->changed[2];
    struct buf whole = {0};
    uint8_t *end =
        packet_varint_put(buf_reserve(&whole, 4), (uint32_t)list.len);
    whole.len = (size_t)(end - whole.data);
    buf_add(&whole, list.p, list.len);
    buf_close(changed);
    *changed = whole;
    struct reader r = reader_of(buf_bytes(changed));
    return property_decode(&p->properties, &r, PACKET_PUBLISH, true) == 0;
}

uint8_t hooks_publish(struct session *s, struct packet_publish *p)
{
    const struct session_access *a = &s->host->access;
    struct session_identity who = session_who(s);
    struct session_message m = message_of(p);
    size_t prefix = topic_prefix(p->topic);
    m.topic = bytes_of(p->topic.p + prefix, p->topic.len - prefix);
    struct session_message before = m;
    if (!a->publish(a->ctx, &who, &m, host_state(s->host)->changed)) {
        return REASON_NOT_AUTHORIZED;
    }
    p->payload = m.payload;
    if (m.topic.p != before.topic.p && !take_topic(s, p, m.topic, prefix)) {
        return REASON_TOPIC_NAME_INVALID;
    }
    if (m.properties.p != before.properties.p &&
        !take_properties(s, p, m.properties)) {
        return REASON_IMPLEMENTATION_SPECIFIC;
    }
    return 0;
}

/* PUBLISH has no such property. */
static void strip_delay(struct properties *p, struct buf *out)
{
    struct reader r = reader_of(p->raw);
    struct property one;
    buf_clear(out);
    while (property_next(&r, &one)) {
        if (one.id != PROPERTY_WILL_DELAY) {
            buf_add(out, one.raw.p, one.raw.len);
        }
    }
    p->raw = buf_bytes(out);
}

uint8_t hooks_will(struct session *s, struct packet_connect *p)
{
    struct packet_publish will = {.qos = p->will_qos,
                                  .retain = p->will_retain,
                                  .topic = p->will_topic,
                                  .properties = p->will_properties,
                                  .payload = p->will_payload};
    strip_delay(&will.properties, &host_state(s->host)->will);
    uint8_t reason = hooks_publish(s, &will);
    will.properties.will_delay = p->will_properties.will_delay;
    p->will_topic = will.topic;
    p->will_properties = will.properties;
    p->will_payload = will.payload;
    return reason;
}

void hooks_published(struct session *s, const struct packet_publish *p)
{
    const struct session_access *a = &s->host->access;
    struct session_identity who = session_who(s);
    struct session_message m = message_of(p);
    a->published(a->ctx, &who, &m);
}

bool hooks_deliver(struct session *s, const struct publication *p, uint8_t qos,
                   bool retain)
{
    const struct session_access *a = &s->host->access;
    struct session_identity who = session_who(s);
    const struct session_message m = {.topic = p->topic,
                                      .payload = p->payload,
                                      .properties = p->properties,
                                      .qos = qos,
                                      .retain = retain};
    return a->deliver(a->ctx, &who, &m);
}

/* ---- SUBSCRIBE, UNSUBSCRIBE */

/* What stands before the real filter ($share/group/) stays. */
static void add_filter(struct session *s, struct buf *out, struct bytes full,
                       bool remove)
{
    const struct session_access *a = &s->host->access;
    struct session_identity who = session_who(s);
    struct topic_filter f;
    size_t prefix = 0;
    struct bytes filter = bytes_of(full.p + full.len, 0);
    if (topic_filter_parse(&f, full) == 0) {
        prefix = (size_t)(f.filter.p - full.p);
        filter = f.filter;
        a->filter(a->ctx, &who, remove, &filter,
                  &host_state(s->host)->changed[0]);
    } else {
        prefix = full.len; /* it is refused later */
    }
    size_t size = prefix + filter.len;
    buf_add_u16(out, (uint16_t)(size <= UINT16_MAX ? size : 0));
    if (size <= UINT16_MAX) {
        buf_add(out, full.p, prefix);
        buf_add(out, filter.p, filter.len);
    }
}

struct bytes hooks_filters(struct session *s, struct bytes filters, bool remove)
{
    struct buf *out = &host_state(s->host)->filters;
    struct reader r = reader_of(filters);
    buf_clear(out);
    while (reader_left(&r) > 0) {
        struct bytes full = reader_bytes(&r, reader_u16(&r));
        add_filter(s, out, full, remove);
        if (!remove) {
            buf_add_u8(out, reader_u8(&r)); /* options */
        }
    }
    return buf_bytes(out);
}

/* ---- CONNECT */
