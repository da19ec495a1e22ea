/* Divides the cluster's bounds among tenants. A tenant is a declared one, a
 * login outside of those, or a declared group that names none.
 *
 * A tenant may use its share, four fifths by default, of what the others leave.
 * That applies only while the bounds are divided, so a lone user can use
 * everything. A declared limit always applies. Needs feature level 4.
 *
 * Without a struct quota_node, results follow from the replicated state alone.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_QUOTA_QUOTA_H
#define BROKER_STATE_QUOTA_QUOTA_H

#include "broker/state/ground/store/holdings.h"

#define QUOTA_SHARE_SETTING "tenant_share"
#define QUOTA_SHARE_DEFAULT 80U /* percent */
/* Cluster time until which several logins count as present. */
#define QUOTA_SHARED_SETTING "tenants_shared_until"
/* From level 5 on, the leader keeps this at 1 while several hold something. */
#define QUOTA_SEVERAL_SETTING "tenants_several"
#define QUOTA_UNBOUNDED       UINT64_MAX
/* A tenant is near a bound from this part of it on. */
#define QUOTA_NEAR_PERCENT 80U

struct lanes;
struct machine;
struct quota_refusals;

enum quota_bound {
    QUOTA_SESSIONS,
    QUOTA_MEMORY,
    QUOTA_DISK, /* backlogs, and delayed and retained messages */
    QUOTA_BACKLOG,
    QUOTA_DELAYED,
    QUOTA_RETAINED,
    QUOTA_RETAINED_BYTES,
    QUOTA_KEYS,
    QUOTA_READERS,
    QUOTA_BOUNDS
};

struct quota_bound_info {
    const char *field;  /* in the API and in metrics */
    const char *shared; /* the cluster's bound, in a message */
    const char *limit;  /* a declared tenant's; NULL: there is none */
    bool is_bytes;
};
extern const struct quota_bound_info quota_bounds[QUOTA_BOUNDS];

/* The machine keeps these up to date. */
struct quotas {
    struct holdings *holdings;
    const struct lanes *lanes;
    struct quota_refusals *refusals;
    const uint64_t *now_ms;
    const struct machine *machine;
    /* The login's declared tenant, or else the login. */
    struct holder_id (*tenant_of)(const struct machine *m,
                                  struct holder_id login);
    /* 0: the tenant has no such limit. */
    uint64_t (*limit_of)(const struct machine *m, struct bytes tenant,
                         enum quota_bound bound);
    uint64_t max[QUOTA_BOUNDS]; /* of the cluster; 0: none, or the node's */
    uint64_t page_percent;      /* see backlog_page_bytes() */
    uint64_t shared_until_ms;
    unsigned share; /* percent; 100: the rule is off */
    bool has_tenants, has_limits, has_lone_login;
};
struct quotas *machine_quotas(const struct machine *m);

/* The bytes that a node can still take before it refuses every user, and how
 * many of them the backlogs may yet claim. */
struct quota_node {
    struct quota_space {
        uint64_t free, promised;
        /* Unless 0, a tenant may exceed its share while so much stays free. */
        uint64_t grace_floor;
    } memory, disk;
};

struct quota_gauge {
    uint64_t use;
    uint64_t bound; /* or QUOTA_UNBOUNDED */
    enum quota_source {
        QUOTA_OF_CLUSTER, /* all that the others leave */
        QUOTA_OF_SHARE,
        QUOTA_OF_LIMIT,
        QUOTA_OF_BACKLOG, /* one backlog's share within its tenant */
    } source;
};

/* Were several tenants present lately? This selects the protections that refuse
 * no client, such as the order in which dead letters are deleted. */
static inline bool quota_is_shared(const struct quotas *q)
{
    return q->share < 100 &&
           (q->has_tenants || *q->now_ms < q->shared_until_ms);
}
/* Are they still, so that each is held to its share? */
static inline bool quota_is_divided(const struct quotas *q)
{
    return quota_is_shared(q) && (q->has_tenants || !q->has_lone_login);
}
static inline bool quota_applies(const struct quotas *q)
{
    return q->has_limits || quota_is_divided(q);
}
/* What `used` leaves of `max`, which may be QUOTA_UNBOUNDED. */
static inline uint64_t quota_left(uint64_t max, uint64_t used)
{
    if (max == QUOTA_UNBOUNDED) {
        return max;
    }
    return max > used ? max - used : 0;
}
/* Rounds up, and keeps QUOTA_UNBOUNDED. `percent` is at most 200. */
uint64_t quota_percent(uint64_t amount, unsigned percent);

/* In these functions, `node` may be NULL. */
uint64_t quota_use(const struct quotas *q, const struct holder *h,
                   enum quota_bound bound, const struct quota_node *node);
uint64_t quota_total(const struct quotas *q, enum quota_bound bound,
                     const struct quota_node *node);
/* The share of a tenant with this use, even while the bounds are not divided,
 * and without a grace period. It may be QUOTA_UNBOUNDED. */
uint64_t quota_share(const struct quotas *q, enum quota_bound bound,
                     uint64_t use, const struct quota_node *node);
/* `tenant` need not hold anything. */
struct quota_gauge quota_measure(const struct quotas *q,
                                 struct holder_id tenant,
                                 enum quota_bound bound,
                                 const struct quota_node *node);
/* True if every tenant is sure to have room for so much more. */
bool quota_is_ample(const struct quotas *q, enum quota_bound bound,
                    uint64_t amount, const struct quota_node *node);
/* Would so much more exceed the share or limit of the login's tenant? The
 * cluster's own bound is for the caller to check. The second function also
 * notes the refusal. */
bool quota_exceeds(const struct quotas *q, struct holder_id login,
                   enum quota_bound bound, uint64_t amount,
                   const struct quota_node *node);
bool quota_refuses(const struct quotas *q, struct holder_id login,
                   enum quota_bound bound, uint64_t amount,
                   const struct quota_node *node);
/* Is a message larger than the one that it replaces, if any? Sizes are compared
 * in steps, so that small increases cannot add up. */
bool quota_message_grows(uint64_t size, uint64_t replaced);
/* Like quota_refuses(), for all bounds of a new delayed or retained message:
 * `kind` is QUOTA_DELAYED or QUOTA_RETAINED. `replaced` is the size of the
 * tenant's own message that it replaces, or 0. */
bool quota_refuses_message(const struct quotas *q, struct holder_id login,
                           enum quota_bound kind, uint64_t size,
                           uint64_t replaced, const struct quota_node *node);

#endif
