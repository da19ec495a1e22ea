/* The producer has no state of its own. It repeats what the log lacks, on any
 * node, together with some jobs that the log already has. */
#include "tests/sim/sets/sets.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/session/step.h"
#include "broker/state/model/machine_internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#define HASH_EVERY 16U
#define PROBE_MS   500U
#define CALLER     "key:producer"
#define LONG_MS    UINT64_C(3600000)

/* A number that depends only on the seed and on `what`. */
static uint64_t drawn(uint64_t what, uint64_t below)
{
    return hash_u64(hash_u64(sim_current->opt.seed) ^ what) % below;
}

static void submit_setting(struct mq_node *n, const char *name,
                           const char *value)
{
    mq_submit(
        n, &(struct command){.type = COMMAND_SETTING,
                             .setting = {bytes_str(name), bytes_str(value)}});
}

static void declare(struct mq_node *n, unsigned queue)
{
    static const char *const heads[] = {"4", "16", "64"};
    static const char *const policies[] = {
        "",
        "retry_min_s=3",
        "ordered=true retry_min_s=2",
        "fair=true retry_min_s=2",
        "max_age_s=3",
        "max_age_s=3 on_max_age=dead_letter retry_min_s=2",
        "max_messages=20 overflow=drop_oldest retry_min_s=2",
        "max_messages=20 overflow=drop_newest",
        "keep_dead_letters=false",
        "rate_messages=30",
    };
    const struct sets_name group =
        sets_group_name(sets_run_of(n), queue, SETS_CURRENT);
    char name[64];
    char policy[256];
    (void)snprintf(name, sizeof name, SHARE_SETTING "/%s", group.text);
    (void)snprintf(policy, sizeof policy,
                   "declared=true on_reject=retry ack_timeout_s=1 prefetch=2 "
                   "max_deliveries=2 history=true job_properties=true "
                   "latest_only=%s %s",
                   queue == 0 ? "true" : "false",
                   policies[drawn(queue, sizeof policies / sizeof *policies)]);
    submit_setting(n, "queue_head_max", heads[drawn(SETS_QUEUES, 3)]);
    submit_setting(n, name, policy);
}

/* ---- the producer */

static struct bytes name_of(struct sets_name *out, unsigned queue, uint32_t set)
{
    (void)snprintf(out->text, sizeof out->text, "s%u-%u", queue, set);
    return bytes_str(out->text);
}

static struct command timeout_of(struct bytes name)
{
    return (struct command){
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .delayed = true,
                    .delayed_id = name,
                    .listener = bytes_str(CALLER),
                    .message = {.topic = bytes_str(SETS_FOLLOW_UP), .qos = 1}}};
}

static void submit_step(struct mq_node *n, struct command *c,
                        struct job_set_request request)
{
    step_describe(c, &(struct step){.set = request},
                  (struct delayed_owner){true, bytes_str(CALLER)});
    mq_submit(n, c);
}

static void open_set(struct mq_node *n, unsigned queue, uint32_t set)
{
    uint64_t number = (uint64_t)set * SETS_QUEUES + queue;
    uint8_t payload[sizeof number];
    struct sets_name name;
    struct command c = timeout_of(name_of(&name, queue, set));
    (void)bytes_put_u64(payload, number);
    c.publish.message.payload = bytes_of(payload, sizeof payload);
    c.publish.delay = drawn(number << 8U, 6) == 0 ? 1500 : LONG_MS;
    c.publish.naming.once = true;
    uint64_t size =
        drawn(number << 16U, drawn(number << 24U, 3) == 0 ? 3 : 100);
    submit_step(n, &c,
                (struct job_set_request){.action = JOB_SET_OPEN,
                                         .number = (uint32_t)size});
}

