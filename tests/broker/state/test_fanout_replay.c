/* A cluster of one keeps clean sessions out of its log. Its state must not
 * depend on them: the first machine lives with them, and the second sees only
 * the log, and restarts from its checkpoints at random. */
#include "tests/broker/state/backlog_fixture.h"

#include "base/rand.h"
#include "broker/state/model/machine_internal.h"

#define CLIENTS 24u
#define STEPS   800u

#define PICK(list) ((list)[below(sizeof(list) / sizeof *(list))])

static const char *const topics[] = {"a/x", "a/y", "b/x", "jobs", "a/dead"};
static const char *const filters[] = {"a/#", "a/+", "+/x",          "a/x",
                                      "b/x", "a/y", "$share/g/jobs"};

static struct fixture *f;
static struct rand generator;
static struct buf entry;
static uint64_t last_conn;

static uint32_t below(uint32_t limit)
{
    return (uint32_t)rand_below(&generator, limit);
}

static void flush(void)
{
    if (entry.len > 0) {
        (void)fixture_batch(f, 1, buf_bytes(&entry));
        buf_clear(&entry);
        cr_assert_eq(machine_hash(f->m[0]), machine_hash(f->m[1]));
    }
}

/* As the replica does: unlogged commands overtake those that wait for disk. */
static void submit(const struct command *c)
{
    if (machine_needs_log(f->m[0], c)) {
        command_encode(&entry, c);
        return;
    }
    struct buf batch = {0};
    command_encode(&batch, c);
    cr_assert_eq(
        machine_apply_volatile(f->m[0], &f->at, buf_bytes(&batch), NULL, 0), 1);
    buf_close(&batch);
}

static const char *name_of(unsigned client)
{
    static char name[16];
    (void)snprintf(name, sizeof name, "c%u", client);
    return name;
}

/* NULL if the client that was drawn is not connected. */
static const struct session *any_connected(void)
{
    const struct session *s =
        session_by_name(f->m[0], bytes_str(name_of(below(2 * CLIENTS))));
    return s != NULL && s->node != 0 ? s : NULL;
}

/* The first CLIENTS mostly have persistent sessions, and the others never. */
static void connect_client(unsigned client)
{
    bool persistent = client < CLIENTS && below(16) != 0;
    const struct command c = open_command(
        &(struct open_options){.conn = ++last_conn,
                               .client = name_of(client),
                               .expiry_s = persistent ? 20 + below(200) : 0,
                               .receive_max = 1 + below(8),
                               .will = below(3) == 0 ? PICK(topics) : NULL,
                               .will_qos = 1,
                               .will_delay_s = below(2)});
    submit(&c);
}

static void subscribe(const struct session *s)
{
    struct buf list = {0};
    command_filter_put(&list, &(struct command_filter){
                                  .full = bytes_str(PICK(filters)), .qos = 1});
    submit(&(struct command){.type = COMMAND_SUBSCRIBE,
                             .subscribe = {.session = s->row.key,
                                           .conn = s->conn,
                                           .filters = buf_bytes(&list),
                                           .count = 1}});
    buf_close(&list);
}

static void acknowledge(const struct session *s)
{
    const struct queue *q = &s->durable->queue;
    struct buf list = {0};
    command_ack_put(&list, &(struct command_ack_range){
                               .session = s->row.key,
                               .first = q->first,
                               .count = 1 + below(8),
                               .kind = below(2) == 0 ? COMMAND_ACK_REJECTED
                                                     : COMMAND_ACK_DONE});
    submit(&(struct command){.type = COMMAND_ACK,
                             .ack = {.ranges = buf_bytes(&list), .count = 1}});
    buf_close(&list);
}

static void publish(const struct session *s)
{
    submit(&(struct command){
        .type = COMMAND_PUBLISH,
        .publish = {.session = s->row.key,
                    .conn = s->conn,
                    .delayed = below(4) == 0,
                    .delay = below(2000),
                    .expiry_s = below(4) == 0 ? 1 : NEVER,
                    .message = {.topic = bytes_str(PICK(topics)),
                                .payload = bytes_str("x"),
                                .qos = 1,
                                .retain = below(8) == 0}}});
}

static void act_as_client(void)
{
    const struct session *s = any_connected();
    uint32_t what = below(8);
    if (s == NULL) {
        connect_client(below(2 * CLIENTS));
    } else if (what < 2) {
        submit(&(struct command){
            .type = COMMAND_CLOSED,
            .closed = {.session = s->row.key, .conn = s->conn}});
    } else if (what < 5 || s->durable == NULL) {
        publish(s);
    } else if (what < 6) {
        subscribe(s);
    } else {
        acknowledge(s);
    }
}

static void act_as_leader(void)
{
    flush();
    (void)fixture_round(f, below(2), &entry);
    (void)machine_propose_fire(f->m[0], f->at.stamp_ms, 8, NULL, &entry);
    (void)machine_propose_expire(f->m[0], f->at.stamp_ms, 8, NULL, &entry);
    (void)machine_work(f->m[0], NULL, &entry);
    submit(&(struct command){.type = COMMAND_FANOUT,
                             .fanout_max = 1 + below(100)});
    flush();
}

static void pass_time(void)
{
    f->at.stamp_ms += below(500);
    if (below(4) != 0) {
        for (size_t i = 0; i < 2; i++) {
            fanouts_credit_charge(f->m[i]->fanouts, f->at.stamp_ms, 0,
                                  FANOUT_CREDIT_MAX);
        }
    }
}

static void begin(uint64_t seed)
{
    rand_seed(&generator, seed);
    f = fixture_open();
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", seed % 2 == 0 ? "2" : "");
    (void)fixture_setting(f, "queue_memory_max", seed % 3 == 0 ? "" : "16000");
    (void)fixture_setting(f, "shared_group/g/jobs",
                          "declared=true dead_letter=a/dead");
    for (unsigned client = 0; client < CLIENTS; client++) {
        connect_client(client);
        flush();
        const struct session *s =
            session_by_name(f->m[0], bytes_str(name_of(client)));
        if (s->durable != NULL) {
            subscribe(s);
            subscribe(s);
        }
    }
}

static void run(uint64_t seed)
{
    unsigned mixed = 0; /* steps with both fan-outs and unlogged sessions */
    begin(seed);
    for (unsigned step = 0; step < STEPS; step++) {
        uint32_t what = below(100);
        if (what < 65) {
            act_as_client();
        } else if (what < 80) {
            flush();
        } else if (what < 92) {
            act_as_leader();
        } else if (what < 98) {
            pass_time();
        } else {
            fixture_reload(f, 1);
        }
        mixed += fanouts_count(f->m[0]->fanouts) > 0 &&
                 f->m[0]->sessions.volatile_named > 0;
    }
    flush();
    cr_assert_gt(mixed, STEPS / 8, "seed %llu", (unsigned long long)seed);
    fixture_reload(f, 0);
    fixture_close(f);
    buf_close(&entry);
}

/* SEEDS=N searches longer. */
Test(fanout_replay, unlogged_sessions_do_not_change_the_state)
{
    const char *text = getenv("SEEDS");
    uint64_t seeds = text == NULL ? 3 : strtoull(text, NULL, 10);
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        run(seed);
    }
}
