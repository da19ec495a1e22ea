#include "tests/sim/sets/sets.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>

#define PATIENCE_US (UINT64_C(5000) * SIM_MS)

static unsigned index_of(const struct sets_run *run,
                         const struct set_consumer *c)
{
    return (unsigned)(c - run->consumers);
}

static void dial(struct sets_run *run, struct set_consumer *c,
                 struct mq_node *n)
{
    bool is_persistent = index_of(run, c) >= SETS_QUEUES;
    char id[32];
    struct buf properties = {0};
    *c = (struct set_consumer){.conn = mem_zalloc(1, sizeof *c->conn),
                               .dialled_at = sim_current->now};
    run->conns = mem_grow((void *)run->conns, &run->conn_cap,
                          run->conn_count + 1, sizeof(struct mq_conn *));
    run->conns[run->conn_count++] = c->conn;
    c->conn->token = run->conn_count;
    (void)snprintf(id, sizeof id, SETS_CONSUMER, index_of(run, c));
    property_put_u32(&properties, PROPERTY_SESSION_EXPIRY,
                     is_persistent ? UINT32_MAX : 0);
    packet_connect_encode(
        &c->conn->up,
        &(struct packet_connect){.version = MQTT_5_0,
                                 .clean_start = !is_persistent,
                                 .client_id = bytes_str(id),
                                 .properties.raw = buf_bytes(&properties)});
    buf_close(&properties);
    sim_run_as(n->node, 1 + (unsigned)(c->conn->token % MQ_WORKERS));
    mq_accept(n, c->conn);
    sim_run_as(n->node, 0);
}

static void subscribe(const struct sets_run *run, struct set_consumer *c)
{
    const struct sets_name name =
        sets_group_name(run, index_of(run, c) % SETS_QUEUES, SETS_CURRENT);
    const struct packet_filter filter = {.filter = bytes_str(name.text),
                                         .qos = 1};
    packet_subscribe_encode(&c->conn->up, MQTT_5_0, 1, &filter, 1,
                            (struct bytes){0});
    mq_wake(c->conn);
}

static void note_success(struct sets_run *run, const struct set_consumer *c,
                         uint64_t job)
{
    struct set_queue *q = &run->queues[index_of(run, c) % SETS_QUEUES];
    q->is_acknowledged[job % SETS_SIZE_MAX] |= job / SETS_SIZE_MAX == q->opened;
}

static void acknowledge(struct sets_run *run, struct set_consumer *c,
                        uint16_t id, uint64_t job)
{
    note_success(run, c, job);
    mq_write_ack(c->conn, PACKET_PUBACK, id);
}

/* The step has the job's packet id, which is acknowledged after its answer. */
static void complete(struct sets_run *run, struct set_consumer *c,
                     const struct mq_packet *job)
{
    char id[24];
    struct buf properties = {0};
    (void)snprintf(id, sizeof id, "%" PRIu64, job->job_id);
    property_put_pair(&properties, bytes_str("job-ack"), bytes_str(id));
    const struct packet_publish result = {.qos = 1,
                                          .id = job->id,
                                          .retain = true,
                                          .topic = bytes_str("result"),
                                          .payload = bytes_str(id)};
    note_success(run, c, job->message);
    packet_publish_encode(&c->conn->up, MQTT_5_0, &result,
                          buf_bytes(&properties));
    buf_close(&properties);
    mq_wake(c->conn);
}

static void answer(struct sets_run *run, struct set_consumer *c,
                   const struct mq_packet *p, uint64_t choice)
{
    sim_totals.delivered++;
    if (choice < 15) {
        mq_write_rejection(c->conn, p->id);
    } else if (choice < 18 && c->late_id == 0) {
        c->late_id = p->id;
        c->late_job = p->message;
    } else if (choice < 30 && p->job_id != 0) {
        complete(run, c, p);
    } else {
        acknowledge(run, c, p->id, p->message);
    }
}

static void read_packets(struct sets_run *run, struct set_consumer *c,
                         struct rand *random, bool calm)
{
    if (c->late_id != 0 && (calm || rand_below(random, 600) == 0)) {
        acknowledge(run, c, c->late_id, c->late_job);
        c->late_id = 0;
    }
    struct mq_packet p;
    while (!sim_current->failed && mq_read(c->conn, &p)) {
        if (p.type == PACKET_CONNACK && p.reason == REASON_SUCCESS) {
            subscribe(run, c);
        } else if (p.type == PACKET_SUBACK) {
            c->subscribed = p.reason < REASON_UNSPECIFIED;
        } else if (p.type == PACKET_PUBACK) {
            mq_write_ack(c->conn, PACKET_PUBACK, p.id);
        } else if (p.type == PACKET_PUBLISH) {
            answer(run, c, &p, calm ? UINT64_MAX : rand_below(random, 100));
        }
    }
}

static bool gives_up(const struct set_consumer *c)
{
    const struct mq_conn *conn = c->conn;
    bool is_served = c->subscribed && conn->node != NULL &&
                     conn->node->node->incarnation != 0;
    return conn->session == NULL ||
           (!is_served && sim_current->now > c->dialled_at + PATIENCE_US);
}

void set_consumers_step(struct sets_run *run, struct mq_node *n,
                        struct rand *random, bool calm)
{
    for (size_t i = 0; i < SETS_CONSUMERS; i++) {
        struct set_consumer *c = &run->consumers[i];
        if (c->conn == NULL) {
            if (rand_below(random, calm ? 10 : 150) == 0) {
                dial(run, c, n);
            }
        } else if (gives_up(c) || (!calm && rand_below(random, 600) == 0)) {
            c->conn->client_gone = true;
            mq_wake(c->conn);
            c->conn = NULL;
        } else if (calm || rand_below(random, 4) == 0) {
            read_packets(run, c, random, calm);
        }
    }
}

void set_consumers_close(struct sets_run *run)
{
    for (size_t i = 0; i < run->conn_count; i++) {
        buf_close(&run->conns[i]->up);
        buf_close(&run->conns[i]->down);
        mem_free(run->conns[i]);
    }
    mem_free((void *)run->conns);
}
