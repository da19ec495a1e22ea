/* Measures this node's disk and memory, and publishes what pressure_policy.h
 * decides from them: backpressure, or a refusal of new messages. */
#include "base/budget.h"
#include "base/log.h"
#include "base/saturating.h"
#include "cluster/internal.h"
#include "cluster/pressure_policy.h"

#define MEASURE_MS 100u
/* Less than this may be the file system's own bookkeeping. */
#define CONTESTED_BYTES ((uint64_t)256 << 10)

void cluster_measure_state(struct cluster *c, struct tables *state)
{
    struct cluster_pressure *p = &c->pressure;
    if (state != NULL) {
        p->usage.state.file = env_used_bytes(tables_env(state));
        p->usage.state.used = tables_bytes(state);
    }
    p->measure_ms = 0;
}

static void measure_disks(struct cluster *c)
{
    struct space_usage *u = &c->pressure.usage;
    /* The ballast may grow or shrink meanwhile. Its blocks must not be missing
     * from both figures, or they would count as taken by another program. */
    uint64_t before = ballast_size(c->pressure.ballast);
    space_measure_disk(&u->state, c->data_dir);
    space_measure_disk(&u->log, env_path(entry_log_env(c->log)));
    u->ballast = max_u64(before, ballast_size(c->pressure.ballast));
    u->state.allocated = space_measure_file(c->data_dir, "state");
    u->log.allocated = space_measure_file(c->data_dir, "log");
    entry_log_usage(c->log, &u->log.file, &u->log.used);
}

/* A program that has taken space from a nearly full disk may take more at any
 * time. It is quiet only because nothing is free. */
static void watch_others(struct cluster *c)
{
    struct cluster_pressure *p = &c->pressure;
    struct space_usage *u = &p->usage;
    uint64_t ours_or_free =
        u->state.disk_free + u->state.allocated + u->log.allocated + u->ballast;
    bool is_taken = ours_or_free + CONTESTED_BYTES < p->ours_or_free;
    p->ours_or_free = ours_or_free;
    u->contested = (u->contested || is_taken) &&
                   u->state.disk_free < p->verdict.reserve / 2;
}

static void log_disk_change(const struct cluster *c, bool low)
{
    const struct space_verdict *v = &c->pressure.verdict;
    if (low) {
        log_error("cluster",
                  "the disk of %s is full, or the store has reached "
                  "storage_map_size: %llu MiB are left, the reserve is %llu "
                  "MiB; consume or delete messages, or add space",
                  c->data_dir, (unsigned long long)(v->room >> 20),
                  (unsigned long long)(v->reserve >> 20));
    } else {
        log_notice("cluster", "the disk of %s has space again", c->data_dir);
    }
}

static bool awaits_snapshot(const struct cluster *c)
{
    return c->pressure.verdict.stuck && core_is_left_out(c->core);
}

static void assess_disk(struct cluster *c, uint64_t now_ms)
{
    struct cluster_pressure *p = &c->pressure;
    bool was_low = p->verdict.low;
    p->usage.pending = core_bytes_since_checkpoint(c->core);
    p->usage.log_full = log_writer_full(c->writer);
    p->verdict = space_assess(&p->usage, was_low);
    log_writer_yield(c->writer, awaits_snapshot(c));
    pressure_steer_log(c->core, &p->verdict, &p->reclaim_ms, now_ms);
    if (p->verdict.low != was_low) {
        log_disk_change(c, p->verdict.low);
    }
}

static void note_shortage(struct cluster_pressure *p,
                          const struct pressure_decision *d)
{
    bool begins = d->refusal != p->refusal;
    if (d->refusal == CLUSTER_REFUSES_DISK) {
        p->disk_shortages.count += begins;
        p->disk_shortages.nodes = d->full_nodes;
    } else if (d->refusal == CLUSTER_REFUSES_MEMORY) {
        p->memory_shortages.count += begins;
        p->memory_shortages.nodes = CLUSTER_NODE_BIT(d->refusal_node);
    }
}

