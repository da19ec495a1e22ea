/* Mistakes of operators and platforms with disks: see "Mistakes runs" in the
 * README. The checks of sim_check.c find every lost or merged entry. */
#include "cluster/common/levels.h"
#include "tests/sim/sim_world.h"

#include "base/mem.h"
#include "cluster/core/entry.h"
#include "cluster/raft/consensus.h"

#include <stdio.h>

#define DAY_MS INT64_C(86400000)

struct run {
    struct sim *sim;
    /* The nodes in a random order; the first ones are the victims. */
    struct sim_node *order[SIM_NODES_MAX];
    unsigned count, minority;
    /* By node id: from an earlier cluster with the same member list, and from
     * the past of this one. */
    struct sim_disk foreign[SIM_NODES_MAX + 1], old[SIM_NODES_MAX + 1];
};

static void pass_ms(struct sim *s, uint64_t ms)
{
    sim_advance(s, s->now + ms * SIM_MS);
}

static void copy_disk(struct sim_disk *to, const struct sim_disk *from)
{
    sim_disk_close(to);
    *to = *from;
    to->position = to->state = (struct buf){0};
    buf_add(&to->position, from->position.data, from->position.len);
    buf_add(&to->state, from->state.data, from->state.len);
    to->cap = from->n;
    to->records = mem_dup(from->records, from->n * sizeof *from->records);
    for (size_t i = 0; i < from->n; i++) {
        const struct buf *payload = &from->records[i].payload;
        to->records[i].payload = (struct buf){0};
        buf_add(&to->records[i].payload, payload->data, payload->len);
    }
}

static void restart(struct sim_node *n)
{
    sim_node_crash(n, false);
    sim_node_start(n);
}

static void stop_nodes(const struct run *r, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++) {
        sim_node_crash(r->order[i], false);
    }
}

static void start_nodes(const struct run *r, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++) {
        if (!r->order[i]->alive) {
            sim_node_start(r->order[i]);
        }
    }
}

static void shuffle(struct run *r)
{
    for (unsigned i = 0; i < r->count; i++) {
        uint64_t k = sim_below(r->sim, i + 1);
        r->order[i] = r->order[k];
        r->order[k] = &r->sim->nodes[i + 1];
    }
}

static bool serves(const struct sim_node *n)
{
    return n->alive && n->lease_until > sim_boot_ms(n);
}

/* Until all running members have intact data and serve, and then some more. */
static void await_service(const struct run *r, const char *when)
{
    struct sim *s = r->sim;
    uint64_t acked = s->acked;
    for (unsigned waited_ms = 0; waited_ms < 90000; waited_ms += 100) {
        pass_ms(s, 100);
        bool all = s->acked > acked;
        for (unsigned i = 0; i < r->count; i++) {
            const struct sim_node *n = r->order[i];
            all &= !n->alive || n->outsider ||
                   (serves(n) && core_fault(n->core) == CLUSTER_DATA_INTACT);
        }
        if (all || s->failed) {
            pass_ms(s, 500 + sim_below(s, 1000));
            return;
        }
    }
    sim_fail("the cluster does not serve %s", when);
}

/* ---- mistakes on one node, which is running */

static void report_fault(struct sim_node *n, enum cluster_data_fault fault)
{
    sim_turn_begin(n);
    core_report_fault(n->core, fault);
    sim_turn_end(n);
}

static void attach(struct sim_node *n, const struct sim_disk *disk)
{
    sim_node_crash(n, false);
    copy_disk(&n->disk, disk);
}

static void empty_disk(struct run *r, struct sim_node *n)
{
    attach(n, &(struct sim_disk){0});
}

static void deleted_disk(struct run *r, struct sim_node *n)
{
    report_fault(n, CLUSTER_DATA_DELETED);
    pass_ms(r->sim, sim_below(r->sim, 3000));
    if (serves(n)) {
        sim_fail("node %d serves without its data", (int)n->id);
    }
    empty_disk(r, n);
}

static void old_disk(struct run *r, struct sim_node *n)
{
    attach(n, &r->old[n->id]);
}

static void foreign_disk(struct run *r, struct sim_node *n)
{
    attach(n, &r->foreign[n->id]);
    n->outsider = true;
}

