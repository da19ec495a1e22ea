/* A worker without sockets: a real session host with router and outboxes, a
 * cluster inbox whose items the test answers as the replica would, and a mesh
 * that only writes down what it is given. */
#ifndef TESTS_SESSION_HARNESS_H
#define TESTS_SESSION_HARNESS_H

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#define SELF_NODE 1u

struct client {
    struct session *s;
    struct outbox out;
    struct buf input; /* not consumed yet */
    struct buf output;
    size_t read; /* of output */
    uint64_t conn;
    uint8_t version;
    bool closed, held, resumed, blocked, drained;
    uint8_t close_reason;
};

/* One command that was proposed; views into `raw`. */
struct proposed {
    struct buf raw;
    struct command c;
};

struct mesh_sent {
    uint64_t nodes, group, member, after, ticket;
    struct message *message;
};

static struct rig {
    struct session_host host;
    struct inbox *cluster;
    struct inbox_item *first, **last; /* items not answered yet */
    struct inbox *other;              /* worker 1 */
    struct exchange_forward *forwarded;
    _Atomic uint64_t lease, retained;
    _Atomic int64_t offset;
    struct client *clients[64];
    size_t client_count;

    struct proposed proposed[256];
    size_t proposed_count;
    uint64_t next_session, index;
    /* how the replica answers */
    bool manual; /* not at all: the test takes items */
    bool present;
    uint8_t publish_reason;
    bool publish_routed;
    int batch_status;
    struct exchange_subscribe *subscribed; /* the last one, answered */
    char subscribed_filters[512];
    uint32_t subscribed_count;
    uint8_t refuse_filter;

    struct mesh_sent mesh[64];
    size_t mesh_count;
    bool mesh_full;
    uint64_t full_links; /* a bit for each node */
    unsigned mesh_resumed;
    int64_t mesh_excess;
    struct lag_notice notice; /* the last one for other nodes */
    unsigned notices;

    /* access */
    struct session_listener listeners[2];
    struct inbox *own;   /* of this worker */
    uint8_t auth_reason; /* or SESSION_ACCESS_LATER */
    const char *denied_topic, *denied_client;
    const char *later_topic; /* asked about it: the answer comes later */
    bool deliver_decided, nothing_decided;
    unsigned access_asked;
    uint32_t ticket; /* of the last question */
    struct session_credentials credentials;
    char who[64];   /* of the last question: id/username */
    char asked[64]; /* action:topic:qos, R if retained */
    char events[128];
    /* exchanges: answers of the steps to come, and what was seen */
    const uint8_t *steps;
    const char *found_username;
    char step_data[64]; /* method=data of the last step */
    unsigned exchanges; /* not ended */
} rig;

#include "fake_access.h"
#include "tests/support/varint_property.h"

/* ---- a mesh that writes down; linked instead of the real one */
bool mesh_send(struct mesh *m, uint64_t nodes, struct message *msg,
               uint64_t group, uint64_t member, uint64_t after, uint64_t ticket)
{
    if ((rig.mesh_full || (nodes & rig.full_links) != 0) && msg->qos > 0) {
        return false;
    }
    rig.mesh[rig.mesh_count++] =
        (struct mesh_sent){.nodes = nodes,
                           .group = group,
                           .member = member,
                           .after = after,
                           .ticket = ticket,
                           .message = message_ref(msg)};
    return true;
}
void mesh_nodes(struct mesh *m, const struct exchange_nodes *nodes)
{
}
int64_t mesh_excess(const struct mesh *m, uint64_t node)
{
    return rig.mesh_excess;
}
void mesh_report_lag(struct mesh *m, const struct lag_notice *notice)
{
    rig.notice = *notice;
    rig.notices++;
}
void mesh_fence(struct mesh *m)
{
}
bool mesh_is_idle(const struct mesh *m)
{
    return !rig.mesh_full;
}
void mesh_resume(struct mesh *m)
{
    rig.mesh_resumed++;
}

