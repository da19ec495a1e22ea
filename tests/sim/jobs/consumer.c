/* Consumers. Each starts its jobs in order of arrival, and differs in how many
 * it runs at once and in when it acknowledges. At QoS 2, PUBREC is that
 * acknowledgement. Their own network takes no time. */
#include "tests/sim/jobs/jobs.h"

#include "base/hash.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>

#define POOL_SIZE  6U
#define BATCH_SIZE 8U
#define TURN_US    (20 * JOBS_MS) /* of one of the equal consumers */

/* ---- connections */

/* It asks for its jobs again after a reconnect, and repeats their work. */
static bool claims(const struct jobs *j, const struct job_consumer *c)
{
    const struct jobs_scenario *s = &j->scenario;
    return !c->persistent && c->kind != CONSUMER_BATCHING && s->qos == 1 &&
           s->trouble >= TROUBLE_HANG_UPS && s->trouble != TROUBLE_UPGRADE &&
           (c - j->consumers) % 2 == 0;
}

static void write_connect(const struct job_consumer *c, size_t index)
{
    char id[16];
    struct buf properties = {0};
    (void)snprintf(id, sizeof id, JOBS_CLIENT, index);
    property_put_u32(&properties, PROPERTY_SESSION_EXPIRY,
                     c->persistent ? UINT32_MAX : 0);
    property_put_u16(&properties, PROPERTY_RECEIVE_MAXIMUM, c->receive_max);
    const struct packet_connect connect = {.version = MQTT_5_0,
                                           .client_id = bytes_str(id),
                                           .properties.raw =
                                               buf_bytes(&properties)};
    packet_connect_encode(&c->conn->up, &connect);
    buf_close(&properties);
}

static void dial(struct jobs *j, struct job_consumer *c)
{
    struct sim *s = j->sim;
    uint64_t nodes = j->scenario.crowded ? 1 : s->opt.nodes;
    struct sim_node *n = &s->nodes[1 + sim_below(s, nodes)];
    size_t index = (size_t)(c - j->consumers);
    if (!n->alive) {
        return;
    }
    c->conn = mem_zalloc(1, sizeof *c->conn);
    j->conns = mem_grow(j->conns, &j->conn_cap, j->conn_count + 1,
                        sizeof(struct mq_conn *));
    j->conns[j->conn_count++] = c->conn;
    c->conn->token = j->conn_count;
    c->session = c->persistent || claims(j, c)
                     ? 1 + index
                     : JOBS_CONSUMERS_MAX + c->conn->token;
    j->open =
        mem_grow(j->open, &j->open_cap, j->open_count + 1, sizeof *j->open);
    j->open[j->open_count++] = (struct open_conn){c->conn, c->session};
    c->state = CONSUMER_CONNECTING;
    write_connect(c, index);
    sim_run_as(n, 1 + (unsigned)(c->conn->token % MQ_WORKERS));
    mq_accept(n->machine, c->conn);
}

void consumer_hang_up(struct jobs *j, struct job_consumer *c)
{
    if (c->conn == NULL) {
        return;
    }
    for (size_t i = 0; i < c->task_count; i++) {
        j->jobs[c->tasks[i].job].holders -= !c->tasks[i].acknowledged;
    }
    c->conn->client_gone = true;
    mq_wake(c->conn);
    c->conn = NULL;
    c->task_count = 0;
    c->idle_since = 0;
    c->state = CONSUMER_OFFLINE;
    c->returns_at = j->sim->now + (1 + sim_below(j->sim, 500)) * JOBS_MS;
}

/* Every second consumer of such a run uses $job/retry and $job/fail. */
static bool reports_failures(const struct jobs *j, const struct job_consumer *c)
{
    return j->scenario.trouble == TROUBLE_FAILING &&
           (c - j->consumers) % 2 == 0;
}

static void subscribe(const struct jobs *j, struct job_consumer *c)
{
    const struct packet_filter filter = {.filter = bytes_str(JOBS_GROUP),
                                         .qos = j->scenario.qos};
    struct buf properties = {0};
    if (claims(j, c)) {
        char token[32];
        (void)snprintf(token, sizeof token, "%016" PRIu64, c->session);
        property_put_pair(&properties, bytes_str("job-token"),
                          bytes_str(token));
    }
    if (claims(j, c) ||
        (reports_failures(j, c) && c->kind == CONSUMER_POOLED)) {
        property_put_pair(&properties, bytes_str("job-concurrency"),
                          bytes_str("6"));
    }
    packet_subscribe_encode(&c->conn->up, MQTT_5_0, 1, &filter, 1,
                            buf_bytes(&properties));
    buf_close(&properties);
    mq_wake(c->conn);
    c->state = CONSUMER_CONNECTING;
}

