#include "cluster/pressure_policy.h"

#include "base/planted.h"

/* While space is low, deletions reach the state file this often. */
#define RECLAIM_MS 1000u

void pressure_steer_log(struct core *core, const struct space_verdict *disk,
                        uint64_t *reclaim_ms, uint64_t now_ms)
{
    core_set_log_budget(core, disk->log_budget, disk->log_crowded);
    core_hold_log(core, disk->hold);
    bool reclaims = disk->low && now_ms >= *reclaim_ms;
    if ((disk->checkpoint || reclaims) &&
        core_bytes_since_checkpoint(core) > 0) {
        *reclaim_ms = now_ms + RECLAIM_MS;
        core_request_checkpoint(core);
    }
}

static bool uses_memory(const struct pressure_sample *sample, unsigned percent)
{
    return sample->memory_used > sample->memory_limit / 100 * percent;
}

static void report(struct core *core, const struct space_verdict *disk,
                   const struct pressure_sample *sample)
{
    const struct resource_report own = {
        .storage_capacity = disk->capacity,
        .memory_capacity = sample->memory_limit,
        .memory_free = uses_memory(sample, 100)
                           ? 0
                           : sample->memory_limit - sample->memory_used,
        .busy = sample->busy || core_checkpoint_is_slow(core),
        .behind = sample->behind || disk->wait || core_checkpoint_lags(core),
        .disk_low = disk->low || sample->state_full || sample->log_full,
        .disk_budget = disk_budget_round(disk->budget),
        .snapshot_room = disk->snapshot_room,
        .memory_low = sample->memory_low,
        .memory_high = uses_memory(sample, RESOURCE_MEMORY_HIGH_PERCENT),
        .memory_full = uses_memory(sample, RESOURCE_MEMORY_FULL_PERCENT) &&
                       !PLANTED(ignore_memory_limit),
    };
    core_report_resources(core, &own);
}

static uint64_t first_node(uint64_t nodes)
{
    return (uint64_t)__builtin_ctzll(nodes);
}

struct pressure_decision pressure_decide(struct core *core,
                                         const struct space_verdict *disk,
                                         const struct pressure_sample *sample)
{
    report(core, disk, sample);
    const struct resource_summary *s = core_resources(core);
    uint64_t self = CLUSTER_NODE_BIT(sample->node);
    bool full = sample->state_full || sample->log_stuck;
    uint64_t disk_low = s->disk_low | (full ? self : 0);
    uint64_t memory_low = s->memory_low | (sample->memory_low ? self : 0);
    struct pressure_decision d = {.refusal = CLUSTER_ACCEPTS};
    if (disk_low != 0) {
        d.refusal = CLUSTER_REFUSES_DISK;
        d.refusal_node = first_node(disk_low);
        d.full_nodes = disk_low;
    } else if (memory_low != 0) {
        d.refusal = CLUSTER_REFUSES_MEMORY;
        d.refusal_node =
            PLANTED(blame_self) ? sample->node : first_node(memory_low);
    } else {
        d.paused = s->behind != 0;
    }
    return d;
}

bool pressure_any_busy(const struct core *core)
{
    const struct resource_summary *s = core_resources(core);
    return core_role(core) == CLUSTER_LEADER && (s->busy | s->behind) != 0;
}

struct disk_budget pressure_disk_budget(const struct core *core, uint64_t own,
                                        uint64_t data)
{
    const struct resource_summary *s = core_resources(core);
    return disk_budget_of(s->disk_budget != 0 ? s->disk_budget : own,
                          space_reserve(s->storage_capacity), data);
}
