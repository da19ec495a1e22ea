/* A node as a struct sim_machine: its replica, and its workers. */
#include "tests/sim/sim_mqtt.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "broker/state/model/backlog.h"
#include "tests/sim/recount.h"

enum { PROBE_MS = 500 };

const char *const mq_topics[MQ_TOPICS] = {"t/0", "t/1", "t/2", "g/0", "g/1",
                                          "r/0", "r/1", "d/0", "c/0", "c/1",
                                          "w/0", "w/1", "v/0", "v/1", "s/0"};

const char *const mq_names[MQ_NAMES] = {"", "alarm", "lamp", "pump"};

/* ---- messages */

struct mq_message *mq_message(struct mq_shared *s, uint64_t number)
{
    if (number == 0 || number > s->message_n) {
        sim_fail("message %llu is unknown", (unsigned long long)number);
        number = 0;
    }
    return &s->messages[number];
}

uint64_t mq_message_new(struct mq_shared *s, const struct mq_message *m)
{
    s->messages = mem_grow(s->messages, &s->message_cap, s->message_n + 2,
                           sizeof(*s->messages));
    s->messages[++s->message_n] = *m;
    return s->message_n;
}

bool mq_matches(const char *filter, unsigned topic)
{
    struct topic_filter t;
    return topic_filter_parse(&t, bytes_str(filter)) == 0 &&
           topic_matches(t.filter, bytes_str(mq_topics[topic]));
}

static struct mq_shared *shared_of(struct sim_node *node)
{
    void **slot = sim_node_shared(node);
    if (*slot == NULL) {
        struct mq_shared *s = mem_zalloc(1, sizeof(*s));
        s->messages = mem_grow(NULL, &s->message_cap, 1, sizeof(*s->messages));
        s->messages[0] = (struct mq_message){0};
        *slot = s;
        mq_clients_begin(s);
        mq_log_begin(s);
    }
    return *slot;
}

/* ---- life */

static void *open_node(struct sim_node *node, struct bytes rows)
{
    struct mq_node *n = mem_zalloc(1, sizeof(*n));
    char error[256] = "";
    n->node = node;
    n->shared = shared_of(node);
    const struct replica_options opt = {.cluster.id = sim_node_id(node),
                                        .data_dir = "",
                                        .workers = MQ_WORKERS,
                                        .access = (struct access *)(void *)n};
    struct inbox *inboxes[MQ_WORKERS];
    sim_state_found(rows);
    if (replica_open(&n->replica, &opt, error) != 0) {
        fatal("sim", "node %llu cannot be opened: %s",
              (unsigned long long)sim_node_id(node), error);
    }
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        sim_run_as(node, w + 1);
        mq_worker_open(&n->workers[w], n, w);
        inboxes[w] = n->workers[w].inbox;
    }
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        memcpy(n->workers[w].host.inboxes, inboxes, sizeof(inboxes));
    }
    sim_run_as(node, 0);
    replica_connect(n->replica, inboxes, MQ_WORKERS);
    replica_start(n->replica);
    return n;
}

static void *mqtt_create(struct sim_node *node)
{
    return open_node(node, (struct bytes){0});
}

static uint64_t mqtt_hash(const void *m)
{
    struct mq_node *n = (struct mq_node *)(uintptr_t)m;
    if (n->hash == 0) {
        n->hash = recount_and_hash(replica_machine(n->replica)) | 1;
    }
    return n->hash;
}

/* Saved: the hash of the state, then its rows. */
static void mqtt_save(const void *m, struct buf *out)
{
    const struct mq_node *n = m;
    buf_add_u64(out, mqtt_hash(n));
    sim_state_cut(n->node->checkpoint, out);
}

static void check_loaded(const struct mq_node *n, uint64_t hash)
{
    if (mqtt_hash(n) != hash) {
        sim_fail("node %llu: the loaded state is another than the saved one",
                 (unsigned long long)sim_node_id(n->node));
    }
}

static void *mqtt_load(struct sim_node *node, struct bytes saved)
{
    struct reader r = reader_of(saved);
    uint64_t hash = reader_u64(&r);
    struct mq_node *n = open_node(node, bytes_of(r.p, reader_left(&r)));
    check_loaded(n, hash);
    return n;
}

static void mqtt_install(void *m, struct bytes saved)
{
    struct mq_node *n = m;
    struct reader r = reader_of(saved);
    uint64_t hash = reader_u64(&r);
    n->hash = 0;
    sim_state_install(n->node->checkpoint, bytes_of(r.p, reader_left(&r)));
    check_loaded(n, hash);
}

/* What was written is on its way to the clients, or not. */
static void lose_clients(struct mq_node *n)
{
    struct mq_shared *s = n->shared;
    for (size_t i = 0; i < s->conn_n; i++) {
        struct mq_conn *c = s->conns[i];
        if (c->node == n) {
            c->node = NULL;
            if (sim_below(n->node->sim, 2) == 0) {
                buf_clear(&c->down);
            }
        }
    }
}

static void mqtt_destroy(void *m)
{
    struct mq_node *n = m;
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        sim_run_as(n->node, w + 1);
        mq_worker_stop(&n->workers[w]);
    }
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        sim_run_as(n->node, w + 1);
        mq_worker_close(&n->workers[w]);
    }
    lose_clients(n);
    sim_run_as(n->node, 0);
    replica_stop(n->replica, false);
    replica_destroy(n->replica);
    mem_free(n);
}

