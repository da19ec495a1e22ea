/* The durable group $share/g/g/#: an operator who gives it policies, and what
 * must hold under each of them. The group $share/s/s/# has only clean sessions,
 * and only the policy for all groups, unless it is kept in memory. */
#include "tests/sim/sim_mqtt.h"

#include "base/counter.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/replays.h"
#include "broker/state/model/settings.h"
#include "broker/state/quota/quota.h"
#include "broker/state/routing/letters.h"
#include "tests/broker/state/import_sample.h"

typedef unsigned long long ull;

/* Each run has one of these, or all of them in turn. Another row would change
 * the runs in seeds.txt. */
static const char *const policies[] = {
    "",
    "strategy=random grace_s=1",
    "strategy=least_inflight ack_timeout_s=1",
    "strategy=sticky",
    "strategy=sticky ack_timeout_s=2 grace_s=1",
    "strategy=hash_clientid",
    "strategy=local ack_timeout_s=1 max_deliveries=3 dead_letter=dead",
    "strategy=hash_topic ordered=true",
    "strategy=hash_topic ordered=true grace_s=1",
    "strategy=hash_topic ordered=true grace_s=2 ack_timeout_s=1",
    "declared=true strategy=hash_topic ordered=true max_deliveries=2",
    "declared=true max_messages=5 overflow=drop_oldest",
    "strategy=hash_clientid ordered=true max_age_s=1 ack_timeout_s=1",
    "ack_timeout_s=1 retry_min_s=1 retry_max_s=2 max_deliveries=3",
    "strategy=hash_topic ordered=true retry_min_s=1 ack_timeout_s=1",
    "ack_timeout_s=1 redeliver_qos2=true on_reject=retry",
    "strategy=sticky ack_timeout_s=1 max_deliveries=2",
    "strategy=hash_topic ordered=true ack_timeout_s=1 max_deliveries=2",
    "rate_messages=200 max_inflight=4 ack_timeout_s=1",
    "ack_timeout_s=1 retry_min_s=1 on_reject=retry",
    "max_age_s=1 on_max_age=dead_letter",
    "paused=true",
};
enum { POLICIES = sizeof policies / sizeof policies[0] };
#define BOUNDED_DRAIN_DRAWS 4U /* of 400 */

/* Every seventh seed has other policies, which needs no further draw. */
static const char *policy_text(uint64_t which)
{
    static const char *const durable[] = {
        "", "durable=true", "durable=true ack_timeout_s=1 max_deliveries=3"};
    return sim_current->opt.seed % 7 == 0
               ? durable[which % (sizeof durable / sizeof *durable)]
               : policies[which];
}

bool mq_clean_group_is_in_memory(void)
{
    return sim_current->opt.seed % 2 == 1;
}

/* ---- the operator */

#define CLEAN_SETTING SHARE_SETTING "/s"

static const char *const names[] = {SHARE_SETTING, SHARE_SETTING "/g",
                                    SHARE_SETTING "/g/g/#"};

static void set_policy(struct mq_node *n, uint64_t scope, uint64_t which)
{
    const char *text = policy_text(which);
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {.name = bytes_str(names[scope]), .value = bytes_str(text)}};
    n->shared->group.repeats_qos2 |=
        scope == 0 && strstr(text, "redeliver_qos2=true") != NULL;
    mq_submit(n, &c);
}

/* Two of three runs have heads so small that most messages go through lanes. */
static void set_heads(struct mq_node *n, struct rand *random)
{
    static const char *const heads[] = {"", "1", "2", "8"};
    static const char *const memory[] = {"", "1000", "20000"};
    struct command c = {.type = COMMAND_SETTING};
    if (rand_below(random, 3) == 0) {
        return;
    }
    c.setting = (struct command_setting){
        bytes_str("queue_head_max"), bytes_str(heads[rand_below(random, 4)])};
    mq_submit(n, &c);
    c.setting =
        (struct command_setting){bytes_str("queue_memory_max"),
                                 bytes_str(memory[rand_below(random, 3)])};
    mq_submit(n, &c);
}

