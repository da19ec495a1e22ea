#include "broker/bridge/peer.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/reason.h"

#include <poll.h>

#define READ_SIZE   65536u
#define READS_MAX   16u /* of a step, so that the other side has its turn */
#define GREETING_MS 10000u
#define DUP         0x08u
#define RETAIN      0x01u
#define ROOM_MS     1000u /* before a broker that had no room is asked again */
#define ROOM_TRIES  10u
#define TOPIC_SLOTS 1024u

/* A message that is not acknowledged, as it is sent. */
struct parcel {
    struct list link;
    uint16_t id; /* 0: QoS 0, kept only until it is sent */
    uint32_t source;
    bool sent;
    uint64_t topic_hash;
    uint64_t rests_until_ms; /* there was no room for it; 0: never refused */
    uint64_t taken;          /* peer.taken at that time */
    unsigned tries;          /* that failed while there was room for others */
    unsigned refusals;       /* since any retry last succeeded */
    struct buf packet;
    uint8_t version; /* of `packet` */
    size_t local_topic_len;
    uint8_t local_topic[];
};

/* ---- life */
void peer_init(struct peer *p, enum side side, const struct peer_events *events)
{
    *p = (struct peer){.events = events, .side = side, .link.fd = -1};
    list_init(&p->parcels);
}

static void drop_parcel(struct peer *p, struct parcel *parcel)
{
    list_remove(&parcel->link);
    p->flying -= parcel->sent ? 1 : 0;
    p->parcel_count--;
    p->parcel_bytes -= parcel->packet.len;
    buf_close(&parcel->packet);
    mem_free(parcel);
}

#define TOO_LARGE    "the packet exceeds the maximum packet size"
#define DISCONNECTED "not connected"

static bool rescue(struct peer *p, const struct parcel *parcel,
                   const struct packet_header *h, const struct peer_discard *d)
{
    struct packet_publish m = {0};
    struct bytes body = bytes_of(parcel->packet.data + h->size, h->remaining);
    if (parcel->id == 0 || parcel->local_topic_len == 0 ||
        packet_publish_decode(&m, h, parcel->version, body, false) != 0) {
        return false;
    }
    m.topic = bytes_of(parcel->local_topic, parcel->local_topic_len);
    return p->events->rescue(p, d, &m);
}

static struct bytes topic_of(const struct parcel *parcel,
                             struct packet_header *h)
{
    (void)packet_header_decode(h, parcel->packet.data, parcel->packet.len,
                               NULL);
    struct reader body =
        reader_of(bytes_of(parcel->packet.data + h->size, h->remaining));
    return reader_bytes(&body, reader_u16(&body));
}

struct peer_oldest peer_oldest(const struct peer *p)
{
    struct packet_header h;
    if (list_empty(&p->parcels)) {
        return (struct peer_oldest){0};
    }
    const struct parcel *first =
        container_of(p->parcels.next, struct parcel, link);
    return (struct peer_oldest){.id = first->id,
                                .refused = first->rests_until_ms != 0,
                                .topic = topic_of(first, &h),
                                .size = first->packet.len};
}

static void discard_parcel(struct peer *p, struct parcel *parcel,
                           const char *reason, bool expected)
{
    struct packet_header h;
    const struct peer_discard d = {.topic = topic_of(parcel, &h),
                                   .size = parcel->packet.len,
                                   .reason = reason,
                                   .source = parcel->source,
                                   .expected = expected};
    if (!rescue(p, parcel, &h, &d)) {
        p->events->discarded(p, &d);
        if (parcel->id != 0) {
            p->events->acked(p, parcel->source);
        }
    }
    drop_parcel(p, parcel);
}

void peer_stop_expecting(struct peer *p)
{
    p->expected_up = false;
    LIST_FOREACH_SAFE (it, &p->parcels) {
        struct parcel *parcel = container_of(it, struct parcel, link);
        if (parcel->id == 0) {
            discard_parcel(p, parcel, DISCONNECTED, true);
        }
    }
}

void peer_forget(struct peer *p)
{
    while (!list_empty(&p->parcels)) {
        drop_parcel(p, container_of(p->parcels.next, struct parcel, link));
    }
}

