/* Measures this node's disk and memory, reports them to the core, and turns the
 * cluster's summary into backpressure or a refusal of new messages. */
#include "base/budget.h"
#include "base/log.h"
#include "cluster/internal.h"

#define MEASURE_MS 100u
/* While space is low, deletions reach the state file this often. */
#define RECLAIM_MS 1000u
/* Another program is filling the disk if it took this much so recently. */
#define CONTESTED_BYTES ((uint64_t)1 << 20)
#define CONTESTED_MS    1000u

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
    u->ballast = ballast_size(c->pressure.ballast);
    space_measure_disk(&u->state, c->data_dir);
    space_measure_disk(&u->log, env_path(entry_log_env(c->log)));
    entry_log_usage(c->log, &u->log.file, &u->log.used);
}

/* A write of this node that fails for lack of space ends the waiting. */
static void watch_others(struct cluster *c, uint64_t now_ms)
{
    struct cluster_pressure *p = &c->pressure;
    struct space_usage *u = &p->usage;
    uint64_t ours_or_free =
        u->state.disk_free + u->state.file + u->log.file + u->ballast;
    if (ours_or_free + CONTESTED_BYTES < p->ours_or_free) {
        p->contested_ms = now_ms + CONTESTED_MS;
    }
    p->ours_or_free = ours_or_free;
    u->contested = now_ms < p->contested_ms && !p->state_full &&
                   !log_writer_full(c->writer);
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

static void assess_disk(struct cluster *c, uint64_t now_ms)
{
    struct cluster_pressure *p = &c->pressure;
    bool was_low = p->verdict.low;
    p->usage.pending = core_bytes_since_checkpoint(c->core);
    p->verdict = space_assess(&p->usage, was_low);
    core_set_log_budget(c->core, p->verdict.log_budget);
    core_hold_log(c->core, p->verdict.hold);
    if (p->verdict.low != was_low) {
        log_disk_change(c, p->verdict.low);
    }
    bool reclaims = p->verdict.low && now_ms >= p->reclaim_ms;
    if (p->usage.pending > 0 && (p->verdict.checkpoint || reclaims)) {
        p->reclaim_ms = now_ms + RECLAIM_MS;
        core_request_checkpoint(c->core);
    }
}

static uint64_t first_node(uint64_t nodes)
{
    return (uint64_t)__builtin_ctzll(nodes);
}

static void decide(struct cluster *c)
{
    struct cluster_pressure *p = &c->pressure;
    const struct resource_summary *s = core_resources(c->core);
    enum cluster_refusal refusal = CLUSTER_ACCEPTS;
    uint64_t self = CLUSTER_NODE_BIT(c->self.id);
    uint64_t disk = s->disk_low | (p->state_full || cluster_full(c) ? self : 0);
    uint64_t memory = s->memory_low | (p->memory_low ? self : 0);
    p->refusal_node = 0;
    if (disk != 0) {
        refusal = CLUSTER_REFUSES_DISK;
        p->refusal_node = first_node(disk);
    } else if (memory != 0) {
        refusal = CLUSTER_REFUSES_MEMORY;
        p->refusal_node = first_node(memory);
    }
    if (refusal == CLUSTER_ACCEPTS && p->refusal != CLUSTER_ACCEPTS) {
        log_notice("cluster",
                   "messages that must be stored are accepted again");
    } else if (refusal != p->refusal) {
        log_warning("cluster",
                    "refusing new messages that must be stored: node %llu %s; "
                    "consumers can still connect and acknowledge",
                    (unsigned long long)p->refusal_node,
                    disk != 0 ? "is out of disk space"
                              : "is near its memory_limit");
    }
    atomic_store_explicit(&p->refusal, refusal, memory_order_relaxed);
    atomic_store_explicit(&p->paused,
                          refusal == CLUSTER_ACCEPTS && s->behind != 0,
                          memory_order_relaxed);
}

void cluster_pressure_step(struct cluster *c, uint64_t now_ms)
{
    struct cluster_pressure *p = &c->pressure;
    bool measures = now_ms >= p->measure_ms;
    if (measures) {
        p->measure_ms = now_ms + MEASURE_MS;
        measure_disks(c);
        watch_others(c, now_ms);
    }
    assess_disk(c, now_ms);
    if (measures) {
        ballast_resize(p->ballast, p->verdict.ballast);
    }
    p->memory_low = budget_is_tight();
    struct resource_report report = {
        .storage_capacity = p->verdict.capacity,
        .memory_capacity = budget_limit(),
        .behind = p->behind || p->verdict.wait || core_checkpoint_lags(c->core),
        .disk_low =
            p->verdict.low || p->state_full || log_writer_full(c->writer),
        .memory_low = p->memory_low,
    };
    core_report_resources(c->core, &report);
    decide(c);
}

void cluster_pressure_status(const struct cluster *c,
                             struct cluster_status *out)
{
    const struct cluster_pressure *p = &c->pressure;
    const struct space_usage *u = &p->usage;
    out->refusal = p->refusal;
    out->refusal_node = p->refusal_node;
    out->full = p->refusal == CLUSTER_REFUSES_DISK;
    out->disk = (struct cluster_disk){
        .capacity = p->verdict.capacity,
        .used = u->state.used + u->log.used,
        .files = u->state.file + u->log.file,
        .available = p->verdict.room,
        .reserve = p->verdict.reserve,
        .low = p->verdict.low,
    };
}

void cluster_set_behind(struct cluster *c, bool behind)
{
    c->pressure.behind = behind;
}

void cluster_set_state_full(struct cluster *c, bool full)
{
    c->pressure.state_full = full;
}

enum cluster_refusal cluster_refusal(const struct cluster *c)
{
    return c->pressure.refusal;
}

const _Atomic bool *cluster_paused(const struct cluster *c)
{
    return &c->pressure.paused;
}