void mq_widen_heads(struct mq_node *n)
{
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bytes_str("queue_head_max"), bytes_str("32")}};
    struct bytes now =
        machine_setting(replica_machine(n->replica), c.setting.name);
    if (now.len == 1) {
        mq_submit(n, &c);
    }
}

void mq_resume_group(struct mq_node *n)
{
    for (size_t scope = 0; scope < sizeof names / sizeof *names; scope++) {
        struct bytes policy = machine_setting(replica_machine(n->replica),
                                              bytes_str(names[scope]));
        if (bytes_equal_str(policy, "paused=true")) {
            set_policy(n, scope, 0);
        }
    }
}

static bool note_message_id(void *id, const struct lane_item *item)
{
    *(uint64_t *)id = item->record.id;
    return true;
}

/* Retries or deletes a job, if possible one whose record is in a lane. */
static void operate_jobs(struct mq_node *n, enum command_jobs_action action)
{
    struct machine *m = replica_machine(n->replica);
    struct command c = {.type = COMMAND_JOBS,
                        .jobs = {bytes_str("$share/g/g/#"), action, 0}};
    const struct group *g = groups_named(machine_groups(m), c.jobs.group);
    if (g == NULL || machine_level(m) < 3) {
        return;
    }
    const struct group_entry *e =
        ordered_last(g->deferred.count > 0 ? &g->deferred : &g->waiting);
    c.jobs.id = e != NULL ? e->row.key : 0;
    const struct lane *lane = group_next_lane(g, NULL);
    if (lane != NULL) {
        const struct lane_range range = {
            .lane = (uint32_t)lane->row.key, .from = lane->back - 1, .span = 1};
        struct lane_read *read = lane_read_begin(machine_lanes(m));
        uint32_t covered = 0;
        (void)lane_read_walk(read, &range, note_message_id, &c.jobs.id,
                             &covered);
        lane_read_end(read);
    }
    mq_submit(n, &c);
}

/* The anonymous user may lose its group. The other purges are those of a user
 * that holds nothing, so the checkers report whatever they delete. */
static void operate_purge(struct mq_node *n, enum command_purge_kind kind)
{
    const char *const objects[COMMAND_PURGE_KINDS] = {
        mq_roles[0].id, "r/0", "$share/g/g/#", "$share/g/g/#"};
    const char *user = kind == COMMAND_PURGE_GROUP ? "" : "absent";
    if (machine_level(replica_machine(n->replica)) >= 4) {
        mq_submit(n, &(struct command){
                         .type = COMMAND_PURGE,
                         .purge = {kind, holder_login(false, bytes_str(user)),
                                   bytes_str(objects[kind])}});
    }
}

/* A purge with a limit, with the id of a recent log entry, or with both. */
static void operate_bounded_drain(struct mq_node *n, struct rand *random)
{
    const struct machine *m = replica_machine(n->replica);
    if (machine_level(m) < BOUNDED_DRAIN_LEVEL) {
        return;
    }
    struct command c = {.type = COMMAND_DRAIN,
                        .drain = {.group = bytes_str("$share/g/g/#"), .max = 4}};
    c.drain.limit = rand_below(random, 12);
    if (c.drain.limit == 0 || rand_below(random, 2) == 0) {
        uint64_t back = rand_below(random, 20) << 16U;
        c.drain.last_id = saturating_sub(machine_last_id(m), back) | UINT16_MAX;
    }
    mq_submit(n, &c);
}

/* It repeats the proposal until that is in the log. */
static void keep_in_memory(struct mq_node *n)
{
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bytes_str(CLEAN_SETTING), bytes_str("durable=false")}};
    if (mq_clean_group_is_in_memory() &&
        machine_setting(replica_machine(n->replica), c.setting.name).len == 0) {
        mq_submit(n, &c);
    }
}