void peer_forget_from(struct peer *p, enum side origin)
{
    LIST_FOREACH_SAFE (it, &p->parcels) {
        struct parcel *parcel = container_of(it, struct parcel, link);
        bool returned = (parcel->source & PEER_SOURCE_RETURNED) != 0;
        if (returned == (origin == p->side)) {
            drop_parcel(p, parcel);
        }
    }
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

void peer_close(struct peer *p)
{
    peer_disconnect(p);
    peer_forget(p);
}

static void fail(struct peer *p, const char *why, uint8_t refused)
{
    hang_up(p);
    p->events->down(p, why, refused);
}

void peer_begin(struct peer *p, struct link link, uint64_t now_ms)
{
    p->link = link;
    p->state = PEER_CONNECTING;
    p->greeted = false;
    p->subscribing = 0;
    p->heard_ms = now_ms;
    p->spoke_ms = now_ms;
}

/* ---- sending */
static bool has_id(const struct peer *p, uint16_t id)
{
    LIST_FOREACH_LINK (it, &p->parcels) {
        if (container_of(it, struct parcel, link)->id == id) {
            return true;
        }
    }
    return false;
}

static uint16_t new_id(struct peer *p)
{
    do {
        p->last_id = p->last_id == UINT16_MAX ? 1 : (uint16_t)(p->last_id + 1);
    } while (has_id(p, p->last_id));
    return p->last_id;
}

void peer_subscribe(struct peer *p, const struct packet_filter *filters,
                    size_t count)
{
    for (size_t at = 0; at < count; at += PEER_FILTERS_MAX) {
        size_t n =
            count - at < PEER_FILTERS_MAX ? count - at : PEER_FILTERS_MAX;
        packet_subscribe_encode(&p->out, p->hello.version, new_id(p),
                                filters + at, n, (struct bytes){0});
        p->subscribing++;
    }
}

/* It does not take what it is sent. */
static bool is_behind(const struct peer *p)
{
    return p->out.len >= PEER_OUT_MAX;
}

static bool is_full(const struct peer *p)
{
    return p->parcel_count >= PEER_PARCELS_MAX ||
           p->parcel_bytes >= PEER_KEPT_MAX || is_behind(p);
}

/* Room comes of acknowledgements, which have to be read: where both are full
 * those of this node, which sends no more than its window. */
bool peer_reads(const struct peer *p, const struct peer *other)
{
    bool first = p->side == SIDE_LOCAL && is_full(p);
    return p->state != PEER_UP ||
           ((!is_full(other) || first) && p->out.len < PEER_ANSWERED_MAX);
}

/* A retained message has been sent. A retry of the messages before `end` must
 * not replace its value. */
static void supersede_retained(struct peer *p, uint64_t topic_hash,
                               const struct list *end)
{
    for (struct list *it = p->parcels.next; it != end; it = it->next) {
        struct parcel *earlier = container_of(it, struct parcel, link);
        if (earlier->topic_hash == topic_hash) {
            earlier->packet.data[0] &= (uint8_t)~RETAIN;
        }
    }
}

static void write_parcel(struct peer *p, const struct parcel *parcel)
{
    buf_add(&p->out, parcel->packet.data, parcel->packet.len);
    if ((parcel->packet.data[0] & RETAIN) != 0) {
        supersede_retained(p, parcel->topic_hash, &parcel->link);
    }
}

/* As many as the broker takes at a time [MQTT-3.3.4-9]. A message does not pass
 * one of its topic that waits for a retry, until that one has been refused so
 * often that it may be at fault itself. Topics that share a slot also wait. */
static void send_parcels(struct peer *p)
{
    bool waits[TOPIC_SLOTS] = {0};
    LIST_FOREACH_SAFE (it, &p->parcels) {
        struct parcel *parcel = container_of(it, struct parcel, link);
        bool *topic_waits = &waits[parcel->topic_hash % TOPIC_SLOTS];
        if (p->state != PEER_UP || p->flying >= p->flying_max) {
            return;
        }
        if (parcel->id == 0) {
            write_parcel(p, parcel);
            drop_parcel(p, parcel);
        } else if (parcel->rests_until_ms > p->now_ms) {
            *topic_waits |= parcel->refusals < ROOM_TRIES;
        } else if (!parcel->sent && !*topic_waits) {
            write_parcel(p, parcel);
            parcel->packet.data[0] |= DUP; /* the next time */
            parcel->sent = true;
            p->flying++;
        }
    }
}

static bool publish_once(struct peer *p, const struct packet_publish *m)
{
    size_t before = p->out.len;
    struct peer_discard d = {.topic = m->topic,
                             .size = m->payload.len,
                             .reason = p->state != PEER_UP
                                           ? DISCONNECTED
                                           : "the send buffer is full",
                             .expected = true};
    if (p->state != PEER_UP || is_behind(p)) {
        p->events->discarded(p, &d);
        return false;
    }
    packet_publish_encode(&p->out, p->hello.version, m, m->properties.raw);
    if (p->out.len - before > p->packet_max) {
        d = (struct peer_discard){.topic = m->topic,
                                  .size = p->out.len - before,
                                  .reason = TOO_LARGE};
        p->out.len = before;
        p->events->discarded(p, &d);
        return false;
    }
    if (m->retain) {
        supersede_retained(p, hash_bytes(m->topic.p, m->topic.len),
                           &p->parcels);
    }
    return true;
}

bool peer_publish(struct peer *p, const struct packet_publish *m,
                  uint32_t source)
{
    return peer_forward(p, m, source, (struct bytes){0});
}

bool peer_forward(struct peer *p, const struct packet_publish *m,
                  uint32_t source, struct bytes local_topic)
{
    struct packet_publish one = *m;
    bool kept =
        m->qos > 0 || (p->state != PEER_UP && p->expected_up && !is_full(p));
    if (!kept) {
        return publish_once(p, m);
    }
    struct parcel *parcel = mem_zalloc(1, sizeof *parcel + local_topic.len);
    (void)bytes_put(parcel->local_topic, local_topic);
    parcel->local_topic_len = local_topic.len;
    /* The next connection's version is unknown, and 5.0 omits nothing. */
    parcel->version = p->state == PEER_UP ? p->hello.version : MQTT_5_0;
    one.id = m->qos > 0 ? new_id(p) : 0;
    parcel->id = one.id;
    parcel->source = source;
    parcel->topic_hash = hash_bytes(m->topic.p, m->topic.len);
    packet_publish_encode(&parcel->packet, parcel->version, &one,
                          m->properties.raw);
    list_push_back(&p->parcels, &parcel->link);
    p->parcel_count++;
    p->parcel_bytes += parcel->packet.len;
    if (p->state == PEER_UP && parcel->packet.len > p->packet_max) {
        discard_parcel(p, parcel, TOO_LARGE, false);
        return false;
    }
    send_parcels(p);
    return true;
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
    if (p->state == PEER_UP) {
        send_ack(p, (source & SOURCE_QOS2) != 0 ? PACKET_PUBREC : PACKET_PUBACK,
                 (uint16_t)source);
    }
}

/* Encodes it for this connection's version. False if it is not valid. */
static bool convert(struct peer *p, struct parcel *parcel)
{
    struct buf old = parcel->packet;
    struct packet_header h;
    struct packet_publish m = {0};
    (void)packet_header_decode(&h, old.data, old.len, NULL);
    struct bytes body = bytes_of(old.data + h.size, h.remaining);
    if (packet_publish_decode(&m, &h, parcel->version, body, false) != 0) {
        return false;
    }
    parcel->version = p->hello.version;
    parcel->packet = (struct buf){0};
    packet_publish_encode(&parcel->packet, parcel->version, &m,
                          m.properties.raw);
    p->parcel_bytes = p->parcel_bytes - old.len + parcel->packet.len;
    buf_close(&old);
    return true;
}

/* [MQTT-4.4.0-1] */
static void send_again(struct peer *p)
{
    LIST_FOREACH_SAFE (it, &p->parcels) {
        struct parcel *parcel = container_of(it, struct parcel, link);
        parcel->sent = false;
        if (parcel->version != p->hello.version && !convert(p, parcel)) {
            discard_parcel(p, parcel, "the packet is malformed", false);
        } else if (parcel->packet.len > p->packet_max) {
            discard_parcel(p, parcel, TOO_LARGE, false);
        }
    }
    send_parcels(p);
}

/* ---- packets: NULL, or why the connection ends */
static const char *take_connack(struct peer *p, struct bytes body,
                                uint8_t *refused)
{
    struct packet_connack c;
    struct properties props;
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
    p->flying = 0;
    p->flying_max = p->hello.version == MQTT_5_0 &&
                            property_has(&props, PROPERTY_RECEIVE_MAXIMUM)
                        ? props.receive_maximum
                        : UINT16_MAX;
    p->packet_max = p->hello.version == MQTT_5_0 &&
                            property_has(&props, PROPERTY_MAXIMUM_PACKET_SIZE)
                        ? props.maximum_packet_size
                        : PEER_PACKET_MAX;
    if (p->packet_limit != 0 && p->packet_limit < p->packet_max) {
        p->packet_max = p->packet_limit;
    }
    p->state = PEER_UP;
    p->events->up(p);
    send_again(p);
    return NULL;
}

static bool is_letter(const struct parcel *parcel)
{
    return (parcel->source & PEER_SOURCE_LETTER) != 0;
}

/* A disk or a queue that is full has room later. One that is refused again and
 * again, while others are taken, is at fault itself: too large, say. */
static bool waits_for_room(struct peer *p, struct parcel *parcel,
                           uint8_t reason)
{
    /* A dead letter may be waiting for the space of the backlog behind it. */
    parcel->tries += is_letter(parcel) || parcel->taken != p->taken ? 1 : 0;
    parcel->taken = p->taken;
    if (reason != REASON_QUOTA_EXCEEDED || parcel->tries >= ROOM_TRIES) {
        return false;
    }
    /* All refused messages are retried together, and so in order. */
    if (p->retry_ms <= p->now_ms) {
        p->retry_ms = p->now_ms + ROOM_MS;
    }
    parcel->rests_until_ms = p->retry_ms;
    parcel->refusals++;
    parcel->packet.data[0] &= (uint8_t)~DUP; /* it was not taken */
    parcel->sent = false;
    p->flying--;
    return true;
}

/* A successful retry shows that the destination is only slow, so the other
 * messages begin their count again. A stored dead letter shows nothing. */
static void note_accepted(struct peer *p, const struct parcel *accepted)
{
    if (is_letter(accepted)) {
        return;
    }
    if (accepted->rests_until_ms == 0) {
        p->taken++;
        return;
    }
    LIST_FOREACH_LINK (it, &p->parcels) {
        struct parcel *parcel = container_of(it, struct parcel, link);
        parcel->tries = is_letter(parcel) ? parcel->tries : 0;
        parcel->refusals = 0;
    }
}

static const char *take_puback(struct peer *p, struct bytes body)
{
    struct packet_ack a;
    if (packet_ack_decode(&a, PACKET_PUBACK, p->hello.version, body, false) !=
        0) {
        return "PUBACK is malformed";
    }
    LIST_FOREACH_LINK (it, &p->parcels) {
        struct parcel *parcel = container_of(it, struct parcel, link);
        if (parcel->id != a.id || !parcel->sent) {
            continue;
        }
        if (a.reason < 0x80) {
            note_accepted(p, parcel);
            p->events->acked(p, parcel->source);
            drop_parcel(p, parcel);
        } else if (!waits_for_room(p, parcel, a.reason)) {
            discard_parcel(p, parcel, reason_text(a.reason), false);
        }
        break;
    }
    send_parcels(p);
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

static const char *take_suback(struct peer *p, struct bytes body)
{
    struct packet_suback s;
    if (packet_suback_decode(&s, PACKET_SUBACK, p->hello.version, body) != 0) {
        return "SUBACK is malformed";
    }
    for (size_t i = 0; i < s.reasons.len; i++) {
        if (s.reasons.p[i] >= 0x80) {
            return "a subscription was rejected; check the bridge's "
                   "permissions and the subscription limits";
        }
    }
    p->subscribing -= p->subscribing > 0 ? 1 : 0;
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
        return take_suback(p, body);
    case PACKET_PINGRESP:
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
static void step_in(struct peer *p, const struct peer *other, uint64_t now_ms)
{
    for (unsigned i = 0;
         i < READS_MAX && p->state >= PEER_GREETING && peer_reads(p, other);
         i++) {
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

static void step_out(struct peer *p, uint64_t now_ms)
{
    size_t sent = 0;
    ssize_t n = 0;
    while (p->state >= PEER_GREETING && sent < p->out.len &&
           (n = link_write(&p->link, p->out.data + sent, p->out.len - sent)) >
               0) {
        sent += (size_t)n;
        p->spoke_ms = now_ms;
    }
    if (n < 0) {
        fail(p, "the connection was closed", 0);
        return;
    }
    buf_consume(&p->out, sent);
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
    if (keep_ms > 0 && now_ms - p->heard_ms > keep_ms * 2) {
        fail(p, "keepalive timed out", 0);
    } else if (is_behind(p)) {
        if (keep_ms > 0 && now_ms - p->spoke_ms > keep_ms * 2) {
            fail(p, "the broker has stopped reading", 0);
        }
    } else if (keep_ms > 0 && now_ms - p->spoke_ms >= keep_ms) {
        packet_ping_encode(&p->out, PACKET_PINGREQ);
        p->spoke_ms = now_ms;
    }
}

void peer_step(struct peer *p, const struct peer *other, uint64_t now_ms)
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
    if (p->state == PEER_UP && is_full(other)) {
        p->heard_ms = now_ms; /* its silence says nothing */
    }
    step_in(p, other, now_ms);
    send_parcels(p); /* those that rested */
    step_out(p, now_ms);
}

short peer_wants(const struct peer *p, bool reads)
{
    if (p->state == PEER_CONNECTING) {
        return p->link.wants;
    }
    return (short)((reads ? POLLIN : 0) | (p->out.len > 0 ? POLLOUT : 0) |
                   (p->link.ssl != NULL ? p->link.wants & POLLOUT : 0));
}
