/* MQTT 5.0 clients. They react at once, and their own network takes no time. */
#include "tests/sim/progress/progress.h"

#include "base/mem.h"

#include <assert.h>
#include <stdio.h>

#define CONNECTING_MAX  200u
#define RECEIVE_MAXIMUM 100u /* the broker's default */
#define RETRY_US        (250 * SIM_MILLISECOND)
/* Reserved for the broker's packets, or it would count as the node's memory. */
#define SOCKET_BYTES 256u

static void activate(struct progress *p, struct client *c)
{
    p->active = mem_grow(p->active, &p->active_cap, p->active_count + 1,
                         sizeof(struct client *));
    p->active[p->active_count++] = c;
}

size_t clients_add(struct progress *p, const struct client_spec *spec,
                   uint64_t node, size_t count)
{
    size_t first = p->client_count;
    p->clients = mem_grow(p->clients, &p->client_cap, first + count,
                          sizeof(struct client *));
    for (; p->client_count < first + count; p->client_count++) {
        struct client *c = mem_zalloc(1, sizeof *c);
        c->spec = *spec;
        c->node = node;
        (void)snprintf(c->id, sizeof c->id, "%s-%zu", spec->name,
                       p->client_count);
        p->clients[p->client_count] = c;
    }
    return first;
}

static size_t unsettled(const struct progress *p)
{
    size_t count = 0;
    for (size_t i = 0; i < p->active_count; i++) {
        count += p->active[i]->state < CLIENT_READY;
    }
    return count;
}

bool clients_settled(const struct progress *p)
{
    return p->admitted == p->client_count && unsettled(p) == 0;
}

/* ---- connections */

static void write_connect(const struct client *c)
{
    struct buf properties = {0};
    property_put_u32(&properties, PROPERTY_SESSION_EXPIRY, c->spec.expiry_s);
    bool has_will = c->spec.will != NULL;
    const struct packet_connect connect = {
        .version = MQTT_5_0,
        .client_id = bytes_str(c->id),
        .properties.raw = buf_bytes(&properties),
        .has_will = has_will,
        .will_qos = has_will ? 1 : 0,
        .will_topic = bytes_str(has_will ? c->spec.will : ""),
        .will_payload = bytes_str(c->id)};
    packet_connect_encode(&c->conn->up, &connect);
    buf_close(&properties);
}

static void dial(struct progress *p, struct client *c)
{
    struct sim *s = p->sim;
    struct sim_node *n = &s->nodes[c->node];
    c->connect_since = c->connect_since != 0 ? c->connect_since : s->now;
    if (!n->alive || n->paused) {
        c->node = c->bystander ? c->node : c->node % s->opt.nodes + 1;
        return;
    }
    c->conn = mem_zalloc(1, sizeof *c->conn);
    p->conns = mem_grow(p->conns, &p->conn_cap, p->conn_count + 1,
                        sizeof(struct mq_conn *));
    p->conns[p->conn_count++] = c->conn;
    c->conn->token = p->conn_count;
    (void)buf_reserve(&c->conn->down, SOCKET_BYTES);
    write_connect(c);
    c->state = CLIENT_CONNECTING;
    sim_run_as(n, 1 + (unsigned)(c->conn->token % MQ_WORKERS));
    (void)hardware_memory_account(n);
    mq_accept(n->machine, c->conn);
    (void)hardware_memory_account(NULL);
}

void client_hang_up(struct client *c)
{
    if (c->conn != NULL) {
        c->conn->client_gone = true;
        mq_wake(c->conn);
    }
    c->conn = NULL;
    c->state = CLIENT_GONE;
}

static void on_connection_lost(struct progress *p, struct client *c)
{
    bool had_will = c->spec.will != NULL && c->state == CLIENT_READY;
    buf_close(&c->conn->up);
    client_hang_up(c);
    c->state = had_will ? CLIENT_GONE : CLIENT_OFFLINE;
    c->written = c->answered;
    c->retry_at = p->sim->now + RETRY_US;
}

void client_return(struct progress *p, struct client *c)
{
    assert(c->state == CLIENT_GONE);
    c->state = CLIENT_OFFLINE;
    for (size_t i = 0; i < p->active_count; i++) {
        if (p->active[i] == c) {
            return;
        }
    }
    activate(p, c);
}

/* ---- publishing */

static uint16_t packet_id_of(size_t message)
{
    return (uint16_t)(message % UINT16_MAX + 1);
}

