/* One shared group at machine level 2, with consumers whose behaviour a test
 * sets. It records what becomes of each job. A job's payload is its number. */
#ifndef TESTS_BROKER_STATE_QUEUE_WORLD_H
#define TESTS_BROKER_STATE_QUEUE_WORLD_H

#include "broker/state/routing/letters.h"
#include "tests/broker/state/backlog_fixture.h"
#include "tests/broker/state/levels/fixture_worker.h"

#define GROUP     "$share/g/t/#"
#define JOBS_MAX  4096u
#define CONSUMERS 4u

enum answer { ANSWER_ACK, ANSWER_NONE, ANSWER_REJECT, ANSWER_REFUSE };

struct consumer {
    uint64_t node, conn, session; /* conn 0: not connected */
    /* NULL: it acknowledges everything. */
    enum answer (*answer)(unsigned job);
    unsigned received;
    bool node_hangs; /* its node claims nothing */
};

struct job {
    uint64_t delivered_ms[8];
    uint64_t letter_id, letter_due_ms;
    unsigned deliveries, acknowledged, letters;
    enum letter_reason reason;
    char consumer[8];
};

static struct fixture *f;
static struct consumer consumers[CONSUMERS];
static struct job jobs[JOBS_MAX];
static struct effect *pending; /* effects that no consumer has seen yet */
static size_t pending_count, pending_cap, pending_done;
static uint64_t last_conn;
static bool workers_keep_time; /* pass_seconds() reports time-outs */

static inline void world_open(void)
{
    f = fixture_open();
    fixture_level_2(f, "");
    memset(consumers, 0, sizeof consumers);
    memset(jobs, 0, sizeof jobs);
}

static inline void world_close(void)
{
    fixture_close(f);
    mem_free(pending);
    pending = NULL;
    pending_count = pending_cap = pending_done = 0;
}

static inline struct group *the_group(void)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(GROUP));
}

static inline void note_effects(void)
{
    pending = mem_grow(pending, &pending_cap, pending_count + f->count + 1,
                       sizeof *pending);
    for (size_t i = 0; i < f->count; i++) {
        pending[pending_count++] = f->effects[i];
    }
    f->count = 0;
}

static inline void answer_delivery(struct consumer *c, const struct effect *e)
{
    static const enum command_ack_kind kinds[][2] = {
        [ANSWER_ACK] = {COMMAND_ACK_GROUP, COMMAND_ACK_DONE},
        [ANSWER_REJECT] = {COMMAND_ACK_GROUP_REJECTED, COMMAND_ACK_REJECTED},
        [ANSWER_REFUSE] = {COMMAND_ACK_GROUP_REFUSED, COMMAND_ACK_REFUSED}};
    unsigned number = (unsigned)strtoul(e->payload, NULL, 10);
    struct job *job = &jobs[number];
    enum answer answer = c->answer == NULL ? ANSWER_ACK : c->answer(number);
    job->delivered_ms[job->deliveries++ % 8] = f->at.stamp_ms;
    job->acknowledged += answer == ANSWER_ACK;
    c->received++;
    if (answer != ANSWER_NONE && e->kind == EFFECT_DELIVER) {
        (void)fixture_ack(f, c->node, kinds[answer][1], c->session, e->seq, 1);
    } else if (answer != ANSWER_NONE) {
        (void)fixture_ack(f, c->node, kinds[answer][0], 0, e->n, c->session);
    }
}

/* Lets one consumer or its node react to the oldest effect. */
static inline bool react_once(void)
{
    note_effects();
    if (pending_done == pending_count) {
        return false;
    }
    const struct effect e = pending[pending_done++];
    for (struct consumer *c = consumers; c < consumers + CONSUMERS; c++) {
        if (c->conn == 0 || c->conn != e.conn || c->node_hangs) {
            continue;
        }
        if (e.kind == EFFECT_OFFER) {
            (void)fixture_ack(f, c->node, COMMAND_ACK_GROUP_CLAIM, 0, e.n,
                              c->session);
        } else if (e.kind == EFFECT_DELIVER || e.kind == EFFECT_GROUP_DELIVER) {
            answer_delivery(c, &e);
        }
    }
    note_effects();
    return true;
}

/* Until consumers and leader have nothing left to do at this time. */
static inline void settle(void)
{
    for (size_t steps = 0; react_once() || fixture_refill_once(f); steps++) {
        cr_assert_lt(steps, 1000000u);
    }
}