/* As offline_restore(), with the node's last checkpoint as the backup. */
static void restored_disk(struct run *r, struct sim_node *n)
{
    struct position at;
    if (position_decode(buf_bytes(&n->disk.position), &at) != 0) {
        return;
    }
    const struct consensus_config alone = {
        .servers = {{.id = n->id, .address = "restored:1", .voter = true}},
        .n = 1};
    struct sim_disk disk = {.term = at.term, .first = at.index + 1};
    struct buf config = {0};
    consensus_config_encode(&alone, &config);
    at.config = buf_bytes(&config);
    at.config_index = at.index;
    at.origin += (uint32_t)n->id;
    position_encode(&at, &disk.position);
    buf_add(&disk.state, n->disk.state.data, n->disk.state.len);
    attach(n, &disk);
    n->outsider = true;
    sim_disk_close(&disk);
    buf_close(&config);
}

static void damaged_disk(struct run *r, struct sim_node *n)
{
    report_fault(n, CLUSTER_DATA_DAMAGED);
}

static void unreadable_disk(struct run *r, struct sim_node *n)
{
    sim_node_crash(n, false);
    n->disk.fault = CLUSTER_DATA_UNREADABLE;
}

/* ---- episodes */

static void maybe_step_clocks(const struct run *r)
{
    int64_t step_ms = ((int64_t)sim_below(r->sim, 3) - 1) * 360 * DAY_MS;
    for (unsigned i = 0; i < r->count; i++) {
        r->order[i]->wall_offset_ms += step_ms;
    }
}

/* Both nodes refuse to start. The operator swaps the disks back, and may have
 * emptied one of them by then. */
static void swapped_disks(struct run *r)
{
    stop_nodes(r, 0, 2);
    sim_swap(r->order[0], r->order[1]);
    sim_swap(r->order[1], r->order[0]);
    sim_totals.mistakes++;
    pass_ms(r->sim, sim_below(r->sim, 3000));
    if (sim_below(r->sim, 2) == 0) {
        empty_disk(r, r->order[0]);
    }
    start_nodes(r, 0, r->count);
}

/* Every node restarts after the copy, so the others can recognize it. */
static void copy_all_and_restart(struct run *r)
{
    stop_nodes(r, 0, r->count);
    for (unsigned i = 0; i < r->count; i++) {
        copy_disk(&r->old[r->order[i]->id], &r->order[i]->disk);
    }
    maybe_step_clocks(r);
    start_nodes(r, 0, r->count);
    await_service(r, "after a full restart");
}

static void remove_outsiders(struct run *r)
{
    uint64_t stopped = 0;
    for (unsigned i = 0; i < r->count; i++) {
        struct sim_node *n = r->order[i];
        struct cluster_status status;
        if (!n->outsider || !n->alive) {
            continue;
        }
        core_status(n->core, &status);
        if (status.foreign_node == 0 ||
            core_fault(n->core) != CLUSTER_DATA_INTACT) {
            sim_fail("node %d takes another cluster for its own", (int)n->id);
        }
        stopped |= CLUSTER_NODE_BIT(n->id);
    }
    CLUSTER_FOREACH_NODE (id, stopped) {
        attach(&r->sim->nodes[id], &(struct sim_disk){.term = 1}); /* rejoin */
        r->sim->nodes[id].outsider = false;
    }
    start_nodes(r, 0, r->count);
}

/* A minority loses its data, one more node may be damaged, and nodes restart
 * during the repair. */
static void mixed_mistakes(struct run *r)
{
    static void (*const mistakes[])(struct run *, struct sim_node *) = {
        damaged_disk, unreadable_disk, empty_disk,   deleted_disk,
        old_disk,     foreign_disk,    restored_disk};
    struct sim *s = r->sim;
    uint64_t victims = 1 + sim_below(s, r->minority + 1);
    for (unsigned i = 0; i < victims; i++) {
        uint64_t kind = sim_below(
            s, i < r->minority ? sizeof mistakes / sizeof *mistakes : 2);
        sim_trace(s, "node %d: mistake %d", (int)r->order[i]->id, (int)kind);
        mistakes[kind](r, r->order[i]);
        sim_totals.mistakes++;
    }
    start_nodes(r, 0, r->count);
    for (uint64_t left = sim_below(s, 4); left > 0; left--) {
        pass_ms(s, sim_below(s, 1000));
        restart(r->order[sim_below(s, r->count)]);
    }
    await_service(r, "beside a minority of wrong disks");
    remove_outsiders(r);
}

/* Stops a minority. The first node helps the rest, the witnesses, to commit
 * more. Returns the position of the first witness. */
