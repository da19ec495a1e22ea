#include "tests/sim/shortages/shortages.h"

#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/groups/wait_reason.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/settings.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams.h"
#include "tests/sim/default_node.h"

#include <inttypes.h>
#include <stdio.h>

#define TICK_US     (10 * SIM_MILLISECOND)
#define PATIENCE_S  20U
#define RECOVERY_S  200U
#define SETTING     "shared_group/$queue/"
#define LARGE_BOUND "1000000000"

static bool draws(const struct shortages *run, unsigned one_in)
{
    return sim_below(run->sim, one_in) == 0;
}

/* ---- the operator */

/* NULL without a leader. */
static struct machine *state_of(const struct shortages *run)
{
    const struct sim_node *n = sim_leader(run->sim);
    return n != NULL ? replica_machine(((struct mq_node *)n->machine)->replica)
                     : NULL;
}

static const struct group *queue_of(const struct shortages *run)
{
    struct machine *m = state_of(run);
    return m != NULL
               ? groups_named(machine_groups(m), bytes_str(SHORTAGE_QUEUE))
               : NULL;
}

/* Closes `command`. It is lost without a leader. */
static void submit_encoded(struct shortages *run, struct buf *command)
{
    struct sim_node *n = sim_leader(run->sim);
    if (n != NULL) {
        sim_turn_begin(n);
        replica_submit(((struct mq_node *)n->machine)->replica,
                       buf_bytes(command), NULL, NULL);
        sim_turn_end(n);
    }
    buf_close(command);
}

static void submit(struct shortages *run, const struct command *c)
{
    struct buf command = {0};
    command_encode(&command, c);
    submit_encoded(run, &command);
}

static void set(struct shortages *run, const char *name, const char *value)
{
    submit(run,
           &(struct command){.type = COMMAND_SETTING,
                             .setting = {bytes_str(name), bytes_str(value)}});
}

static void replay_letters(struct shortages *run)
{
    const struct group *g = queue_of(run);
    const struct lane *list =
        g != NULL ? group_letters(machine_lanes(state_of(run)), g) : NULL;
    if (list != NULL && list->request_count == 0) {
        submit(run,
               &(struct command){.type = COMMAND_LETTERS,
                                 .letters = {.name = bytes_str(SHORTAGE_QUEUE),
                                             .replay = true,
                                             .all = true}});
    }
}

/* ---- the sink's destination */

struct delivery {
    struct shortages *run;
    struct buf ids;
};

static bool deliver_to_sink(void *ctx, const struct group_entry *e)
{
    struct delivery *d = ctx;
    struct reader payload = reader_of(message_payload(e->body->message));
    d->run->jobs[reader_u64(&payload) - SHORTAGE_FIRST_JOB].is_in_sink = true;
    buf_add_uvarint(&d->ids, e->row.key);
    return true;
}

static void serve_sink(struct shortages *run)
{
    struct machine *m = state_of(run);
    const struct group *g = m != NULL ? sink_group(m, bytes_str("s")) : NULL;
    struct delivery d = {.run = run};
    if (g != NULL) {
        sink_entries(g, 0, deliver_to_sink, &d);
    }
    if (d.ids.len > 0) {
        submit(run, &(struct command){.type = COMMAND_SINK,
                                      .sink.delivered = buf_bytes(&d.ids)});
    }
    buf_close(&d.ids);
}

/* ---- time */

static void check_names(struct shortages *run)
{
    struct machine *m = state_of(run);
    if (m == NULL) {
        return;
    }
    uint64_t bytes = settings_number(m, ENDED_DISK_SETTING);
    if (bytes < run->names_bytes) {
        sim_fail("S1: the capacity for ended names has fallen");
    }
    run->names_bytes = bytes;
}

static void trace_disk(struct sim *s, unsigned id,
                       const struct hardware_process *p)
{
    const struct space_usage *u = &p->usage;
    sim_trace(s,
              "node %u, KiB: free %d, state %d of %d, log %d of %d, budget %d, "
              "growth %d; held %d, no space for log %d, for state %d",
              id, (int)(u->state.disk_free >> 10), (int)(u->state.used >> 10),
              (int)(u->state.file >> 10), (int)(u->log.used >> 10),
              (int)(u->log.file >> 10), (int)(p->verdict.budget >> 10),
              (int)(u->growth >> 10), p->verdict.hold, p->log_write.no_space,
              p->checkpoint_write.no_space);
}

