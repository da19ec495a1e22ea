/* A session and a stream's reader count for their user, a backlog for its
 * receiver, and a delayed message or a deduplication key for its publisher. A
 * retained message counts for the publisher of the topic's current value, and
 * an imported one for no tenant.
 *
 * Messages that cannot be refused, such as wills and fan-outs of delayed
 * messages, can take a backlog beyond its share. There are no shares of the
 * heads of backlogs, the side lanes of blocked keys, or one group's list of
 * dead letters. Nothing is deleted to make room for a new tenant. */
#include "broker/state/quota/quota.h"

#include "broker/state/ground/dedup.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/quota/refusals.h"

/* Memory beyond the message of a retained one, and in all of a delayed one. */
#define RETAINED_PRICE_BYTES 250U
#define DELAYED_PRICE_BYTES  64U
/* A replacement may be so much larger without counting as growth. */
#define REPLACEMENT_SLACK_BYTES 256U

const struct quota_bound_info quota_bounds[QUOTA_BOUNDS] = {
    [QUOTA_SESSIONS] = {"sessions", "global_max_clients", "max_sessions",
                        false},
    [QUOTA_MEMORY] = {"memory_bytes", "memory_limit", "max_memory", true},
    [QUOTA_DISK] = {"disk_bytes", "the disk", "max_disk", true},
    [QUOTA_BACKLOG] = {"backlog_bytes", "max_queue_disk", NULL, true},
    [QUOTA_DELAYED] = {"delayed", "max_delayed_messages", NULL, false},
    [QUOTA_RETAINED] = {"retained", "max_retained_messages", NULL, false},
    [QUOTA_RETAINED_BYTES] = {"retained_bytes", "max_retained_bytes", NULL,
                              true},
    [QUOTA_KEYS] = {"dedup_keys", "max_dedup_keys", NULL, false},
    [QUOTA_READERS] = {"stream_readers", "the stream readers", NULL, false},
};

uint64_t quota_percent(uint64_t amount, unsigned percent)
{
    return amount > INT64_MAX
               ? QUOTA_UNBOUNDED
               : amount / 100 * percent + (amount % 100 * percent + 99) / 100;
}

/* ---- use */

struct scope {
    const struct quotas *q;
    const struct holder *holder;
    bool all, local;
};

static uint64_t get(const struct scope *s, enum holdings_use use)
{
    return s->all ? holdings_total(s->q->holdings, use)
                  : holdings_use(s->q->holdings, s->holder, use);
}

static uint64_t backlog_bytes(const struct scope *s)
{
    uint64_t bytes =
        s->all ? lanes_counted_bytes(s->q->lanes)
               : lanes_metered_bytes(s->q->lanes, get(s, USE_LANE_BYTES),
                                     get(s, USE_SHARED_BYTES));
    return bytes * s->q->page_percent / 100;
}

static uint64_t use_of(const struct scope *s, enum quota_bound bound)
{
    switch (bound) {
    case QUOTA_SESSIONS:
        return get(s, USE_SESSIONS) +
               (s->local ? get(s, USE_LOCAL_SESSIONS) : 0);
    case QUOTA_MEMORY:
        return get(s, USE_MEMORY) + (s->local ? get(s, USE_LOCAL_MEMORY) : 0) +
               get(s, USE_RETAINED_BYTES) +
               get(s, USE_RETAINED) * RETAINED_PRICE_BYTES +
               get(s, USE_DELAYED) * DELAYED_PRICE_BYTES +
               get(s, USE_KEYS) * DEDUP_KEY_BYTES;
    case QUOTA_DISK:
        return backlog_bytes(s) + get(s, USE_RETAINED_BYTES) +
               get(s, USE_DELAYED_BYTES) +
               (get(s, USE_RETAINED) + get(s, USE_DELAYED)) * LANE_RECORD_BYTES;
    case QUOTA_BACKLOG:
        return backlog_bytes(s);
    case QUOTA_DELAYED:
        return get(s, USE_DELAYED);
    case QUOTA_RETAINED:
        return get(s, USE_RETAINED);
    case QUOTA_RETAINED_BYTES:
        return get(s, USE_RETAINED_BYTES);
    case QUOTA_KEYS:
        return get(s, USE_KEYS);
    case QUOTA_READERS:
    case QUOTA_BOUNDS:
        break;
    }
    return get(s, USE_READERS);
}

uint64_t quota_use(const struct quotas *q, const struct holder *h,
                   enum quota_bound bound, const struct quota_node *node)
{
    return use_of(&(struct scope){q, h, false, node != NULL}, bound);
}

uint64_t quota_total(const struct quotas *q, enum quota_bound bound,
                     const struct quota_node *node)
{
    return use_of(&(struct scope){q, NULL, true, node != NULL}, bound);
}

/* ---- bounds */

/* NULL unless the bound is one of the node. */
static const struct quota_space *space_of(const struct quota_node *node,
                                          enum quota_bound bound)
{
    if (node == NULL || (bound != QUOTA_MEMORY && bound != QUOTA_DISK)) {
        return NULL;
    }
    return bound == QUOTA_MEMORY ? &node->memory : &node->disk;
}

