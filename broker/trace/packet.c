#include "broker/trace/trace.h"

#include "base/log.h"
#include "broker/mqtt/secret_name.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"

#include <string.h>

static const char *const type_names[16] = {
    "RESERVED", "CONNECT",  "CONNACK",    "PUBLISH", "PUBACK",      "PUBREC",
    "PUBREL",   "PUBCOMP",  "SUBSCRIBE",  "SUBACK",  "UNSUBSCRIBE", "UNSUBACK",
    "PINGREQ",  "PINGRESP", "DISCONNECT", "AUTH"};

/* What is cut off ends a text early, as it ends the packet. */
static struct bytes take_text(struct reader *r)
{
    size_t len = reader_u16(r);
    size_t left = reader_left(r);
    return reader_bytes(r, len < left ? len : left);
}

static void skip_properties(struct reader *r, const struct trace_packet *p)
{
    if (p->version == MQTT_5_0) {
        (void)reader_bytes(r, (size_t)reader_uvarint(r));
    }
}

uint16_t trace_packet_id(const struct trace_packet *p)
{
    struct reader r = reader_of(p->body);
    if (p->type == PACKET_PUBLISH) {
        (void)take_text(&r);
        return (p->flags >> 1 & 3u) > 0 ? reader_u16(&r) : 0;
    }
    bool has_id = p->type >= PACKET_PUBACK && p->type <= PACKET_UNSUBACK;
    return has_id ? reader_u16(&r) : 0;
}

/* ---- which topics it is about */

struct bytes trace_packet_topic(const struct trace_packet *p)
{
    struct reader r = reader_of(p->body);
    return take_text(&r);
}

uint16_t trace_packet_alias(const struct trace_packet *p)
{
    struct reader r = reader_of(p->body);
    struct properties properties;
    (void)take_text(&r);
    if ((p->flags >> 1 & 3u) > 0) {
        (void)reader_u16(&r);
    }
    bool valid =
        p->version == MQTT_5_0 && !r.failed &&
        property_decode(&properties, &r, PACKET_PUBLISH, p->received) == 0;
    return valid ? properties.topic_alias : 0;
}

static struct bytes resolved_topic(const struct trace_packet *p)
{
    return p->aliased.len > 0 ? p->aliased : trace_packet_topic(p);
}

static bool publishes_to(struct bytes topic, struct bytes filter)
{
    struct step step = {0};
    struct topic_publish parsed;
    if (topic_matches(filter, topic)) {
        return true;
    }
    return topic_name_check(topic) == 0 &&
           step_parse_topic(&step, &topic) == STEP_OK &&
           (topic_matches(filter, topic) ||
            (topic_publish_parse(&parsed, topic) == 0 &&
             topic_matches(filter, parsed.topic)));
}

static bool subscribes_to(struct bytes subscription, struct bytes filter)
{
    struct topic_filter parsed;
    if (bytes_equal(subscription, filter)) {
        return true;
    }
    return topic_filter_parse(&parsed, subscription) == 0 &&
           (bytes_equal(parsed.filter, filter) ||
            (topic_name_check(parsed.filter) == 0 &&
             topic_matches(filter, parsed.filter)));
}

static bool lists_filter(const struct trace_packet *p, struct bytes filter)
{
    struct reader r = reader_of(p->body);
    (void)reader_u16(&r);
    skip_properties(&r, p);
    while (!r.failed && reader_left(&r) > 0) {
        if (subscribes_to(take_text(&r), filter)) {
            return true;
        }
        if (p->type == PACKET_SUBSCRIBE) {
            (void)reader_u8(&r);
        }
    }
    return false;
}

bool trace_packet_is_about(const struct trace_packet *p, struct bytes filter)
{
    switch (p->type) {
    case PACKET_PUBLISH:
        return publishes_to(resolved_topic(p), filter);
    case PACKET_SUBSCRIBE:
    case PACKET_UNSUBSCRIBE:
        return lists_filter(p, filter);
    default:
        return false;
    }
}

/* ---- as text */

static void add_text(struct buf *out, const char *name, struct bytes text)
{
    buf_printf(out, " %s=\"%s\"", name, LOG_TEXT(text.p, text.len));
}

