/* MQTT 5.0 clients whose waits advance the simulation. */
#include "tests/sim/order/order.h"

#include "base/mem.h"

#include <assert.h>
#include <stdio.h>

#define POLL_US     UINT64_C(200)
#define PATIENCE_US UINT64_C(10000000)
#define NAME_SIZE   64

static struct bytes scene_name(const struct order_run *run, const char *prefix,
                               const char *name, char out[NAME_SIZE])
{
    (void)snprintf(out, NAME_SIZE, "%s%u/%s", prefix, run->scene, name);
    return bytes_str(out);
}

static unsigned new_message(struct order_run *run, uint8_t payload[8])
{
    assert(run->message_count < ORDER_MESSAGES);
    (void)bytes_put_u64(payload, run->message_count);
    return run->message_count++;
}

static void write_connect(struct actor *a, struct actor_options options)
{
    char id[NAME_SIZE];
    char topic[NAME_SIZE];
    uint8_t payload[8];
    struct buf properties = {0};
    property_put_u32(&properties, PROPERTY_SESSION_EXPIRY,
                     options.persistent ? 600 : 0);
    struct packet_connect connect = {
        .version = MQTT_5_0,
        .clean_start = !options.persistent,
        .client_id = scene_name(a->run, "", options.name, id),
        .properties.raw = buf_bytes(&properties)};
    if (options.will != NULL) {
        a->will = new_message(a->run, payload);
        connect.has_will = true;
        connect.will_qos = (uint8_t)sim_below(a->run->sim, 3);
        connect.will_topic = scene_name(a->run, "", options.will, topic);
        connect.will_payload = bytes_of(payload, sizeof payload);
    }
    packet_connect_encode(&a->conn->up, &connect);
    buf_close(&properties);
}

struct actor *actor_connect(struct order_run *run, struct actor_options options)
{
    assert(run->actor_count < ORDER_ACTORS);
    struct sim *s = run->sim;
    struct sim_node *n = options.beside != NULL
                             ? options.beside->conn->node->node
                             : &s->nodes[1 + sim_below(s, s->opt.nodes)];
    unsigned worker = (unsigned)sim_below(s, MQ_WORKERS);
    struct actor *a = &run->actors[run->actor_count++];
    *a = (struct actor){
        .run = run, .conn = mem_zalloc(1, sizeof *a->conn), .unanswered = 1};
    /* A resumed session may still hold its predecessor's packet ids. */
    a->packet_id = (uint16_t)(run->actor_count * ORDER_MESSAGES);
    run->conns[run->conn_count++] = a->conn;
    a->conn->token = run->conn_count * MQ_WORKERS + worker;
    sim_trace(s, "client %u is %s, on node %u, worker %u%s",
              (unsigned)a->conn->token, options.name, (unsigned)n->id, worker,
              options.persistent ? ", persistent" : "");
    write_connect(a, options);
    sim_run_as(n, 1 + worker);
    mq_accept(n->machine, a->conn);
    actor_await_answers(a);
    return a;
}

static void write_subscribe(struct actor *a, const char *group,
                            const char *filter, uint8_t qos,
                            struct bytes properties)
{
    char name[NAME_SIZE];
    const struct packet_filter f = {
        .filter = scene_name(a->run, group, filter, name), .qos = qos};
    sim_trace(a->run->sim, "client %u subscribes to %s, QoS %u",
              (unsigned)a->conn->token, name, qos);
    packet_subscribe_encode(&a->conn->up, MQTT_5_0, ++a->packet_id, &f, 1,
                            properties);
    a->unanswered++;
    mq_wake(a->conn);
}

void actor_subscribe(struct actor *a, const char *group, const char *filter,
                     uint8_t qos)
{
    write_subscribe(a, group, filter, qos, (struct bytes){0});
}

void actor_look_up(struct actor *a, const char *topic, uint8_t qos)
{
    struct buf properties = {0};
    property_put_pair(&properties, bytes_str("retained-lookup"),
                      bytes_str("true"));
    a->looks_up = true;
    write_subscribe(a, "", topic, qos, buf_bytes(&properties));
    buf_close(&properties);
}