static void add_job(struct mq_node *n, unsigned queue, uint32_t set,
                    uint32_t index)
{
    uint64_t job = (uint64_t)set * SETS_SIZE_MAX + index;
    uint8_t payload[2 * LANE_SHARE_MIN] = {0};
    char topic[32];
    struct sets_name name;
    (void)bytes_put_u64(payload, job);
    (void)snprintf(topic, sizeof topic, "q%u/%u", queue, sets_topic_of(job));
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {
            .expiry_s = sets_has_expiry(set) && job % 4 == 0 ? 1 : UINT32_MAX,
            .message = {.topic = bytes_str(topic),
                        .payload = {payload,
                                    job % 5 == 0 ? sizeof payload : sizeof job},
                        .qos = 1}}};
    submit_step(n, &c,
                (struct job_set_request){JOB_SET_ADD, index,
                                         name_of(&name, queue, set)});
}

static void add_plain_job(struct mq_node *n, unsigned queue,
                          struct rand *random)
{
    uint64_t job = rand_below(random, SETS_SIZE_MAX);
    uint8_t payload[sizeof job];
    char topic[32];
    char key[24];
    (void)bytes_put_u64(payload, job);
    (void)snprintf(topic, sizeof topic, "q%u/%u", queue, sets_topic_of(job));
    (void)snprintf(key, sizeof key, "%" PRIu64, rand_below(random, UINT32_MAX));
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .message = {.topic = bytes_str(topic),
                                .payload = {payload, sizeof payload},
                                .qos = 1}}};
    step_describe(&c,
                  &(struct step){.key = bytes_str(key), .needs_group = true},
                  (struct delayed_owner){true, bytes_str(CALLER)});
    mq_submit(n, &c);
}

static void produce(struct sets_run *run, struct mq_node *n, unsigned queue,
                    struct rand *random, bool calm)
{
    const struct set_queue *q = &run->queues[queue];
    bool is_slow = queue == 0 && q->opened % 4 == 1 && !calm;
    if (q->is_open && q->added < q->size && is_slow &&
        rand_below(random, 8) != 0) {
        add_plain_job(n, queue, random);
    } else if (q->is_open && q->added < q->size) {
        uint64_t from = saturating_sub(q->added, rand_below(random, 3));
        uint64_t to = min_u64(q->added + 1 + rand_below(random, 50), q->size);
        for (uint64_t index = from; index < to; index++) {
            add_job(n, queue, q->opened, (uint32_t)index);
        }
    } else if (calm) {
        return;
    } else if (!q->is_open && (sets_jobs_left(run, queue) == 0 ||
                               rand_below(random, 100) == 0)) {
        open_set(n, queue, q->opened + 1);
    } else if (q->opened > 0 && rand_below(random, 10) == 0) {
        open_set(n, queue, q->opened);
    }
}

/* ---- the operator */

static void end_previous_group(const struct sets_run *run, struct mq_node *n,
                               unsigned queue)
{
    assert(queue < SETS_QUEUES);
    const struct group *g = sets_group(run, queue, SETS_PREVIOUS);
    if (g == NULL || g->life.handover.active) {
        return;
    }
    for (unsigned i = queue; g->member_count > 0 && i < SETS_CONSUMERS;
         i += SETS_QUEUES) {
        char id[32];
        (void)snprintf(id, sizeof id, SETS_CONSUMER, i);
        mq_submit(n, &(struct command){.type = COMMAND_KICK,
                                       .kick = {bytes_str(id), true}});
    }
    const struct sets_name from = sets_group_name(run, queue, SETS_PREVIOUS);
    const struct sets_name to = sets_group_name(run, queue, SETS_CURRENT);
    bool moves = run->queues[queue].moves_jobs;
    mq_submit(n, &(struct command){
                     .type = COMMAND_END_GROUP,
                     .end_group = {.group = bytes_str(from.text),
                                   .successor = bytes_str(moves ? to.text : ""),
                                   .discards = !moves,
                                   .undeclares = true}});
}

/* Only in some runs, because the counts of two groups prove less. */
static void replace_group(struct sets_run *run, unsigned queue)
{
    struct set_queue *q = &run->queues[queue];
    uint64_t kind = drawn(SETS_QUEUES + 1 + queue, 4);
    if (kind < 2 && sets_group(run, queue, SETS_PREVIOUS) == NULL) {
        q->generation++;
        q->moves_jobs = kind == 0;
        q->has_two_groups = true;
    }
}