static void operate_group(struct mq_node *n, struct rand *random)
{
    struct mq_group *g = &n->shared->group;
    if (!g->begun) {
        g->begun = true;
        set_heads(n, random);
        g->policy = rand_below(random, POLICIES + 3);
        set_policy(n, 0, g->policy < POLICIES ? g->policy : 0);
    }
    uint64_t draw = rand_below(random, 300);
    if (draw == 0) {
        set_heads(n, random);
    } else if (draw <= COMMAND_JOBS_ACTIONS) {
        operate_jobs(n, (enum command_jobs_action)(draw - 1));
    }
    if (g->policy < POLICIES) {
        return;
    }
    uint64_t what = rand_below(random, 400);
    if (what == 0) {
        uint64_t which = rand_below(random, 3 * POLICIES);
        set_policy(n, which / POLICIES, which % POLICIES);
    } else if (what == 1) {
        const struct command c = {
            .type = COMMAND_DRAIN,
            .drain = {.group = bytes_str("$share/g/g/#"), .max = 2}};
        mq_submit(n, &c);
    } else if (what - 2 < COMMAND_PURGE_KINDS) {
        operate_purge(n, (enum command_purge_kind)(what - 2));
    } else if (what < 2 + COMMAND_PURGE_KINDS + BOUNDED_DRAIN_DRAWS) {
        operate_bounded_drain(n, random);
    }
}

/* An operator takes back or moves a delayed message, now and then. */
static void operate_delayed(struct mq_node *n, struct rand *random)
{
    const struct mq_log *log = &n->shared->log;
    if (rand_below(random, 100) == 0) {
        /* Deletes, and expires before anybody can have it. */
        static const struct command forget = {
            .type = COMMAND_PUBLISH,
            .publish.message = {.topic = {(const uint8_t *)"r/0", 3},
                                .qos = 1,
                                .retain = true}};
        mq_submit(n, &forget);
    }
    if (log->delayed_n == 0 || rand_below(random, 40) != 0) {
        return;
    }
    const struct mq_delayed *d =
        &log->delayed[rand_below(random, log->delayed_n)];
    struct command c = {.type = COMMAND_CANCEL, .cancel = {.id = d->id}};
    uint64_t what = rand_below(random, 3);
    if (what == 0) {
        uint64_t name = 1 + rand_below(random, MQ_NAMES - 1);
        bool by_key = rand_below(random, 3) == 0;
        c = (struct command){
            .type = COMMAND_PUBLISH,
            .publish = {.delayed = true,
                        .delayed_id = bytes_str(mq_names[name]),
                        .listener = bytes_str(by_key ? "key:shop" : ""),
                        .message = {.topic = bytes_str("d/0"), .qos = 1}}};
    } else if (what == 1) {
        c = (struct command){
            .type = COMMAND_MOVE,
            .move = {.id = d->id,
                     .due_ms = d->due + rand_below(random, 2000) - 1000}};
    } else if (d->every_ms != 0 && rand_below(random, 2) == 0) {
        /* Deletes the clients' user, or an API key that owns nothing. */
        c = (struct command){.type = COMMAND_REVOKE,
                             .revoke = {.api = rand_below(random, 3) == 0,
                                        .setting = bytes_str("account")}};
        c.revoke.purges =
            !c.revoke.api && d->id % 2 == 0 &&
            machine_level(replica_machine(n->replica)) >= LOGIN_PURGE_LEVEL;
    }
    mq_submit(n, &c);
}

#define JOB_POLICY SHARE_SETTING "/$queue/operator"

/* With every seventh seed, an operator publishes without a QoS to a queue that
 * has no consumer. The replicas must agree on its job, until that expires. */
static void operate_job(struct mq_node *n)
{
    if (sim_current->opt.seed % 7 != 0 ||
        machine_level(replica_machine(n->replica)) < BROKER_JOBS_LEVEL) {
        return;
    }
    const struct command declare = {
        .type = COMMAND_SETTING,
        .setting = {bytes_str(JOB_POLICY),
                    bytes_str("allow_qos0=true declared=true max_messages=1")}};
    const struct command publish = {
        .type = COMMAND_PUBLISH,
        .publish = {.is_job = true,
                    .expiry_s = 2,
                    .message.topic = bytes_str("operator")}};
    mq_submit(n, &declare);
    mq_submit(n, &publish);
}

