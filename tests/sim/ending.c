/* Each phase looks at the leader's state, proposes what is still to be done,
 * and returns a description of that, or NULL. So lost proposals do no harm. */
#include "tests/sim/ending.h"

#include "base/mem.h"
#include "broker/state/ground/store/lanes_named.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/sinks.h"
#include "broker/state/routing/letters_private.h"
#include "tests/sim/default_node.h"

#define TICK_US      (UINT64_C(10) * SIM_MS)
#define ROUND_US     (UINT64_C(250) * SIM_MS)
#define QUIET_US     (UINT64_C(3000) * SIM_MS)
#define PHASE_MAX_US (UINT64_C(300000) * SIM_MS)
#define FIRST_TOKEN  (UINT64_C(1) << 30) /* above those of the machines */
#define CONNS_MAX    32U
#define BATCH_MAX    256U /* commands of one kind in a round */
#define OPEN_POLICY                                                            \
    "declared=true paused=false dead_letter= max_age_s=0 max_messages=0"

struct ending {
    struct sim *sim;
    struct sim_machine machine;
    struct mq_node *leader; /* during a phase */
    struct machine *state;  /* the leader's */
    unsigned proposed;      /* in this round */
    struct mq_conn conns[CONNS_MAX];
    size_t conn_count;
    struct mq_conn *consumer; /* NULL: not connected */
    const struct sim_node *consumer_node;
    uint64_t consumer_life;
    uint64_t last_index, quiet_since;
};

static bool propose(struct ending *e, const struct command *c)
{
    mq_submit(e->leader, c);
    return ++e->proposed < BATCH_MAX;
}

/* ---- a consumer of everything */

static void subscribe(struct ending *e, struct bytes filter)
{
    const struct packet_filter wanted = {.filter = filter, .qos = 1};
    packet_subscribe_encode(&e->consumer->up, MQTT_5_0, 1, &wanted, 1,
                            (struct bytes){0});
    mq_wake(e->consumer);
}

static void connect_consumer(struct ending *e)
{
    if (e->conn_count == CONNS_MAX) {
        sim_fail("E1: the consumer keeps losing its connection");
        return;
    }
    struct sim_node *n = e->leader->node;
    e->consumer = &e->conns[e->conn_count++];
    e->consumer->token = FIRST_TOKEN + e->conn_count;
    e->consumer_node = n;
    e->consumer_life = n->life;
    packet_connect_encode(
        &e->consumer->up,
        &(struct packet_connect){.version = MQTT_5_0,
                                 .clean_start = true,
                                 .client_id = bytes_str("ending")});
    sim_run_as(n, 1 + (unsigned)(e->consumer->token % MQ_WORKERS));
    mq_accept(e->leader, e->consumer);
    sim_run_as(n, 0);
    subscribe(e, bytes_str("#"));
}

static void consume(struct ending *e)
{
    if (e->consumer == NULL || e->consumer->session == NULL ||
        e->consumer_node->life != e->consumer_life) {
        e->consumer = NULL;
        return;
    }
    struct mq_packet p;
    while (mq_read(e->consumer, &p)) {
        if (p.type == PACKET_PUBLISH && p.qos > 0) {
            mq_write_ack(e->consumer, PACKET_PUBACK, p.id);
        }
    }
}

static bool list_entry(void *ids, const struct group_entry *entry)
{
    buf_add_uvarint(ids, entry->row.key);
    return true;
}

static void confirm_sink(struct ending *e, const struct group *g)
{
    struct buf ids = {0};
    sink_entries(g, 0, list_entry, &ids);
    if (ids.len > 0) {
        (void)propose(e, &(struct command){.type = COMMAND_SINK,
                                           .sink.delivered = buf_bytes(&ids)});
    }
    buf_close(&ids);
}

/* Declares the group, and lets it accept and deliver every message. */
static void open_group(struct ending *e, struct bytes subscription)
{
    struct buf name = {0};
    if (share_setting_name(&name, subscription) == 0 &&
        !bytes_equal_str(machine_setting(e->state, buf_bytes(&name)),
                         OPEN_POLICY)) {
        (void)propose(e,
                      &(struct command){.type = COMMAND_SETTING,
                                        .setting = {buf_bytes(&name),
                                                    bytes_str(OPEN_POLICY)}});
    }
    buf_close(&name);
}

/* ---- phases */

static bool end_session(void *e, const struct machine_session *s)
{
    return propose(e, &(struct command){.type = COMMAND_KICK,
                                        .kick = {s->client_id, true}});
}

static bool cancel_delayed(void *e, const struct delayed_view *v)
{
    return propose(
        e, &(struct command){.type = COMMAND_CANCEL, .cancel.id = v->id});
}

static const char *end_clients(struct ending *e)
{
    machine_sessions_list(e->state, 0, end_session, e);
    delayed_list(e->state->delayed, 0, cancel_delayed, e);
    return e->proposed > 0 ? "E3: sessions or delayed messages remain" : NULL;
}

static const char *drain(struct ending *e)
{
    const char *remaining = NULL;
    struct buf name = {0};
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(e->state->groups, &cursor)) != NULL) {
        if (g->policy.stream || group_unfinished(g) == 0) {
            continue;
        }
        remaining = "E1: a backlog does not drain";
        buf_clear(&name);
        groups_full(&name, g);
        if (g->policy.sink) {
            confirm_sink(e, g);
        } else if (g->member_count == 0 && e->consumer != NULL) {
            open_group(e, buf_bytes(&name));
            subscribe(e, buf_bytes(&name));
        }
    }
    buf_close(&name);
    return remaining;
}