/* In memory or on disk. Many of the recent ids are of no waiting job. */
static void delete_job(const struct sets_run *run, struct mq_node *n,
                       struct bytes group, struct rand *random)
{
    uint64_t id =
        saturating_sub(run->reference->last_id, rand_below(random, 100));
    mq_submit(n, &(struct command){.type = COMMAND_JOBS,
                                   .jobs = {group, COMMAND_JOBS_DELETE, id}});
}

static void operate(struct sets_run *run, struct mq_node *n, unsigned queue,
                    struct rand *random)
{
    const struct set_queue *q = &run->queues[queue];
    const struct sets_name current = sets_group_name(run, queue, SETS_CURRENT);
    const struct bytes group = bytes_str(current.text);
    struct sets_name name;
    uint64_t choice = rand_below(random, 200);
    if (choice < 2) {
        const struct command c = timeout_of(name_of(&name, queue, q->opened));
        mq_submit(n, &c);
    } else if (choice == 2) {
        mq_submit(n, &(struct command){
                         .type = COMMAND_DRAIN,
                         .drain = {.group = group, .max = MACHINE_SLICE_MAX}});
    } else if (choice < 7) {
        replace_group(run, queue);
    } else if (choice < 15) {
        delete_job(run, n, group, random);
    } else if (choice < (q->is_open ? 16 : 32)) {
        mq_submit(n,
                  &(struct command){
                      .type = COMMAND_LETTERS,
                      .letters = {.name = group, .replay = true, .all = true}});
    }
}

static void node_step(void *m, struct rand *random, bool calm)
{
    struct mq_node *n = m;
    struct sets_run *run = sets_run_of(n);
    unsigned queue = (unsigned)rand_below(random, SETS_QUEUES);
    const struct group *g = sets_group(run, queue, SETS_CURRENT);
    bool is_declared = g != NULL && g->policy.declared;
    if (is_declared) {
        set_consumers_step(run, n, random, calm);
    }
    if (n->node->incarnation == 0 ||
        machine_level(run->reference) < JOB_SETS_LEVEL) {
        return;
    }
    if (rand_below(random, 8) == 0 && !is_declared) {
        declare(n, queue);
    } else if (rand_below(random, 8) == 0 && is_declared) {
        end_previous_group(run, n, queue);
        produce(run, n, queue, random, calm);
        if (!calm) {
            operate(run, n, queue, random);
        }
    }
    /* In quiet times a command now and then shows that the log goes on. */
    if (calm && cluster_is_leader(replica_cluster(n->replica)) &&
        clock_boot_ms() - n->probe_ms >= PROBE_MS) {
        n->probe_ms = clock_boot_ms();
        mq_submit(n, &(struct command){.type = COMMAND_KICK});
    }
}

/* T1: every set gets its follow-up. T6: its row goes. */
static bool node_rests(const void *m)
{
    const struct sets_run *run = sets_run_of(m);
    bool rests = run->reference->sets.by_id.count == 0 &&
                 run->reference->latest.kept.count == 0 &&
                 lanes_totals(run->reference->lanes)->queued == 0;
    for (unsigned i = 0; i < SETS_QUEUES; i++) {
        rests = rests && !run->queues[i].is_open && sets_jobs_left(run, i) == 0;
    }
    return rests;
}

static void node_destroy(void *m)
{
    struct sets_run *run = sets_run_of(m);
    default_node_close(m, run->conns, run->conn_count);
    mem_free(m);
}

static void forget(void *shared)
{
    struct sets_run *run = shared;
    if (run != NULL) {
        set_consumers_close(run);
        machine_destroy(run->reference);
        mem_free(run);
    }
}

const struct sim_machine sim_sets = {
    .name = "sets",
    .entry_bytes_max = 2 * (size_t)LANE_READ_BYTES,
    .create = default_node_create,
    .load = default_node_load,
    .destroy = node_destroy,
    .witness = sets_witness,
    .witness_node = sets_witness_node,
    .witness_level = sets_witness_level,
    .install = default_node_install,
    .hash = default_node_hash,
    .hash_every = HASH_EVERY,
    .save = default_node_save,
    .run = default_node_run,
    .step = node_step,
    .rests = node_rests,
    .verdict = sets_verdict,
    .forget = forget,
};
