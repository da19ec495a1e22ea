#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/share.h"
#include "broker/session/acks.h"
#include "broker/session/audit.h"
#include "broker/session/delayed.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/forward.h"
#include "broker/session/hooks.h"
#include "broker/session/memory.h"

#include <assert.h>
#include <string.h>

/* A PUBLISH while it is being decided. */
struct publishing {
    struct session *session;
    struct publisher *publisher;
    struct packet_publish packet;
    struct topic_publish topic;
    bool same_topic; /* as the one before */
    uint32_t hash;   /* of the real topic */
};

struct publisher *publish_state(struct session *s)
{
    if (s->publisher == NULL) {
        s->publisher = mem_zalloc(1, sizeof(*s->publisher));
        s->publisher->log_index = host_state(s->host)->opened;
    }
    return s->publisher;
}

void publish_close(struct session *s)
{
    struct publisher *p = s->publisher;
    if (p == NULL) {
        return;
    }
    buf_close(&p->topic);
    mem_free(p->slots);
    inflight_close(&p->incoming);
    alias_close(p->aliases);
    mem_free(p);
    s->publisher = NULL;
}

/* ---- decoding */

/* The common packet: the topic of the packet before, no properties. What was
 * checked of the topic then holds now. */
static bool decode_same(struct publishing *w, const struct packet_header *h,
                        struct bytes body)
{
    const struct buf *last = &w->publisher->topic;
    bool v5 = w->session->version == MQTT_5_0;
    unsigned qos = h->flags >> 1 & 3u;
    size_t head = 2 + last->len + (qos > 0 ? 2u : 0u) + (v5 ? 1u : 0u);
    if (last->len == 0 || body.len < head ||
        ((size_t)body.p[0] << 8 | body.p[1]) != last->len ||
        memcmp(body.p + 2, last->data, last->len) != 0 ||
        (v5 && body.p[head - 1] != 0)) {
        return false;
    }
    struct packet_publish *p = &w->packet;
    const uint8_t *id = body.p + 2 + last->len;
    p->qos = (uint8_t)qos;
    p->dup = (h->flags & 8u) != 0;
    p->retain = (h->flags & 1u) != 0;
    p->id = qos > 0 ? (uint16_t)((unsigned)id[0] << 8 | id[1]) : 0;
    p->topic = bytes_of(body.p + 2, last->len);
    p->properties.present = 0;
    p->properties.raw = (struct bytes){0};
    p->payload = bytes_of(body.p + head, body.len - head);
    w->same_topic = true;
    return qos == 0 || p->id != 0;
}

static int resolve_alias(struct publishing *w)
{
    struct session *s = w->session;
    struct packet_publish *p = &w->packet;
    uint16_t alias = p->properties.topic_alias;
    if (alias == 0 || alias > s->alias_max) {
        return -REASON_TOPIC_ALIAS_INVALID; /* [MQTT-3.2.2-17] */
    }
    if (p->topic.len == 0) {
        p->topic = alias_get(w->publisher->aliases, alias);
        return p->topic.len > 0 ? 0 : -REASON_PROTOCOL_ERROR;
    }
    alias_set(&w->publisher->aliases, s->alias_max, alias, p->topic);
    return 0;
}

static int decode(struct publishing *w, const struct packet_header *h,
                  struct bytes body)
{
    w->same_topic = false;
    if (decode_same(w, h, body)) {
        return 0;
    }
    struct packet_publish *p = &w->packet;
    w->same_topic = false;
    int rc = packet_publish_decode(p, h, w->session->version, body, true);
    if (rc == 0 && property_has(&p->properties, PROPERTY_TOPIC_ALIAS)) {
        rc = resolve_alias(w);
    }
    if (rc == 0) {
        const struct buf *last = &w->publisher->topic;
        w->same_topic = last->len > 0 && bytes_equal(p->topic, buf_bytes(last));
    }
    return rc;
}

/* ---- checks */

static int check_announced(const struct publishing *w)
{
    if (w->packet.qos > w->session->qos_max) {
        return -REASON_QOS_NOT_SUPPORTED; /* [MQTT-3.2.2-11] */
    }
    if (w->packet.retain && !w->session->retain_available) {
        return -REASON_RETAIN_NOT_SUPPORTED; /* [MQTT-3.2.2-14] */
    }
    if (w->session->host->memory == SESSION_MEMORY_EXHAUSTED &&
        !memory_admits_publish(w->session, &w->packet)) {
        return -REASON_QUOTA_EXCEEDED;
    }
    return 0;
}

