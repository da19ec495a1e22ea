/* Passes this node's store_report to the leader, and the result to the user. */
#include "cluster/core/internal.h"

#include <assert.h>

void core_report_store(struct core *c, const struct store_report *r)
{
    struct store_report *own = &c->store_reports[c->opt.id];
    bool changed = r->usable != own->usable ||
                   r->page_percent != own->page_percent ||
                   r->snapshot_paused != own->snapshot_paused;
    *own = *r;
    if (changed && core_is_leader(c)) {
        core_lead_summarize(c);
    } else if (changed) {
        c->lease.next_ask = c->now;
    }
}

const struct cluster_stores *core_stores(const struct core *c)
{
    return &c->stores;
}

const struct resource_report *core_report_of(const struct core *c,
                                             uint64_t node)
{
    assert(node <= CLUSTER_NODES_MAX);
    return &c->reports[node];
}