static void write_publishes(struct progress *p, struct client *c)
{
    size_t window = c->spec.window != 0 ? c->spec.window : RECEIVE_MAXIMUM;
    while (c->state == CLIENT_READY && c->written < c->queued &&
           c->written - c->answered < window && p->sim->now >= c->retry_at) {
        void *payload = mem_zalloc(1, c->spec.payload_bytes);
        const struct packet_publish publish = {
            .qos = 1,
            .id = packet_id_of(c->written++),
            .topic = bytes_str(c->spec.topic),
            .payload = bytes_of(payload, c->spec.payload_bytes)};
        packet_publish_encode(&c->conn->up, MQTT_5_0, &publish,
                              (struct bytes){0});
        mem_free(payload);
        mq_wake(c->conn);
        oracle_published(p, c->spec.payload_bytes);
    }
}

void client_publish(struct progress *p, struct client *c, size_t count)
{
    c->queued_at = mem_grow(c->queued_at, &c->queued_cap, c->queued + count,
                            sizeof *c->queued_at);
    for (size_t i = 0; i < count; i++) {
        c->queued_at[c->queued++] = p->sim->now;
    }
    write_publishes(p, c);
}

/* ---- reading */

static void on_puback(struct progress *p, struct client *c,
                      const struct mq_packet *ack)
{
    if (c->answered == c->written || ack->id != packet_id_of(c->answered)) {
        sim_fail("%s received PUBACK %u out of order", c->id, ack->id);
        return;
    }
    c->answered++;
    if (ack->reason < REASON_UNSPECIFIED) {
        c->accepted++;
        return;
    }
    c->refused++;
    oracle_refused(p, c, ack->reason);
    if (!c->bystander) {
        c->retry_at = p->sim->now + SIM_SECOND;
        client_publish(p, c, 1);
    }
}

static void become_ready(struct client *c)
{
    c->state = CLIENT_READY;
    if (c->spec.leaves) {
        mq_write_disconnect(c->conn);
        client_hang_up(c);
    }
}

static void on_connack(struct progress *p, struct client *c, uint8_t reason)
{
    if (reason != REASON_SUCCESS) {
        if (reason == REASON_QUOTA_EXCEEDED) {
            oracle_refused(p, c, reason);
        }
        return; /* the broker closes the connection */
    }
    c->connect_since = 0;
    if (c->spec.filter == NULL || c->received > 0) {
        become_ready(c);
        return;
    }
    const struct packet_filter filter = {.filter = bytes_str(c->spec.filter),
                                         .qos = 1};
    packet_subscribe_encode(&c->conn->up, MQTT_5_0, 1, &filter, 1,
                            (struct bytes){0});
    mq_wake(c->conn);
    c->state = CLIENT_SUBSCRIBING;
}

static void read_packets(struct progress *p, struct client *c)
{
    struct mq_packet packet;
    while (c->conn != NULL && mq_read(c->conn, &packet)) {
        if (packet.type == PACKET_CONNACK) {
            on_connack(p, c, packet.reason);
        } else if (packet.type == PACKET_SUBACK) {
            become_ready(c);
        } else if (packet.type == PACKET_PUBACK) {
            on_puback(p, c, &packet);
        } else if (packet.type == PACKET_PUBLISH) {
            c->received++;
            mq_write_ack(c->conn, PACKET_PUBACK, packet.id);
        }
    }
    if (c->conn != NULL && c->conn->session == NULL) {
        on_connection_lost(p, c);
    }
    write_publishes(p, c);
}

void clients_read(struct progress *p, const struct mq_worker *w)
{
    for (size_t i = 0; i < p->active_count; i++) {
        struct client *c = p->active[i];
        if (c->conn != NULL && c->conn->worker == w && c->conn->down.len > 0) {
            read_packets(p, c);
        }
    }
}

void clients_step(struct progress *p)
{
    for (size_t count = unsettled(p);
         count < CONNECTING_MAX && p->admitted < p->client_count; count++) {
        activate(p, p->clients[p->admitted++]);
    }
    size_t kept = 0;
    for (size_t i = 0; i < p->active_count; i++) {
        struct client *c = p->active[i];
        if (c->state == CLIENT_OFFLINE && p->sim->now >= c->retry_at) {
            dial(p, c);
        }
        read_packets(p, c);
        if (c->state != CLIENT_GONE) {
            p->active[kept++] = c;
        }
    }
    p->active_count = kept;
}

void clients_close(struct progress *p)
{
    for (size_t i = 0; i < p->client_count; i++) {
        mem_free(p->clients[i]->queued_at);
        mem_free(p->clients[i]);
    }
    for (size_t i = 0; i < p->conn_count; i++) {
        buf_close(&p->conns[i]->up);
        buf_close(&p->conns[i]->down);
        mem_free(p->conns[i]);
    }
    mem_free(p->clients);
    mem_free(p->active);
    mem_free(p->conns);
}