/* Reserved topics are nobody's, but for $SYS where the configuration lets those
 * publish there whom access allows it. */
static bool may_be_published(struct publishing *w)
{
    struct session *s = w->session;
    struct bytes topic = w->packet.topic;
    if (topic.p[0] == '$' && topic_publish_parse(&w->topic, topic) != 0) {
        return false;
    }
    if (w->topic.kind == TOPIC_DELAYED &&
        !delayed_parse(s, &w->topic, &w->packet.properties)) {
        return false;
    }
    if (topic_over_limits(s, w->topic.topic)) {
        return false;
    }
    if (mount_of(s).len > 0) {
        return mount_topic(s, &w->topic);
    }
    if (w->topic.kind == TOPIC_RESERVED && s->host->limits.system_publish &&
        topic_is_system(topic)) {
        w->topic.kind = TOPIC_PLAIN;
    }
    return w->topic.kind != TOPIC_RESERVED;
}

static enum session_decision ask(const struct publishing *w)
{
    struct session *s = w->session;
    if (!rights_decided(s, SESSION_ACTION_PUBLISH) &&
        !topic_is_system(w->topic.topic)) {
        return SESSION_ALLOW;
    }
    struct session_request r = {.action = SESSION_ACTION_PUBLISH,
                                .topic = w->topic.topic,
                                .qos = w->packet.qos,
                                .retain = w->packet.retain};
    return rights_ask(s, &r, true);
}

/* For the next message on the topic. What a mount point stands before is not
 * remembered: its packets do not have the topic that is routed. */
static void remember(struct publishing *w, uint8_t bit, bool allowed)
{
    struct publisher *pub = w->publisher;
    uint32_t generation = w->session->host->access_generation;
    struct bytes topic = w->packet.topic;
    if (w->topic.kind != TOPIC_PLAIN || mount_of(w->session).len > 0) {
        return;
    }
    if (!w->same_topic) {
        buf_clear(&pub->topic);
        buf_add(&pub->topic, topic.p, topic.len);
        pub->routed = false;
    }
    if (!w->same_topic || pub->access_generation != generation) {
        pub->decided = 0;
        pub->allowed = 0;
    }
    pub->decided |= bit;
    pub->allowed |= allowed ? bit : 0;
    pub->access_generation = generation;
}

/* May this client publish it? Fills in the real topic; 0, a reason, or
 * ASKED_LATER. */
#define ASKED_LATER (-1)
static int decide_topic(struct publishing *w)
{
    const struct publisher *pub = w->publisher;
    uint8_t bit = rights_bit(w->packet.qos, w->packet.retain);
    w->topic.kind = TOPIC_PLAIN;
    w->topic.topic = w->packet.topic;
    if (w->same_topic && (pub->decided & bit) != 0 &&
        pub->access_generation == w->session->host->access_generation) {
        return (pub->allowed & bit) != 0 ? 0 : REASON_NOT_AUTHORIZED;
    }
    if (!may_be_published(w)) {
        return REASON_TOPIC_NAME_INVALID;
    }
    enum session_decision d = ask(w);
    if (d == SESSION_LATER) {
        return ASKED_LATER;
    }
    remember(w, bit, d == SESSION_ALLOW);
    return d == SESSION_ALLOW ? 0 : REASON_NOT_AUTHORIZED;
}

static void count_received(const struct publishing *w)
{
    struct host_state *st = host_state(w->session->host);
    st->received[w->packet.qos]++;
    st->payload_received += w->packet.payload.len;
    w->session->publisher->messages++;
}

/* Not routed: the client is told where its version has a code; older ones are
 * acknowledged ([MQTT-3.3.5-2] of 3.1.1). */
static int reject(struct publishing *w, uint8_t reason)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    count_received(w);
    counter_add(COUNTER_PACKETS_PUBLISH_ERROR, 1);
    if (reason == REASON_NOT_AUTHORIZED) {
        counter_add(COUNTER_PACKETS_PUBLISH_AUTH_ERROR, 1);
        audit_denied(s, AUDIT_PUBLISH_DENIED, p->topic);
    }
    counter_add(COUNTER_MESSAGES_DROPPED, 1);
    if (p->qos > 0) {
        acks_ready(s, p->qos == 1 ? PACKET_PUBACK : PACKET_PUBREC, p->id,
                   s->version == MQTT_5_0 ? reason : REASON_SUCCESS);
    }
    host_state(s->host)->refusal = NULL;
    return TAKEN;
}