void consumer_unsubscribe(struct jobs *j, struct job_consumer *c)
{
    const struct bytes filter = bytes_str(JOBS_GROUP);
    if (c->state != CONSUMER_SUBSCRIBED) {
        return;
    }
    packet_unsubscribe_encode(&c->conn->up, MQTT_5_0, 2, &filter, 1,
                              (struct bytes){0});
    mq_wake(c->conn);
    c->state = CONSUMER_UNSUBSCRIBING;
    c->idle_since = 0;
    c->returns_at = j->sim->now + sim_below(j->sim, 4 * JOBS_SECOND);
}

/* ---- jobs */

/* Most are short. One in eight takes up to the scenario's longest time. */
static uint64_t duration_of(const struct jobs *j, uint32_t job)
{
    const uint64_t key[] = {j->sim->opt.seed, job};
    uint64_t draw = hash_stable(0, key, sizeof key);
    uint64_t max_ms = j->scenario.longest_ms / (draw % 8 == 0 ? 1 : 10);
    return draw / 8 % (max_ms + 1) * JOBS_MS;
}

static bool is_bad(const struct jobs *j, const struct task *t,
                   enum trouble trouble)
{
    return j->scenario.trouble == trouble && t->job == j->scenario.bad_job;
}

static bool suffers(const struct jobs *j, enum trouble trouble)
{
    return j->scenario.trouble == trouble && !j->healed;
}

static void write_step(struct job_consumer *c, struct task *t)
{
    char id[24];
    uint8_t payload[8];
    struct buf properties = {0};
    (void)snprintf(id, sizeof id, "%" PRIu64, t->job_id);
    (void)bytes_put_u32(bytes_put_u32(payload, 0), t->job);
    property_put_pair(&properties, bytes_str("job-ack"), bytes_str(id));
    c->last_step_id = c->last_step_id % UINT16_MAX + 1;
    t->step_id = c->last_step_id;
    const struct packet_publish p = {.qos = 1,
                                     .id = t->step_id,
                                     .topic = bytes_str("results"),
                                     .payload = {payload, sizeof payload}};
    packet_publish_encode(&c->conn->up, MQTT_5_0, &p, buf_bytes(&properties));
    buf_close(&properties);
    mq_wake(c->conn);
}

static bool fails_for_good(const struct task *t)
{
    return t->job % 16 == 0;
}

static void write_failure(struct job_consumer *c, const struct task *t)
{
    char topic[40];
    struct buf properties = {0};
    bool is_final = fails_for_good(t);
    (void)snprintf(topic, sizeof topic, "$job/%s/%" PRIu64,
                   is_final ? "fail" : "retry", t->job_id);
    if (!is_final && t->job % 3 == 0) {
        property_put_pair(&properties, bytes_str("job-delay-ms"),
                          bytes_str("7500"));
    }
    c->last_step_id = c->last_step_id % UINT16_MAX + 1;
    const struct packet_publish p = {.qos = t->job % 5 != 0,
                                     .id = c->last_step_id,
                                     .topic = bytes_str(topic),
                                     .payload = bytes_str(JOBS_ERROR)};
    packet_publish_encode(&c->conn->up, MQTT_5_0, &p, buf_bytes(&properties));
    buf_close(&properties);
}

/* J1 fails if the repeat or the PUBACK completes the job. */
static void reject(struct jobs *j, struct job_consumer *c, const struct task *t)
{
    if (!reports_failures(j, c)) {
        mq_write_rejection(c->conn, t->packet_id);
        return;
    }
    j->jobs[t->job].given_up |= fails_for_good(t);
    write_failure(c, t);
    if (t->job % 7 == 0) {
        write_failure(c, t);
    }
    mq_write_ack(c->conn, PACKET_PUBACK, t->packet_id);
}

