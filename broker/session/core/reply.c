/* Small packets to a client. Errors carry a sentence where the client did not
 * ask to be spared it and where it fits. */
#include "broker/session/core/reply.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/limits/redirects.h"
#include "broker/session/containers/outbox.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"

bool session_send(struct session *s, struct bytes packet)
{
    if (packet.len > s->packet_max) {
        return false; /* [MQTT-3.1.2-24] */
    }
    outbox_add(s->out, packet.p, packet.len);
    outbox_mark_ack(s->out);
    s->sent_packets++;
    s->sent_bytes += packet.len;
    counter_add(COUNTER_PACKETS_SENT, 1);
    return true;
}

/* ---- sentences */

struct sentence {
    uint8_t type; /* of the packet; 0: any */
    uint8_t reason;
    const char *text;
};

static const struct sentence sentences[] = {
    {PACKET_CONNACK, REASON_MALFORMED_PACKET, "malformed CONNECT packet"},
    {PACKET_CONNACK, REASON_PROTOCOL_ERROR,
     "protocol error in CONNECT or in a packet that followed it"},
    {PACKET_CONNACK, REASON_UNSUPPORTED_VERSION,
     "this listener does not accept this protocol version"},
    {PACKET_CONNACK, REASON_CLIENT_ID_NOT_VALID,
     "a client identifier is required, or a user name if the listener uses it "
     "as the identifier"},
    {PACKET_CONNACK, REASON_BAD_USER_OR_PASSWORD,
     "invalid user name or password"},
    {PACKET_CONNACK, REASON_NOT_AUTHORIZED, "not authorized to connect"},
    {PACKET_CONNACK, REASON_SERVER_UNAVAILABLE,
     "this node cannot accept the session now; retry later"},
    {PACKET_CONNACK, REASON_BAD_AUTHENTICATION_METHOD,
     "the authentication method is unsupported or changed during the exchange"},
    {PACKET_CONNACK, REASON_TOPIC_NAME_INVALID,
     "the will topic is reserved, too long, or has too many levels"},
    {PACKET_CONNACK, REASON_PACKET_TOO_LARGE,
     "the packet exceeds the maximum size"},
    {PACKET_CONNACK, REASON_QUOTA_EXCEEDED,
     "the limit on clients or on stored sessions is reached"},
    {PACKET_CONNACK, REASON_RETAIN_NOT_SUPPORTED,
     "the will cannot be retained: retained messages are disabled"},
    {PACKET_CONNACK, REASON_QOS_NOT_SUPPORTED,
     "the will QoS exceeds the maximum QoS"},
    {PACKET_CONNACK, REASON_CONNECTION_RATE_EXCEEDED,
     "connection rate limit exceeded; retry later"},
    {PACKET_CONNACK, REASON_USE_ANOTHER_SERVER,
     "this node is unavailable; connect to another node"},
    {PACKET_PUBACK, REASON_NOT_AUTHORIZED,
     "not authorized to publish to this topic"},
    {PACKET_PUBACK, REASON_TOPIC_NAME_INVALID,
     "the topic is reserved, malformed, too long, or has too many levels"},
    {PACKET_PUBACK, REASON_PACKET_ID_IN_USE,
     "the packet identifier is in use by an in-flight message"},
    {PACKET_PUBACK, REASON_QUOTA_EXCEEDED,
     "a queue or the storage is full, or the cluster has no quorum"},
    {PACKET_SUBACK, REASON_NOT_AUTHORIZED,
     "not authorized to subscribe to this topic filter"},
    {PACKET_SUBACK, REASON_TOPIC_FILTER_INVALID,
     "the topic filter is malformed, too long, has too many levels, names "
     "an unknown stream or none of its topics, or is under $exclusive, "
     "$oshare, $delayed or $events, "
     "which cannot be subscribed to"},
    {PACKET_SUBACK, REASON_IMPLEMENTATION_SPECIFIC,
     "stream-offset must be earliest, latest or a UNIX time in microseconds"},
    {PACKET_SUBACK, REASON_PACKET_ID_IN_USE,
     "the packet identifier is in use by an in-flight message"},
    {PACKET_SUBACK, REASON_QUOTA_EXCEEDED,
     "too many filters in the packet, too many subscriptions or stream "
     "readers, or the node is near its memory limit"},
    {PACKET_UNSUBACK, REASON_TOPIC_FILTER_INVALID, "malformed topic filter"},
    {PACKET_UNSUBACK, REASON_PACKET_ID_IN_USE,
     "the packet identifier is in use by an in-flight message"},
    {PACKET_DISCONNECT, REASON_MALFORMED_PACKET, "malformed packet"},
    {PACKET_DISCONNECT, REASON_PROTOCOL_ERROR, "protocol error"},
    {PACKET_DISCONNECT, REASON_NOT_AUTHORIZED,
     "re-authentication failed, or the credentials expired or were revoked"},
    {PACKET_DISCONNECT, REASON_SERVER_BUSY,
     "this node has no quorum, or the outcome of a request is unknown; "
     "reconnect and retry"},
    {PACKET_DISCONNECT, REASON_SERVER_SHUTTING_DOWN,
     "the server is shutting down"},
    {PACKET_DISCONNECT, REASON_KEEP_ALIVE_TIMEOUT,
     "no packet received within 1.5 times the keep alive interval"},
    {PACKET_DISCONNECT, REASON_SESSION_TAKEN_OVER,
     "another connection has taken over this client identifier"},
    {PACKET_DISCONNECT, REASON_TOPIC_NAME_INVALID,
     "the topic name is empty, or has a wildcard or more than 200 levels"},
    {PACKET_DISCONNECT, REASON_RECEIVE_MAXIMUM_EXCEEDED,
     "more unacknowledged messages than Receive Maximum allows"},
    {PACKET_DISCONNECT, REASON_TOPIC_ALIAS_INVALID,
     "the topic alias is 0 or exceeds Topic Alias Maximum"},
    {PACKET_DISCONNECT, REASON_PACKET_TOO_LARGE,
     "the packet exceeds Maximum Packet Size"},
    {PACKET_DISCONNECT, REASON_QUOTA_EXCEEDED,
     "the node needs the memory that this connection holds"},
    {PACKET_DISCONNECT, REASON_ADMINISTRATIVE_ACTION,
     "disconnected by an administrator"},
    {PACKET_DISCONNECT, REASON_RETAIN_NOT_SUPPORTED,
     "retained messages are disabled"},
    {PACKET_DISCONNECT, REASON_QOS_NOT_SUPPORTED,
     "the QoS exceeds Maximum QoS"},
    {PACKET_DISCONNECT, REASON_USE_ANOTHER_SERVER,
     "this node is unavailable; connect to another node"},
};

