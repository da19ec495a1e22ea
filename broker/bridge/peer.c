#include "broker/bridge/peer.h"

#include "broker/mqtt/reason.h"

#include <poll.h>

#define READ_SIZE   65536u
#define READS_MAX   4u /* of a step, so that the other side has its turn */
#define GREETING_MS 10000u

/* ---- life */
void peer_init(struct peer *p, enum side side, const struct peer_events *events)
{
    *p = (struct peer){.events = events, .side = side, .link.fd = -1};
}

static void hang_up(struct peer *p)
{
    link_close(&p->link);
    buf_close(&p->in);
    buf_close(&p->out);
    p->state = PEER_DOWN;
}

void peer_disconnect(struct peer *p)
{
    /* With a will there is no goodbye: the will says it. */
    if (p->state == PEER_UP && !p->hello.has_will) {
        packet_disconnect_encode(&p->out, p->hello.version, REASON_SUCCESS,
                                 (struct bytes){0});
        (void)link_write(&p->link, p->out.data, p->out.len);
    }
    hang_up(p);
}

static void fail(struct peer *p, const char *why, uint8_t refused)
{
    hang_up(p);
    p->events->down(p, why, refused);
}

void peer_abort(struct peer *p, const char *why)
{
    fail(p, why, 0);
}

void peer_begin(struct peer *p, struct link link, uint64_t now_ms)
{
    p->link = link;
    p->state = PEER_CONNECTING;
    p->greeted = false;
    p->pongs = p->pings;
    p->written = 0;
    p->delivered = 0;
    p->heard_ms = now_ms;
    p->spoke_ms = now_ms;
}

/* ---- sending */
static void send_ping(struct peer *p)
{
    p->pings++;
    packet_ping_encode(&p->out, PACKET_PINGREQ);
}

void peer_ping(struct peer *p)
{
    if (p->pings == p->pongs) {
        p->ping_at = p->written + p->out.len;
        send_ping(p);
    }
}

/* QoS 2 is nothing that is asked for, but a session that was another bridge's
 * may still bring it. */
#define SOURCE_QOS2 0x10000u

uint32_t peer_source(const struct packet_publish *m)
{
    return m->id | (m->qos == 2 ? SOURCE_QOS2 : 0);
}

static void send_ack(struct peer *p, uint8_t type, uint16_t id)
{
    packet_ack_encode(&p->out, p->hello.version, type, id, REASON_SUCCESS,
                      (struct bytes){0});
}

void peer_ack(struct peer *p, uint32_t source)
{
    if (p->state == PEER_UP && source != 0) {
        send_ack(p, (source & SOURCE_QOS2) != 0 ? PACKET_PUBREC : PACKET_PUBACK,
                 (uint16_t)source);
    }
}

static uint32_t value_or(const struct properties *props, enum property_id id,
                         uint32_t value, uint32_t otherwise)
{
    return property_has(props, id) ? value : otherwise;
}

static struct peer_terms terms_of(const struct properties *p)
{
    return (struct peer_terms){
        .qos1 = value_or(p, PROPERTY_MAXIMUM_QOS, p->maximum_qos, 1),
        .retain =
            value_or(p, PROPERTY_RETAIN_AVAILABLE, p->retain_available, 1),
        .wildcards =
            value_or(p, PROPERTY_WILDCARD_AVAILABLE, p->wildcard_available, 1),
        .shared =
            value_or(p, PROPERTY_SHARED_AVAILABLE, p->shared_available, 1),
        .receive_max = (uint16_t)value_or(p, PROPERTY_RECEIVE_MAXIMUM,
                                          p->receive_maximum, UINT16_MAX),
        .packet_max = value_or(p, PROPERTY_MAXIMUM_PACKET_SIZE,
                               p->maximum_packet_size, PEER_PACKET_MAX),
        .session_expiry_s = value_or(p, PROPERTY_SESSION_EXPIRY,
                                     p->session_expiry, UINT32_MAX)};
}