static void trace_queue(const struct shortages *run)
{
    const struct group *g = queue_of(run);
    if (g == NULL) {
        return;
    }
    struct machine *m = state_of(run);
    const struct lane *list = group_letters(machine_lanes(m), g);
    struct backlog_status b;
    backlog_status(m, &b);
    sim_trace(run->sim,
              "%d jobs, %d dead letters, %u refused results; KiB: memory %d of "
              "%d, disk %d of %d",
              (int)group_unfinished(g), list != NULL ? (int)list->count : 0,
              run->refused_results, (int)(b.memory_bytes >> 10),
              (int)(b.memory_max >> 10), (int)(b.disk_bytes >> 10),
              (int)(b.disk_max >> 10));
}

static void pass_second(struct shortages *run)
{
    struct sim *s = run->sim;
    for (uint64_t end = s->now + SIM_SECOND; s->now < end && !s->failed;) {
        sim_advance(s, s->now + TICK_US);
        actors_step(run);
    }
    for (unsigned id = 1; id <= s->opt.nodes; id++) {
        trace_disk(s, id, &run->hardware[id].process);
    }
    trace_queue(run);
    if (run->is_over || draws(run, 10)) {
        serve_sink(run);
    }
    check_names(run);
}

static void await(struct shortages *run, bool (*done)(struct shortages *),
                  unsigned seconds, const char *failure)
{
    for (; !run->sim->failed && !done(run); seconds--) {
        if (seconds == 0) {
            sim_fail("%s", failure);
        }
        pass_second(run);
    }
}

static bool all_serve(struct shortages *run)
{
    uint64_t all = CLUSTER_NODE_BIT(run->sim->opt.nodes + 1) - 2;
    return sim_check_converged(run->sim) &&
           core_live(sim_leader(run->sim)->core) == all;
}

static bool all_have_connected(struct shortages *run)
{
    for (enum actor_role role = 0; role < ACTOR_ROLES; role++) {
        if (run->actors[role].is_wanted && !run->actors[role].is_ready) {
            return false;
        }
    }
    return true;
}

/* ---- the scenario */

static void start_nodes(struct shortages *run)
{
    static const unsigned disks_mib[] = {16, 20, 24, 32, 48};
    struct sim *s = run->sim;
    const struct hardware_spec spec = {.cpu_slowdown = 1,
                                       .sync_us = 2 * SIM_MILLISECOND,
                                       .disk_rate = 200000000,
                                       .disk_size =
                                           disks_mib[sim_below(s, 5)] * SIM_MIB,
                                       .has_ballast = true,
                                       .memory_limit = 384 * SIM_MIB,
                                       .memory_fixed = 32 * SIM_MIB,
                                       .latency_us = SIM_MILLISECOND,
                                       .link_rate = 1000000000 / 8};
    s->opt.nodes = draws(run, 2) ? 1 : 3;
    sim_begin(s);
    s->calm = true;
    s->delay_max = spec.latency_us;
    s->bootstrap_n = s->opt.nodes;
    s->grows = true;
    for (unsigned id = 1; id <= s->opt.nodes; id++) {
        run->hardware[id].spec = spec;
        s->nodes[id].hardware = &run->hardware[id];
        run->targets |= draws(run, 4) ? 0 : CLUSTER_NODE_BIT(id);
    }
    pass_second(run);
    await(run, all_serve, RECOVERY_S, "the cluster does not start");
}

static void add_observers(struct shortages *run)
{
    struct buf command = {0};
    if (draws(run, 3)) {
        const struct stream_record record = {
            bytes_str("jobs"), STREAM_RETENTION_DEFAULT_MS, 1U << 20, {0}};
        stream_propose_record(&command, bytes_str("s"), &record);
        submit_encoded(run, &command);
    }
    run->has_sink = draws(run, 3);
    if (run->has_sink) {
        const struct sink_record record = {.filter = bytes_str("jobs"),
                                           .options = bytes_str("{}")};
        command = (struct buf){0};
        sink_propose_record(&command, bytes_str("s"), &record);
        submit_encoded(run, &command);
    }
}

