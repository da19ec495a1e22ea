/* The phases of a progress run: start the nodes, prepare the workload, run it
 * under the fault, wait for the recovery, and compare the states. */
#include "tests/sim/progress/progress.h"

#include "base/mem.h"

#define TICK_US      (10 * SIM_MILLISECOND)
#define WORK_STEP_US (100 * SIM_MILLISECOND)
/* A phase that takes longer has failed, whatever the oracle says. */
#define PHASE_MAX_US (600 * SIM_SECOND)

/* Three availability zones, and containers of 512 MiB. */
static const struct hardware_spec healthy = {
    .cpu_slowdown = 1,
    .sync_us = 2 * SIM_MILLISECOND,
    .disk_rate = 200000000,
    .disk_size = 8192 * SIM_MIB,
    .memory_limit = 384 * SIM_MIB,
    .memory_fixed = 32 * SIM_MIB,
    .latency_us = SIM_MILLISECOND,
    .link_rate = 1000000000 / 8,
};

static void tick(struct progress *p)
{
    struct sim *s = p->sim;
    const struct workload *w = p->scenario.workload;
    sim_advance(s, s->now + TICK_US);
    if (p->working && p->oracle.healed_at == 0 && w->step != NULL &&
        s->now % WORK_STEP_US == 0) {
        w->step(p);
    }
    clients_step(p);
    if (p->oracle.running) {
        oracle_step(p);
    }
}

static void wait_for(struct progress *p, bool (*done)(const struct progress *),
                     const char *what)
{
    struct sim *s = p->sim;
    uint64_t deadline = s->now + PHASE_MAX_US;
    while (!s->failed && !done(p)) {
        if (s->now >= deadline) {
            sim_fail("timed out waiting for %s", what);
        }
        for (int i = 0; i < 10; i++) {
            tick(p);
        }
    }
}

static bool has_converged(const struct progress *p)
{
    return sim_check_converged(p->sim);
}

static bool all_serve(const struct progress *p)
{
    uint64_t all = CLUSTER_NODE_BIT(p->sim->opt.nodes + 1) - 2;
    return has_converged(p) && core_live(sim_leader(p->sim)->core) == all;
}

/* Seven nodes are three voters and four replicas. Other clusters get one
 * replica if the fault needs it. */
static void start_nodes(struct progress *p)
{
    struct sim *s = p->sim;
    unsigned voters = s->opt.nodes == SIM_NODES_MAX ? 3 : s->opt.nodes;
    s->opt.nodes +=
        p->scenario.target == TARGET_REPLICA && voters == s->opt.nodes;
    sim_begin(s);
    s->calm = true;
    s->delay_max = p->spec.latency_us;
    s->bootstrap_n = voters;
    s->grows = true;
    s->replicas =
        CLUSTER_NODE_BIT(s->opt.nodes + 1) - CLUSTER_NODE_BIT(voters + 1);
    for (unsigned id = 1; id <= s->opt.nodes; id++) {
        p->hardware[id].spec = p->spec;
        s->nodes[id].hardware = &p->hardware[id];
    }
    wait_for(p, all_serve, "the cluster to start");
}

static void choose_nodes(struct progress *p)
{
    struct sim *s = p->sim;
    uint64_t voters = s->bootstrap_n;
    uint64_t leader = sim_leader(s)->id;
    uint64_t follower = (leader + sim_below(s, voters - 1)) % voters + 1;
    uint64_t majority = 0;
    for (uint64_t i = 0, first = sim_below(s, voters); i <= voters / 2; i++) {
        majority |= CLUSTER_NODE_BIT((first + i) % voters + 1);
    }
    const uint64_t targets[TARGETS] = {
        [TARGET_LEADER] = CLUSTER_NODE_BIT(leader),
        [TARGET_VOTER] = CLUSTER_NODE_BIT(follower),
        [TARGET_REPLICA] = CLUSTER_NODE_BIT(voters + 1),
        [TARGET_MAJORITY] = majority,
        [TARGET_ALL] = CLUSTER_NODE_BIT(s->opt.nodes + 1) - 2};
    p->targets = targets[p->scenario.target];
    bool anywhere =
        p->scenario.fault->brief || p->scenario.target == TARGET_ALL;
    do {
        p->home = 1 + sim_below(s, s->opt.nodes);
    } while (!anywhere && (p->targets & CLUSTER_NODE_BIT(p->home)) != 0);
    sim_trace(s, "%s: leader %d, targets 0x%x, workload on node %d",
              s->opt.scenario, (int)leader, (unsigned)p->targets, (int)p->home);
}

