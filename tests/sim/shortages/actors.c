#include "tests/sim/shortages/shortages.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define WINDOW       16U
#define RETRY_US     SIM_SECOND
#define SOCKET_BYTES 256U
/* A payload starts with its number. Packet ids are these numbers too. */
enum {
    FIRST_JOB = SHORTAGE_FIRST_JOB,
    FIRST_TIMEOUT = FIRST_JOB + SHORTAGE_JOBS,
    FIRST_PAYMENT = FIRST_TIMEOUT + SHORTAGE_ORDERS,
    OTHER = FIRST_PAYMENT + SHORTAGE_ORDERS,
};

static const struct {
    const char *id, *filter;
} roles[ACTOR_ROLES] = {
    [ACTOR_PRODUCER] = {"producer", NULL},
    [ACTOR_SHOP] = {"shop", NULL},
    [ACTOR_WORKER] = {"worker", SHORTAGE_QUEUE},
    [ACTOR_READER] = {"reader", "$queue/out/#"},
    [ACTOR_DEVICE] = {"device", "jobs"},
    [ACTOR_VISITOR] = {"visitor", "$share/visitor/jobs"},
    [ACTOR_LAGGARD] = {"laggard", "$share/laggard/jobs"},
};

/* ---- writing */

static void dial(struct shortages *run, enum actor_role role)
{
    struct actor *a = &run->actors[role];
    struct sim_node *n = &run->sim->nodes[a->node];
    if (run->conn_count == SHORTAGE_CONNS) {
        sim_fail("the clients keep losing their connections");
        return;
    }
    a->conn = &run->conns[run->conn_count++];
    a->conn->token = run->conn_count;
    a->connections++;
    (void)buf_reserve(&a->conn->down, SOCKET_BYTES);
    struct buf properties = {0};
    property_put_u32(&properties, PROPERTY_SESSION_EXPIRY,
                     role == ACTOR_DEVICE ? UINT32_MAX : 0);
    const struct packet_connect connect = {
        .version = MQTT_5_0,
        .client_id = bytes_str(roles[role].id),
        .has_username = true,
        .username = bytes_str("shop"),
        .properties.raw = buf_bytes(&properties)};
    packet_connect_encode(&a->conn->up, &connect);
    buf_close(&properties);
    sim_run_as(n, 1 + (unsigned)(a->conn->token % MQ_WORKERS));
    (void)hardware_memory_account(n);
    mq_accept(n->machine, a->conn);
    (void)hardware_memory_account(NULL);
}

static void hang_up(struct actor *a)
{
    if (a->conn != NULL && a->conn->session != NULL) {
        mq_write_disconnect(a->conn);
        a->conn->client_gone = true;
    }
    a->conn = NULL;
    a->is_ready = false;
    a->unanswered = 0;
}

/* Closes `properties`, which may be NULL. */
static void publish(struct actor *a, const char *topic, unsigned number,
                    size_t bytes, struct buf *properties)
{
    struct buf payload = {0};
    buf_add_u64(&payload, number);
    void *padding = mem_zalloc(1, bytes);
    buf_add(&payload, padding, bytes - payload.len);
    mem_free(padding);
    const struct packet_publish p = {.qos = 1,
                                     .retain =
                                         strstr(topic, SHORTAGE_KEPT) == topic,
                                     .id = (uint16_t)number,
                                     .topic = bytes_str(topic),
                                     .payload = buf_bytes(&payload)};
    packet_publish_encode(&a->conn->up, MQTT_5_0, &p,
                          properties != NULL ? buf_bytes(properties)
                                             : (struct bytes){0});
    buf_close(&payload);
    if (properties != NULL) {
        buf_close(properties);
    }
    a->unanswered++;
    mq_wake(a->conn);
}

static void add_property(struct buf *properties, const char *name,
                         uint64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    property_put_pair(properties, bytes_str(name), bytes_str(text));
}

static void schedule(struct actor *a, unsigned order, unsigned delay_s)
{
    char topic[64];
    (void)snprintf(topic, sizeof topic, "$delayed/%u;id=%u;once/out/close",
                   delay_s, order);
    publish(a, topic, FIRST_TIMEOUT + order, 8, NULL);
}

void actors_schedule_orders(struct shortages *run)
{
    for (unsigned n = 0; n < SHORTAGE_ORDERS; n++) {
        schedule(&run->actors[ACTOR_SHOP], n, SHORTAGE_DUE_S);
    }
}