/* ---- what the host asks for */
static void on_close(void *connection, uint8_t reason)
{
    struct client *c = connection;
    c->closed = true;
    c->close_reason = reason;
}
static void on_hold(void *connection)
{
    ((struct client *)connection)->held = true;
}
static void on_resume(void *connection)
{
    struct client *c = connection;
    c->held = false;
    c->resumed = true;
}
static void on_drain(void *connection, bool parting)
{
    ((struct client *)connection)->drained = true;
}
static void on_own_item(void *ctx, struct inbox_item *item)
{
    session_host_receive(&rig.host, item);
}
static void on_cluster_item(void *ctx, struct inbox_item *item)
{
    item->next = NULL;
    *rig.last = item;
    rig.last = &item->next;
}
static void on_forward(void *ctx, struct inbox_item *item)
{
    if (rig.forwarded != NULL) {
        exchange_free(&rig.forwarded->item);
    }
    rig.forwarded = (struct exchange_forward *)(void *)item;
}

static inline void rig_setup(void)
{
    memset(&rig, 0, sizeof(rig));
    hash_init();
    struct session_host *h = &rig.host;
    rig.last = &rig.first;
    rig.cluster = inbox_create(NULL, on_cluster_item, NULL);
    rig.other = inbox_create(NULL, on_forward, NULL);
    rig.own = inbox_create(NULL, on_own_item, NULL);
    h->inboxes[0] = rig.own;
    h->worker = 0;
    h->workers = 2;
    h->inboxes[1] = rig.other;
    h->router = router_create(0, SELF_NODE);
    h->cluster = rig.cluster;
    outbox_pool_init(&h->pool, 1 << 20);
    h->limits = (struct session_limits){.packet_size_max = 1 << 20,
                                        .connect_size_max = 4096,
                                        .receive_max = 20,
                                        .inflight_max = 4,
                                        .queued_max = 8,
                                        .outbox_bytes_max = 4 << 20,
                                        .session_expiry_max = UINT32_MAX,
                                        .empty_client_id = true,
                                        .connect_timeout_ms = 10000};
    for (size_t i = 0; i < 2; i++) {
        rig.listeners[i] =
            (struct session_listener){.anonymous = true,
                                      .versions = SESSION_VERSIONS_ALL,
                                      .qos_max = 2,
                                      .retain_available = true,
                                      .client_id_prefix = "auto-",
                                      .topic_alias_max = 5};
    }
    h->listeners = rig.listeners;
    h->access = fake_access;
    h->lease = &rig.lease;
    h->time_offset = &rig.offset;
    h->retained_count = &rig.retained;
    h->alone = true;
    h->self_node = SELF_NODE;
    h->live = UINT64_C(1) << SELF_NODE;
    h->now_ms = clock_boot_ms();
    rand_seed(&h->rand, 1);
    h->close = on_close;
    h->hold = on_hold;
    h->resume = on_resume;
    h->drain = on_drain;
    session_host_init(h);
    rig.next_session = 100;
    rig.index = 1000;
}

static inline void client_free(struct client *c)
{
    if (c->s != NULL) {
        session_destroy(c->s);
        c->s = NULL;
    }
    outbox_close(&c->out);
    buf_close(&c->input);
    buf_close(&c->output);
}

static inline uint64_t client_session(const struct client *c)
{
    struct session_info info;
    session_info(c->s, &info);
    return info.session;
}

static void rig_turn(void);

static inline void rig_teardown(void)
{
    for (size_t i = 0; i < rig.client_count; i++) {
        client_free(rig.clients[i]);
        mem_free(rig.clients[i]);
    }
    rig.client_count = 0;
    rig.manual = false;
    rig.batch_status = 0;
    rig_turn();
    session_host_close(&rig.host);
    inbox_destroy(rig.cluster);
    inbox_destroy(rig.other);
    inbox_destroy(rig.own);
    cr_assert_eq(rig.exchanges, 0);
    while (rig.first != NULL) {
        struct inbox_item *item = rig.first;
        rig.first = item->next;
        exchange_free(item);
    }
    if (rig.forwarded != NULL) {
        exchange_free(&rig.forwarded->item);
    }
    for (size_t i = 0; i < rig.proposed_count; i++) {
        buf_close(&rig.proposed[i].raw);
    }
    for (size_t i = 0; i < rig.mesh_count; i++) {
        message_unref(rig.mesh[i].message);
    }
    router_destroy(rig.host.router);
    outbox_pool_close(&rig.host.pool);
}