static void on_step_answer(struct job_consumer *c, const struct mq_packet *p)
{
    for (size_t i = 0; i < c->task_count; i++) {
        struct task *t = &c->tasks[i];
        if (t->step_id != p->id) {
            continue;
        }
        t->stepped = p->reason <= REASON_UNSPECIFIED;
        t->step_id = t->stepped ? t->step_id : 0; /* it is sent again */
        if (!t->stepped && p->reason != REASON_QUOTA_EXCEEDED) {
            sim_fail("J9: the result of job %u gets 0x%02x", t->job, p->reason);
        }
    }
}

/* False if the job is the one that is never acknowledged, or if its result is
 * not accepted yet. */
static bool acknowledge(struct jobs *j, struct job_consumer *c, struct task *t)
{
    if (is_bad(j, t, TROUBLE_ABANDONED)) {
        return false;
    }
    if (suffers(j, TROUBLE_FAILING) && j->jobs[t->job].topic % 4 != 3) {
        j->jobs[t->job].holders--;
        reject(j, c, t);
        return true;
    }
    j->jobs[t->job].acknowledged_by |= 1U << (size_t)(c - j->consumers);
    if (j->scenario.steps && !t->stepped) {
        if (t->step_id == 0) {
            write_step(c, t);
        }
        return false;
    }
    if (!t->acknowledged) {
        t->acknowledged = true;
        j->jobs[t->job].acknowledged = true;
        j->jobs[t->job].holders--;
        mq_write_ack(c->conn,
                     j->scenario.qos == 1 ? PACKET_PUBACK : PACKET_PUBREC,
                     t->packet_id);
    }
    return true;
}

/* How many tasks it may start now. */
static size_t free_slots(const struct jobs *j, const struct job_consumer *c)
{
    size_t running = 0;
    size_t waiting = 0;
    uint64_t oldest = UINT64_MAX;
    for (size_t i = 0; i < c->task_count; i++) {
        const struct task *t = &c->tasks[i];
        running += t->ends_at != 0 && !t->done;
        waiting += t->ends_at == 0;
        if (t->ends_at == 0 && t->arrived_at < oldest) {
            oldest = t->arrived_at;
        }
    }
    if (c->kind == CONSUMER_BATCHING) {
        bool due =
            waiting >= BATCH_SIZE ||
            (waiting > 0 && j->sim->now >= oldest + JOBS_TIME_MAX_MS * JOBS_MS);
        return due && running == 0 ? waiting : 0;
    }
    bool pool = c->kind == CONSUMER_POOLED || c->kind == CONSUMER_IN_ORDER;
    return (pool ? POOL_SIZE : 1) - running;
}

static void start_tasks(struct jobs *j, struct job_consumer *c)
{
    size_t slots = free_slots(j, c);
    for (size_t i = 0; i < c->task_count && slots > 0; i++) {
        struct task *t = &c->tasks[i];
        if (t->ends_at == 0) {
            slots--;
            t->ends_at = j->sim->now + (c->kind == CONSUMER_BATCHING
                                            ? 50 * JOBS_MS
                                            : duration_of(j, t->job));
            t->ends_at += t->late ? (JOBS_TIMEOUT_S + 1) * JOBS_SECOND : 0;
            if (suffers(j, TROUBLE_SLOW) && c == j->consumers) {
                t->ends_at += 3 * JOBS_SECOND;
            }
        }
    }
}

static void work(struct jobs *j, struct job_consumer *c)
{
    size_t turn = j->sim->now / TURN_US % j->consumer_count;
    if ((suffers(j, TROUBLE_HUNG) && c == j->consumers) ||
        (j->scenario.equal && c != &j->consumers[turn])) {
        return;
    }
    start_tasks(j, c);
    for (size_t i = 0; i < c->task_count; i++) {
        struct task *t = &c->tasks[i];
        t->done = t->ends_at != 0 && t->ends_at <= j->sim->now;
        if (t->done && is_bad(j, t, TROUBLE_POISON) && !j->repaired) {
            consumer_hang_up(j, c);
            return;
        }
    }
    size_t kept = 0;
    for (size_t i = 0; i < c->task_count; i++) {
        struct task t = c->tasks[i];
        bool withheld = c->kind == CONSUMER_IN_ORDER && kept > 0;
        if (!t.done || withheld || !acknowledge(j, c, &t)) {
            c->tasks[kept++] = t;
        }
    }
    c->task_count = kept;
    start_tasks(j, c);
}

