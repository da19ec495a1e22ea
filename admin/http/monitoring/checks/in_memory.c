#include "admin/http/monitoring/checks/in_memory.h"

#include "admin/http/core/context.h"
#include "admin/http/monitoring/checks/owners.h"
#include "base/hashmap.h"
#include "base/report/memory_groups.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/departures.h"
#include "broker/state/model/stop_reports.h"

#include <inttypes.h>
#include <stdio.h>

/* A member's messages can pass through other members before they are discarded.
 * A discard within this time of an abrupt departure is attributed to it. */
#define ATTRIBUTION_MS 10000U
/* A loss is reported for this long, unless the group has the remedy by then. */
#define LOSS_ALARM_MS 3600000U
/* A node that stops reports its discards within this time. */
#define STOP_REPORT_MS 10000U

struct report {
    struct findings *out;
    const struct groups *groups;
    uint64_t now_ms;
    unsigned losses[SEVERITIES]; /* without those in a tenant's reserve */
    struct u64map stopped; /* by departure_origin(): it has reported its stop */
};

static void advise(struct finding *f, struct bytes scope)
{
    finding_advise(f, "if such losses are acceptable, set declared=false "
                      "linger_s=0; otherwise store the messages");
    finding_command(f, "avocetctl groups set %s durable=true",
                    SHELL_WORD(scope));
}

static void report_backlog(const struct report *r, const struct group *g)
{
    if (g == NULL || g->member_count == 0 ||
        !group_is_in_memory_by_default(g)) {
        return;
    }
    struct buf full = {0};
    groups_full(&full, g);
    struct bytes name = buf_bytes(&full);
    advise(findings_add_for(r->out, owners_of_group(g), ALARM_GROUP_IN_MEMORY,
                            SEVERITY_NOTICE, name,
                            "messages of group \"%s\" wait for busy consumers "
                            "only in memory, and are lost if a node fails or "
                            "the last consumer leaves",
                            BYTES_TEXT(name)),
           name);
    buf_close(&full);
}

static bool is_reported(const struct report *r, struct bytes name,
                        enum severity severity)
{
    for (const struct finding *f = r->out->first; f != NULL; f = f->next) {
        if (f->kind == ALARM_DROPS && f->severity == severity &&
            bytes_equal(buf_bytes(&f->object_name), name)) {
            return true;
        }
    }
    return false;
}

/* Of a group's losses with one severity, only the first takes a place. */
static void report_loss(struct report *r, struct bytes name, uint64_t at_ms,
                        enum severity severity, const char *what)
{
    const struct group *g = groups_named(r->groups, name);
    uint64_t lasts_ms = g != NULL && g->policy.durable
                            ? alarm_kinds[ALARM_DROPS].lasts_ms
                            : LOSS_ALARM_MS;
    if (at_ms + lasts_ms <= r->now_ms ||
        (g != NULL && share_never_lingers(&g->policy)) ||
        is_reported(r, name, severity)) {
        return;
    }
    struct bytes tenant = g != NULL ? owners_of_group(g) : NO_TENANT;
    if (findings_have_reserve(r->out, tenant, ALARM_DROPS, severity) ||
        ++r->losses[severity] <= ALARM_DROPS_GROUPS_MAX) {
        struct finding *f = findings_add_for(
            r->out, tenant, ALARM_DROPS, severity, name,
            "group \"%s\" was in memory, and %s", BYTES_TEXT(name), what);
        finding_set_object(f, OBJECT_GROUP, name);
        advise(f, name);
    } else if (r->losses[severity] == ALARM_DROPS_GROUPS_MAX + 1) {
        struct finding *f = findings_add_as(
            r->out, ALARM_DROPS, severity, bytes_str("$share"),
            "further groups in memory may have lost messages, such as \"%s\"",
            BYTES_TEXT(name));
        finding_advise(f, "make all groups durable");
        finding_command(f, "avocetctl groups set '$share' durable=true");
    }
}

static bool was_abrupt(const struct report *r, uint64_t group, uint64_t at_ms)
{
    struct departure d;
    return departures_find(r->groups, DEPARTURE_ABRUPT, group, &d) &&
           d.last_ms + ATTRIBUTION_MS >= at_ms;
}