/* QoS 2 again before its PUBREL: answered, not routed [MQTT-4.3.3-10]. Another
 * message with that id is refused where there is a code for it. */
static bool repeated(struct publishing *w)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    const struct inflight_entry *e =
        inflight_find(&w->publisher->incoming, p->id);
    if (e == NULL) {
        return false;
    }
    if (p->qos == 1) {
        if (s->version == MQTT_5_0) {
            (void)reject(w, REASON_PACKET_ID_IN_USE);
        }
        return s->version == MQTT_5_0;
    }
    if (e->state != INFLIGHT_ACCEPTING) {
        session_send_ack(s, PACKET_PUBREC, p->id, REASON_SUCCESS);
    }
    count_received(w);
    return true;
}

/* A pause cannot end an excess of QoS 2: the PUBRELs would not be read. */
static bool tolerates_excess(const struct publishing *w)
{
    const struct session_limits *l = &w->session->host->limits;
    return l->receive_max_lenient ||
           (l->receive_max_qos2_only &&
            w->publisher->incoming.count < w->session->receive_max);
}

/* A client may have so many unacknowledged messages. 5.0 was told so; older
 * ones, and those that are tolerated, just wait at another number. */
static int admit_one_more(struct publishing *w)
{
    struct session *s = w->session;
    if (s->version == MQTT_5_0) {
        if (acks_open(s) < s->receive_max) {
            return TAKEN;
        }
        counter_add(COUNTER_CLIENT_OVER_RECEIVE_MAXIMUM, 1);
        if (!tolerates_excess(w)) {
            counter_add(COUNTER_DROPPED_RECEIVE_MAXIMUM, 1);
            return -REASON_RECEIVE_MAXIMUM_EXCEEDED; /* [MQTT-3.3.4-7] */
        }
    }
    if (w->publisher->tail - w->publisher->head >= ACKS_UNSENT_MAX) {
        return hold_session(s, HOLD_ACKS, TAKEN_NOT);
    }
    return TAKEN;
}

/* May this node promise anything? */
static int admit_promise(struct session *s)
{
    /* A fresh clock, after the packet was read: what a stopped process finds
     * in its socket must not be judged by the time before the stop. */
    bool may = !s->stayed && (s->host->alone || host_has_lease(s->host));
    return may ? TAKEN : apart_publish(s);
}

/* What must hold before a message of QoS >= 1 is taken. */
static int admit(struct publishing *w)
{
    int taken = admit_one_more(w);
    return taken == TAKEN ? admit_promise(w->session) : taken;
}

/* Who can be told that its message is refused need not go. But of a durable
 * session the log may have accepted this very message before. */
static int not_admitted(struct publishing *w, int taken)
{
    const struct session *s = w->session;
    if (taken != -REASON_SERVER_BUSY || s->version != MQTT_5_0 || s->durable ||
        !apart_refuses(s->host)) {
        return taken;
    }
    counter_add(COUNTER_DROPPED_NO_QUORUM, 1);
    return reject(w, REASON_QUOTA_EXCEEDED);
}

/* ---- routes */

static const struct router_match *find_route(struct publishing *w)
{
    struct publisher *pub = w->publisher;
    struct router *r = w->session->host->router;
    uint64_t generation = router_generation(r);
    bool plain = w->topic.kind == TOPIC_PLAIN;
    if (plain && w->same_topic && pub->routed &&
        pub->route_generation == generation) {
        return &pub->route;
    }
    const struct router_match *match = router_match(r, w->topic.topic);
    backpressure_track(pub, match);
    if (plain && w->same_topic && match->count <= ROUTE_ENTRIES) {
        pub->route = *match;
        for (size_t i = 0; i < match->count; i++) {
            pub->entries[i] = match->entries[i];
        }
        pub->route.entries = pub->entries;
        pub->route_generation = generation;
        pub->routed = true;
    }
    return match;
}

static uint32_t topic_hash(struct publishing *w)
{
    if (w->hash == 0) {
        w->hash = (uint32_t)hash_bytes(w->topic.topic.p, w->topic.topic.len);
        w->hash += w->hash == 0 ? 1 : 0;
    }
    return w->hash;
}

/* Something of this publisher's is under way on that path and topic. */
static bool is_pending(struct publishing *w, enum pending_path path)
{
    const struct pending *p = &w->publisher->pending;
    if (p->used == 0 && p->beyond[path] == 0) {
        return false;
    }
    return pending_has(p, topic_hash(w), path);
}