void actors_probe(struct shortages *run)
{
    struct actor *a = &run->actors[ACTOR_PRODUCER];
    if (a->is_ready && a->unanswered == 0) {
        publish(a, "out/probe", OTHER, 8, NULL);
    }
}

static void produce(struct shortages *run, struct actor *a)
{
    while (run->produces && run->sent < SHORTAGE_JOBS &&
           a->unanswered < WINDOW && run->sim->now >= a->retry_at) {
        publish(a, "jobs", FIRST_JOB + run->sent++, run->job_bytes, NULL);
    }
}

static void pay(struct shortages *run, struct actor *a)
{
    for (unsigned n = 0; n < SHORTAGE_ORDERS && a->unanswered == 0; n++) {
        struct shortage_order *o = &run->orders[n];
        if (o->pay_at != 0 && run->sim->now >= o->pay_at && !o->is_paid) {
            struct buf properties = {0};
            add_property(&properties, "delayed-cancel", n);
            add_property(&properties, "dedup-id", n);
            publish(a, "out/paid", FIRST_PAYMENT + n, 200, &properties);
            o->pay_at = run->sim->now + RETRY_US;
        } else if (o->is_paid && run->is_over && !o->is_repeated) {
            schedule(a, n, 1);
        }
    }
}

static void send_result(struct shortages *run, struct actor *a, unsigned number)
{
    char topic[24] = "out/result";
    if (run->keeps_results) {
        (void)snprintf(topic, sizeof topic, SHORTAGE_KEPT "%u", number);
    }
    struct buf properties = {0};
    add_property(&properties, "job-ack", run->jobs[number].id);
    publish(a, topic, FIRST_JOB + number, run->result_bytes, &properties);
}

/* As the libraries do. */
static void repeat_results(struct shortages *run, struct actor *a)
{
    for (unsigned n = 0; n < run->sent && run->refused_results > 0; n++) {
        struct shortage_job *job = &run->jobs[n];
        if (job->repeat_at != 0 && run->sim->now >= job->repeat_at) {
            job->repeat_at = 0;
            run->refused_results--;
            send_result(run, a, n);
        }
    }
}

/* ---- reading */

static void on_job(struct shortages *run, struct actor *a,
                   const struct mq_packet *p)
{
    unsigned number = (unsigned)p->message - FIRST_JOB;
    struct shortage_job *job = &run->jobs[number];
    run->deliveries++;
    if (p->attempt > 1 && !job->has_failed && a->connections == 1) {
        sim_fail("S3: job %u has used an attempt", number);
    }
    if (number < run->bad_jobs) {
        job->has_failed = true;
        mq_write_rejection(a->conn, p->id);
    } else if (run->result_bytes > 0) {
        job->id = p->job_id;
        job->packet_id = p->id;
        if (job->repeat_at == 0) {
            send_result(run, a, number);
        }
    } else {
        job->is_done = true;
        mq_write_ack(a->conn, PACKET_PUBACK, p->id);
    }
}

static void on_result_answer(struct shortages *run, struct actor *a,
                             const struct mq_packet *p)
{
    struct shortage_job *job = &run->jobs[p->id - FIRST_JOB];
    if (p->reason == REASON_QUOTA_EXCEEDED) {
        run->refused_results += job->repeat_at == 0;
        job->repeat_at = run->sim->now + RETRY_US;
        sim_totals.refused_results++;
        return;
    }
    job->is_done = true;
    mq_write_ack(a->conn, PACKET_PUBACK, job->packet_id);
}

static void on_shop_answer(struct shortages *run, const struct mq_packet *p)
{
    bool is_accepted = p->reason < REASON_UNSPECIFIED;
    if (p->id >= FIRST_PAYMENT) {
        run->orders[p->id - FIRST_PAYMENT].is_paid = is_accepted;
        sim_totals.refused_payments += !is_accepted;
    } else if (run->is_over) {
        run->orders[p->id - FIRST_TIMEOUT].is_repeated = is_accepted;
    } else if (is_accepted) {
        struct shortage_order *o = &run->orders[p->id - FIRST_TIMEOUT];
        o->due_at = run->sim->now + SHORTAGE_DUE_S * SIM_SECOND;
        if (p->id % 2 == 0) {
            o->pay_at = o->due_at - 5 * SIM_SECOND -
                        sim_below(run->sim, 20 * SIM_SECOND);
        }
    }
}

