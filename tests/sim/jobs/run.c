/* The phases of a jobs run: start the nodes, declare the group, publish the
 * jobs under the scenario's trouble, and wait until all have ended. */
#include "tests/sim/jobs/jobs.h"

#include "base/mem.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/session/step.h"
#include "broker/state/ground/dedup.h"
#include "broker/state/ground/groups/groups.h"
#include "cluster/common/levels.h"
#include "tests/sim/jobs/move.h"
#include "tests/support/silent_events.h"

#include <stdio.h>

#define TICK_US       (10 * JOBS_MS)
#define STEP_US       (100 * JOBS_MS)
#define PHASE_MAX_US  (300 * JOBS_SECOND)
#define RECOVERY_US   (8 * JOBS_SECOND)
#define STUCK_US      (30 * JOBS_SECOND)
#define ONE_OF(j, of) ((of)[sim_below((j)->sim, sizeof(of) / sizeof *(of))])

static bool one_in(const struct jobs *j, uint64_t n)
{
    return sim_below(j->sim, n) == 0;
}

static uint64_t any_node(const struct jobs *j)
{
    return 1 + sim_below(j->sim, j->sim->opt.nodes);
}

/* ---- the scenario */

static void draw_keys(struct jobs *j)
{
    static const uint32_t key_counts[] = {1, 7, 8, 20, 60, 300, 100000};
    static const uint32_t heads[] = {0, 16, 32, 64};
    struct jobs_scenario *s = &j->scenario;
    s->key_count = s->crowded ? 100 : ONE_OF(j, key_counts);
    s->head_max = ONE_OF(j, heads);
    s->skewed = one_in(j, 3);
    s->mixed_sizes = one_in(j, 3);
    for (uint32_t number = 1; number <= JOBS_MAX; number++) {
        struct job *job = &j->jobs[number];
        bool hot = s->skewed && one_in(j, 2);
        job->topic = hot ? 0 : (uint32_t)sim_below(j->sim, s->key_count);
        for (job->key = 1; j->jobs[job->key].topic != job->topic; job->key++) {
        }
    }
}

static void draw_limits(struct jobs *j)
{
    struct jobs_scenario *s = &j->scenario;
    s->max_inflight = one_in(j, 8) ? 12 : 0;
    s->rate_messages = one_in(j, 8) ? 40 : 0;
    s->fair = one_in(j, 4);
    s->max_inflight_per_key =
        one_in(j, 5) ? 1 + (uint32_t)sim_below(j->sim, 3) : 0;
}

static void draw_scenario(struct jobs *j)
{
    static const char *const strategies[] = {
        "round_robin", "round_robin", "least_inflight", "random",
        "local",       "sticky",      "hash_topic"};
    static const uint32_t longest_ms[] = {0, 200, JOBS_TIME_MAX_MS,
                                          JOBS_TIME_MAX_MS};
    static const uint32_t prefetch[] = {0, 0, 0, 0, 1, 10};
    struct jobs_scenario *s = &j->scenario;
    s->trouble = (enum trouble)sim_below(j->sim, TROUBLES);
    s->qos = one_in(j, 4) ? 2 : 1;
    s->ordered = one_in(j, 3);
    bool hashes = s->ordered && one_in(j, 2);
    s->strategy = hashes ? "hash_topic" : ONE_OF(j, strategies);
    s->repeats_reports = one_in(j, 2);
    s->ack_timeout_s = one_in(j, 2) ? JOBS_TIMEOUT_S : 0;
    s->max_deliveries = (uint32_t)sim_below(j->sim, 4);
    s->prefetch = ONE_OF(j, prefetch);
    s->grace_s = one_in(j, 5) ? 1 : 0;
    s->longest_ms = ONE_OF(j, longest_ms);
    s->job_count = 100 + (uint32_t)sim_below(j->sim, JOBS_MAX - 100);
    if (s->trouble == TROUBLE_POISON || s->trouble == TROUBLE_ABANDONED) {
        /* Nothing else would end the bad job. */
        s->bad_job = 1 + (uint32_t)sim_below(j->sim, s->job_count / 2);
        s->qos = 1;
        s->grace_s = 0;
        s->endless = s->trouble == TROUBLE_POISON && s->max_deliveries == 0;
        s->max_deliveries = s->endless ? 0 : 2 + s->max_deliveries % 2;
    }
    if (s->trouble == TROUBLE_ABANDONED) {
        s->ack_timeout_s = JOBS_TIMEOUT_S;
    }
    if (s->trouble == TROUBLE_HUNG || s->trouble == TROUBLE_SLOW) {
        s->ack_timeout_s = 0;
    }
    if (s->trouble == TROUBLE_FAILING) {
        s->qos = 1;
        s->max_deliveries = 0;
        s->crowded = one_in(j, 3);
    }
    if (s->crowded) {
        s->ordered = true;
        s->strategy = "hash_topic";
        s->prefetch = 1;
        s->longest_ms = 0;
        s->job_count = JOBS_MAX - 1;
    }
    if (s->ack_timeout_s == 0 && s->longest_ms == JOBS_TIME_MAX_MS) {
        /* A reservation behind such a job violates J7 unless it is recalled. */
        s->longest_ms *= 5;
        s->job_count /= 2;
    }
    s->steps = s->qos == 1 && one_in(j, 3);
    draw_keys(j);
    if (s->trouble == TROUBLE_UPGRADE) {
        s->old_level = SERVING_LEVEL;
    }
    if (!s->crowded) {
        draw_limits(j);
    }
    if (s->trouble == TROUBLE_NONE && one_in(j, 2)) {
        *s = (struct jobs_scenario){.equal = true,
                                    .qos = 1,
                                    .strategy = "round_robin",
                                    .job_count = s->job_count};
    }
}

