/* Measures the simulated disk and memory for cluster/pressure_policy.h. Takes
 * the place of cluster/pressure.c. */
#include "tests/sim/hardware/hardware.h"

#include "base/budget.h"

#define MEASURE_MS 100u

void hardware_pressure_step(struct sim_node *n, bool busy, bool behind)
{
    struct hardware_process *p = &n->hardware->process;
    uint64_t now_ms = sim_boot_ms(n);
    bool measures = now_ms >= p->measure_ms;
    if (measures) {
        p->measure_ms = now_ms + MEASURE_MS;
        hardware_disk_measure(n, &p->usage);
    }
    p->usage.pending = core_bytes_since_checkpoint(n->core);
    p->usage.log_full = p->log_write.no_space;
    p->verdict = space_assess(&p->usage, p->verdict.low);
    if (measures && n->hardware->spec.has_ballast) {
        hardware_disk_set_aside(n);
    }
    pressure_steer_log(n->core, &p->verdict, &p->reclaim_ms, now_ms);
    space_settle(&p->usable, p->verdict.usable, now_ms);
    const struct store_report store = {.usable = p->usable.bytes};
    core_report_store(n->core, &store);
    const struct pressure_sample sample = {.node = n->id,
                                           .memory_limit = budget_limit(),
                                           .memory_used = budget_used(),
                                           .memory_low = budget_is_tight(),
                                           .busy = busy,
                                           .behind = behind,
                                           .state_full =
                                               p->checkpoint_write.no_space,
                                           .log_full = p->log_write.no_space};
    p->decision = pressure_decide(n->core, &p->verdict, &sample);
}

void hardware_pressure_status(const struct sim_node *n,
                              struct cluster_status *out)
{
    const struct hardware_process *p = &n->hardware->process;
    out->refusal = p->decision.refusal;
    out->refusal_node = p->decision.refusal_node;
    out->disk = (struct cluster_disk){.capacity = p->verdict.capacity,
                                      .available = p->verdict.room,
                                      .reserve = p->verdict.reserve,
                                      .low = p->verdict.low};
}
