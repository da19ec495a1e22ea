/* The faults. Each one is a row of progress_faults, at the end. */
#include "tests/sim/progress/progress.h"

#define ANY_NODE                                                               \
    (1u << TARGET_LEADER | 1u << TARGET_VOTER | 1u << TARGET_REPLICA)
#define MAJORITY (1u << TARGET_MAJORITY)
#define ALL      (1u << TARGET_ALL)

#define DISK_SLOW (1u << CLUSTER_CAUSE_DISK_SLOW)
#define LATE      (1u << CLUSTER_CAUSE_LATE)

static void hang_disk(struct progress *p, struct sim_node *n)
{
    n->hardware->spec.disk_rate = 0;
}

static void slow_disk(struct progress *p, struct sim_node *n)
{
    unsigned scale = p->scenario.workload->scale_down;
    n->hardware->spec.disk_rate = 2000000 / (scale == 0 ? 1 : scale);
    n->hardware->spec.sync_us = 20 * SIM_MILLISECOND;
}

static void slow_cpu(struct progress *p, struct sim_node *n)
{
    n->hardware->spec.cpu_slowdown = 4;
}

/* Its own clients take the node beyond the threshold for refusals. */
static void take_memory(struct progress *p, struct sim_node *n)
{
    struct hardware_spec *spec = &n->hardware->spec;
    uint64_t wanted = spec->memory_limit / 100 * (91 + sim_below(p->sim, 4));
    uint64_t used = hardware_memory_used(n);
    spec->memory_fixed += wanted > used ? wanted - used : 0;
}

/* Another program leaves up to half of the reserve, or nothing. */
static void take_disk(struct progress *p, struct sim_node *n)
{
    struct space_usage usage = {0};
    hardware_disk_measure(n, &usage);
    uint64_t left = sim_below(p->sim, 3) * SPACE_RESERVE_MAX / 4;
    n->hardware->spec.disk_foreign = usage.state.disk_free - left;
}

static void move_away(struct progress *p, struct sim_node *n)
{
    n->hardware->spec.latency_us = 200 * SIM_MILLISECOND;
}

static void narrow_links(struct progress *p, struct sim_node *n)
{
    n->hardware->spec.latency_us = 20 * SIM_MILLISECOND;
    n->hardware->spec.link_rate = 100000000 / 8;
}

static void set_links_cut(struct sim_node *n, bool cut)
{
    for (uint64_t peer = 1; peer <= n->sim->opt.nodes; peer++) {
        n->sim->links[n->id][peer].cut = cut;
        n->sim->links[peer][n->id].cut = cut;
    }
}

/* As SIGSTOP. Its peers close their links after 2 s of silence. */
static void freeze(struct progress *p, struct sim_node *n)
{
    n->paused = true;
    set_links_cut(n, true);
    for (uint64_t peer = 1; peer <= n->sim->opt.nodes; peer++) {
        if (peer != n->id) {
            sim_links_reset(n->sim, n->id, peer, 2 * SIM_SECOND);
        }
    }
}

static void thaw(struct sim_node *n)
{
    set_links_cut(n, false);
    sim_schedule(
        n->sim, 1,
        (struct sim_event){.kind = SIM_RESUME, .node = n->id, .life = n->life});
}

static void crash(struct progress *p, struct sim_node *n)
{
    sim_node_crash(n, false);
}

const struct fault progress_faults[] = {
    {.name = "none", .targets = ALL, .harmless = true, .brief = true},
    {.name = "restart",
     .targets = ANY_NODE | ALL,
     .brief = true,
     .begin = crash,
     .end = sim_node_start},
    {.name = "frozen",
     .targets = ANY_NODE,
     .causes = LATE,
     .begin = freeze,
     .end = thaw},
    {.name = "hung-disk",
     .targets = ANY_NODE,
     .causes = DISK_SLOW,
     .begin = hang_disk},
    {.name = "slow-disk",
     .targets = ANY_NODE | MAJORITY,
     .causes = DISK_SLOW,
     .begin = slow_disk},
    {.name = "slow-cpu",
     .targets = ANY_NODE | MAJORITY,
     .causes = LATE,
     .begin = slow_cpu},
    {.name = "small-memory",
     .targets = ANY_NODE,
     .causes = 1u << CLUSTER_CAUSE_MEMORY,
     .begin = take_memory},
    {.name = "small-disk",
     .targets = ANY_NODE,
     .causes = 1u << CLUSTER_CAUSE_DISK_FULL,
     .begin = take_disk},
    {.name = "distant",
     .targets = ANY_NODE,
     .causes = LATE | 1u << CLUSTER_CAUSE_DISTANT,
     .begin = move_away},
    {.name = "100mbit",
     .targets = ALL,
     .harmless = true,
     .begin = narrow_links},
    {0},
};