static void decide(struct cluster *c)
{
    struct cluster_pressure *p = &c->pressure;
    const struct pressure_sample sample = {
        .node = c->self.id,
        .memory_limit = budget_limit(),
        .memory_used = budget_used(),
        .memory_low = p->memory_low,
        .busy = p->busy,
        .behind = p->behind,
        .state_full = p->usage.state_full,
        .log_full = p->usage.log_full,
        .log_stuck = cluster_full(c),
    };
    struct pressure_decision d = pressure_decide(c->core, &p->verdict, &sample);
    if (d.refusal == CLUSTER_ACCEPTS && p->refusal != CLUSTER_ACCEPTS) {
        log_notice("cluster",
                   "messages that must be stored are accepted again");
    } else if (d.refusal != p->refusal) {
        log_warning("cluster",
                    "refusing new messages that must be stored: node %llu %s; "
                    "consumers can still connect and acknowledge",
                    (unsigned long long)d.refusal_node,
                    d.refusal == CLUSTER_REFUSES_DISK
                        ? "is out of disk space"
                        : "is near its memory_limit");
    }
    p->refusal_node = d.refusal_node;
    note_shortage(p, &d);
    atomic_store_explicit(&p->refusal, d.refusal, memory_order_relaxed);
    atomic_store_explicit(&p->paused, d.paused, memory_order_relaxed);
}

void cluster_pressure_step(struct cluster *c, uint64_t now_ms)
{
    struct cluster_pressure *p = &c->pressure;
    bool measures = now_ms >= p->measure_ms;
    if (measures) {
        p->measure_ms = now_ms + MEASURE_MS;
        measure_disks(c);
        cluster_measure_store(c);
        watch_others(c);
    }
    assess_disk(c, now_ms);
    if (measures) {
        const struct ballast_plan plan = {
            .file = p->verdict.ballast,
            .log_headroom = p->verdict.log_headroom,
            .state_headroom = p->verdict.state_headroom};
        ballast_resize(p->ballast, plan);
        cluster_store_step(c, now_ms);
    }
    p->memory_low = budget_is_tight();
    decide(c);
}

void cluster_pressure_status(const struct cluster *c,
                             struct cluster_status *out)
{
    const struct cluster_pressure *p = &c->pressure;
    const struct space_usage *u = &p->usage;
    out->stores.snapshot_no_space |=
        snapshots_no_space(c->snapshots) ? CLUSTER_NODE_BIT(c->self.id) : 0;
    out->refusal = p->refusal;
    out->refusal_node = p->refusal_node;
    out->disk_shortages = p->disk_shortages;
    out->memory_shortages = p->memory_shortages;
    out->disk = (struct cluster_disk){
        .capacity = p->verdict.capacity,
        .used = u->state.used + u->log.used,
        .files = u->state.file + u->log.file,
        .available = p->verdict.room,
        .pinned = u->pinned,
        .reserve = p->verdict.reserve,
        .budget = p->verdict.budget,
        .usable = p->usable.bytes,
        .low = p->verdict.low,
        .awaits_snapshot = awaits_snapshot(c),
    };
}

void cluster_set_behind(struct cluster *c, bool behind)
{
    c->pressure.behind = behind;
}

void cluster_set_busy(struct cluster *c, bool busy)
{
    c->pressure.busy = busy;
}

bool cluster_any_busy(const struct cluster *c)
{
    return pressure_any_busy(c->core);
}

struct disk_budget cluster_disk_budget(const struct cluster *c)
{
    return pressure_disk_budget(c->core, c->pressure.verdict.budget,
                                c->pressure.usage.state.used);
}

void cluster_set_unwritten(struct cluster *c, uint64_t growth,
                           uint64_t promised, bool full)
{
    c->pressure.usage.growth = growth;
    c->pressure.usage.promised = promised;
    c->pressure.usage.state_full = full;
}

enum cluster_refusal cluster_refusal(const struct cluster *c)
{
    return c->pressure.refusal;
}

const _Atomic bool *cluster_paused(const struct cluster *c)
{
    return &c->pressure.paused;
}