static void report_miss(struct report *r, uint64_t group, uint64_t at_ms)
{
    struct departure last;
    if (departures_find(r->groups, DEPARTURE_LAST, group, &last) &&
        at_ms < last.last_ms + SHARE_DEFAULT_LINGER_S * UINT64_C(1000)) {
        report_loss(r, last.subscription, at_ms,
                    was_abrupt(r, group, last.last_ms) ? SEVERITY_WARNING
                                                       : SEVERITY_NOTICE,
                    "missed messages while it had no consumer");
    }
}

static void report_misses(struct report *r, bool is_leader)
{
    struct memory_group_record records[MEMORY_GROUPS_MAX];
    size_t count = memory_groups_list(MEMORY_GROUP_MISS, r->now_ms,
                                      LOSS_ALARM_MS, records);
    for (size_t i = 0; i < count; i++) {
        report_miss(r, records[i].group, records[i].last_ms);
    }
    struct departure d;
    for (size_t i = 0; departures_at(r->groups, DEPARTURE_MISS, i, &d); i++) {
        if (is_leader && d.last_ms + LOSS_ALARM_MS > r->now_ms) {
            report_miss(r, d.group, d.last_ms);
        }
    }
}

static void report_discard(struct report *r,
                           const struct memory_group_record *record)
{
    bool is_abrupt = was_abrupt(r, record->group, record->first_ms);
    struct buf name = {0};
    if (!departures_name(r->groups, record->group, &name)) {
        return;
    }
    char what[128];
    (void)snprintf(what, sizeof what,
                   "discarded messages (%" PRIu64 ") when a consumer %s",
                   record->count, is_abrupt ? "lost its connection" : "left");
    report_loss(r, buf_bytes(&name), record->last_ms,
                is_abrupt ? SEVERITY_WARNING : SEVERITY_NOTICE, what);
    buf_close(&name);
}

static void report_stop(void *ctx, uint64_t node, const struct stop_entry *e)
{
    struct report *r = ctx;
    (void)u64map_put(&r->stopped, departure_origin(node, e->incarnation), r);
    if (e->count > 0 && e->at_ms + LOSS_ALARM_MS > r->now_ms) {
        char what[128];
        (void)snprintf(what, sizeof what,
                       "discarded messages (%" PRIu64
                       ") when a consumer's node stopped",
                       e->count);
        report_loss(r, e->subscription, e->at_ms, SEVERITY_WARNING, what);
    }
}

/* Those whose node has not said what it lost. */
static void report_departures(struct report *r, enum departure_kind kind,
                              uint64_t wait_ms, const char *what)
{
    struct departure d;
    for (size_t i = 0; departures_at(r->groups, kind, i, &d); i++) {
        if (u64map_get(&r->stopped, d.origin) == NULL &&
            (wait_ms == 0 || d.last_ms + wait_ms <= r->now_ms)) {
            report_loss(r, d.subscription, d.last_ms, SEVERITY_WARNING, what);
        }
    }
}

static void report_nodes(struct report *r, const struct machine *m)
{
    stop_reports_each(m, report_stop, r);
    report_departures(r, DEPARTURE_NODE_FAILED, 0,
                      "may have lost ordinary messages on a node that failed; "
                      "time-outs and other stored messages are not affected");
    report_departures(r, DEPARTURE_NODE_STOPPED, STOP_REPORT_MS,
                      "may have lost messages when a consumer's node stopped");
    u64map_close(&r->stopped);
}

void in_memory_alarms_sample(struct findings *out, struct machine *m,
                             uint64_t now_ms, bool is_leader)
{
    const struct groups *gs = machine_groups(m);
    struct report r = {.out = out, .groups = gs, .now_ms = now_ms};
    struct memory_group_record records[MEMORY_GROUPS_MAX];
    size_t count = memory_groups_list(
        MEMORY_GROUP_BACKLOG, now_ms,
        alarm_kinds[ALARM_GROUP_IN_MEMORY].lasts_ms, records);
    for (size_t i = 0; i < count; i++) {
        report_backlog(&r, groups_get(gs, records[i].group));
    }
    if (is_leader) { /* these come first, because a count would be partial */
        report_nodes(&r, m);
    }
    count = memory_groups_list(MEMORY_GROUP_DISCARD, now_ms, LOSS_ALARM_MS,
                               records);
    for (size_t i = 0; i < count; i++) {
        report_discard(&r, &records[i]);
    }
    report_misses(&r, is_leader);
}