static void start_work(struct progress *p)
{
    sim_trace(p->sim, "the workload starts");
    p->working = true;
    p->work.peak_at = p->sim->now;
    if (p->scenario.workload->start != NULL) {
        p->scenario.workload->start(p);
    }
}

static void begin_fault(struct progress *p)
{
    const struct fault *f = p->scenario.fault;
    sim_trace(p->sim, "the fault begins");
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        if ((p->targets & CLUSTER_NODE_BIT(id)) != 0 && f->begin != NULL) {
            f->begin(p, &p->sim->nodes[id]);
        }
    }
    oracle_fault_began(p);
}

static void end_fault(struct progress *p)
{
    const struct fault *f = p->scenario.fault;
    sim_trace(p->sim, "the fault ends");
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        p->hardware[id].spec = p->spec;
        if ((p->targets & CLUSTER_NODE_BIT(id)) != 0 && f->end != NULL) {
            f->end(&p->sim->nodes[id]);
        }
    }
    oracle_fault_ended(p);
}

static void run_until(struct progress *p, uint64_t end, uint64_t work_at)
{
    while (!p->sim->failed && p->sim->now < end) {
        if (!p->working && p->sim->now >= work_at) {
            start_work(p);
        }
        tick(p);
    }
}

/* A brief fault strikes while the workload peaks. */
static void run_brief_fault(struct progress *p)
{
    struct sim *s = p->sim;
    bool steady = p->scenario.workload->step != NULL;
    start_work(p);
    uint64_t latest_us = steady ? 20 * SIM_SECOND : 300 * SIM_MILLISECOND;
    run_until(p, p->work.peak_at + sim_below(s, latest_us), 0);
    begin_fault(p);
    run_until(p, s->now + sim_below(s, 3 * SIM_SECOND), 0);
}

/* The workload starts just before a lasting fault, or well into it. */
static void run_lasting_fault(struct progress *p)
{
    struct sim *s = p->sim;
    uint64_t work_at = s->now + sim_below(s, 14 * SIM_SECOND);
    run_until(p, s->now + 2 * SIM_SECOND, work_at);
    uint64_t end = s->now + s->opt.seconds * SIM_SECOND;
    CLUSTER_FOREACH_NODE (id, p->targets) {
        p->hardware[id].fault_until = end;
    }
    begin_fault(p);
    run_until(p, end, work_at);
    if (!p->working) {
        start_work(p);
    }
}

static void run_scenario(struct progress *p)
{
    struct sim *s = p->sim;
    choose_nodes(p);
    oracle_start(p);
    if (p->scenario.workload->prepare != NULL) {
        p->scenario.workload->prepare(p);
    }
    wait_for(p, clients_settled, "the clients to connect");
    p->work.prepared_at = s->now;
    if (p->scenario.fault->brief) {
        run_brief_fault(p);
    } else {
        run_lasting_fault(p);
    }
    if (!s->failed) {
        end_fault(p);
    }
    wait_for(p, oracle_is_finished, "the recovery");
    oracle_finish(p);
    wait_for(p, all_serve, "equal states on all nodes");
}

void progress_drive(struct sim *s)
{
    struct progress *p = mem_zalloc(1, sizeof *p);
    s->shared = p;
    p->sim = s;
    p->scenario = scenario_parse(s->opt.scenario);
    p->spec = healthy;
    unsigned scale = p->scenario.workload->scale_down;
    /* The default is a sixteenth of the memory limit. */
    p->spec.log_cache = scale == 0 ? 0 : healthy.memory_limit / 16 / scale;
    start_nodes(p);
    if (!s->failed) {
        run_scenario(p);
    }
}

void progress_destroy(void *progress)
{
    clients_close(progress);
    mem_free(progress);
}