/* An operator imports sessions and queues of clients that never connect. The
 * replicas must agree on them through crashes and snapshots. */
static void operate_import(struct mq_node *n, struct rand *random)
{
    if (machine_level(replica_machine(n->replica)) < IMPORT_LEVEL ||
        rand_below(random, 50) != 0) {
        return;
    }
    struct buf record = {0};
    import_sample(&record, 1 + (unsigned)rand_below(random, 3),
                  bytes_str("imported"), bytes_str("imported/#"));
    mq_submit(n, &(struct command){.type = COMMAND_IMPORT,
                                   .import = buf_bytes(&record)});
    buf_close(&record);
    operate_job(n);
}

void mq_operate(struct mq_node *n, struct rand *random)
{
    operate_delayed(n, random);
    operate_group(n, random);
    keep_in_memory(n);
    operate_import(n, random);
    mq_sink_operate(n, random);
    mq_presence_operate(n, random);
    mq_bridge_hold(n);
}

/* ---- what the log says */

void mq_group_setting(struct mq_shared *s, const struct command_setting *c)
{
    struct share_policy p = share_policy_default();
    char error[256];
    if (c->name.p[0] == 'q' || bytes_equal_str(c->name, QUOTA_SHARED_SETTING) ||
        bytes_equal_str(c->name, QUOTA_SEVERAL_SETTING) ||
        bytes_equal_str(c->name, ENDED_MEMORY_SETTING) ||
        bytes_equal_str(c->name, ENDED_DISK_SETTING) ||
        bytes_equal_str(c->name, DEDUP_MEMORY_SETTING)) {
        return; /* the nodes set these themselves */
    }
    if (bytes_equal_str(c->name, CLEAN_SETTING) ||
        bytes_equal_str(c->name, JOB_POLICY)) {
        return;
    }
    if (share_policy_apply(&p, c->value, error) != 0) {
        sim_fail("the operator's policy is not valid: %s", error);
        return;
    }
    struct mq_group *g = &s->group;
    g->settings++;
    g->timeouts = g->timeouts || p.ack_timeout_s != 0;
    /* Only a policy that stays, and that gives up, gets rid of such messages.
     */
    bool stays = g->policy < POLICIES;
    g->poisoned = stays && p.ack_timeout_s != 0 && p.max_deliveries != 0;
    g->rejected = stays && p.on_reject == SHARE_ON_REJECT_DEAD_LETTER;
    /* Who reads late may have what was given up, behind what came next. */
    g->ordered = g->settings == 1 && p.ordered && p.max_deliveries == 0 &&
                 p.max_age_s == 0;
    s->log.group = s->log.group || (p.declared && c->name.len > 14);
}

void mq_group_routed(struct mq_shared *s, struct mq_message *m)
{
    m->group_rank = s->group.ordered ? ++s->group.rank : 0;
}

/* Drops that only groups make here: nothing else has limits. */
bool mq_group_drops(int counter)
{
    return counter == COUNTER_DELIVERY_DROPPED_AGE ||
           counter == COUNTER_DELIVERY_DROPPED_QUEUE_FULL ||
           counter == COUNTER_DELIVERY_DROPPED_DELIVERIES ||
           counter == COUNTER_DELIVERY_DROPPED_DRAINED;
}

/* ---- what members see */

/* Does this connection have its session at the end of the log? */
static bool owns(const struct mq_shared *s, uint64_t token)
{
    if (token == 0) {
        return false;
    }
    const struct mq_conn *conn = s->conns[token - 1];
    const struct mq_owner *o = &s->log.places[conn->client].owner;
    return o->token == token && s->log.live[o->node] == o->incarnation;
}

/* Messages of one topic come up in the order of the log, whoever gets them. */
static void check_key(struct mq_shared *s, const struct mq_message *m,
                      uint64_t number)
{
    if (m->group_rank == 0 || m->qos != 1 || m->routed != 1 ||
        s->group.settings != 1) {
        return;
    }
    uint64_t *last = &s->group.last[m->publisher][m->topic];
    if (m->group_rank < *last) {
        sim_fail("message %llu of %s on %s comes out of order to the group",
                 (ull)number, mq_roles[m->publisher].id, mq_topics[m->topic]);
    }
    *last = m->group_rank;
}