static void draw_consumers(struct jobs *j)
{
    static const uint16_t receive_max[] = {UINT16_MAX, UINT16_MAX, 100, 10};
    j->consumer_count = j->scenario.crowded
                            ? JOBS_CONSUMERS_MAX
                            : 1 + sim_below(j->sim, JOBS_CONSUMERS_MAX);
    for (size_t i = 0; i < j->consumer_count; i++) {
        struct job_consumer *c = &j->consumers[i];
        c->kind = (enum consumer_kind)sim_below(j->sim, CONSUMER_KINDS);
        bool answers =
            j->scenario.steps || j->scenario.trouble == TROUBLE_FAILING;
        if ((answers && c->kind == CONSUMER_EARLY) || j->scenario.crowded) {
            c->kind = CONSUMER_SERIAL;
        }
        c->persistent = one_in(j, 2);
        c->receive_max = ONE_OF(j, receive_max);
        /* Some join a group that is busy. */
        c->returns_at = j->sim->now;
        c->returns_at += one_in(j, 3) ? sim_below(j->sim, 8 * JOBS_SECOND) : 0;
        if (j->scenario.equal) {
            *c = (struct job_consumer){.kind = CONSUMER_POOLED,
                                       .receive_max = UINT16_MAX};
        }
        sim_trace(j->sim, "consumer %zu: kind %d, persistent %d, maximum %u", i,
                  (int)c->kind, c->persistent, c->receive_max);
    }
}

static bool set_policy(struct jobs *j, uint64_t node)
{
    const struct jobs_scenario *s = &j->scenario;
    struct buf text = {0};
    buf_printf(&text,
               "declared=true strategy=%s ordered=%s ack_timeout_s=%u "
               "max_deliveries=%u grace_s=%u",
               s->strategy, s->ordered ? "true" : "false", s->ack_timeout_s,
               s->max_deliveries, s->grace_s);
    buf_printf(&text, " job_properties=true history=true prefetch=%u paused=%s",
               s->prefetch, j->paused_at != 0 ? "true" : "false");
    buf_printf(&text, " max_inflight=%u rate_messages=%u", s->max_inflight,
               s->rate_messages);
    /* In an ordered group, 0 can stand for a limit of 1. */
    uint32_t per_key = s->ordered && s->max_inflight_per_key == 0
                           ? UINT32_MAX
                           : s->max_inflight_per_key;
    buf_printf(&text, " fair=%s max_inflight_per_key=%u",
               s->fair ? "true" : "false", per_key);
    if (jobs_run_late(s)) {
        buf_add_str(&text,
                    " retry_min_s=2 retry_max_s=2"); /* some are on disk */
    }
    if (s->trouble == TROUBLE_FAILING) {
        buf_printf(&text, " on_reject=retry retry_min_s=%d retry_max_s=%d",
                   JOBS_RETRY_S, 2 * JOBS_RETRY_S);
    }
    sim_trace(j->sim, "trouble %d, QoS %u, bad job %u, %.*s", (int)s->trouble,
              s->qos, s->bad_job, (int)text.len, (const char *)text.data);
    bool proposed =
        jobs_submit(j, node,
                    &(struct command){.type = COMMAND_SETTING,
                                      .setting = {bytes_str(JOBS_SETTING),
                                                  buf_bytes(&text)}});
    buf_close(&text);
    return proposed;
}