/* ---- packets: NULL, or why the connection ends */
static const char *take_connack(struct peer *p, struct bytes body,
                                uint8_t *refused)
{
    struct packet_connack c;
    struct properties props = {0};
    if (packet_connack_decode(&c, &props, p->hello.version, body) != 0) {
        return "CONNACK is malformed";
    }
    if (c.reason != REASON_SUCCESS) {
        *refused = c.reason;
        return reason_text(c.reason);
    }
    if (p->hello.version == MQTT_5_0 &&
        property_has(&props, PROPERTY_SERVER_KEEP_ALIVE) &&
        props.server_keep_alive != 0) { /* or it could be gone unnoticed */
        p->hello.keep_alive = props.server_keep_alive;
    }
    p->terms = terms_of(&props);
    p->terms.session_present = c.session_present && !p->hello.clean_start;
    if (p->packet_limit != 0 && p->packet_limit < p->terms.packet_max) {
        p->terms.packet_max = p->packet_limit;
    }
    p->state = PEER_UP;
    p->events->up(p);
    return NULL;
}

static const char *take_puback(struct peer *p, struct bytes body)
{
    struct packet_ack a;
    if (packet_ack_decode(&a, PACKET_PUBACK, p->hello.version, body, false) !=
        0) {
        return "PUBACK is malformed";
    }
    p->events->puback(p, a.id, a.reason);
    return NULL;
}

static const char *take_publish(struct peer *p, const struct packet_header *h,
                                struct bytes body)
{
    struct packet_publish m;
    if (packet_publish_decode(&m, h, p->hello.version, body, false) != 0 ||
        m.topic.len == 0) {
        return "PUBLISH is malformed";
    }
    p->events->message(p, &m);
    return NULL;
}

static const char *take_pubrel(struct peer *p, struct bytes body)
{
    struct packet_ack a;
    if (packet_ack_decode(&a, PACKET_PUBREL, p->hello.version, body, false) !=
        0) {
        return "PUBREL is malformed";
    }
    send_ack(p, PACKET_PUBCOMP, a.id);
    return NULL;
}

static const char *take_suback(struct peer *p, uint8_t type, struct bytes body)
{
    struct packet_suback s;
    if (packet_suback_decode(&s, type, p->hello.version, body) != 0) {
        return "SUBACK or UNSUBACK is malformed";
    }
    p->events->suback(p, s.id, s.reasons);
    return NULL;
}

static const char *take_disconnect(struct bytes body)
{
    struct packet_disconnect d;
    return packet_disconnect_decode(&d, MQTT_5_0, body, false) == 0
               ? reason_text(d.reason)
               : "DISCONNECT is malformed";
}

static const char *take(struct peer *p, const struct packet_header *h,
                        struct bytes body, uint8_t *refused)
{
    if (p->state == PEER_GREETING) {
        return h->type == PACKET_CONNACK ? take_connack(p, body, refused)
                                         : "the first packet is not CONNACK";
    }
    switch (h->type) {
    case PACKET_PUBLISH:
        return take_publish(p, h, body);
    case PACKET_PUBACK:
        return take_puback(p, body);
    case PACKET_PUBREL:
        return take_pubrel(p, body);
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
        return take_suback(p, h->type, body);
    case PACKET_PINGRESP:
        p->pongs += p->pongs < p->pings;
        return NULL;
    case PACKET_DISCONNECT:
        return take_disconnect(body);
    default:
        return "unexpected packet type";
    }
}

/* All complete packets of the input; false when that was the end. */
static bool take_all(struct peer *p)
{
    size_t at = 0;
    while (p->state != PEER_DOWN) {
        struct packet_header h;
        const char *why = NULL;
        uint8_t refused = 0;
        ssize_t size =
            packet_header_decode(&h, p->in.data + at, p->in.len - at, NULL);
        if (size < 0 || (size > 0 && h.remaining > PEER_PACKET_MAX)) {
            why = "a packet is malformed or too large";
        } else if (size == 0 || p->in.len - at - h.size < h.remaining) {
            buf_consume(&p->in, at);
            return true;
        } else {
            struct bytes body = bytes_of(p->in.data + at + h.size, h.remaining);
            why = take(p, &h, body, &refused);
            at += h.size + h.remaining;
        }
        if (why != NULL) {
            fail(p, why, refused);
        }
    }
    return false;
}

