#include "broker/state/quota/disk.h"

#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/lanes_named.h"
#include "broker/state/quota/refusals.h"

#define SMALL_BACKLOGS_PERCENT 90U
#define OTHER_TENANTS_PERCENT  95U
/* Of the bound, divided among the tenant's lists of dead letters. */
#define FEW_LETTERS_PERCENT 10U

uint64_t quota_disk_use(const struct quotas *q)
{
    return lanes_counted_bytes(q->lanes) * q->page_percent / 100;
}

bool quota_disk_is_at(const struct quotas *q, unsigned percent)
{
    uint64_t max = q->max[QUOTA_BACKLOG];
    return max != 0 && quota_disk_use(q) >= max / 100 * percent;
}

bool quota_disk_is_tight(const struct quotas *q)
{
    return q->has_limits || quota_disk_is_at(q, q->share * q->share / 100);
}

static uint64_t bytes_of_lane(const struct quotas *q, const struct lane *lane)
{
    return lane != NULL
               ? lanes_metered_bytes(q->lanes, lane->meter.current.own_bytes,
                                     lane->meter.current.shared_bytes)
               : 0;
}

uint64_t quota_disk_use_of_letters(const struct quotas *q)
{
    return lanes_named_bytes(q->lanes) * q->page_percent / 100;
}

uint64_t quota_disk_use_of(const struct quotas *q, struct quota_backlog b)
{
    uint64_t bytes = b.held_bytes + bytes_of_lane(q, b.lane);
    if (b.has_letters) {
        bytes += bytes_of_lane(q, group_letters(q->lanes, b.group));
    }
    if (b.group != NULL) {
        const struct lane_sums sides = lane_sides_sums(b.group->sides);
        bytes += sides.bytes + sides.count * LANE_RECORD_BYTES;
    }
    return bytes * q->page_percent / 100;
}

/* What a backlog is measured against: its tenant's bound, or the cluster's. */
struct frame {
    enum quota_bound bound;
    struct quota_gauge gauge;
    uint64_t receivers;
};

static struct frame limit_frame(const struct quotas *q,
                                const struct holder *tenant, unsigned percent)
{
    const struct holder_id id = holder_id_of(tenant);
    uint64_t limit = q->has_limits && id.kind == HOLDER_TENANT
                         ? q->limit_of(q->machine, id.name, QUOTA_DISK)
                         : 0;
    if (limit == 0) {
        return (struct frame){.gauge.bound = QUOTA_UNBOUNDED};
    }
    return (struct frame){QUOTA_DISK,
                          {quota_use(q, tenant, QUOTA_DISK, NULL),
                           quota_percent(limit, percent), QUOTA_OF_LIMIT},
                          holdings_use(q->holdings, tenant, USE_RECEIVERS)};
}

static struct frame cluster_frame(const struct quotas *q, unsigned percent)
{
    return (struct frame){QUOTA_BACKLOG,
                          {quota_disk_use(q),
                           quota_percent(q->max[QUOTA_BACKLOG], percent),
                           QUOTA_OF_CLUSTER},
                          holdings_total(q->holdings, USE_RECEIVERS)};
}

static struct frame share_frame(const struct quotas *q,
                                const struct holder *tenant, unsigned percent)
{
    const struct quota_gauge all = cluster_frame(q, percent).gauge;
    uint64_t use = quota_use(q, tenant, QUOTA_BACKLOG, NULL);
    uint64_t room = quota_left(all.bound, quota_left(all.use, use));
    return (struct frame){QUOTA_BACKLOG,
                          {use, quota_percent(room, q->share), QUOTA_OF_SHARE},
                          holdings_use(q->holdings, tenant, USE_RECEIVERS)};
}

static void note(const struct quotas *q, const struct holder *tenant,
                 const struct frame *f)
{
    quota_refusals_note(q->refusals, holder_id_of(tenant), f->bound, f->gauge,
                        *q->now_ms);
}

/* Dead letters do not drain by themselves, so even a lone queue leaves room for
 * receivers that come later. A tenant's own limit keeps its meaning. */
static bool has_share(const struct quotas *q, struct quota_backlog b,
                      const struct frame *f)
{
    return f->receivers > 1 || (b.has_letters && f->bound == QUOTA_BACKLOG &&
                                group_letters(q->lanes, b.group) != NULL);
}

/* Narrows the frame to the backlog, unless the frame itself is full. */
static bool fills(const struct quotas *q, struct quota_backlog b,
                  struct frame *f)
{
    struct quota_gauge *g = &f->gauge;
    if (g->use < g->bound && has_share(q, b, f)) {
        uint64_t own = quota_disk_use_of(q, b);
        *g = (struct quota_gauge){
            own, quota_percent(own + g->bound - g->use, q->share),
            QUOTA_OF_BACKLOG};
    }
    return g->use >= g->bound;
}