/* A PUBLISH takes the log if and only if one of these holds; or to stay behind
 * one on the same topic that did. */
static bool takes_log(struct publishing *w, const struct router_match *match)
{
    const struct packet_publish *p = &w->packet;
    return p->retain || w->topic.kind == TOPIC_DELAYED ||
           (match->durable && (p->qos >= 1 || match->sink)) ||
           (p->qos == 2 && w->session->durable) || is_pending(w, PENDING_LOG);
}

static struct bytes filter_properties(const struct publishing *w)
{
    const uint64_t own = UINT64_C(1) << PROPERTY_MESSAGE_EXPIRY |
                         UINT64_C(1) << PROPERTY_TOPIC_ALIAS;
    const struct properties *props = &w->packet.properties;
    bool scheduled =
        w->topic.kind == TOPIC_DELAYED && property_has(props, PROPERTY_USER);
    if ((props->present & own) == 0 && !scheduled) {
        return props->raw;
    }
    struct buf *out = &host_state(w->session->host)->properties;
    buf_clear(out);
    message_filter_properties(out, props);
    if (scheduled) {
        schedule_strip_properties(out);
    }
    return buf_bytes(out);
}

static struct bytes forwarded_properties(const struct publishing *w)
{
    const struct properties *props = &w->packet.properties;
    return props->present == 0 ? props->raw : filter_properties(w);
}

static uint8_t ack_type(uint8_t qos)
{
    return qos == 1 ? PACKET_PUBACK : PACKET_PUBREC;
}

static void begin_qos2(struct publishing *w)
{
    if (w->packet.qos == 2) {
        inflight_add(&w->publisher->incoming, w->packet.id)->state =
            INFLIGHT_ACCEPTING;
    }
}

/* ---- through the log */

static struct command publish_command(const struct publishing *w)
{
    const struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    bool delayed = w->topic.kind == TOPIC_DELAYED;
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish =
            {
                .session = s->id,
                .conn = s->conn,
                .packet_id = s->durable && p->qos == 2 ? p->id : 0,
                .delayed = delayed,
                .expiry_s =
                    property_has(&p->properties, PROPERTY_MESSAGE_EXPIRY)
                        ? p->properties.message_expiry
                        : UINT32_MAX,
                .message = {.topic = w->topic.topic,
                            .properties = forwarded_properties(w),
                            .payload = p->payload,
                            .qos = p->qos,
                            .retain = p->retain,
                            .origin = s->id},
            },
    };
    if (delayed) {
        delayed_describe(s, &w->topic, &c.publish);
    }
    return c;
}

static bool is_put_off(const struct publishing *w)
{
    return w->topic.kind == TOPIC_DELAYED &&
           !schedule_cancels(&w->topic, w->packet.payload);
}

/* Does a group go by who publishes? The log need not know the session. */
static bool is_by_client(const struct router_match *match)
{
    for (size_t i = 0; match->groups && i < match->count; i++) {
        const struct router_group *g = match->entries[i]->groups;
        for (; g != NULL; g = g->next) {
            if (g->strategy == SHARE_HASH_CLIENTID) {
                return true;
            }
        }
    }
    return false;
}

/* Only as a planted bug: before anything is committed. */
static bool is_answered_early(const struct publishing *w)
{
    const struct packet_publish *p = &w->packet;
    if (!PLANTED(answer_before_commit) || p->qos != 1) {
        return false;
    }
    acks_ready(w->session, PACKET_PUBACK, p->id, REASON_SUCCESS);
    return true;
}

static int publish_log(struct publishing *w, const struct router_match *match)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    int taken = p->qos == 0 ? admit_promise(s) : TAKEN;
    if (taken != TAKEN) {
        return taken;
    }
    if (batch_full(s->host)) {
        return hold_session(s, HOLD_LOG, TAKEN_NOT);
    }
    if (is_pending(w, PENDING_MESH)) {
        return hold_session(s, HOLD_ORDER, TAKEN_NOT);
    }
    count_received(w);
    counter_add(COUNTER_MESSAGES_PERSISTED, 1);
    counter_add(COUNTER_MESSAGES_DELAYED, is_put_off(w) ? 1 : 0);
    counter_add(COUNTER_MESSAGES_RETAINED,
                p->retain && p->payload.len > 0 ? 1 : 0);
    begin_qos2(w);
    struct command c = publish_command(w);
    if (is_by_client(match)) {
        c.publish.client_id = session_client_id(s);
    }
    if (p->qos == 0 || is_answered_early(w)) {
        pending_add(&w->publisher->pending, topic_hash(w), PENDING_LOG);
        batch_add(s->host, s->conn, &c, BATCH_UNANSWERED, topic_hash(w));
        return TAKEN;
    }
    uint32_t slot =
        acks_reserve(s, ack_type(p->qos), p->id, topic_hash(w), PENDING_LOG, 1);
    batch_add(s->host, s->conn, &c, BATCH_PUBLISH, slot);
    return TAKEN;
}

