#include "admin/http/monitoring/checks/shares.h"

#include "admin/http/tenants/usage.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/units.h"
#include "broker/limits/user_connections.h"
#include "broker/replica/tenants.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"

#include <inttypes.h>

struct survey {
    struct tenant_usage usage;
    struct replica *replica;
    struct findings found;
    uint64_t grace_ms[QUOTA_BOUNDS];
};

/* A tenant that is near a bound. */
struct approach {
    struct holder_id tenant;
    enum quota_bound unit;
    const char *limit; /* its name in a message */
    uint64_t use, bound;
    uint64_t grace_ms;
    uint64_t doubled;  /* a value for the option `limit`; 0: none is safe */
    bool is_declared;  /* the bound is the tenant's own limit, not a share */
    bool applies;      /* else it would with a second login */
    bool disk_is_full; /* of this node */
};

/* ---- on the cluster thread */

static bool is_near(uint64_t use, uint64_t bound)
{
    return use > 0 && use >= quota_percent(bound, QUOTA_NEAR_PERCENT);
}

/* The caller frees it. */
static char *summary_of(const struct approach *a, const char *label)
{
    struct buf text = {0};
    char time[UNITS_TEXT_SIZE];
    buf_printf(&text, "tenant \"%s\" uses ", label);
    quota_put_amount(&text, a->unit, a->use);
    buf_printf(&text, ", and %s at %s%s (",
               a->applies ? "will be refused"
                          : "with a second login it would be refused",
               a->is_declared ? "its " : "its share of ", a->limit);
    quota_put_amount(&text, a->unit, a->bound);
    buf_add_u8(&text, ')');
    if (a->applies && a->grace_ms != 0) {
        buf_printf(&text, " in %s, if the second login stays",
                   units_format_duration(a->grace_ms, time));
    }
    buf_add_u8(&text, 0);
    return (char *)text.data;
}

static void advise(struct finding *f, const struct approach *a)
{
    finding_advise(f, "check it for a leak");
    finding_command(f, "avocetctl tenants list");
    if (a->doubled != 0) {
        finding_advise(f, "if the use is intended, raise the bound");
        finding_command(f, "avocetctl config set %s=%" PRIu64, a->limit,
                        a->doubled);
        return;
    }
    if (a->unit != QUOTA_READERS) {
        finding_advise(f, "if the use is intended, enlarge %s", a->limit);
    }
    if (!a->is_declared) {
        finding_advise(f, "if all logins belong to one team, turn shares off");
        finding_command(f, "avocetctl config set tenant_share=100");
    }
}

static void report(struct findings *out, const struct approach *a)
{
    char label[QUOTA_LABEL_SIZE];
    char *summary = summary_of(a, quota_label(a->tenant, label));
    enum severity severity =
        a->applies || a->use >= a->bound ? SEVERITY_WARNING : SEVERITY_NOTICE;
    struct finding *f = findings_add_as(out, ALARM_TENANT_SHARE, severity,
                                        NO_SUBJECT, "%s", summary);
    finding_set_label(f, label);
    finding_caused_by(f, ALARM_TENANT_FULL,
                      a->tenant.name.len > 0 ? a->tenant.name
                                             : bytes_str(label));
    if (a->unit == QUOTA_BACKLOG) {
        finding_caused_by(f, ALARM_BACKLOG, NO_SUBJECT);
    } else if (a->unit == QUOTA_DISK && !a->is_declared) {
        finding_caused_by(f, ALARM_DISK_FULL, NO_SUBJECT);
        if (a->disk_is_full) {
            finding_caused_by(f, ALARM_DISK_LOW, NO_SUBJECT);
        }
    } else if (a->unit == QUOTA_MEMORY && !a->is_declared) {
        finding_caused_by(f, ALARM_MEMORY_FULL, NO_SUBJECT);
    }
    advise(f, a);
    mem_free(summary);
}

static void visit_connections(void *out, const struct connection_share *s)
{
    if (is_near(s->use, s->bound)) {
        report(out, &(struct approach){.tenant = holder_login(false, s->user),
                                       .unit = QUOTA_SESSIONS,
                                       .limit = s->limit,
                                       .use = s->use,
                                       .bound = s->bound,
                                       .applies = s->applies});
    }
}