/* A small head makes a few hundred jobs behave like a large backlog. */
static void set_head(struct jobs *j)
{
    char value[16];
    (void)snprintf(value, sizeof value, "%u", j->scenario.head_max);
    sim_trace(j->sim, "%u keys, head of %s", j->scenario.key_count, value);
    (void)jobs_submit(j, 1,
                      &(struct command){.type = COMMAND_SETTING,
                                        .setting = {bytes_str("queue_head_max"),
                                                    bytes_str(value)}});
}

/* ---- load and trouble, every 100 ms */

static bool publish_job(struct jobs *j, uint64_t node, uint32_t job)
{
    char topic[16];
    uint8_t payload[JOBS_SIZE_MAX] = {0};
    size_t size = j->scenario.mixed_sizes ? JOBS_SIZE_MAX >> job % 10 : 8;
    (void)snprintf(topic, sizeof topic, JOBS_TOPIC, j->jobs[job].topic);
    (void)bytes_put_u32(bytes_put_u32(payload, 0), job);
    struct command c = {.type = COMMAND_PUBLISH,
                        .publish = {.expiry_s = UINT32_MAX,
                                    .message = {.topic = bytes_str(topic),
                                                .payload = {payload, size},
                                                .qos = j->scenario.qos}}};
    if (j->scenario.steps) {
        step_describe(&c, &(struct step){.key = {payload, 8}},
                      (struct delayed_owner){0});
    }
    struct buf properties = {0};
    if (jobs_have_answers(&j->scenario)) {
        char answer[32];
        (void)snprintf(answer, sizeof answer, JOBS_ANSWER, job);
        property_put_pair(&properties, bytes_str(JOB_RESULT_PROPERTY),
                          bytes_str(answer));
        c.publish.message.properties = buf_bytes(&properties);
    }
    bool submitted = jobs_submit(j, node, &c);
    buf_close(&properties);
    return submitted;
}

static void publish_burst(struct jobs *j)
{
    uint64_t node = any_node(j);
    uint64_t count = 1 + sim_below(j->sim, one_in(j, 4) ? 80 : 8);
    for (; count > 0 && j->published < j->scenario.job_count; count--) {
        j->published += publish_job(j, node, j->published + 1);
    }
    for (unsigned n = 0; j->scenario.steps && j->published > 0 && n < 4; n++) {
        uint32_t job = 1 + (uint32_t)sim_below(j->sim, j->published);
        if (j->sim->now < j->keys_known_until) {
            (void)publish_job(j, any_node(j), job);
        }
    }
}

static void repeat_report(struct jobs *j)
{
    size_t count =
        j->report_count < JOBS_REPORTS_MAX ? j->report_count : JOBS_REPORTS_MAX;
    const struct logged_report *logged = &j->reports[sim_below(j->sim, count)];
    struct buf list = {0};
    command_report_put(&list, &logged->report);
    (void)jobs_submit(
        j, logged->node,
        &(struct command){.type = COMMAND_ACK, .ack = {buf_bytes(&list), 1}});
    buf_close(&list);
}

static void restart_node(struct jobs *j, struct sim_node *n)
{
    struct sim *s = j->sim;
    if (n->alive) {
        uint64_t down_us = sim_below(s, 3 * JOBS_SECOND);
        sim_node_crash(n, false);
        sim_schedule(s, down_us,
                     (struct sim_event){.kind = SIM_START, .node = n->id});
        j->stable_from = s->now + down_us + RECOVERY_US;
        consumers_read(j);
    }
}

