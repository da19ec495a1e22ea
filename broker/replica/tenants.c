#include "broker/replica/tenants.h"

#include "base/budget.h"
#include "base/counter.h"
#include "base/units.h"
#include "broker/limits/user_connections.h"
#include "broker/replica/internal.h"
#include "broker/state/commands/fire.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/queue_access.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/session_charge.h"
#include "broker/state/routing/route.h"

#define REVIEW_INTERVAL_MS 100U
#define GRACE_MS           UNITS_DAY_MS
/* At its memory bound, a tenant must still consume, cancel and delete. Small
 * clean sessions pass up to this part of the bound, or up to this number. */
#define RESERVE_PERCENT       110U
#define RESERVE_SESSIONS      128U
#define RESERVE_SESSION_BYTES 16384U

static struct quota_node measure_node(struct replica *r)
{
    struct cluster_status cluster;
    struct backlog_status backlog;
    cluster_status(r->cluster, &cluster);
    backlog_status(r->machine, &backlog);
    struct quota_node node = {
        .memory = {quota_left(budget_limit() / 100 * BUDGET_TIGHT_PERCENT,
                              budget_used()),
                   quota_left(backlog.memory_max, backlog.memory_bytes),
                   r->tenants.grace.memory_floor},
        .disk = {quota_left(cluster.disk.available, cluster.disk.reserve),
                 quota_left(backlog.disk_max, backlog.disk_bytes),
                 r->tenants.grace.disk_floor}};
    if (cluster.disk.capacity == 0) { /* it has not been measured */
        node.disk.free = INT64_MAX;
    }
    return node;
}

struct quota_node replica_quota_node(struct replica *r)
{
    if (!r->tenants.measured) {
        r->tenants.measured = true;
        r->tenants.node = measure_node(r);
        machine_quotas(r->machine)->refusals->now_ms = replica_now_ms(r);
    }
    return r->tenants.node;
}

/* A node that is out of space has its own rules for all users. */
static struct quota_node admitting_node(struct replica *r)
{
    struct quota_node node = replica_quota_node(r);
    node.memory.free = node.memory.free == 0 ? INT64_MAX : node.memory.free;
    node.disk.free = node.disk.free == 0 ? INT64_MAX : node.disk.free;
    return node;
}

/* ---- PUBLISH */

bool replica_tenants_are_tight(struct replica *r, size_t bytes)
{
    const struct quotas *q = machine_quotas(r->machine);
    if (!quota_applies(q)) {
        return false;
    }
    const struct quota_node node = admitting_node(r);
    return !quota_is_ample(q, QUOTA_MEMORY, bytes, &node) ||
           !quota_is_ample(q, QUOTA_DISK, bytes, &node);
}

static uint64_t replaced_size(const struct replica *r,
                              const struct command_publish *p,
                              struct holder_id login)
{
    struct delayed_view old;
    if (!p->delayed) {
        return machine_retained_size(r->machine, p->message.topic, login);
    }
    return p->delayed_id.len > 0 && machine_find_delayed(r->machine, p, &old)
               ? message_parts_size(&old.message)
               : 0;
}

const struct quota_refusal *
replica_tenant_refuses_publish(struct replica *r,
                               const struct command_publish *p)
{
    const struct quotas *q = machine_quotas(r->machine);
    if (!command_stores_message(p) || !quota_applies(q)) {
        return NULL;
    }
    const struct quota_node node = admitting_node(r);
    const struct holder_id login = machine_publisher_of(r->machine, p);
    uint64_t size = message_parts_size(&p->message);
    /* The lookups below may read the disk, so they come last. */
    if ((!quota_exceeds(q, login, QUOTA_MEMORY, size, &node) &&
         !quota_exceeds(q, login, QUOTA_DISK, size, &node)) ||
        machine_is_repeat(r->machine, p) ||
        machine_is_duplicate(r->machine, p, replica_now_ms(r)) ||
        !quota_refuses_message(q, login,
                               p->delayed ? QUOTA_DELAYED : QUOTA_RETAINED,
                               size, replaced_size(r, p, login), &node)) {
        return NULL;
    }
    counter_add(COUNTER_MESSAGES_DROPPED, 1);
    counter_add(COUNTER_DROPPED_QUOTA, 1);
    return q->refusals->latest;
}