static void replay_list(struct ending *e, const struct lane *list)
{
    struct bytes name = buf_bytes(&list->name);
    struct bytes prefix = bytes_str("$share/" SINK_GROUP_PREFIX);
    bool is_sink = name.len > prefix.len &&
                   bytes_equal(bytes_of(name.p, prefix.len), prefix);
    /* The letters of a deleted sink have no receiver, and a refused request for
     * a time-out is never replayed. Both are deleted. */
    bool replays = is_sink ? letters_can_replay(e->state, name)
                           : !bytes_equal_str(name, LETTERS_MISADDRESSED);
    if (!is_sink) {
        open_group(e, name);
    }
    if (list->request_count == 0) {
        (void)propose(
            e, &(struct command){
                   .type = COMMAND_LETTERS,
                   .letters = {.name = name, .replay = replays, .all = true}});
    }
}

static const char *replay_and_drain(struct ending *e)
{
    if (e->consumer == NULL) {
        connect_consumer(e);
        return "E1: the consumer cannot connect";
    }
    size_t lists = lanes_named_count(e->state->lanes);
    struct ordered_pos pos = ordered_first();
    for (size_t i = 0; i < lists; i++) {
        replay_list(e, lanes_named_next(e->state->lanes, &pos));
    }
    const char *backlog = drain(e);
    return lists > 0 ? "E2: dead letters are not replayed" : backlog;
}

static void clear_retained(void *e, const struct row *row)
{
    const struct retained_item *item =
        container_of(row, const struct retained_item, row);
    const struct message_parts empty = {
        .topic = message_topic(item->body->message), .retain = true};
    (void)propose(e, &(struct command){.type = COMMAND_PUBLISH,
                                       .publish = {.expiry_s = UINT32_MAX,
                                                   .message = empty}});
}

static const char *check_counters(struct ending *e)
{
    (void)end_clients(e);
    (void)drain(e); /* a sink gets the consumer's presence events */
    retained_rows(e->state->retained, clear_retained, e);
    struct machine_counts counts;
    struct backlog_status backlog;
    machine_counts(e->state, &counts);
    backlog_status(e->state, &backlog);
    const struct {
        uint64_t value;
        const char *violation;
    } counters[] = {
        {counts.sessions | counts.online, "E3: sessions remain"},
        {counts.subscriptions | counts.members, "E3: subscriptions remain"},
        {counts.retained, "E3: retained messages remain"},
        {counts.queued | backlog.memory_bytes, "E3: heads are not empty"},
        {backlog.disk_messages | backlog.key_lanes, "E3: lanes are not empty"},
        {backlog.fanouts, "E3: fan-outs remain"},
        {counts.bodies | counts.body_bytes, "E3: message bodies remain"},
    };
    for (size_t i = 0; i < sizeof counters / sizeof *counters; i++) {
        if (counters[i].value != 0) {
            return counters[i].violation;
        }
    }
    return NULL;
}

static const char *check_quiet(struct ending *e)
{
    struct sim *s = e->sim;
    if (e->last_index != s->top) {
        e->last_index = s->top;
        e->quiet_since = s->now;
    }
    if (s->now - e->quiet_since < QUIET_US) {
        return "E5: the log is not quiet";
    }
    return sim_check_converged(s) ? NULL : "E4: the replicas differ";
}

static void run_phase(struct ending *e, const char *(*phase)(struct ending *))
{
    struct sim *s = e->sim;
    uint64_t deadline = s->now + PHASE_MAX_US;
    while (!s->failed) {
        struct sim_node *n = sim_leader(s);
        const char *remaining = "E4: there is no leader";
        if (n != NULL && n->incarnation != 0) {
            e->leader = n->machine;
            e->state = replica_machine(e->leader->replica);
            e->proposed = 0;
            sim_turn_begin(n);
            remaining = phase(e);
            sim_turn_end(n);
        }
        if (remaining == NULL) {
            return;
        }
        if (s->now >= deadline) {
            sim_fail("%s", remaining);
        }
        for (uint64_t end = s->now + ROUND_US; s->now < end;) {
            sim_advance(s, s->now + TICK_US);
            consume(e);
        }
    }
}

/* ---- the machine, without its clients and oracles */

static void forget_hash(void *m, const struct cluster_entry *entry)
{
    ((struct mq_node *)m)->hash = 0;
}

static void on_node(void *m, const struct cluster_entry *entry, uint64_t node,
                    uint64_t incarnation, bool up)
{
    forget_hash(m, entry);
}

static void no_step(void *m, struct rand *random, bool calm)
{
}

struct ending *ending_run(struct sim *s)
{
    struct ending *e = mem_zalloc(1, sizeof *e);
    e->sim = s;
    e->machine = *s->opt.machine;
    e->machine.witness = forget_hash;
    e->machine.witness_level = forget_hash;
    e->machine.witness_node = on_node;
    e->machine.applied = NULL;
    e->machine.run = default_node_run;
    e->machine.step = no_step;
    e->machine.rests = NULL;
    s->opt.machine = &e->machine;
    sim_trace(s, "the ending begins");
    run_phase(e, end_clients);
    run_phase(e, replay_and_drain);
    run_phase(e, check_counters);
    run_phase(e, check_quiet);
    return e;
}

void ending_destroy(struct ending *e)
{
    for (size_t i = 0; e != NULL && i < e->conn_count; i++) {
        buf_close(&e->conns[i].up);
        buf_close(&e->conns[i].down);
    }
    mem_free(e);
}