/* False if every node is upgraded. */
static bool upgrade_next(struct jobs *j)
{
    for (unsigned id = 1; id <= j->sim->opt.nodes; id++) {
        struct sim_node *n = &j->sim->nodes[id];
        if (n->level_max != 0) {
            n->level_max = 0;
            restart_node(j, n);
            return true;
        }
    }
    return false;
}

static void cause_trouble(struct jobs *j)
{
    enum trouble trouble = j->scenario.trouble;
    bool mixed = trouble == TROUBLE_MIXED;
    struct job_consumer *c =
        &j->consumers[sim_below(j->sim, j->consumer_count)];
    if ((mixed || trouble == TROUBLE_UNSUBSCRIBES) && one_in(j, 15)) {
        consumer_unsubscribe(j, c);
    }
    if ((mixed || trouble == TROUBLE_HANG_UPS) && one_in(j, 20)) {
        consumer_hang_up(j, c);
    }
    if ((mixed || trouble == TROUBLE_PAUSES) && one_in(j, 25)) {
        j->paused_at = j->paused_at == 0 ? j->sim->now : 0;
        (void)set_policy(j, 1);
    }
    if ((mixed || trouble == TROUBLE_NODES) && one_in(j, 50)) {
        restart_node(j, &j->sim->nodes[any_node(j)]);
    }
    if (trouble == TROUBLE_UPGRADE && one_in(j, 15)) {
        (void)upgrade_next(j);
    }
}

/* ---- phases */

static void step(struct jobs *j)
{
    struct sim *s = j->sim;
    for (uint64_t end = s->now + STEP_US; s->now < end && !s->failed;) {
        sim_advance(s, s->now + TICK_US);
        consumers_step(j);
    }
    if (j->scenario.repeats_reports && j->report_count > 0 && one_in(j, 3)) {
        repeat_report(j);
    }
    /* The oracle takes every queued message for a job. */
    if (jobs_group(j) != NULL && j->full.fillers == 0) {
        jobs_oracle_step(j);
    }
}

/* The time counts from the last job that ended: a single batching consumer
 * with a prefetch of 1 needs 2 s for each job. */
static void wait_for(struct jobs *j, bool (*done)(struct jobs *),
                     const char *what)
{
    struct sim *s = j->sim;
    uint64_t deadline = s->now + PHASE_MAX_US;
    uint64_t fewest = UINT64_MAX;
    while (!s->failed && !done(j)) {
        const struct group *g = jobs_group(j);
        if (g != NULL && group_unfinished(g) < fewest) {
            fewest = group_unfinished(g);
            deadline = s->now + PHASE_MAX_US;
        }
        if (s->now >= deadline) {
            sim_fail("timed out waiting for %s", what);
        }
        step(j);
    }
}

static bool all_serve(struct jobs *j)
{
    struct sim *s = j->sim;
    uint64_t all = CLUSTER_NODE_BIT(s->opt.nodes + 1) - 2;
    uint32_t level = s->nodes[s->opt.nodes].level_max;
    return sim_check_converged(s) && core_live(sim_leader(s)->core) == all &&
           (level != 0 || machine_level(j->reference) == MACHINE_LEVEL_MAX);
}

/* A proposal can be lost with its node, so this repeats it. */
static bool is_running(struct jobs *j)
{
    const struct group *g = jobs_group(j);
    bool running = g != NULL && !g->policy.paused;
    if (!running) {
        (void)set_policy(j, 1);
    }
    return running;
}

static bool all_ended(struct jobs *j)
{
    return is_running(j) && group_unfinished(jobs_group(j)) == 0 &&
           all_serve(j);
}

/* J13. An ordered group holds back the poison job's key, and an unordered
 * sticky one is read as one sequence. */
static bool others_passed(struct jobs *j)
{
    const struct jobs_scenario *s = &j->scenario;
    if (!s->ordered && jobs_group(j)->policy.strategy == SHARE_STICKY) {
        return true;
    }
    for (uint32_t number = 1; number <= j->published; number++) {
        const struct job *job = &j->jobs[number];
        bool may_wait = number == s->bad_job ||
                        (s->ordered && job->key == j->jobs[s->bad_job].key);
        if (!may_wait && job->rank != 0 && job->acknowledged_by == 0) {
            return false;
        }
    }
    return true;
}