bool quota_disk_is_full(const struct quotas *q, struct quota_backlog backlog,
                        unsigned percent, bool notes)
{
    if (quota_disk_is_at(q, 100) || backlog.holder == NULL ||
        !quota_disk_is_tight(q)) {
        return quota_disk_is_at(q, percent);
    }
    const struct holder *tenant = holder_tenant(backlog.holder);
    struct frame f = limit_frame(q, tenant, percent);
    bool full = fills(q, backlog, &f);
    /* A stream was granted its max_bytes when it was created. */
    bool is_stream = backlog.group != NULL && backlog.group->policy.stream;
    if (!full && !is_stream && quota_disk_is_at(q, q->share * q->share / 100)) {
        f = quota_is_divided(q) ? share_frame(q, tenant, percent)
                                : cluster_frame(q, percent);
        full = fills(q, backlog, &f);
    }
    if (full && notes) {
        note(q, tenant, &f);
    }
    return full;
}

bool quota_disk_may_be_full(const struct quotas *q, unsigned percent)
{
    bool has_shares = holdings_total(q->holdings, USE_RECEIVERS) > 1 ||
                      lanes_named_count(q->lanes) > 0;
    return quota_disk_is_at(q, percent) ||
           (has_shares && quota_disk_is_at(q, q->share * q->share / 100));
}

bool quota_disk_limits_letters(const struct quotas *q,
                               struct quota_backlog backlog, unsigned percent)
{
    const struct group *g = backlog.group;
    struct frame f = limit_frame(q, holder_tenant(backlog.holder), percent);
    if (!g->policy.keep_dead_letters ||
        (!backlog.has_letters && f.gauge.use < f.gauge.bound)) {
        return false;
    }
    if (backlog.has_letters && f.gauge.bound == QUOTA_UNBOUNDED) {
        f = cluster_frame(q, percent);
    }
    const struct lane *list = group_letters(q->lanes, g);
    /* Lists are not counted by tenant, so this is an estimate. */
    uint64_t lists = lanes_named_count(q->lanes);
    lists = f.receivers < lists ? f.receivers : lists;
    uint64_t few = quota_percent(f.gauge.bound, FEW_LETTERS_PERCENT) /
                   (lists > 0 ? lists : 1);
    return list != NULL &&
           quota_disk_use_of(q, (struct quota_backlog){.lane = list}) > few;
}

static bool is_at(const struct frame *f, unsigned percent)
{
    return f->gauge.use >= quota_percent(f->gauge.bound, percent);
}

bool quota_disk_is_ample_in_cluster(const struct quotas *q, unsigned percent)
{
    unsigned before_shares = q->share * q->share / 100 * 9 / 10;
    return !quota_disk_is_at(q, percent) && !quota_disk_is_at(q, before_shares);
}

bool quota_disk_is_ample(const struct quotas *q, const struct holder *holder,
                         unsigned percent)
{
    const struct frame f = limit_frame(q, holder_tenant(holder), 100);
    return quota_disk_is_ample_in_cluster(q, percent) && !is_at(&f, percent);
}

bool quota_disk_is_within_room(const struct quotas *q,
                               struct quota_backlog backlog, uint64_t more,
                               unsigned percent)
{
    uint64_t size =
        quota_disk_use_of(q, backlog) + more * q->page_percent / 100;
    unsigned shares = q->share * q->share / 100;
    const struct quota_gauge all =
        cluster_frame(q, shares < percent ? shares : percent).gauge;
    const struct quota_gauge own =
        limit_frame(q, holder_tenant(backlog.holder), percent).gauge;
    return (q->max[QUOTA_BACKLOG] == 0 ||
            size < quota_left(all.bound, all.use)) &&
           size < quota_left(own.bound, own.use);
}

/* Below half of the mean of its tenant's backlogs on disk. */
static bool is_small(const struct quotas *q, struct quota_backlog b)
{
    const struct holder *tenant = holder_tenant(b.holder);
    uint64_t lanes = holdings_use(q->holdings, tenant, USE_LANES);
    return q->share < 100 &&
           quota_disk_use_of(q, b) < quota_use(q, tenant, QUOTA_BACKLOG, NULL) /
                                         2 / (lanes > 0 ? lanes : 1);
}

bool quota_disk_spares(const struct quotas *q, const struct holder *holder,
                       unsigned percent)
{
    if (q->share == 100 || quota_disk_is_at(q, OTHER_TENANTS_PERCENT)) {
        return false;
    }
    const struct frame f = share_frame(q, holder_tenant(holder), 100);
    return !is_at(&f, percent);
}

bool quota_disk_is_short(const struct quotas *q, struct quota_backlog backlog,
                         unsigned percent, bool notes)
{
    if (!q->has_limits && !quota_disk_is_at(q, percent)) {
        return false;
    }
    const struct holder *tenant = holder_tenant(backlog.holder);
    unsigned own_percent =
        is_small(q, backlog) ? SMALL_BACKLOGS_PERCENT : percent;
    struct frame f = limit_frame(q, tenant, 100);
    if (!is_at(&f, own_percent)) {
        if (!quota_disk_is_at(q, own_percent) ||
            quota_disk_spares(q, tenant, percent)) {
            return false;
        }
        f = share_frame(q, tenant, 100);
        notes = notes && quota_is_divided(q) && is_at(&f, percent) &&
                !quota_disk_is_at(q, 100);
    }
    if (notes) {
        note(q, tenant, &f);
    }
    return true;
}