/* ---- what happens */

static void mqtt_witness(void *m, const struct cluster_entry *e)
{
    struct mq_node *n = m;
    n->hash = 0;
    mq_log_apply(n->shared, e);
}

static void mqtt_witness_node(void *m, const struct cluster_entry *at,
                              uint64_t node, uint64_t incarnation, bool up)
{
    struct mq_node *n = m;
    n->hash = 0;
    mq_log_node(n->shared, at, node, incarnation, up);
}

static void mqtt_witness_level(void *m, const struct cluster_entry *at)
{
    struct mq_node *n = m;
    struct mq_log *log = &n->shared->log;
    n->hash = 0;
    if (at->index > log->index) {
        log->index = at->index;
        machine_level_raised(log->machine,
                             &(struct machine_at){.index = at->index,
                                                  .stamp_ms = at->stamp_ms,
                                                  .level = at->level});
    }
}

static void mqtt_run(void *m, unsigned thread)
{
    struct mq_node *n = m;
    mq_worker_turn(&n->workers[thread - 1]);
}

void mq_submit(struct mq_node *n, const struct command *c)
{
    struct buf text = {0};
    command_encode(&text, c);
    replica_submit(n->replica, buf_bytes(&text), NULL, NULL);
    buf_close(&text);
}

/* In quiet times a command now and then shows that the log goes on. */
static void probe(struct mq_node *n)
{
    static const struct command nobody = {.type = COMMAND_KICK};
    uint64_t now = clock_boot_ms();
    if (now - n->probe_ms >= PROBE_MS) {
        n->probe_ms = now;
        mq_submit(n, &nobody);
    }
}

static void mqtt_step(void *m, struct rand *random, bool calm)
{
    struct mq_node *n = m;
    mq_clients_step(n, random, calm);
    mq_sink_write(n, random);
    mq_presence_write(n, random);
    mq_bridge_return(n);
    if (!calm || !cluster_is_leader(replica_cluster(n->replica))) {
        return;
    }
    mq_widen_heads(n);
    mq_resume_group(n);
    if (mq_clients_idle(n->shared)) {
        probe(n);
    }
}

static bool note_queued(void *ctx, const struct machine_queued *q)
{
    *(bool *)ctx = true;
    return false;
}

/* A delivery that timed out keeps its number for ever, and is not listed. */
static bool has_queued(const struct machine *m)
{
    bool queued = false;
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        struct machine_session s;
        if (machine_session_get(m, bytes_str(mq_roles[i].id), &s)) {
            machine_queue_list(m, s.id, 0, note_queued, &queued);
        }
    }
    return queued;
}

static bool mqtt_rests(const void *m)
{
    const struct mq_node *n = m;
    struct machine_counts counts;
    machine_counts(replica_machine(n->replica), &counts);
    struct backlog_status backlog;
    backlog_status(replica_machine(n->replica), &backlog);
    return mq_clients_idle(n->shared) &&
           !has_queued(replica_machine(n->replica)) &&
           backlog.disk_messages == 0 && counts.delayed == 0 &&
           mq_group_rests(n);
}

static void mqtt_verdict(const void *m)
{
    const struct mq_node *n = m;
    struct retained *retained = machine_retained(replica_machine(n->replica));
    for (unsigned t = 0; t < MQ_TOPICS; t++) {
        const struct retained_item *item =
            retained_get(retained, bytes_str(mq_topics[t]));
        uint64_t want = n->shared->log.retained[t];
        uint64_t have = 0;
        if (item != NULL) {
            struct reader r = reader_of(message_payload(item->body->message));
            have = reader_u64(&r);
        }
        if (have != want) {
            sim_fail("retained %s is message %llu, the last one set is %llu",
                     mq_topics[t], (unsigned long long)have,
                     (unsigned long long)want);
        }
    }
    pauses_verdict(n);
    if (!n->shared->checked) {
        n->shared->checked = true;
        mq_clients_verdict(n->shared);
        mq_sink_verdict(n->shared);
        mq_presence_verdict(n->shared);
    }
}

static void mqtt_forget(void *shared)
{
    struct mq_shared *s = shared;
    if (s == NULL) {
        return;
    }
    mq_clients_close(s);
    mq_log_close(&s->log);
    mq_presence_close(&s->presence);
    for (size_t i = 0; i < s->conn_n; i++) {
        struct mq_conn *c = s->conns[i];
        buf_close(&c->up);
        buf_close(&c->down);
        mem_free(c);
    }
    u64map_close(&s->late);
    mem_free(s->conns);
    mem_free(s->messages);
    mem_free(s);
}

const struct sim_machine sim_mqtt = {
    .name = "mqtt",
    .entry_bytes_max = 2 * LANE_READ_BYTES,
    .create = mqtt_create,
    .load = mqtt_load,
    .destroy = mqtt_destroy,
    .witness = mqtt_witness,
    .witness_node = mqtt_witness_node,
    .witness_level = mqtt_witness_level,
    .install = mqtt_install,
    .hash = mqtt_hash,
    .hash_every = 16,
    .save = mqtt_save,
    .run = mqtt_run,
    .step = mqtt_step,
    .rests = mqtt_rests,
    .verdict = mqtt_verdict,
    .forget = mqtt_forget,
};