/* ---- the replica */

static inline uint32_t note_commands(struct bytes batch)
{
    struct reader all = reader_of(batch);
    uint32_t count = 0;
    struct command c;
    const uint8_t *from = all.p;
    while (command_next(&all, &c) == 1) {
        cr_assert_lt(rig.proposed_count, 256);
        struct proposed *p = &rig.proposed[rig.proposed_count++];
        buf_add(&p->raw, from, (size_t)(all.p - from));
        struct reader own = reader_of(buf_bytes(&p->raw));
        cr_assert_eq(command_next(&own, &p->c), 1);
        from = all.p;
        count++;
    }
    return count;
}

static inline void answer_command(struct exchange_command *x)
{
    note_commands(buf_bytes(&x->command));
    const struct command *c = &rig.proposed[rig.proposed_count - 1].c;
    if (c->type == COMMAND_OPEN) {
        struct exchange_opened *o = mem_zalloc(1, sizeof(*o));
        o->item.type = EXCHANGE_OPENED;
        o->conn = x->conn;
        o->session = ++rig.next_session;
        o->durable = c->open.expiry_s > 0;
        o->present = rig.present;
        o->expiry_s = c->open.expiry_s;
        o->guest = x->guest;
        session_host_receive(&rig.host, &o->item);
    }
    exchange_free(&x->item);
}

static inline void answer_batch(struct exchange_batch *b)
{
    uint32_t n = note_commands(buf_bytes(&b->commands));
    cr_assert_eq(n, b->count);
    b->status = rig.batch_status;
    b->index = ++rig.index;
    b->results = mem_zalloc(b->count, sizeof(*b->results));
    for (uint32_t i = 0; i < b->count; i++) {
        b->results[i].reason = rig.publish_reason;
        b->results[i].routed = rig.publish_routed;
    }
    session_host_receive(&rig.host, &b->item);
}

static inline void note_subscribe(struct exchange_subscribe *x)
{
    rig.subscribed_filters[0] = 0;
    rig.subscribed_count = x->count;
    size_t at = 0;
    for (uint32_t i = 0; i < x->count && at < sizeof(rig.subscribed_filters);
         i++) {
        at += (size_t)snprintf(
            rig.subscribed_filters + at, sizeof(rig.subscribed_filters) - at,
            "%s%s%.*s:%u", i > 0 ? "," : "", x->remove ? "-" : "",
            (int)x->filters[i].full.len, (const char *)x->filters[i].full.p,
            (unsigned)x->filters[i].reason);
    }
    for (uint32_t i = 0; i < x->count && rig.refuse_filter != 0; i++) {
        x->filters[i].reason = rig.refuse_filter;
    }
}

static inline void rig_answer(struct inbox_item *item)
{
    switch (item->type) {
    case EXCHANGE_COMMAND:
        answer_command((struct exchange_command *)(void *)item);
        break;
    case EXCHANGE_BATCH:
        answer_batch((struct exchange_batch *)(void *)item);
        break;
    case EXCHANGE_SUBSCRIBE:
        note_subscribe((struct exchange_subscribe *)(void *)item);
        session_host_receive(&rig.host, item);
        break;
    case EXCHANGE_ROUTES:
        exchange_free(item);
        break;
    default:
        session_host_receive(&rig.host, item);
    }
}

/* The oldest item for the cluster thread; NULL if there is none. */
static inline struct inbox_item *rig_take(void)
{
    inbox_drain(rig.cluster);
    struct inbox_item *item = rig.first;
    if (item != NULL) {
        rig.first = item->next;
        if (rig.first == NULL) {
            rig.last = &rig.first;
        }
    }
    return item;
}

/* Takes items until there is one of a type; others are answered. */
static inline struct inbox_item *rig_take_type(int type)
{
    struct inbox_item *item = NULL;
    while ((item = rig_take()) != NULL && item->type != type) {
        rig_answer(item);
    }
    return item;
}