/* A declared group has only a backlog, and a stream was granted its size. */
static bool has_share(const struct survey *s, struct holder_id tenant,
                      enum quota_bound bound)
{
    const struct quotas *q = s->usage.quotas;
    if (q->share == 100 || tenant.kind != HOLDER_GROUP) {
        return q->share < 100;
    }
    const struct group *g =
        groups_named(machine_groups(replica_machine(s->replica)), tenant.name);
    return bound == QUOTA_BACKLOG && (g == NULL || !g->policy.stream);
}

/* One of a tenant's several backlogs has only a share of the tenant's bound. */
static uint64_t first_refusal(const struct quotas *q, const struct approach *a)
{
    if (a->unit != (a->is_declared ? QUOTA_DISK : QUOTA_BACKLOG)) {
        return a->bound;
    }
    const struct holder *h = holdings_find(q->holdings, a->tenant);
    return h != NULL && holdings_use(q->holdings, h, USE_RECEIVERS) > 1
               ? quota_percent(a->bound, q->share)
               : a->bound;
}

static void visit_gauge(struct survey *s, struct holder_id tenant,
                        enum quota_bound bound, struct quota_gauge gauge)
{
    const struct quotas *q = s->usage.quotas;
    const struct quota_bound_info *info = &quota_bounds[bound];
    struct approach a = {.tenant = tenant,
                         .unit = bound,
                         .use = gauge.use,
                         .disk_is_full = s->usage.node.disk.free == 0,
                         .is_declared = gauge.source == QUOTA_OF_LIMIT,
                         .applies = gauge.source != QUOTA_OF_CLUSTER};
    if (a.is_declared) {
        a.limit = info->limit;
        a.bound = gauge.bound;
    } else if (has_share(s, tenant, bound)) {
        bool is_count = !info->is_bytes && bound != QUOTA_READERS;
        a.limit = info->shared;
        a.bound = quota_share(q, bound, gauge.use, &s->usage.node);
        a.grace_ms = s->grace_ms[bound];
        a.doubled = is_count ? 2 * q->max[bound] : 0;
    } else {
        return;
    }
    if (is_near(a.use, first_refusal(q, &a))) {
        report(&s->found, &a);
    }
}

static void visit_tenant(struct tenant_usage *u,
                         const struct tenant_usage_row *row)
{
    for (enum quota_bound b = QUOTA_SESSIONS; b < QUOTA_BOUNDS; b++) {
        visit_gauge((struct survey *)u, row->id, b, row->gauges[b]);
    }
}

/* No tenant is near its share unless all together would be. */
static bool begin(struct tenant_usage *u, struct replica *r)
{
    struct survey *s = (struct survey *)u;
    const struct quotas *q = u->quotas;
    s->replica = r;
    if (q->share == 100) {
        return false;
    }
    user_connections_survey(replica_user_connections(r), q->share,
                            visit_connections, &s->found);
    bool may_be_near = false;
    for (enum quota_bound b = QUOTA_SESSIONS; b < QUOTA_BOUNDS; b++) {
        uint64_t total = quota_total(q, b, &u->node);
        uint64_t share = quota_share(q, b, total, &u->node);
        may_be_near |= is_near(total, quota_percent(share, q->share));
        s->grace_ms[b] = replica_share_grace_ms(r, b);
    }
    return may_be_near;
}

/* ---- on the admin thread */

static void surveyed(struct request *q, struct job *j)
{
    struct survey *s = (struct survey *)j;
    struct share_checks *c = s->usage.ctx;
    findings_move(&c->found, &s->found);
    c->reading = false;
    c->due_ms = clock_boot_ms() + s->usage.undeclared / TENANT_USAGE_PER_MS;
}

void shares_check(struct share_checks *c, struct http *h, struct findings *out)
{
    findings_copy(out, &c->found);
    if (!c->reading && clock_boot_ms() >= c->due_ms) {
        struct survey *s = mem_zalloc(1, sizeof *s);
        s->usage.ctx = c;
        s->usage.begin = begin;
        s->usage.visit = visit_tenant;
        c->reading = true;
        tenant_usage_read(h, NULL, &s->usage, surveyed);
    }
}

void share_checks_close(struct share_checks *c)
{
    findings_close(&c->found);
}