unsigned actor_publish(struct actor *a, const char *topic, uint8_t qos,
                       bool retain)
{
    char name[NAME_SIZE];
    size_t size = sizeof(uint64_t) + a->padding;
    uint8_t *payload = mem_zalloc(1, size);
    unsigned message = new_message(a->run, payload);
    const struct packet_publish publish = {
        .qos = qos,
        .retain = retain,
        .id = qos > 0 ? ++a->packet_id : 0,
        .topic = scene_name(a->run, "", topic, name),
        .payload = bytes_of(payload, size)};
    sim_trace(a->run->sim, "client %u sends #%u on %s, QoS %u%s",
              (unsigned)a->conn->token, message, name, qos,
              retain ? ", retain" : "");
    packet_publish_encode(&a->conn->up, MQTT_5_0, &publish, (struct bytes){0});
    mem_free(payload);
    a->unanswered += qos > 0;
    mq_wake(a->conn);
    return message;
}

static void on_message(struct actor *a, const struct mq_packet *p)
{
    assert(p->message < a->run->message_count);
    sim_trace(a->run->sim, "client %u gets #%u", (unsigned)a->conn->token,
              (unsigned)p->message);
    if (a->position[p->message] != 0) {
        sim_fail("scene %u: #%u came twice", a->run->scene,
                 (unsigned)p->message);
    }
    a->position[p->message] = ++a->deliveries;
    if (p->qos > 0) {
        mq_write_ack(a->conn, p->qos == 1 ? PACKET_PUBACK : PACKET_PUBREC,
                     p->id);
    }
}

static void read_packets(struct actor *a)
{
    struct mq_packet p;
    while (!a->conn->client_gone && mq_read(a->conn, &p)) {
        if (a->looks_up && p.type != PACKET_SUBACK) {
            a->last = p;
            if (p.retain && p.qos == 0) {
                continue;
            }
        }
        if (p.reason == REASON_SESSION_TAKEN_OVER) {
            actor_hang_up(a);
        } else if (p.reason >= REASON_UNSPECIFIED) {
            sim_fail("scene %u: packet type %u has the reason code 0x%x",
                     a->run->scene, p.type, p.reason);
        } else if (p.type == PACKET_PUBLISH) {
            on_message(a, &p);
        } else if (p.type == PACKET_PUBREC) {
            mq_write_ack(a->conn, PACKET_PUBREL, p.id);
        } else if (p.type == PACKET_PUBREL) {
            mq_write_ack(a->conn, PACKET_PUBCOMP, p.id);
        } else if (p.type == PACKET_SUBACK) {
            a->looks_up = false;
            a->retained_sent = p.retained_sent;
            a->unanswered--;
        } else {
            a->unanswered--;
        }
    }
}

void actors_wait(struct order_run *run, uint64_t us)
{
    for (uint64_t waited_us = 0; waited_us < us; waited_us += POLL_US) {
        sim_advance(run->sim, run->sim->now + POLL_US);
        for (unsigned i = 0; i < run->actor_count; i++) {
            read_packets(&run->actors[i]);
        }
    }
}

/* False once the patience or the run has ended. */
static bool wait_more(struct order_run *run, uint64_t began_us)
{
    actors_wait(run, POLL_US);
    return !run->sim->failed && run->sim->now < began_us + PATIENCE_US;
}

void actor_await_answers(struct actor *a)
{
    uint64_t began_us = a->run->sim->now;
    while (a->unanswered > 0 && wait_more(a->run, began_us)) {
    }
    if (a->unanswered > 0) {
        sim_fail("scene %u: a packet is not answered", a->run->scene);
    }
}

void actor_await(struct actor *a, unsigned message, const char *rule)
{
    uint64_t began_us = a->run->sim->now;
    while (a->position[message] == 0 && wait_more(a->run, began_us)) {
    }
    if (a->position[message] == 0) {
        sim_fail("%s: #%u of scene %u is lost", rule, message, a->run->scene);
    }
}

void actor_await_pair(struct actor *a, unsigned first, unsigned second,
                      const char *rule)
{
    actor_await(a, first, rule);
    actor_await(a, second, rule);
    if (a->position[second] < a->position[first]) {
        sim_fail("%s: #%u of scene %u overtakes #%u", rule, second,
                 a->run->scene, first);
    }
}

void actor_hang_up(struct actor *a)
{
    a->conn->client_gone = true;
    mq_wake(a->conn);
}