static inline const struct command *last_proposed(enum command_type type)
{
    for (size_t i = rig.proposed_count; i > 0; i--) {
        if (rig.proposed[i - 1].c.type == type) {
            return &rig.proposed[i - 1].c;
        }
    }
    return NULL;
}

static inline size_t count_proposed(enum command_type type)
{
    size_t n = 0;
    for (size_t i = 0; i < rig.proposed_count; i++) {
        n += rig.proposed[i].c.type == type;
    }
    return n;
}

/* ---- clients */

static inline struct client *client_on(uint8_t version, unsigned listener,
                                       const char *proved)
{
    struct client *c = mem_zalloc(1, sizeof(*c));
    c->version = version;
    c->conn = EXCHANGE_CONN(0, rig.client_count + 1);
    outbox_init(&c->out, &rig.host.pool);
    struct session_peer peer = {.connection = c,
                                .conn = c->conn,
                                .out = &c->out,
                                .listener = listener,
                                .listener_name = "tcp:default",
                                .address = "127.0.0.1",
                                .username = proved,
                                .port = 50000};
    c->s = session_create(&rig.host, &peer);
    rig.clients[rig.client_count++] = c;
    return c;
}

static inline struct client *client_new(uint8_t version)
{
    return client_on(version, 0, NULL);
}

static inline void client_run(struct client *c)
{
    if (c->held || c->closed || c->s == NULL || c->input.len == 0) {
        return;
    }
    size_t used = 0;
    size_t need = 0;
    enum session_verdict v =
        session_input(c->s, c->input.data, c->input.len, &used, &need);
    buf_consume(&c->input, used);
    cr_assert_eq(v == SESSION_HOLD, c->held);
    if (v == SESSION_CLOSE) {
        c->closed = true;
    }
}

static void rig_turn(void)
{
    for (int again = 0; again < 20; again++) {
        for (size_t i = 0; i < rig.client_count; i++) {
            rig.clients[i]->resumed = false;
            client_run(rig.clients[i]);
        }
        session_host_flush(&rig.host);
        inbox_drain(rig.other);
        inbox_drain(rig.own);
        struct inbox_item *item = NULL;
        bool more = session_host_has_work(&rig.host);
        while (!rig.manual && (item = rig_take()) != NULL) {
            rig_answer(item);
            more = true;
        }
        for (size_t i = 0; i < rig.client_count; i++) {
            more |= rig.clients[i]->resumed;
        }
        if (!more) {
            break;
        }
    }
}

static inline void client_send(struct client *c, const struct buf *packet)
{
    buf_add(&c->input, packet->data, packet->len);
    rig_turn();
}

static inline void client_flush(struct client *c)
{
    outbox_unmark(&c->out);
    while (c->out.bytes > 0 && !c->blocked) {
        struct iovec iov[16];
        int n = outbox_iov(&c->out, iov, 16);
        size_t total = 0;
        for (int i = 0; i < n; i++) {
            buf_add(&c->output, iov[i].iov_base, iov[i].iov_len);
            total += iov[i].iov_len;
        }
        outbox_consume(&c->out, total);
    }
}

struct got {
    struct packet_header h;
    struct bytes body;
};

/* The next packet that the client was sent; type 0 if there is none. */
static inline struct got client_next(struct client *c)
{
    client_flush(c);
    struct got g = {0};
    size_t left = c->output.len - c->read;
    if (left == 0) {
        return g;
    }
    ssize_t n =
        packet_header_decode(&g.h, c->output.data + c->read, left, NULL);
    cr_assert_gt(n, 0);
    cr_assert_leq((size_t)n + g.h.remaining, left);
    g.body = bytes_of(c->output.data + c->read + n, g.h.remaining);
    c->read += (size_t)n + g.h.remaining;
    return g;
}

static inline void expect_nothing(struct client *c)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, 0, "unexpected packet of type %u", g.h.type);
}

