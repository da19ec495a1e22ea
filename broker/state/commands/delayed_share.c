#include "broker/state/commands/delayed_share.h"

#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/fire.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings.h"
#include "broker/state/quota/refusals.h"

static uint64_t bytes_of_all(const struct holdings *hs)
{
    return holdings_total(hs, USE_DELAYED_BYTES) +
           holdings_total(hs, USE_DELAYED) * LANE_RECORD_BYTES;
}

static uint64_t bytes_of_tenant(struct holdings *hs, struct holder_id tenant)
{
    const struct holder *h = holdings_find(hs, tenant);
    return h == NULL ? 0
                     : holdings_use(hs, h, USE_DELAYED_BYTES) +
                           holdings_use(hs, h, USE_DELAYED) * LANE_RECORD_BYTES;
}

bool delayed_share_refuses(const struct machine *m,
                           const struct command_publish *p, uint64_t replaced)
{
    const struct quotas *q = m->quotas;
    uint64_t size = message_parts_size(&p->message);
    uint64_t all = bytes_of_all(q->holdings);
    uint64_t max = m->limits.queue_disk_max;
    if (machine_level(m) < DISK_SHARES_LEVEL || m->limits.delayed_max != 0 ||
        max == 0 ||
        all + size <= quota_percent(max, q->share * q->share / 100) ||
        p->step.cancel.len > 0 || !quota_message_grows(size, replaced)) {
        return false;
    }
    uint64_t automatic = settings_disk_auto(m);
    const struct holder_id tenant = q->tenant_of(m, machine_publisher_of(m, p));
    struct quota_gauge g = {.use = bytes_of_tenant(q->holdings, tenant),
                            .source = QUOTA_OF_SHARE};
    g.bound = quota_left(max_u64(max, automatic), quota_left(all, g.use));
    g.bound = quota_percent(g.bound, quota_is_divided(q) ? q->share : 100);
    g.bound = quota_percent(g.bound, p->delayed_id.len == 0 ? q->share : 100);
    if (automatic == 0 || g.use + size - replaced <= g.bound) {
        return false;
    }
    quota_refusals_note(q->refusals, tenant, QUOTA_DISK, g, m->at.stamp_ms);
    return true;
}