/* ---- past the log */

static void publication_init(struct publication *m, const struct publishing *w)
{
    const struct packet_publish *p = &w->packet;
    m->topic = w->topic.topic;
    m->properties = forwarded_properties(w);
    m->payload = p->payload;
    m->message = NULL;
    m->owned = false;
    m->hash = 0;
    m->origin = w->session->id;
    m->qos = p->qos;
    m->retain = p->retain;
    m->logged = false;
    m->encoded_bits = 0;
    m->now_ms = host_cluster_ms(w->session->host);
    m->expires_ms = 0;
    if (property_has(&p->properties, PROPERTY_MESSAGE_EXPIRY)) {
        m->expires_ms =
            m->now_ms + p->properties.message_expiry * UINT64_C(1000);
    }
}

/* To the other nodes that want it; false when a link is full: then nothing was
 * sent, and the ticket is answered for nobody. */
static bool send_mesh(struct publishing *w, struct publication *m,
                      uint64_t nodes, const uint32_t *slot)
{
    struct session *s = w->session;
    struct ticket t = {.conn = s->conn, .unanswered = slot == NULL};
    if (slot != NULL) {
        t.slot = *slot;
        acks_expect(s, *slot);
    } else {
        t.slot = topic_hash(w);
        pending_add(&w->publisher->pending, t.slot, PENDING_MESH);
    }
    return mesh_send(s->host->mesh, nodes, publication_message(m), 0, 0,
                     w->publisher->log_index, ticket_take(s->host, &t));
}

static void give_up_slot(struct publishing *w, uint32_t slot)
{
    /* The ticket taken last belongs to a frame that was not sent. */
    host_state(w->session->host)->ticket_next--;
    acks_cancel(w->session, slot);
}

/* Everywhere but the mesh; whether there was a receiver. */
static bool route_here(struct publishing *w, struct publication *m,
                       const struct router_match *match, const uint32_t *slot)
{
    struct session_host *h = w->session->host;
    bool found = false;
    if (match->receivers) {
        delivery_fanout(h, m, match);
        found = true;
    }
    if (match->workers != 0) {
        forward_all(h, m, match->workers);
        found = true;
    }
    if (match->groups) {
        found |= shared_route(h, m, match, w->session, slot);
    }
    return found;
}

INLINED int go_on(struct session *s)
{
    struct host_state *st = host_state(s->host);
    if (!list_empty(&st->retries)) {
        return hold_session(s, HOLD_MESH, TAKEN_HOLD);
    }
    if (s->publisher->forwarded > FORWARD_BYTES_MAX) {
        return hold_session(s, HOLD_FORWARD, TAKEN_HOLD);
    }
    if (st->pause.subscriber != 0) {
        return backpressure_pause(s);
    }
    return TAKEN;
}

int publish_routed(struct session *s)
{
    return go_on(s);
}

static void count_unmatched(void)
{
    counter_add(COUNTER_MESSAGES_DROPPED, 1);
    counter_add(COUNTER_DROPPED_NO_SUBSCRIBERS, 1);
}

static int publish_transient(struct publishing *w,
                             const struct router_match *match)
{
    struct session *s = w->session;
    struct session_host *h = s->host;
    const struct packet_publish *p = &w->packet;
    struct publication m;
    publication_init(&m, w);
    uint64_t nodes = h->mesh != NULL ? match->nodes & h->live : 0;
    /* Who waits for other nodes needs a place in the order; it is answered
     * once by ourselves at the end. */
    bool waits = p->qos > 0 && h->mesh != NULL && (nodes != 0 || match->groups);
    uint32_t slot = 0;
    if (waits) {
        slot = acks_reserve(s, ack_type(p->qos), p->id, topic_hash(w),
                            PENDING_MESH, 1);
    }
    const uint32_t *waiter = waits ? &slot : NULL;
    if (nodes != 0 && !send_mesh(w, &m, nodes, waiter)) {
        assert(waits); /* QoS 0 is shed instead */
        give_up_slot(w, slot);
        publication_close(&m);
        return hold_session(s, HOLD_MESH, TAKEN_NOT);
    }
    count_received(w);
    begin_qos2(w);
    backpressure_begin(s);
    bool found = route_here(w, &m, match, waiter) || nodes != 0;
    host_state(h)->publishing = 0;
    if (!found) {
        count_unmatched();
    }
    uint8_t reason = found ? REASON_SUCCESS : REASON_NO_MATCHING_SUBSCRIBERS;
    if (waits) {
        acks_answer(s, slot, reason);
    } else if (p->qos > 0) {
        acks_ready(s, ack_type(p->qos), p->id, reason);
    }
    publication_close(&m);
    return s->state == SESSION_CLOSING ? TAKEN_CLOSE : go_on(s);
}