static const char *sentence_of(uint8_t type, uint8_t reason)
{
    uint8_t kind = type == PACKET_PUBREC ? PACKET_PUBACK : type;
    for (size_t i = 0; i < sizeof(sentences) / sizeof(sentences[0]); i++) {
        if (sentences[i].type == kind && sentences[i].reason == reason) {
            return sentences[i].text;
        }
    }
    return reason_text(reason);
}

const char *reply_explanation(const struct session *s, uint8_t type,
                              uint8_t reason)
{
    const char *cause = s->extra != NULL ? s->extra->cause : NULL;
    return cause != NULL ? cause : sentence_of(type, reason);
}

static void put_sentence(const struct session *s, struct buf *list,
                         uint8_t type, uint8_t reason)
{
    if (reason < 0x80 || s->quiet) {
        return;
    }
    /* A session gets a cause only as it ends. */
    const char *cause = s->extra != NULL ? s->extra->cause : NULL;
    cause = cause != NULL ? cause : host_state(s->host)->refusal;
    property_put_bytes(
        list, PROPERTY_REASON_STRING,
        bytes_str(cause != NULL ? cause : sentence_of(type, reason)));
}

/* The host's buffer for lists with the sentence for an error in it, if the
 * client wants one. [MQTT-3.1.2-29] would forbid it for acknowledgements only;
 * who asks to be spared is spared. */
static struct buf *sentence_list(struct session *s, uint8_t type,
                                 uint8_t reason)
{
    struct buf *list = &host_state(s->host)->properties;
    buf_clear(list);
    put_sentence(s, list, type, reason);
    return list;
}

/* ---- acknowledgements */

static const enum counter ack_counters[] = {
    [PACKET_PUBACK] = COUNTER_PACKETS_PUBACK_SENT,
    [PACKET_PUBREC] = COUNTER_PACKETS_PUBREC_SENT,
    [PACKET_PUBREL] = COUNTER_PACKETS_PUBREL_SENT,
    [PACKET_PUBCOMP] = COUNTER_PACKETS_PUBCOMP_SENT,
};

/* The properties are left out if they do not fit [MQTT-3.4.2-2]. */
static void send_with_list(struct session *s, uint8_t type, uint16_t id,
                           uint8_t reason, struct bytes list)
{
    struct buf *out = &host_state(s->host)->scratch;
    buf_clear(out);
    packet_ack_encode(out, s->version, type, id, reason, list);
    if (out->len > s->packet_max) {
        buf_clear(out);
        packet_ack_encode(out, s->version, type, id, reason, (struct bytes){0});
    }
    if (session_send(s, buf_bytes(out))) {
        counter_add(ack_counters[type], 1);
    }
}

