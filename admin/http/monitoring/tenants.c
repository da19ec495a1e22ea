#include "admin/http/monitoring/tenants.h"

#include "admin/http/monitoring/prometheus_groups.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/state/model/history.h"

#include <inttypes.h>

#define REFUSAL_RECENT_MS  60000U
#define TENANT_ALARMS_MAX  32U
#define TENANTS_PER_MS     20U /* between two searches for the largest */
#define PROMETHEUS_TENANTS 10U /* beside the declared ones */

/* ---- tenant_full, history_flooded */

static const char *remedy_of(enum quota_bound bound)
{
    static const char *const remedies[QUOTA_BOUNDS] = {
        [QUOTA_SESSIONS] = "remove its sessions",
        [QUOTA_MEMORY] =
            "remove its sessions, subscriptions or retained messages",
        [QUOTA_DISK] =
            "remove its delayed messages, retained messages or backlogs",
        [QUOTA_BACKLOG] = "consume or purge its backlogs",
        [QUOTA_DELAYED] = "cancel its delayed messages",
        [QUOTA_RETAINED] = "delete its retained messages",
        [QUOTA_RETAINED_BYTES] = "delete its retained messages",
        [QUOTA_KEYS] = "shorten duplicate_window",
        [QUOTA_READERS] = "end its stream subscriptions",
    };
    return remedies[bound];
}

static char *alarm_text(const struct quota_refusal *r)
{
    char *cause = quota_refusal_text(r);
    char *text = NULL;
    if (r->connection_limit != NULL) {
        text = mem_printf("%s, and cannot connect more clients; close that "
                          "user's unused connections, or raise the limit",
                          cause);
    } else {
        text =
            mem_printf("%s, and cannot store more; see avocetctl "
                       "tenants list, and then %s%s",
                       cause, remedy_of(r->bound),
                       r->bound == QUOTA_READERS ? "" : ", or raise the bound");
    }
    mem_free(cause);
    return text;
}

/* Frees `text`. */
static void add_alarm(struct buf *out, enum alarm_kind kind, const char *tenant,
                      char *text)
{
    buf_add_u8(out, (uint8_t)kind);
    buf_add_blob(out, bytes_str(tenant));
    buf_add_blob(out, bytes_str(text));
    mem_free(text);
}

static bool is_latest_of_tenant(const struct quota_refusals *all,
                                const struct quota_refusal *r)
{
    for (size_t i = 0; i < all->count; i++) {
        if (all->records[i].tenant == r->tenant &&
            all->records[i].last_ms > r->last_ms) {
            return false;
        }
    }
    return true;
}

void tenant_alarms_sample(struct buf *out, const struct machine *m,
                          uint64_t now_ms)
{
    const struct quota_refusals *all = machine_quotas(m)->refusals;
    size_t found = 0;
    for (size_t i = 0; i < all->count && found < TENANT_ALARMS_MAX; i++) {
        const struct quota_refusal *r = &all->records[i];
        if (r->last_ms + REFUSAL_RECENT_MS > now_ms &&
            is_latest_of_tenant(all, r)) {
            add_alarm(out, ALARM_TENANT_FULL, r->label, alarm_text(r));
            found++;
        }
    }
    const char *flooder = history_flooder(m, now_ms);
    if (flooder != NULL) {
        add_alarm(
            out, ALARM_HISTORY_FLOODED, flooder,
            mem_printf("tenant \"%s\" has written more records today than the "
                       "history holds, so the others keep only their reserve; "
                       "check it for a loop, or export the history with a sink",
                       flooder));
    }
}

/* ---- the largest holders */

const char *tenant_holders_text(struct tenant_holders *holders,
                                enum quota_bound bound)
{
    holders->wanted = true;
    return holders->texts[bound] != NULL ? holders->texts[bound] : "";
}

void tenant_holders_close(struct tenant_holders *holders)
{
    for (size_t b = 0; b < QUOTA_BOUNDS; b++) {
        mem_free(holders->texts[b]);
        holders->texts[b] = NULL;
    }
}

static void holders_read(struct request *q, struct job *j)
{
    const struct tenant_usage *u = (const struct tenant_usage *)j;
    struct tenant_holders *holders = u->ctx;
    tenant_holders_close(holders);
    for (enum quota_bound b = QUOTA_SESSIONS; b < QUOTA_BOUNDS; b++) {
        const struct tenant_largest *largest = u->largest[b];
        struct buf text = {0};
        for (size_t i = 0; i < TENANT_USAGE_LARGEST && largest[i].use > 0;
             i++) {
            buf_printf(&text, "%s \"%s\" (",
                       i == 0 ? "; largest tenants:" : ",", largest[i].label);
            quota_put_amount(&text, b, largest[i].use);
            buf_add_u8(&text, ')');
        }
        buf_add_u8(&text, 0);
        holders->texts[b] = (char *)text.data;
    }
    holders->reading = false;
    holders->due_ms = clock_boot_ms() + u->undeclared / TENANTS_PER_MS;
}

void tenant_holders_refresh(struct tenant_holders *holders, struct http *h)
{
    if (!holders->wanted) {
        tenant_holders_close(holders);
    } else if (!holders->reading && clock_boot_ms() >= holders->due_ms) {
        struct tenant_usage *u = mem_zalloc(1, sizeof *u);
        u->ctx = holders;
        holders->reading = true;
        tenant_usage_read(h, NULL, u, holders_read);
    }
    holders->wanted = false;
}

/* ---- Prometheus */

static void put_labels(struct buf *out, const char *metric,
                       const struct tenant_usage_row *row)
{
    buf_printf(out, "avocet_%s{tenant=\"", metric);
    prometheus_label(out, row->id.name);
    buf_printf(out, "\",kind=\"%s\"", tenant_usage_kind(row));
}

static void put_gauges(struct buf *out, const struct tenant_usage *u,
                       bool of_bounds, const char *help)
{
    const char *metric = of_bounds ? "tenant_bound" : "tenant_use";
    prometheus_describe(out, "gauge", metric, help);
    for (size_t i = 0; i < u->count; i++) {
        for (size_t b = 0; b < QUOTA_BOUNDS; b++) {
            const struct quota_gauge *g = &u->rows[i]->gauges[b];
            uint64_t value = of_bounds ? g->bound : g->use;
            if (value != QUOTA_UNBOUNDED) {
                put_labels(out, metric, u->rows[i]);
                buf_printf(out, ",resource=\"%s\"} %" PRIu64 "\n",
                           quota_bounds[b].field, value);
            }
        }
    }
}

static void put_usage(struct request *q, struct job *j)
{
    const struct tenant_usage *u = (const struct tenant_usage *)j;
    put_gauges(q->state, u, false, "What the tenant holds of the resource.");
    put_gauges(q->state, u, true, "What the tenant may hold of it now.");
    prometheus_describe(
        q->state, "counter", "tenant_refusals",
        "Requests refused and messages missed at the tenant's bounds.");
    for (size_t i = 0; i < u->count; i++) {
        put_labels(q->state, "tenant_refusals", u->rows[i]);
        buf_printf(q->state, "} %" PRIu64 "\n", u->rows[i]->refusals);
    }
    q->next(q);
}

void prometheus_tenants(struct request *q, void (*then)(struct request *q))
{
    struct tenant_usage *u = mem_zalloc(1, sizeof *u);
    u->limit = PROMETHEUS_TENANTS;
    q->next = then;
    tenant_usage_read(q->http, q, u, put_usage);
}