/* ---- CONNECT and SUBSCRIBE */

static bool has_reserve(const struct quotas *q, struct holder_id login,
                        const struct quota_node *node)
{
    const struct holder_id tenant = q->tenant_of(q->machine, login);
    const struct quota_gauge memory =
        quota_measure(q, tenant, QUOTA_MEMORY, node);
    return memory.use < quota_percent(memory.bound, RESERVE_PERCENT) ||
           quota_measure(q, tenant, QUOTA_SESSIONS, node).use <
               RESERVE_SESSIONS;
}

const struct quota_refusal *
replica_tenant_refuses_open(struct replica *r, const struct command_open *open)
{
    const struct quotas *q = machine_quotas(r->machine);
    struct machine_session known;
    if (!quota_applies(q) ||
        machine_session_get(r->machine, open->client_id, &known)) {
        return NULL;
    }
    const struct quota_node node = admitting_node(r);
    const struct holder_id login = {HOLDER_USER, open->username};
    uint64_t bytes =
        SESSION_PRICE_BYTES + open->client_id.len + open->will.payload.len;
    bool is_small = open->expiry_s == 0 && bytes < RESERVE_SESSION_BYTES;
    if (quota_refuses(q, login, QUOTA_SESSIONS, 1, &node) ||
        (quota_exceeds(q, login, QUOTA_MEMORY, bytes, &node) &&
         !(is_small && has_reserve(q, login, &node)) &&
         quota_refuses(q, login, QUOTA_MEMORY, bytes, &node))) {
        counter_add(COUNTER_CLIENT_REFUSED_LIMIT, 1);
        return q->refusals->latest;
    }
    return NULL;
}

/* `*pending` is what the request's earlier filters will be charged at apply. */
static bool admits_filter(struct replica *r,
                          const struct session_charge *session,
                          const struct topic_filter *filter, uint64_t *pending)
{
    const struct quotas *q = machine_quotas(r->machine);
    const struct quota_node node = admitting_node(r);
    const struct holder_id login = holder_id_of(session->holder);
    bool creates = filter->group.len > 0 &&
                   groups_find(machine_groups(r->machine), filter->group,
                               filter->filter) == NULL;
    uint64_t bytes =
        *pending +
        (topic_filter_joins(filter) ? MEMBER_PRICE_BYTES
                                    : subscription_price(filter->full)) +
        (creates ? GROUP_PRICE_BYTES + GROUP_NAME_COPIES * filter->full.len
                 : 0);
    bool is_small = !creates && bytes + session->bytes + session->local_bytes <
                                    RESERVE_SESSION_BYTES;
    if (quota_exceeds(q, login, QUOTA_MEMORY, bytes, &node) &&
        !(is_small && has_reserve(q, login, &node))) {
        return !quota_refuses(q, login, QUOTA_MEMORY, bytes, &node);
    }
    *pending = bytes;
    return true;
}

static void refuse_foreign_queues(const struct replica *r,
                                  struct exchange_subscribe *x)
{
    for (uint32_t i = 0; i < x->count; i++) {
        struct exchange_filter *f = &x->filters[i];
        struct machine_session s;
        struct topic_filter parsed;
        if (!f->tenant_only || topic_filter_parse(&parsed, f->full) != 0) {
            continue;
        }
        bool named = !x->name_ignored &&
                     machine_session_by_id(r->machine, x->session, &s);
        if (queue_access_admits(r->machine, &parsed,
                                named ? s.username : (struct bytes){0},
                                replica_now_ms(r))) {
            f->tenant_only = false;
        } else {
            f->reason = REASON_NOT_AUTHORIZED;
            x->refusal = EXCHANGE_OTHER_TENANT;
        }
    }
}