static __attribute__((noinline)) void
send_reason(struct session *s, uint8_t type, uint16_t id, uint8_t reason)
{
    struct bytes list = {0};
    if (type == PACKET_PUBACK || type == PACKET_PUBREC) {
        list = buf_bytes(sentence_list(s, type, reason));
    }
    send_with_list(s, type, id, reason, list);
}

void session_send_ack_with(struct session *s, uint8_t type, uint16_t id,
                           uint8_t reason, struct bytes properties)
{
    struct buf *list = sentence_list(s, type, reason);
    if (!s->quiet) { /* [MQTT-3.1.2-29] */
        buf_add(list, properties.p, properties.len);
    }
    send_with_list(s, type, id, reason, buf_bytes(list));
}

INLINED void send_plain(struct session *s, uint8_t type, uint16_t id)
{
    if (s->packet_max < 4) {
        return; /* [MQTT-3.1.2-24] */
    }
    uint32_t first = (uint32_t)type << 4 | (type == PACKET_PUBREL ? 2u : 0u);
    bytes_put_u32(outbox_reserve(s->out, 4), first << 24 | 2u << 16 | id);
    outbox_commit(s->out, 4);
    outbox_mark_ack(s->out);
    s->sent_packets++;
    s->sent_bytes += 4;
    if (type == PACKET_PUBACK) {
        host_state(s->host)->pubacks_sent++;
    } else {
        counter_add(ack_counters[type], 1);
        counter_add(COUNTER_PACKETS_SENT, 1);
    }
}

void session_send_puback(struct session *s, uint16_t id)
{
    send_plain(s, PACKET_PUBACK, id); /* specialized for the constant */
}

void session_send_ack(struct session *s, uint8_t type, uint16_t id,
                      uint8_t reason)
{
    if (reason != 0 && s->version == MQTT_5_0) {
        send_reason(s, type, id, reason);
    } else if (type == PACKET_PUBACK) {
        session_send_puback(s, id);
    } else {
        send_plain(s, type, id);
    }
}

static uint8_t first_failure(struct bytes reasons)
{
    for (size_t i = 0; i < reasons.len; i++) {
        if (reasons.p[i] >= 0x80) {
            return reasons.p[i];
        }
    }
    return REASON_SUCCESS;
}

void reply_reasons(struct session *s, uint8_t type, uint16_t id,
                   struct bytes reasons, const char *retained_sent)
{
    struct buf *list = sentence_list(s, type, first_failure(reasons));
    if (retained_sent != NULL && !s->quiet) { /* [MQTT-3.1.2-29] */
        property_put_pair(list, bytes_str("retained-sent"),
                          bytes_str(retained_sent));
    }
    struct buf *out = &host_state(s->host)->scratch;
    buf_clear(out);
    packet_suback_encode(out, s->version, type, id, reasons.p, reasons.len,
                         buf_bytes(list));
    if (out->len > s->packet_max && list->len > 0) {
        buf_clear(out); /* [MQTT-3.9.2-1] [MQTT-3.11.2-1] */
        packet_suback_encode(out, s->version, type, id, reasons.p, reasons.len,
                             (struct bytes){0});
    }
    (void)session_send(s, buf_bytes(out)); /* or dropped [MQTT-3.1.2-25] */
    counter_add(type == PACKET_UNSUBACK ? COUNTER_PACKETS_UNSUBACK_SENT
                                        : COUNTER_PACKETS_SUBACK_SENT,
                1);
}

/* ---- the last word */

/* Where else the client may go. */
static void put_reference(const struct session *s, struct buf *list,
                          uint8_t reason)
{
    const char *reference = s->host->limits.server_reference;
    bool elsewhere =
        reason == REASON_USE_ANOTHER_SERVER || reason == REASON_SERVER_MOVED;
    if (elsewhere && reference != NULL && reference[0] != '\0') {
        property_put_bytes(list, PROPERTY_SERVER_REFERENCE,
                           bytes_str(reference));
    }
}

typedef void last_word(struct buf *out, uint8_t reason, struct bytes list);

static void encode_disconnect(struct buf *out, uint8_t reason,
                              struct bytes list)
{
    packet_disconnect_encode(out, MQTT_5_0, reason, list);
}

static void encode_connack(struct buf *out, uint8_t reason, struct bytes list)
{
    struct packet_connack p = {.reason = reason, .properties = list};
    packet_connack_encode(out, MQTT_5_0, &p);
}

