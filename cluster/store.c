/* Looks after the space in this node's store: tells the leader how much there
 * is, cancels streams whose pinned pages would use it up, and resumes incoming
 * snapshots when there is more. */
#include "base/clock.h"
#include "cluster/internal.h"

void cluster_measure_pinned(struct cluster *c)
{
    uint64_t version = snapshots_oldest_version(c->snapshots);
    c->pressure.usage.pinned =
        version == 0 ? 0 : tables_pinned_bytes(c->state, version);
}

void cluster_measure_store(struct cluster *c)
{
    struct space_usage *u = &c->pressure.usage;
    u->own = space_measure_own(c->data_dir) + u->ballast;
    u->receiving = snapshots_receiving(c->snapshots);
    if (u->pinned > 0) {
        cluster_measure_pinned(c); /* a stream may have ended */
    }
}

void cluster_store_step(struct cluster *c, uint64_t now_ms)
{
    struct cluster_pressure *p = &c->pressure;
    if (p->verdict.unpin || p->usage.state_full) {
        snapshots_unpin(c->snapshots, p->usage.pinned);
    }
    if (p->usage.state_full) {
        snapshots_fail_export(c->snapshots, "no space for the checkpoint");
    }
    uint64_t before = p->usable.bytes;
    space_settle(&p->usable, p->verdict.usable, now_ms);
    if (core_lease_until(c->core) > clock_boot_ms()) {
        snapshots_forget_no_space(c->snapshots);
    } else if (p->usable.bytes > before) {
        snapshots_resume(c->snapshots);
    }
    const struct store_report report = {
        .usable = p->usable.bytes,
        .page_percent = p->page_percent,
        .snapshot_no_space = snapshots_no_space(c->snapshots),
        .snapshot_paused = snapshots_paused(c->snapshots),
    };
    core_report_store(c->core, &report);
}

void cluster_set_page_percent(struct cluster *c, uint16_t percent)
{
    c->pressure.page_percent = percent;
    cluster_measure_state(c, NULL);
}

const struct cluster_stores *cluster_stores(const struct cluster *c)
{
    return core_stores(c->core);
}

const struct resource_report *cluster_report_of(const struct cluster *c,
                                                uint64_t node)
{
    return core_report_of(c->core, node);
}