/* Seven nodes are three voters and four replicas. */
static void start_nodes(struct jobs *j)
{
    struct sim *s = j->sim;
    sim_begin(s);
    s->calm = true;
    if (j->scenario.mixed_sizes) {
        /* The log keeps as many jobs as ever. A node that needs a snapshot
         * loses its connections, which is a trouble of its own. */
        s->cache_bytes *= 32;
    }
    s->disk_max = one_in(j, 3) ? 30 * JOBS_MS : 2 * JOBS_MS;
    s->bootstrap_n = s->opt.nodes == SIM_NODES_MAX ? 3 : s->opt.nodes;
    s->grows = true;
    for (unsigned id = 1; id <= s->opt.nodes; id++) {
        s->nodes[id].level_max = j->scenario.old_level;
    }
    wait_for(j, all_serve, "the cluster to start");
}

/* J7 applies to a stuck consumer's jobs only once the others are idle. */
static void outlast_backlog(struct jobs *j)
{
    uint64_t end = j->sim->now + STUCK_US;
    while (!j->sim->failed && j->sim->now < end) {
        step(j);
    }
}

static void run_full_disk(struct jobs *j)
{
    wait_for(j, full_disk_fill, "a backlog on disk");
    restart_node(j, &j->sim->nodes[any_node(j)]);
    wait_for(j, full_disk_hold, "time-outs to pass the full group");
    restart_node(j, &j->sim->nodes[any_node(j)]);
    wait_for(j, full_disk_release, "the held time-outs");
    wait_for(j, all_serve, "the nodes to agree");
}

static void run_move(struct jobs *j)
{
    wait_for(j, move_strand_jobs, "jobs in the old queue");
    wait_for(j, move_collect_copies, "jobs in both queues");
    restart_node(j, &j->sim->nodes[any_node(j)]);
    wait_for(j, move_until_full, "a move to fill its destination");
    restart_node(j, &j->sim->nodes[any_node(j)]);
    wait_for(j, move_finish, "the end of the move");
    wait_for(j, all_serve, "the nodes to agree");
}

void jobs_drive(struct sim *s)
{
    struct jobs *j = mem_zalloc(1, sizeof *j);
    s->shared = j;
    j->sim = s;
    j->reference =
        machine_create(&(struct machine_options){.events = &silent_events});
    draw_scenario(j);
    start_nodes(j);
    wait_for(j, is_running, "the group");
    set_head(j);
    draw_consumers(j);
    for (unsigned n = 0; j->scenario.equal && n < 10; n++) {
        step(j); /* they all subscribe */
    }
    j->keys_known_until = s->now + DEDUP_WINDOW_DEFAULT_S * JOBS_SECOND / 2;
    uint64_t end = s->now + s->opt.seconds * JOBS_SECOND / 2;
    while (!s->failed && s->now < end) {
        if (one_in(j, 8)) {
            publish_burst(j);
        }
        if (j->scenario.steps) {
            shop_step(j);
        }
        cause_trouble(j);
        step(j);
    }
    while (!s->failed && upgrade_next(j)) {
        step(j);
    }
    if (j->scenario.trouble == TROUBLE_HUNG ||
        j->scenario.trouble == TROUBLE_SLOW) {
        outlast_backlog(j);
    }
    j->paused_at = 0;
    j->healed = true;
    if (j->scenario.endless) {
        wait_for(j, others_passed,
                 "J13: the other jobs to pass the poison job");
        j->repaired = true;
    }
    wait_for(j, all_ended, "the last job to end");
    if (!s->failed) {
        jobs_oracle_finish(j);
        jobs_oracle_shares(j);
        jobs_oracle_history(j);
    }
    if (!s->failed && j->scenario.trouble == TROUBLE_NODES) {
        run_full_disk(j);
        run_move(j);
    }
}

void jobs_destroy(void *jobs)
{
    struct jobs *j = jobs;
    consumers_close(j);
    machine_destroy(j->reference);
    mem_free(j);
}