/* Sends it with all that there is to say, or with less, as it fits
 * [MQTT-3.2.2-19] [MQTT-3.14.2-3]. */
static bool send_last(struct session *s, uint8_t type, uint8_t reason,
                      last_word *encode)
{
    /* Not the host's buffers: a message that is being routed may be in them. */
    struct buf out = {0};
    struct buf list = {0};
    put_sentence(s, &list, type, reason);
    for (int less = 0; less < 3 && (less == 0 || out.len > s->packet_max);
         less++) {
        if (less > 0) {
            buf_clear(&list);
        }
        if (less < 2) {
            put_reference(s, &list, reason);
        }
        buf_clear(&out);
        encode(&out, reason, buf_bytes(&list));
    }
    bool sent = session_send(s, buf_bytes(&out));
    buf_close(&out);
    buf_close(&list);
    return sent;
}

void reply_disconnect(struct session *s, uint8_t reason)
{
    /* A subscriber that a starting node sends away must try again, but
     * mosquitto_sub takes any DISCONNECT as final. */
    if (s->host->starting && reason == REASON_USE_ANOTHER_SERVER &&
        s->publisher == NULL) {
        return;
    }
    if (s->version != MQTT_5_0) {
        return;
    }
    bool known = reason_valid_in(PACKET_DISCONNECT, reason, false);
    (void)send_last(s, PACKET_DISCONNECT, known ? reason : REASON_UNSPECIFIED,
                    encode_disconnect); /* [MQTT-4.13.2-1] */
    counter_add(COUNTER_PACKETS_DISCONNECT_SENT, 1);
}

struct redirect_client reply_redirect_client(const struct session *s)
{
    return (struct redirect_client){.id = session_client_id(s),
                                    .address = bytes_str(s->address),
                                    .username = session_username(s)};
}

/* Only a starting node, which has served no client yet, recognizes one without
 * an id, because the flags apply to others at its address too. */
static unsigned redirect_flags(const struct session *s)
{
    const struct session_host *h = s->host;
    if (h->redirects == NULL || s->identity == NULL) {
        return REDIRECT_NONE;
    }
    const struct redirect_client c = reply_redirect_client(s);
    unsigned flags = redirects_find(h->redirects, c.id, h->now_ms);
    if (h->starting && s->connecting != NULL && s->connecting->id_assigned) {
        flags |= redirects_find_unnamed(h->redirects, &c, h->now_ms);
    }
    return flags;
}

static enum connect_stage stage_of(const struct session *s)
{
    if (s->hold == HOLD_STARTUP) {
        return CONNECT_BEFORE_LOGIN;
    }
    return s->state == SESSION_OPENING && !host_has_lease(s->host)
               ? CONNECT_AT_REGISTRY
               : CONNECT_AFTER_LOGIN;
}

struct connect_facts reply_connect_facts(const struct session *s)
{
    const struct session_host *h = s->host;
    unsigned flags = redirect_flags(s);
    return (struct connect_facts){
        .stage = stage_of(s),
        .starting = h->starting,
        .catching_up = host_state(h)->apart.catching_up,
        .refuses = h->limits.refuse_without_quorum,
        .not_member = host_state(h)->apart.removed,
        .mqtt_5 = s->version == MQTT_5_0,
        .bridge = s->bridge,
        .expected = (flags & REDIRECT_EXPECTED) != 0,
        .blocked = (flags & REDIRECT_BLOCKED) != 0};
}

void reply_refusal(struct session *s, uint8_t version, uint8_t reason)
{
    counter_add(COUNTER_PACKETS_CONNACK_ERROR, 1);
    const struct connect_facts facts = reply_connect_facts(s);
    if (connect_rule_is_silent(&facts, reason)) {
        return;
    }
    bool sent = false;
    if (reason == REASON_SERVER_SHUTTING_DOWN) {
        reason = REASON_SERVER_UNAVAILABLE; /* CONNACK has no such code */
    }
    if (version == MQTT_5_0) {
        sent = reason_valid_in(PACKET_CONNACK, reason, false) &&
               send_last(s, PACKET_CONNACK, reason,
                         encode_connack); /* [MQTT-3.2.2-8] */
    } else {
        struct buf *out = &host_state(s->host)->scratch;
        struct packet_connack p = {.reason = reason};
        buf_clear(out);
        packet_connack_encode(out, version, &p);
        sent = out->len > 0 && session_send(s, buf_bytes(out));
    }
    counter_add(COUNTER_PACKETS_CONNACK_SENT, sent ? 1 : 0);
}