/* May it be routed? TAKEN if so; else it is dealt with. */
static int judge(struct publishing *w, bool *routed)
{
    uint32_t size_max = w->session->host->limits.message_size_max;
    *routed = false;
    if (size_max != 0 && w->packet.payload.len > size_max) {
        counter_add(COUNTER_DROPPED_MESSAGE_SIZE, 1);
        return reject(w, REASON_QUOTA_EXCEEDED);
    }
    int reason = decide_topic(w);
    if (reason == ASKED_LATER) {
        return hold_session(w->session, HOLD_ACCESS, TAKEN_NOT);
    }
    if (reason != 0) {
        return reject(w, (uint8_t)reason);
    }
    *routed = true;
    return TAKEN;
}

/* What plugins make of the message is what is judged and routed. */
static __attribute__((noinline)) uint8_t apply_hooks(struct publishing *w)
{
    const struct buf *last = &w->publisher->topic;
    uint8_t reason = hooks_publish(w->session, &w->packet);
    w->same_topic =
        last->len > 0 && bytes_equal(w->packet.topic, buf_bytes(last));
    return reason;
}

static int route(struct publishing *w)
{
    bool routed = false;
    int rc = judge(w, &routed);
    if (!routed) {
        return rc;
    }
    const struct router_match *match = find_route(w);
    rc = takes_log(w, match) ? publish_log(w, match)
                             : publish_transient(w, match);
    if (rc >= 0 && rc != TAKEN_NOT &&
        hooked(w->session, SESSION_HOOK_PUBLISHED)) {
        hooks_published(w->session, &w->packet);
    }
    return rc;
}

static int take(struct session *s, const struct packet_header *h,
                struct bytes body)
{
    struct publishing w;
    w.session = s;
    w.publisher = publish_state(s);
    w.hash = 0;
    int rc = decode(&w, h, body);
    if (rc == 0) {
        rc = check_announced(&w);
    }
    if (rc != 0) {
        counter_add(COUNTER_PACKETS_PUBLISH_ERROR, 1);
        return rc;
    }
    if (w.packet.qos > 0) {
        if (repeated(&w)) {
            return TAKEN;
        }
        rc = admit(&w);
        if (rc != TAKEN) {
            return not_admitted(&w, rc);
        }
    }
    if (hooked(s, SESSION_HOOK_PUBLISH)) {
        uint8_t reason = apply_hooks(&w);
        if (reason != 0) {
            return reject(&w, reason);
        }
    }
    return route(&w);
}

/* ---- no more messages a second than the limit says */

bool publish_rate_ready(struct session *s)
{
    uint32_t rate = s->host->limits.client_messages_rate;
    uint32_t worth = rate / 10; /* so that it is not held for each message */
    return rate == 0 || rate_has(&s->extra->rate, s->host->now_ms, rate, 1,
                                 worth > 0 ? worth : 1);
}

static __attribute__((noinline)) int take_in_time(struct session *s,
                                                  const struct packet_header *h,
                                                  struct bytes body)
{
    struct rate *rate = &session_extra(s)->rate;
    if (!rate_take(rate, s->host->now_ms, s->host->limits.client_messages_rate,
                   1)) {
        counter_add(COUNTER_CLIENT_HELD_MESSAGE_RATE, 1);
        return hold_session(s, HOLD_RATE, TAKEN_NOT);
    }
    int taken = take(s, h, body);
    if (taken == TAKEN_NOT) {
        rate_untake(rate, 1);
    }
    return taken;
}

int publish_take(struct session *s, const struct packet_header *h,
                 struct bytes body)
{
    return s->host->limits.client_messages_rate == 0 ? take(s, h, body)
                                                     : take_in_time(s, h, body);
}
