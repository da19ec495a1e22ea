#include "admin/http/monitoring/checks/tenants.h"

#include "base/clock.h"
#include "base/mem.h"
#include "broker/state/model/history.h"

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

static void advise_remedy(struct finding *f, const struct quota_refusal *r)
{
    const struct quota_bound_info *info = &quota_bounds[r->bound];
    const char *remedy = remedy_of(r->bound);
    if (r->bound == QUOTA_READERS) {
        finding_advise(f, "then %s", remedy);
    } else if (r->gauge.source != QUOTA_OF_SHARE && info->limit != NULL) {
        finding_advise(f, "then %s, or raise its %s", remedy, info->limit);
    } else {
        finding_advise(f, "then %s, or %s %s", remedy,
                       r->bound == QUOTA_DISK ? "enlarge" : "raise",
                       info->shared);
    }
}

static void report_refusal(struct findings *out, const struct quota_refusal *r)
{
    char *cause = quota_refusal_text(r);
    bool connections = r->connection_limit != NULL;
    struct finding *f = findings_add(
        out, ALARM_TENANT_FULL, NO_SUBJECT, "%s, and cannot %s", cause,
        connections ? "connect more clients" : "store more");
    finding_set_label(f, r->label);
    if (connections) {
        finding_advise(
            f, "close that user's unused connections, or raise the limit");
    } else {
        finding_advise(f, "see what it holds");
        finding_command(f, "avocetctl tenants list");
        advise_remedy(f, r);
    }
    mem_free(cause);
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

void tenant_alarms_sample(struct findings *out, const struct machine *m,
                          uint64_t now_ms)
{
    const struct quota_refusals *all = machine_quotas(m)->refusals;
    for (size_t i = 0; i < all->count; i++) {
        const struct quota_refusal *r = &all->records[i];
        if (r->last_ms + alarm_kinds[ALARM_TENANT_FULL].lasts_ms > now_ms &&
            is_latest_of_tenant(all, r)) {
            report_refusal(out, r);
        }
    }
    const char *flooder = history_flooder(m, now_ms);
    if (flooder != NULL) {
        struct finding *f = findings_add(
            out, ALARM_HISTORY_FLOODED, NO_SUBJECT,
            "tenant \"%s\" has written more records today than the history "
            "holds, so the others keep only their reserve",
            flooder);
        finding_set_label(f, flooder);
        finding_advise(
            f, "check it for a loop, or export the history with a sink");
        finding_advise(f, "if max_queue_disk is below 20 GiB, raise it, "
                          "because the history gets a twentieth of it");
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
    holders->due_ms = clock_boot_ms() + u->undeclared / TENANT_USAGE_PER_MS;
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