static void set_policies(struct shortages *run)
{
    char text[128];
    bool retries = draws(run, 3);
    (void)snprintf(
        text, sizeof text, "declared=true job_properties=true history=%s %s",
        draws(run, 4) ? "true" : "false",
        retries ? "on_reject=retry retry_min_s=1 max_deliveries=2" : "");
    set(run, SETTING "jobs", text);
    set(run, SETTING "out/#", "declared=true");
    if (draws(run, 2)) { /* it ends during the shortage */
        set(run, "shared_group/visitor/jobs", "linger_s=15");
    }
    if (draws(run, 4)) { /* as by default on a disk of 5 GiB or more */
        (void)snprintf(text, sizeof text, "%" PRIu64,
                       space_reserve(run->hardware[1].spec.disk_size));
        set(run, "queue_memory_max", text);
    }
}

static void prepare(struct shortages *run)
{
    static const size_t job_sizes[] = {300, 2000, 4020, 30000};
    static const size_t result_sizes[] = {0, 0, 8, 600};
    struct sim *s = run->sim;
    run->job_bytes = job_sizes[sim_below(s, 4)];
    run->result_bytes = result_sizes[sim_below(s, 4)];
    run->keeps_results = draws(run, 2);
    set_policies(run);
    add_observers(run);
    for (enum actor_role role = 0; role < ACTOR_ROLES; role++) {
        run->actors[role] =
            (struct actor){.node = 1 + sim_below(s, s->opt.nodes),
                           .is_wanted = role != ACTOR_WORKER};
    }
    /* Without a bound, only an operator can remove what a leftover holds. */
    if (draws(run, 2)) {
        set(run, "queue_disk_max", LARGE_BOUND);
        run->actors[ACTOR_VISITOR].is_wanted = false;
    }
    run->actors[ACTOR_LAGGARD].is_wanted = draws(run, 3);
    pass_second(run);
    await(run, all_have_connected, PATIENCE_S, "the clients do not connect");
    if (!s->failed) {
        actors_schedule_orders(run);
    }
    pass_second(run);
}

static void take_space(struct shortages *run)
{
    CLUSTER_FOREACH_NODE (id, run->targets) {
        struct hardware_spec *spec = &run->hardware[id].spec;
        struct space_usage usage = {0};
        hardware_disk_measure(&run->sim->nodes[id], &usage);
        uint64_t left =
            space_reserve(spec->disk_size) / 4 * sim_below(run->sim, 3);
        spec->disk_foreign += saturating_sub(usage.state.disk_free, left);
    }
}

static void free_space(struct shortages *run)
{
    CLUSTER_FOREACH_NODE (id, run->targets) {
        run->hardware[id].spec.disk_foreign = 0;
    }
}

/* ---- the properties */

static bool ends_session(struct shortages *run)
{
    struct machine_session session;
    if (state_of(run) != NULL &&
        !machine_session_get(state_of(run), bytes_str("device"), &session)) {
        return true;
    }
    submit(run, &(struct command){.type = COMMAND_KICK,
                                  .kick = {bytes_str("device"), true}});
    return false;
}

/* A queue may wait only for room for its own dead letters, and its worker for
 * room for results. Those add to the data, because others share the jobs.
 * Neither excuses a budget that stops all deliveries. */
static bool is_idle(const struct shortages *run)
{
    const struct group *g = queue_of(run);
    if (g == NULL || group_unfinished(g) == 0) {
        return g != NULL;
    }
    const struct core *core = sim_leader(run->sim)->core;
    return core_resources(core)->disk_budget != DISK_BUDGET_NONE &&
           (run->refused_results > 0 ||
            (run->bad_jobs > 0 && group_awaits_disk(g)));
}

static void work_in_shortage(struct shortages *run)
{
    unsigned seconds = 10 + (unsigned)sim_below(run->sim, 30);
    unsigned quiet_s = 0;
    run->actors[ACTOR_WORKER].is_wanted = true;
    for (unsigned n = 0; n < seconds && !run->sim->failed; n++) {
        uint64_t before = run->deliveries;
        run->produces = draws(run, 8);
        if (draws(run, 10)) {
            take_space(run);
        } else if (draws(run, 40)) {
            free_space(run);
        }
        if (draws(run, 20)) {
            replay_letters(run);
        }
        pass_second(run);
        quiet_s = run->deliveries > before || is_idle(run) ? 0 : quiet_s + 1;
        if (quiet_s == PATIENCE_S) {
            sim_fail("S2: the worker gets no job");
        }
    }
    run->produces = false;
}