/* PUBACK and its like, UNSUBACK …: id and reason (0 in the short form). */
static inline void expect_ack(struct client *c, uint8_t type, uint16_t id,
                              uint8_t reason)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, type, "type %u, not %u", g.h.type, type);
    struct packet_ack p;
    cr_assert_eq(packet_ack_decode(&p, type, c->version, g.body, false), 0);
    cr_assert_eq(p.id, id, "id %u, not %u", p.id, id);
    cr_assert_eq(p.reason, reason, "reason %02x, not %02x", p.reason, reason);
}

static inline void expect_closed(struct client *c, uint8_t reason)
{
    cr_assert(c->closed);
    struct got g = client_next(c);
    if (c->version < MQTT_5_0) {
        cr_assert_eq(g.h.type, 0);
        return;
    }
    cr_assert_eq(g.h.type, PACKET_DISCONNECT);
    struct packet_disconnect p;
    cr_assert_eq(packet_disconnect_decode(&p, c->version, g.body, false), 0);
    cr_assert_eq(p.reason, reason, "reason %02x, not %02x", p.reason, reason);
    expect_nothing(c);
}

static inline struct packet_publish expect_publish(struct client *c,
                                                   const char *topic,
                                                   const char *payload,
                                                   uint8_t qos)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_PUBLISH, "type %u", g.h.type);
    struct packet_publish p;
    cr_assert_eq(packet_publish_decode(&p, &g.h, c->version, g.body, false), 0);
    cr_assert(bytes_equal_str(p.topic, topic), "topic %.*s", (int)p.topic.len,
              (const char *)p.topic.p);
    cr_assert(bytes_equal_str(p.payload, payload), "payload %.*s",
              (int)p.payload.len, (const char *)p.payload.p);
    cr_assert_eq(p.qos, qos, "qos %u", p.qos);
    return p;
}

static inline struct packet_connack
expect_connack(struct client *c, uint8_t reason, struct properties *props)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, PACKET_CONNACK, "type %u", g.h.type);
    struct packet_connack p;
    struct properties own;
    cr_assert_eq(packet_connack_decode(&p, props != NULL ? props : &own,
                                       c->version, g.body),
                 0);
    cr_assert_eq(p.reason, reason, "reason %02x", p.reason);
    return p;
}

static inline struct packet_connect connect_of(uint8_t version, const char *id)
{
    return (struct packet_connect){
        .version = version, .clean_start = true, .client_id = bytes_str(id)};
}

static inline void client_connect(struct client *c,
                                  const struct packet_connect *p)
{
    struct buf b = {0};
    packet_connect_encode(&b, p);
    client_send(c, &b);
    buf_close(&b);
}

/* Sends CONNECT of 5.0 with properties, which it frees. */
static inline void client_connect_with(struct client *c, const char *id,
                                       struct buf *props)
{
    struct packet_connect p = connect_of(MQTT_5_0, id);
    p.properties.raw = buf_bytes(props);
    client_connect(c, &p);
    buf_close(props);
}

static inline struct client *connected_on(uint8_t version, unsigned listener,
                                          const char *id)
{
    struct client *c = client_on(version, listener, NULL);
    struct packet_connect p = connect_of(version, id);
    client_connect(c, &p);
    expect_connack(c, 0, NULL);
    return c;
}

static inline struct client *connected(uint8_t version, const char *id)
{
    return connected_on(version, 0, id);
}

/* With a session in the machine. */
static inline struct client *connected_durable(uint8_t version, const char *id)
{
    struct client *c = client_new(version);
    struct packet_connect p = connect_of(version, id);
    p.clean_start = version == MQTT_5_0;
    struct buf props = {0};
    if (version == MQTT_5_0) {
        property_put_u32(&props, PROPERTY_SESSION_EXPIRY, 3600);
    }
    p.properties.raw = buf_bytes(&props);
    client_connect(c, &p);
    buf_close(&props);
    expect_connack(c, 0, NULL);
    return c;
}