static void on_producer_answer(struct shortages *run, struct actor *a,
                               const struct mq_packet *p)
{
    if (p->reason >= REASON_UNSPECIFIED) {
        run->refused++;
        a->retry_at = run->sim->now + RETRY_US / 4;
        return;
    }
    run->accepted++;
    if (p->id != OTHER) {
        run->jobs[p->id - FIRST_JOB].is_acknowledged = true;
        sim_totals.jobs++;
    }
}

static void on_output(struct shortages *run, struct actor *a,
                      const struct mq_packet *p)
{
    if (p->message < FIRST_TIMEOUT) { /* its worker may miss the answer */
        run->jobs[p->message - FIRST_JOB].is_done = true;
    } else if (p->message < FIRST_PAYMENT) {
        struct shortage_order *o = &run->orders[p->message - FIRST_TIMEOUT];
        o->is_closed = true;
        if (o->pay_at != 0) {
            sim_fail("S3: an order that was paid in time is closed");
        }
    }
    mq_write_ack(a->conn, PACKET_PUBACK, p->id);
}

static void on_connack(struct actor *a, const char *filter, uint8_t reason)
{
    a->is_ready = reason == REASON_SUCCESS && filter == NULL;
    if (reason == REASON_SUCCESS && filter != NULL) {
        const struct packet_filter wanted = {.filter = bytes_str(filter),
                                             .qos = 1};
        packet_subscribe_encode(&a->conn->up, MQTT_5_0, 1, &wanted, 1,
                                (struct bytes){0});
        mq_wake(a->conn);
    }
}

static void on_packet(struct shortages *run, enum actor_role role,
                      const struct mq_packet *p)
{
    struct actor *a = &run->actors[role];
    a->unanswered -= p->type == PACKET_PUBACK;
    if (p->type == PACKET_CONNACK) {
        on_connack(a, roles[role].filter, p->reason);
    } else if (p->type == PACKET_SUBACK) {
        a->is_ready = true;
    } else if (p->type == PACKET_PUBLISH && role == ACTOR_LAGGARD) {
        if (run->is_over) {
            mq_write_ack(a->conn, PACKET_PUBACK, p->id);
        }
    } else if (p->type == PACKET_PUBLISH) {
        (role == ACTOR_WORKER ? on_job : on_output)(run, a, p);
    } else if (p->type == PACKET_PUBACK && role == ACTOR_SHOP) {
        on_shop_answer(run, p);
    } else if (p->type == PACKET_PUBACK) {
        (role == ACTOR_WORKER ? on_result_answer : on_producer_answer)(run, a,
                                                                       p);
    }
}

static void step(struct shortages *run, enum actor_role role)
{
    struct actor *a = &run->actors[role];
    struct mq_packet packet;
    while (a->conn != NULL && mq_read(a->conn, &packet)) {
        on_packet(run, role, &packet);
    }
    if (a->conn != NULL && a->conn->session == NULL) {
        hang_up(a);
        a->node = a->node % run->sim->opt.nodes + 1;
        a->retry_at = run->sim->now + RETRY_US;
    }
    if (a->conn == NULL && a->is_wanted && run->sim->now >= a->retry_at) {
        dial(run, role);
    } else if (a->is_ready && role == ACTOR_PRODUCER) {
        produce(run, a);
    } else if (a->is_ready && role == ACTOR_SHOP) {
        pay(run, a);
    } else if (a->is_ready && role == ACTOR_WORKER) {
        repeat_results(run, a);
    } else if (a->is_ready && (role == ACTOR_DEVICE || role == ACTOR_VISITOR)) {
        a->is_wanted = false;
        hang_up(a);
    }
}

void actors_step(struct shortages *run)
{
    for (enum actor_role role = 0; role < ACTOR_ROLES; role++) {
        step(run, role);
    }
}

void actors_end_shortage(struct shortages *run)
{
    run->is_over = true;
    run->bad_jobs = 0;
    hang_up(&run->actors[ACTOR_LAGGARD]); /* it gets its messages again */
}

void actors_leave(struct shortages *run)
{
    for (enum actor_role role = 0; role < ACTOR_ROLES; role++) {
        run->actors[role].is_wanted = false;
        hang_up(&run->actors[role]);
    }
}