/* ---- steps */
static bool reads(const struct peer *p, bool has_room)
{
    return p->state != PEER_UP || (has_room && p->out.len < PEER_ANSWERED_MAX);
}

static void step_in(struct peer *p, uint64_t now_ms)
{
    for (unsigned i = 0; i < READS_MAX && p->state >= PEER_GREETING; i++) {
        uint8_t *to = buf_reserve(&p->in, READ_SIZE);
        ssize_t n = link_read(&p->link, to, READ_SIZE);
        if (n < 0) {
            fail(p, "the connection was closed", 0);
        }
        if (n <= 0) {
            return;
        }
        p->in.len += (size_t)n;
        p->heard_ms = now_ms;
        if (!take_all(p)) {
            return;
        }
    }
}

void peer_write(struct peer *p)
{
    size_t sent = 0;
    ssize_t n = 0;
    while (p->state >= PEER_GREETING && sent < p->out.len &&
           (n = link_write(&p->link, p->out.data + sent, p->out.len - sent)) >
               0) {
        sent += (size_t)n;
        p->spoke_ms = p->now_ms;
    }
    if (n < 0) {
        step_in(p, p->now_ms); /* its last acknowledgements, or DISCONNECT */
        if (p->state != PEER_DOWN) {
            fail(p, "the connection was closed", 0);
        }
        return;
    }
    p->written += sent;
    buf_consume(&p->out, sent);
}

/* On a slow link, PINGREQ can wait behind other packets for longer than the
 * keepalive. Their progress then shows that the broker is there. */
static void note_progress(struct peer *p)
{
    uint64_t unsent = link_unsent(&p->link);
    uint64_t delivered = p->written > unsent ? p->written - unsent : 0;
    if (delivered > p->delivered && delivered < p->ping_at) {
        p->heard_ms = p->now_ms;
        p->delivered = delivered;
    }
}

static void step_time(struct peer *p, uint64_t now_ms)
{
    uint64_t keep_ms = p->hello.keep_alive * UINT64_C(1000);
    if (p->state != PEER_UP) {
        if (now_ms - p->heard_ms > GREETING_MS) {
            p->greeted = false; /* silence refuses no way of greeting */
            fail(p, "connection attempt timed out", 0);
        }
        return;
    }
    if (p->pings != p->pongs && now_ms - p->heard_ms >= keep_ms / 2) {
        note_progress(p);
    }
    if (now_ms - p->heard_ms > keep_ms * 2) {
        fail(p, "keepalive timed out", 0);
        return;
    }
    /* Messages at QoS 0 get no answer, so sending alone is not enough. */
    bool is_idle = now_ms - p->spoke_ms >= keep_ms;
    if (is_idle || now_ms - p->heard_ms >= keep_ms) {
        peer_ping(p);
    }
    if (is_idle && p->out.len == 0) {
        send_ping(p); /* [MQTT-3.1.2-20], although the last one is unanswered */
    }
}

void peer_read(struct peer *p, bool has_room, uint64_t now_ms)
{
    p->now_ms = now_ms;
    if (p->state == PEER_CONNECTING) {
        int ready = link_step(&p->link);
        if (ready < 0) {
            fail(p, p->link.error, 0);
            return;
        }
        if (ready > 0) {
            p->state = PEER_GREETING;
            p->greeted = true;
            packet_connect_encode(&p->out, &p->hello);
        }
    }
    if (p->state != PEER_DOWN) {
        step_time(p, now_ms);
    }
    if (p->state == PEER_UP && !has_room) {
        p->heard_ms = now_ms; /* its silence says nothing */
    }
    p->is_unread = !reads(p, has_room);
    if (!p->is_unread) {
        step_in(p, now_ms);
    }
}

short peer_wants(const struct peer *p, bool has_room)
{
    if (p->state == PEER_CONNECTING) {
        return p->link.wants;
    }
    return (short)((reads(p, has_room) ? POLLIN : 0) |
                   (p->out.len > 0 ? POLLOUT : 0) |
                   (p->link.ssl != NULL ? p->link.wants & POLLOUT : 0));
}