void replica_tenant_admit_filters(struct replica *r,
                                  struct exchange_subscribe *x)
{
    refuse_foreign_queues(r, x);
    const struct quotas *q = machine_quotas(r->machine);
    const struct session_charge *session =
        machine_session_charge(r->machine, x->session);
    uint64_t pending = 0;
    int64_t local = 0;
    for (uint32_t i = 0; session != NULL && i < x->count; i++) {
        struct exchange_filter *f = &x->filters[i];
        struct topic_filter parsed;
        if (f->reason >= REASON_UNSPECIFIED || f->existed != x->remove ||
            topic_filter_parse(&parsed, f->full) != 0) {
            continue;
        }
        if (!x->remove && quota_applies(q) &&
            !admits_filter(r, session, &parsed, &pending)) {
            f->reason = REASON_QUOTA_EXCEEDED;
            x->cause = x->cause != NULL
                           ? x->cause
                           : quota_refusal_text(q->refusals->latest);
            counter_add(COUNTER_SUBSCRIBE_OVER_LIMITS, 1);
        } else if (!x->durable && !topic_filter_joins(&parsed)) {
            local += (int64_t)subscription_price(f->full);
        }
    }
    machine_charge_locally(r->machine, x->session, x->remove ? -local : local);
}

/* ---- connections */

struct user_connections *replica_user_connections(const struct replica *r)
{
    return r->admission != NULL ? admission_users(r->admission) : NULL;
}

/* The workers count and refuse connections. */
static void review_connections(struct replica *r, const struct quotas *q)
{
    struct user_connections *all = admission_users(r->admission);
    struct buf user = {0};
    user_connections_set_share(all, quota_is_divided(q) ? q->share : 100);
    const char *limit = NULL;
    uint32_t bound = user_connections_poll_refusal(all, &user, &limit);
    if (bound != 0) {
        quota_refusals_note_connections(q->refusals, buf_bytes(&user), limit,
                                        bound, replica_now_ms(r));
        buf_close(&user);
    }
}

static bool user_is_in_use(void *holdings, struct bytes user)
{
    return holder_is_in_use(holdings_find(holdings, holder_login(false, user)));
}

/* ---- the grace period */

static uint64_t grace_floor_of(const struct quotas *q, enum quota_bound bound,
                               const struct quota_node *node)
{
    uint64_t use = quota_total(q, bound, node);
    uint64_t unused =
        bound == QUOTA_MEMORY ? node->memory.free : node->disk.free;
    bool is_near = use > quota_percent(quota_share(q, bound, use, node),
                                       QUOTA_NEAR_PERCENT);
    return is_near ? quota_percent(unused, 100 - q->share) : 0;
}

static void review_grace(struct replica *r, const struct quotas *q,
                         uint64_t now_ms)
{
    struct share_grace *grace = &r->tenants.grace;
    if (!quota_is_divided(q)) {
        const struct quota_node node = measure_node(r);
        *grace = (struct share_grace){grace_floor_of(q, QUOTA_MEMORY, &node),
                                      grace_floor_of(q, QUOTA_DISK, &node),
                                      now_ms + GRACE_MS};
    } else if (now_ms >= grace->until_ms) {
        *grace = (struct share_grace){0};
    }
}

uint64_t replica_share_grace_ms(struct replica *r, enum quota_bound bound)
{
    const struct share_grace *grace = &r->tenants.grace;
    bool applies = (bound == QUOTA_MEMORY && grace->memory_floor != 0) ||
                   (bound == QUOTA_DISK && grace->disk_floor != 0);
    return applies ? quota_left(grace->until_ms, replica_now_ms(r)) : 0;
}

void replica_tenants_note_setting(struct replica *r, struct bytes name)
{
    struct reader rest = reader_of(name);
    r->tenants.changed |=
        topic_starts_with(name, SHARE_SETTING) ||
        bytes_equal_str(reader_bytes(&rest, strlen(TENANT_SETTING)),
                        TENANT_SETTING);
}

void replica_tenants_step(struct replica *r)
{
    const struct quotas *q = machine_quotas(r->machine);
    struct user_connections *all = replica_user_connections(r);
    r->tenants.measured = false;
    if (all != NULL) {
        review_connections(r, q);
    }
    replica_logins_step(r);
    uint64_t now_ms = replica_now_ms(r);
    if (now_ms < r->tenants.due_ms) {
        return;
    }
    r->tenants.due_ms = now_ms + REVIEW_INTERVAL_MS;
    review_grace(r, q, now_ms);
    if (r->tenants.changed) {
        r->tenants.changed = false;
        replica_review_foreign_members(r);
    }
    if (all != NULL && !q->has_tenants) {
        user_connections_forget(all, user_is_in_use, q->holdings);
    }
}