static void add_connect(struct buf *out, const struct trace_packet *p)
{
    struct packet_connect c;
    if (packet_connect_decode(&c, p->body) != 0) {
        return;
    }
    buf_printf(out, " version=%u clean_start=%d keep_alive=%u", c.version,
               c.clean_start, c.keep_alive);
    add_text(out, "clientid", c.client_id);
    if (c.has_username) {
        add_text(out, "username", secret_name_hide(c.username));
    }
    if (c.has_will) {
        add_text(out, "will", c.will_topic);
    }
}

static void add_payload(struct buf *out, struct bytes payload, size_t size,
                        enum trace_payload form)
{
    buf_printf(out, " payload=(%zu bytes)", size);
    if (payload.len > TRACE_PAYLOAD_MAX) {
        payload.len = TRACE_PAYLOAD_MAX;
    }
    if (form == TRACE_TEXT) {
        char text[4 * TRACE_PAYLOAD_MAX + 1];
        buf_printf(out, "\"%s\"",
                   log_escape(text, sizeof text, payload.p, payload.len));
    }
    for (size_t i = 0; form == TRACE_HEX && i < payload.len; i++) {
        buf_printf(out, "%02x", payload.p[i]);
    }
}

static void add_publish(struct buf *out, const struct trace_packet *p,
                        enum trace_payload form)
{
    struct reader r = reader_of(p->body);
    uint16_t alias = trace_packet_alias(p);
    (void)take_text(&r);
    unsigned qos = p->flags >> 1 & 3u;
    buf_printf(out, " qos=%u retain=%u dup=%u", qos, p->flags & 1u,
               p->flags >> 3 & 1u);
    if (qos > 0) {
        buf_printf(out, " id=%u", reader_u16(&r));
    }
    skip_properties(&r, p);
    if (alias != 0) {
        buf_printf(out, " alias=%u", alias);
    }
    add_text(out, "topic", resolved_topic(p));
    size_t cut = p->remaining - p->body.len;
    size_t left = r.failed ? 0 : reader_left(&r);
    add_payload(out, bytes_of(r.p, left), left + cut, form);
}

static void add_filters(struct buf *out, const struct trace_packet *p)
{
    struct reader r = reader_of(p->body);
    buf_printf(out, " id=%u", reader_u16(&r));
    skip_properties(&r, p);
    while (!r.failed && reader_left(&r) > 0) {
        add_text(out, "filter", take_text(&r));
        if (p->type == PACKET_SUBSCRIBE) {
            buf_printf(out, " qos=%u", reader_u8(&r) & 3u);
        }
    }
}

/* One reason, or one for each filter. */
static void add_reasons(struct buf *out, const struct trace_packet *p)
{
    struct reader r = reader_of(p->body);
    bool lists = p->type == PACKET_SUBACK || p->type == PACKET_UNSUBACK;
    if (p->type == PACKET_CONNACK) {
        buf_printf(out, " session_present=%u", reader_u8(&r) & 1u);
    } else if (p->type != PACKET_DISCONNECT && p->type != PACKET_AUTH) {
        buf_printf(out, " id=%u", reader_u16(&r));
    }
    if (lists) {
        skip_properties(&r, p);
    }
    do {
        buf_printf(out, " reason=0x%02x", reader_u8(&r));
    } while (lists && !r.failed && reader_left(&r) > 0);
}

void trace_packet_text(const struct trace_packet *p, enum trace_payload payload,
                       struct buf *out)
{
    buf_printf(out, "%s %s", p->received ? "client->broker" : "broker->client",
               type_names[p->type & 15u]);
    switch (p->type) {
    case PACKET_CONNECT:
        add_connect(out, p);
        return;
    case PACKET_PUBLISH:
        add_publish(out, p, payload);
        return;
    case PACKET_SUBSCRIBE:
    case PACKET_UNSUBSCRIBE:
        add_filters(out, p);
        return;
    case PACKET_PINGREQ:
    case PACKET_PINGRESP:
        return;
    default:
        add_reasons(out, p);
    }
}