static inline void pass_seconds(unsigned seconds)
{
    settle();
    for (unsigned i = 0; i < seconds; i++) {
        f->at.stamp_ms += 1000;
        while (workers_keep_time && worker_tick_once(f, the_group())) {
            settle();
        }
        while (machine_next_fire(f->m[0]) <= f->at.stamp_ms) {
            fixture_fire(f, f->at.stamp_ms);
            settle();
        }
        while (machine_next_expire(f->m[0]) <= f->at.stamp_ms) {
            fixture_expire(f);
            settle();
        }
        settle();
    }
}

static inline void set_policy(const char *words)
{
    note_effects();
    cr_assert_not(fixture_setting(f, "shared_group/g/t/#", words).ignored);
}

/* Consumer i is called "ci" and connects to node 1 or 2 in turn. */
static inline void join(size_t i, uint8_t qos, bool durable)
{
    struct consumer *c = &consumers[i];
    char name[8];
    (void)snprintf(name, sizeof name, "c%zu", i);
    note_effects();
    c->node = 1 + i % 2;
    c->conn = ++last_conn;
    c->session = OPEN(f, .node = c->node, .conn = c->conn, .client = name,
                      .expiry_s = durable ? NEVER : 0, .clean = !durable);
    note_effects();
    (void)SUBSCRIBE(f, .node = c->node, .conn = c->conn, .session = c->session,
                    .filter = GROUP, .qos = qos);
    note_effects();
}

static inline void leave(size_t i)
{
    struct consumer *c = &consumers[i];
    note_effects();
    (void)CLOSE(f, .node = c->node, .conn = c->conn, .session = c->session);
    c->conn = 0;
    note_effects();
}

/* A delay of 0 publishes it at once. */
static inline struct machine_result
publish_job(unsigned number, const char *topic, uint8_t qos, uint64_t delay_ms)
{
    char payload[16];
    cr_assert_lt(number, JOBS_MAX);
    (void)snprintf(payload, sizeof payload, "%u", number);
    note_effects();
    struct machine_result result =
        PUBLISH(f, .topic = topic, .payload = payload, .qos = qos,
                .delayed = delay_ms > 0, .delay_ms = delay_ms);
    note_effects();
    return result;
}

static inline void publish_jobs(unsigned from, unsigned to, uint8_t qos)
{
    for (unsigned number = from; number <= to; number++) {
        cr_assert_eq(publish_job(number, "t/a", qos, 0).reason, 0);
    }
}

static inline bool note_letter(void *ctx, const struct lane_item *item)
{
    struct letter letter;
    char payload[64];
    cr_assert(letter_decode(&letter, *(uint32_t *)ctx, item));
    effect_text(payload, letter.message.payload);
    struct job *job = &jobs[strtoul(payload, NULL, 10)];
    job->letters++;
    job->letter_id = letter.id;
    job->letter_due_ms = letter.origin.due_ms;
    job->reason = letter.reason;
    (void)snprintf(job->consumer, sizeof job->consumer, "%.*s",
                   (int)letter.consumer.len, (const char *)letter.consumer.p);
    return true;
}

/* Reads the letters as the second machine has them; returns their number. */
static inline unsigned read_letters(const char *name)
{
    for (size_t i = 0; i < JOBS_MAX; i++) {
        jobs[i].letters = 0;
    }
    struct lanes *lanes = machine_lanes(f->m[1]);
    const struct lane *lane = lanes_find(lanes, bytes_str(name));
    if (lane == NULL) {
        return 0;
    }
    uint32_t number = (uint32_t)lane->row.key;
    uint32_t covered = 0;
    struct lane_read *read = lane_read_begin(lanes);
    lane_read_add(read, &(struct lane_range){.lane = number,
                                             .from = lane->front,
                                             .span = lane_span(lane),
                                             .max_bytes = LANE_READ_BYTES});
    fixture_fetch(f, 1, read);
    cr_assert_eq(
        lane_read_walk(read, &read->ranges[0], note_letter, &number, &covered),
        0);
    cr_assert_eq(covered, lane_span(lane));
    lane_read_end(read);
    return lane->count;
}

/* An id of 0 stands for all letters. */
static inline struct machine_result request_letters(const char *name,
                                                    bool replay, uint64_t id)
{
    struct buf ids = {0};
    buf_add_u64(&ids, id);
    const struct command c = {
        .type = COMMAND_LETTERS,
        .letters = {bytes_str(name), replay, id == 0, buf_bytes(&ids)}};
    note_effects();
    struct machine_result result = fixture_apply(f, 1, &c);
    buf_close(&ids);
    return result;
}

static inline void expect_acknowledged(unsigned from, unsigned to)
{
    for (unsigned number = from; number <= to; number++) {
        cr_assert_eq(jobs[number].acknowledged, 1, "job %u: %u times", number,
                     jobs[number].acknowledged);
    }
}

#endif