static bool stays(const struct mq_shared *s, uint64_t token)
{
    return owns(s, token) && !mq_roles[s->conns[token - 1]->client].churns;
}

/* One member at a time (of each copy, if its publisher said it twice), unless
 * one has been silent for too long, or may have left with what it had. */
void mq_group_take(struct mq_shared *s, uint64_t token, uint64_t number)
{
    struct mq_message *m = mq_message(s, number);
    if (m->routed == 1 && m->holder != 0 && m->holder != token &&
        !s->group.timeouts && stays(s, m->holder) && stays(s, token)) {
        sim_fail("message %llu is with %s and with %s", (ull)number,
                 mq_roles[s->conns[m->holder - 1]->client].id,
                 mq_roles[s->conns[token - 1]->client].id);
    }
    m->holder = token;
    if (!m->group_seen) {
        m->group_seen = true;
        if (owns(s, token)) { /* else it came too late to count */
            check_key(s, m, number);
        }
    }
}

/* ---- the end */

bool mq_group_rests(const struct mq_node *n)
{
    struct groups *gs = machine_groups(replica_machine(n->replica));
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        if (g->entry_count > 0 || group_waiting(g) > 0) {
            return false;
        }
    }
    return true;
}

static bool note_dead(void *ctx, const struct lane_item *item)
{
    struct reader r = reader_of(item->record.message.payload);
    mq_message(ctx, reader_u64(&r))->dead = true;
    return true;
}

/* The reference's machine has all its records in memory. */
void mq_read_dead_letters(struct mq_shared *s, const char *group,
                          bool (*fn)(void *s, const struct lane_item *item))
{
    struct lanes *lanes = machine_lanes(s->log.machine);
    const struct lane *lane = lanes_find(lanes, bytes_str(group));
    if (lane == NULL) {
        return;
    }
    struct lane_read *read = lane_read_begin(lanes);
    const struct lane_range all = {.lane = (uint32_t)lane->row.key,
                                   .from = lane->front,
                                   .span = lane_span(lane)};
    uint32_t covered = 0;
    if (lane_read_walk(read, &all, fn, s, &covered) != 0 ||
        covered != all.span) {
        sim_fail("the dead letters cannot be read");
    }
    lane_read_end(read);
}

/* By default, a group of clean sessions loses no acknowledged message, whatever
 * happens to its members and to the nodes. At QoS 2, a member owns a message
 * from its PUBREC on, and a repeated PUBLISH may be older than the group. */
static bool is_lost_by_clean_group(const struct mq_shared *s,
                                   const struct mq_message *m)
{
    bool promised = m->topic == MQ_TOPIC_S && m->answered && m->qos > 0 &&
                    s->joined != 0 && m->at > s->joined &&
                    (m->qos == 1 || !m->resent) &&
                    !mq_clean_group_is_in_memory();
    bool handled = m->qos == 1 ? m->group_acked : m->group_seen;
    return promised && !handled && !m->dead;
}

void mq_group_verdict(struct mq_shared *s)
{
    mq_read_dead_letters(s, "$share/g/g/#", note_dead);
    mq_read_dead_letters(s, "$share/s/s/#", note_dead);
    size_t cursor = 0;
    uint64_t number = 0;
    uint64_t unseen = s->group.unseen;
    uint64_t last = 0;
    while (u64map_next(&s->log.group_expected, &cursor, &number) != NULL) {
        const struct mq_message *m = mq_message(s, number);
        if (!m->group_acked && !m->dead) {
            unseen++;
            last = number;
        }
    }
    for (number = 1; number <= s->message_n; number++) {
        if (is_lost_by_clean_group(s, &s->messages[number])) {
            unseen++;
            last = number;
        }
    }
    if (unseen > s->log.group_dropped) {
        sim_fail(
            "%llu messages of the groups (as %llu) are neither acknowledged "
            "nor dead letters, and %llu were dropped",
            (ull)unseen, (ull)last, (ull)s->log.group_dropped);
    }
}