static void on_publish(struct jobs *j, struct job_consumer *c,
                       const struct mq_packet *p)
{
    uint32_t job = (uint32_t)p->message;
    jobs_oracle_received(j, c, job);
    c->tasks =
        mem_grow(c->tasks, &c->task_cap, c->task_count + 1, sizeof *c->tasks);
    struct task *t = &c->tasks[c->task_count++];
    *t = (struct task){.job = job,
                       .packet_id = p->id,
                       .job_id = p->job_id,
                       .late = jobs_run_late(&j->scenario) && job % 32 == 0 &&
                               p->attempt == 1,
                       .arrived_at = j->sim->now};
    j->jobs[job].holders++;
    c->received++;
    c->idle_since = 0;
    if (c->kind == CONSUMER_EARLY) {
        (void)acknowledge(j, c, t);
    } else if (j->scenario.equal) {
        work(j, c);
    }
}

/* ---- reading */

static void on_packet(struct jobs *j, struct job_consumer *c,
                      const struct mq_packet *p)
{
    if (p->type == PACKET_CONNACK && p->reason == REASON_SUCCESS) {
        subscribe(j, c);
    } else if (p->type == PACKET_SUBACK) {
        c->state = CONSUMER_SUBSCRIBED;
    } else if (p->type == PACKET_UNSUBACK) {
        c->state = CONSUMER_UNSUBSCRIBED;
    } else if (p->type == PACKET_PUBLISH) {
        on_publish(j, c, p);
    } else if (p->type == PACKET_PUBACK) {
        on_step_answer(c, p);
    } else if (p->type == PACKET_PUBREL) {
        mq_write_ack(c->conn, PACKET_PUBCOMP, p->id);
    }
}

static struct job_consumer *consumer_at(struct jobs *j,
                                        const struct mq_conn *conn)
{
    for (size_t i = 0; i < j->consumer_count; i++) {
        if (j->consumers[i].conn == conn) {
            return &j->consumers[i];
        }
    }
    return NULL;
}

/* False once the node has closed the connection. */
static bool read_conn(struct jobs *j, const struct open_conn *open)
{
    struct job_consumer *c = consumer_at(j, open->conn);
    struct mq_packet p;
    while (mq_read(open->conn, &p) && !j->sim->failed) {
        if (p.type == PACKET_PUBLISH) {
            jobs_oracle_written(j, open->session, &p);
        }
        if (c != NULL && !j->sim->failed) {
            on_packet(j, c, &p);
        }
    }
    if (c != NULL && open->conn->session == NULL) {
        consumer_hang_up(j, c);
    }
    return open->conn->session != NULL;
}

void consumers_read(struct jobs *j)
{
    size_t kept = 0;
    for (size_t i = 0; i < j->open_count; i++) {
        if (read_conn(j, &j->open[i])) {
            j->open[kept++] = j->open[i];
        }
    }
    j->open_count = kept;
}

static bool holds_a_job(const struct job_consumer *c)
{
    for (size_t i = 0; i < c->task_count; i++) {
        if (!c->tasks[i].acknowledged) {
            return true;
        }
    }
    return false;
}

void consumers_step(struct jobs *j)
{
    uint64_t now = j->sim->now;
    consumers_read(j);
    for (size_t i = 0; i < j->consumer_count; i++) {
        struct job_consumer *c = &j->consumers[i];
        if (c->state == CONSUMER_OFFLINE && now >= c->returns_at) {
            dial(j, c);
        } else if (c->state == CONSUMER_UNSUBSCRIBED && now >= c->returns_at) {
            subscribe(j, c);
        }
        work(j, c);
        if (c->state == CONSUMER_SUBSCRIBED && c->idle_since == 0 &&
            !holds_a_job(c)) {
            c->idle_since = now;
        }
    }
}

void consumers_close(struct jobs *j)
{
    for (size_t i = 0; i < j->consumer_count; i++) {
        mem_free(j->consumers[i].tasks);
    }
    for (size_t i = 0; i < j->conn_count; i++) {
        buf_close(&j->conns[i]->up);
        buf_close(&j->conns[i]->down);
        mem_free(j->conns[i]);
    }
    mem_free(j->conns);
    mem_free(j->open);
}