static unsigned commit_with_bare_majority(struct run *r, bool restarts)
{
    struct sim_node *n = r->order[0];
    stop_nodes(r, 1, 1 + r->minority);
    copy_disk(&r->old[0], &n->disk);
    if (restarts) {
        restart(n);
    }
    await_service(r, "with a bare majority");
    pass_ms(r->sim, 5000); /* all take a checkpoint */
    attach(n, &r->old[0]);
    sim_totals.mistakes++;
    return 1 + r->minority;
}

/* The old copy meets the witnesses once, and restarts when they are gone. */
static void old_copy_restarts(struct run *r)
{
    unsigned witnesses = commit_with_bare_majority(r, true);
    start_nodes(r, 0, 1);
    pass_ms(r->sim, 1000);
    stop_nodes(r, 0, r->count);
    start_nodes(r, 0, witnesses);
    pass_ms(r->sim, 5000);
    start_nodes(r, 0, r->count);
}

/* No node can recognize the copy, but the witnesses have more than it. */
static void old_copy_is_unrecognized(struct run *r)
{
    (void)commit_with_bare_majority(r, false);
    stop_nodes(r, 0, r->count);
    start_nodes(r, 0, r->count);
}

/* A majority without any evidence loses entries. This ends the run. */
static void fork_history(struct run *r)
{
    unsigned witnesses = commit_with_bare_majority(r, false);
    stop_nodes(r, 0, r->count);
    for (unsigned i = 0; i < witnesses; i++) {
        r->order[i]->outsider = true;
    }
    start_nodes(r, 0, witnesses);
    for (unsigned i = 0; i < 300 && !serves(r->order[0]); i++) {
        pass_ms(r->sim, 100);
    }
    pass_ms(r->sim, sim_below(r->sim, 10000));
    start_nodes(r, 0, r->count);
    pass_ms(r->sim, 3000);
    for (unsigned i = 0; i < r->count; i++) {
        if (serves(r->order[i])) {
            sim_fail("node %d serves one of two histories",
                     (int)r->order[i]->id);
        }
    }
}

/* All nodes start once without their volumes, which have the previous feature
 * level in some runs. */
static void found_twice(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t level = sim_below(s, 3) == 0 ? SERVING_LEVEL : 0;
    for (unsigned i = 0; i < r->count; i++) {
        r->order[i]->outsider = true;
        r->order[i]->level_max = level;
    }
    for (unsigned i = 0; i < r->count; i++) {
        for (unsigned k = 0; k < 300 && !serves(r->order[i]); k++) {
            pass_ms(s, 100);
        }
    }
    pass_ms(s, 1000 + sim_below(s, 4000));
    for (unsigned i = 0; i < r->count; i++) {
        struct sim_node *n = r->order[i];
        copy_disk(&r->foreign[n->id], &n->disk);
        empty_disk(r, n);
        n->outsider = false;
        n->level_max = 0;
    }
    start_nodes(r, 0, r->count);
    await_service(r, "after its founding");
}

void sim_mistakes_drive(struct sim *s)
{
    static void (*const episodes[])(struct run *) = {
        mixed_mistakes,    mixed_mistakes,           mixed_mistakes,
        old_copy_restarts, old_copy_is_unrecognized, copy_all_and_restart,
        swapped_disks};
    struct run r = {
        .sim = s, .count = s->opt.nodes, .minority = s->opt.nodes / 2};
    sim_begin(s);
    s->bootstrap_n = r.count;
    s->replicas = 0;
    s->faults = 0;
    s->lossy = s->reorder = false; /* a real link loses no greeting */
    s->disk_max = s->storm ? (uint64_t)30 * SIM_MS : s->disk_max;
    s->cache_bytes = 128u << 10; /* the load outruns snapshots with far less */
    shuffle(&r);
    found_twice(&r);
    copy_all_and_restart(&r);
    while (!s->failed && s->now < (uint64_t)s->opt.seconds * 1000 * SIM_MS) {
        shuffle(&r);
        uint64_t episode = sim_below(s, sizeof episodes / sizeof *episodes);
        sim_trace(s, "episode %d", (int)episode);
        maybe_step_clocks(&r);
        episodes[episode](&r);
        await_service(&r, "after the mistakes");
    }
    if (!s->failed) {
        fork_history(&r);
    }
    if (s->failed) {
        char *cause = mem_strdup(s->error);
        (void)snprintf(s->error, sizeof s->error, "D1: %s", cause);
        mem_free(cause);
    }
    for (unsigned id = 0; id <= r.count; id++) {
        sim_disk_close(&r.foreign[id]);
        sim_disk_close(&r.old[id]);
    }
}