static inline void publish_with(struct client *c, const char *topic,
                                const char *payload, uint8_t qos, uint16_t id,
                                bool retain, const struct buf *props)
{
    struct packet_publish p = {.qos = qos,
                               .id = id,
                               .retain = retain,
                               .topic = bytes_str(topic),
                               .payload = bytes_str(payload)};
    struct buf b = {0};
    packet_publish_encode(&b, c->version, &p,
                          props != NULL ? buf_bytes(props) : (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
}

static inline void publish(struct client *c, const char *topic,
                           const char *payload, uint8_t qos, uint16_t id)
{
    publish_with(c, topic, payload, qos, id, false, NULL);
}

static inline void send_ack(struct client *c, uint8_t type, uint16_t id,
                            uint8_t reason)
{
    struct buf b = {0};
    packet_ack_encode(&b, c->version, type, id, reason, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
}

static inline void send_subscribe(struct client *c, uint16_t id,
                                  const struct packet_filter *f, size_t n,
                                  uint32_t subscription_id)
{
    struct buf props = {0};
    if (subscription_id != 0) {
        put_varint_property(&props, PROPERTY_SUBSCRIPTION_ID, subscription_id);
    }
    struct buf b = {0};
    packet_subscribe_encode(&b, c->version, id, f, n, buf_bytes(&props));
    client_send(c, &b);
    buf_close(&b);
    buf_close(&props);
}

static inline void expect_reasons(struct client *c, uint8_t type, uint16_t id,
                                  const uint8_t *reasons, size_t n)
{
    struct got g = client_next(c);
    cr_assert_eq(g.h.type, type, "type %u", g.h.type);
    struct packet_suback p;
    cr_assert_eq(packet_suback_decode(&p, type, c->version, g.body), 0);
    cr_assert_eq(p.id, id);
    cr_assert_eq(p.reasons.len, n);
    for (size_t i = 0; i < n; i++) {
        cr_assert_eq(p.reasons.p[i], reasons[i], "reason %zu is %02x", i,
                     p.reasons.p[i]);
    }
}

static inline void subscribe_full(struct client *c,
                                  const struct packet_filter *f,
                                  uint32_t subscription_id)
{
    send_subscribe(c, 9, f, 1, subscription_id);
    uint8_t granted = f->qos;
    expect_reasons(c, PACKET_SUBACK, 9, &granted, 1);
}

static inline void subscribe(struct client *c, const char *filter, uint8_t qos)
{
    struct packet_filter f = {.filter = bytes_str(filter), .qos = qos};
    subscribe_full(c, &f, 0);
}

static inline void client_gone(struct client *c)
{
    session_destroy(c->s);
    c->s = NULL;
    rig_turn();
}

/* The late answer to the last question. */
static inline void give_access(struct client *c, uint32_t ticket,
                               uint8_t reason, const char *data)
{
    struct exchange_access *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_ACCESS;
    x->conn = c->conn;
    x->ticket = ticket;
    x->reason = reason;
    buf_add_str(&x->data, data);
    inbox_post(rig.own, &x->item);
    rig_turn();
    rig_turn();
}

/* ---- items of the cluster thread */

/* The cluster thread's first answer to a SUBSCRIBE: no retained message
 * matches. */
static inline void give_no_retained(struct inbox_item *subscribe)
{
    const struct exchange_subscribe *x =
        container_of(subscribe, struct exchange_subscribe, item);
    struct exchange_replay *notice =
        exchange_replay_create(x->conn, REPLAY_NOTICE);
    notice->seen = x->replay_serial;
    session_host_receive(&rig.host, &notice->item);
}

static inline void give_delivery(const struct exchange_delivery *d)
{
    struct exchange_deliveries *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_DELIVERIES;
    *exchange_deliveries_add(x) = *d;
    session_host_receive(&rig.host, &x->item);
    rig_turn();
}

static inline struct message *message_made(const char *topic,
                                           const char *payload, uint8_t qos)
{
    return message_create(&(struct message_parts){
        .topic = bytes_str(topic), .payload = bytes_str(payload), .qos = qos});
}

static inline void give_route(const struct exchange_route *route,
                              const char *filter)
{
    struct exchange_routes *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_ROUTES;
    buf_add_str(&x->text, filter);
    struct exchange_route *r = exchange_routes_add(x);
    *r = *route;
    r->filter = buf_bytes(&x->text);
    session_host_receive(&rig.host, &x->item);
    rig_turn();
}

#endif