/* Its worker may have missed the answer. */
static bool has_kept_result(const struct shortages *run, unsigned number)
{
    char topic[24];
    (void)snprintf(topic, sizeof topic, SHORTAGE_KEPT "%u", number);
    struct machine *m = state_of(run);
    return m != NULL &&
           retained_get(machine_retained(m), bytes_str(topic)) != NULL;
}

static bool completes_jobs(struct shortages *run)
{
    replay_letters(run);
    for (unsigned n = 0; n < SHORTAGE_JOBS; n++) {
        const struct shortage_job *job = &run->jobs[n];
        if (job->is_acknowledged &&
            (!(job->is_done || has_kept_result(run, n)) ||
             job->is_in_sink != run->has_sink)) {
            return false;
        }
    }
    return true;
}

static bool accepts_messages(struct shortages *run)
{
    actors_probe(run);
    return run->accepted > 0;
}

static bool ends_orders(struct shortages *run)
{
    for (unsigned n = 0; n < SHORTAGE_ORDERS; n++) {
        const struct shortage_order *o = &run->orders[n];
        if (o->due_at != 0 && !o->is_repeated && !o->is_closed) {
            return false;
        }
    }
    return true;
}

static void drive(struct sim *s)
{
    struct shortages *run = mem_zalloc(1, sizeof *run);
    s->shared = run;
    run->sim = s;
    start_nodes(run);
    prepare(run);
    run->produces = true;
    for (uint64_t n = 1 + sim_below(s, 4); n > 0; n--) {
        pass_second(run);
    }
    run->bad_jobs = (unsigned)(run->accepted * sim_below(s, 3) / 2);
    sim_trace(s, "%" PRIu64 " jobs of %zu bytes, %u bad; disks 0x%x fill",
              run->accepted, run->job_bytes, run->bad_jobs,
              (unsigned)run->targets);
    take_space(run);
    work_in_shortage(run);
    await(run, ends_session, PATIENCE_S, "S2: a deletion does not commit");
    sim_trace(s, "the other program frees its space");
    free_space(run);
    actors_end_shortage(run);
    await(run, completes_jobs, RECOVERY_S, "S1: a job is lost, or stuck");
    run->accepted = 0;
    await(run, accepts_messages, RECOVERY_S, "S2: publishing does not resume");
    await(run, ends_orders, RECOVERY_S, "S3: an order has no outcome");
    pass_second(run); /* a repeated request would fire now */
    pass_second(run);
    actors_leave(run);
    await(run, all_serve, RECOVERY_S, "S2: a node does not return");
}

/* ---- the machine */

static void node_destroy(void *m)
{
    struct mq_node *n = m;
    struct shortages *run = *sim_node_shared(n->node);
    struct mq_conn *conns[SHORTAGE_CONNS];
    for (size_t i = 0; i < run->conn_count; i++) {
        conns[i] = &run->conns[i];
    }
    default_node_close(n, conns, run->conn_count);
    mem_free(n);
}

static uint64_t node_hash(const void *m)
{
    return machine_hash(replica_machine(((const struct mq_node *)m)->replica));
}

static void run_worker(void *m, unsigned thread)
{
    (void)hardware_memory_account(((struct mq_node *)m)->node);
    default_node_run(m, thread);
    (void)hardware_memory_account(NULL);
}

static void forget(void *shared)
{
    struct shortages *run = shared;
    for (size_t i = 0; i < run->conn_count; i++) {
        buf_close(&run->conns[i].up);
        buf_close(&run->conns[i].down);
    }
    mem_free(run);
}

const struct sim_machine sim_shortages = {
    .name = "shortages",
    .create = default_node_create,
    .load = default_node_load,
    .destroy = node_destroy,
    .install = default_node_install,
    .hash = node_hash,
    .hash_every = UINT64_MAX, /* the states are compared at the end */
    .run = run_worker,
    .forget = forget,
    .drive = drive,
};