/* What the others leave to a tenant with this use. */
static uint64_t room_of(const struct quotas *q, enum quota_bound bound,
                        uint64_t use, const struct quota_node *node)
{
    const struct quota_space *space = space_of(node, bound);
    if (space != NULL) {
        return use + space->free;
    }
    return q->max[bound] == 0
               ? QUOTA_UNBOUNDED
               : quota_left(q->max[bound],
                            quota_left(quota_total(q, bound, node), use));
}

/* The backlogs count among the others with their whole bound, or the tenant
 * could fill the rest with those. */
uint64_t quota_share(const struct quotas *q, enum quota_bound bound,
                     uint64_t use, const struct quota_node *node)
{
    const struct quota_space *space = space_of(node, bound);
    uint64_t room = room_of(q, bound, use, node);
    if (space != NULL) {
        room -= space->promised < room / 2 ? space->promised : room / 2;
    }
    return quota_percent(room, q->share);
}

static uint64_t share_with_grace(const struct quotas *q, enum quota_bound bound,
                                 uint64_t use, const struct quota_node *node)
{
    const struct quota_space *space = space_of(node, bound);
    uint64_t share = quota_share(q, bound, use, node);
    uint64_t grace = space != NULL && space->grace_floor != 0
                         ? quota_left(use + space->free, space->grace_floor)
                         : 0;
    return grace > share ? grace : share;
}

struct quota_gauge quota_measure(const struct quotas *q,
                                 struct holder_id tenant,
                                 enum quota_bound bound,
                                 const struct quota_node *node)
{
    const struct holder *h = holdings_find(q->holdings, tenant);
    struct quota_gauge g = {.use =
                                h != NULL ? quota_use(q, h, bound, node) : 0};
    if (quota_is_divided(q)) {
        g.bound = share_with_grace(q, bound, g.use, node);
        g.source = QUOTA_OF_SHARE;
    } else {
        g.bound = room_of(q, bound, g.use, node);
    }
    uint64_t limit = tenant.kind == HOLDER_TENANT
                         ? q->limit_of(q->machine, tenant.name, bound)
                         : 0;
    if (limit != 0 && (limit < g.bound || g.source == QUOTA_OF_CLUSTER)) {
        g.bound = limit;
        g.source = QUOTA_OF_LIMIT;
    }
    return g;
}

/* No tenant is at its share unless all together would be. */
bool quota_is_ample(const struct quotas *q, enum quota_bound bound,
                    uint64_t amount, const struct quota_node *node)
{
    if (q->has_limits && quota_bounds[bound].limit != NULL) {
        return false;
    }
    if (!quota_is_divided(q) || (node == NULL && q->max[bound] == 0)) {
        return true;
    }
    uint64_t total = quota_total(q, bound, node);
    return total + amount <= share_with_grace(q, bound, total, node);
}

bool quota_exceeds(const struct quotas *q, struct holder_id login,
                   enum quota_bound bound, uint64_t amount,
                   const struct quota_node *node)
{
    if (login.kind == HOLDER_UNKNOWN ||
        quota_is_ample(q, bound, amount, node)) {
        return false;
    }
    const struct quota_gauge g =
        quota_measure(q, q->tenant_of(q->machine, login), bound, node);
    return g.source != QUOTA_OF_CLUSTER && g.use + amount > g.bound;
}

bool quota_refuses(const struct quotas *q, struct holder_id login,
                   enum quota_bound bound, uint64_t amount,
                   const struct quota_node *node)
{
    if (!quota_exceeds(q, login, bound, amount, node)) {
        return false;
    }
    const struct holder_id tenant = q->tenant_of(q->machine, login);
    quota_refusals_note(q->refusals, tenant, bound,
                        quota_measure(q, tenant, bound, node), *q->now_ms);
    return true;
}

bool quota_message_grows(uint64_t size, uint64_t replaced)
{
    return replaced == 0 ||
           size / REPLACEMENT_SLACK_BYTES > replaced / REPLACEMENT_SLACK_BYTES;
}

bool quota_refuses_message(const struct quotas *q, struct holder_id login,
                           enum quota_bound kind, uint64_t size,
                           uint64_t replaced, const struct quota_node *node)
{
    if (!quota_applies(q) || !quota_message_grows(size, replaced)) {
        return false;
    }
    bool retained = kind == QUOTA_RETAINED;
    uint64_t bytes = size - replaced;
    /* Only apply checks the counts, as it does those of the cluster. */
    if (node == NULL &&
        ((replaced == 0 && quota_refuses(q, login, kind, 1, NULL)) ||
         (retained &&
          quota_refuses(q, login, QUOTA_RETAINED_BYTES, bytes, NULL)))) {
        return true;
    }
    return quota_refuses(q, login, QUOTA_MEMORY,
                         retained ? bytes + RETAINED_PRICE_BYTES
                                  : DELAYED_PRICE_BYTES,
                         node) ||
           quota_refuses(q, login, QUOTA_DISK, bytes + LANE_RECORD_BYTES, node);
}
