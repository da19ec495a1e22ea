#include "admin/http/monitoring/checks/abandoned.h"

#include "admin/http/core/dates.h"
#include "admin/http/core/request.h"
#include "admin/http/monitoring/checks/overlaps.h"
#include "admin/http/monitoring/checks/owners.h"
#include "base/mem.h"
#include "base/units.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/linger.h"

#include <inttypes.h>

#define WARNING_LEAD_MS   (UINT64_C(86400) * 1000)
#define DEFAULT_SILENCE_S 300U
/* A queue has stopped growing if it has missed a job this recently. */
#define MISSED_RECENTLY_MS 60000U

struct queue {
    const struct group *group;
    struct bytes name;
    uint64_t ends_ms; /* 0: never */
    bool has_stopped;
};

/* Since when it has had jobs but no connected member. */
static uint64_t idle_since_ms(const struct group *g)
{
    uint64_t since_ms = group_oldest_ms(g);
    since_ms = g->left_ms > since_ms ? g->left_ms : since_ms;
    return g->disconnected_ms > since_ms ? g->disconnected_ms : since_ms;
}

static struct finding *add(struct findings *out, const struct queue *q,
                           enum severity severity)
{
    struct buf facts = {0};
    char date[UNITS_TEXT_SIZE];
    if (q->group->policy.paused) {
        buf_add_str(&facts, ", is paused");
    }
    if (q->group->life.lapsed && group_is_leftover(q->group)) {
        buf_add_str(&facts, ", is a leftover that gives way to other queues");
    }
    if (q->has_stopped) {
        buf_add_str(&facts, ", has stopped growing and misses new jobs");
    }
    if (q->ends_ms != 0) {
        buf_printf(&facts, ", and ends at %s",
                   units_format_time(date_of_deadline(q->ends_ms), date));
    }
    buf_add_u8(&facts, 0);
    struct finding *f = findings_add_for(
        out, owners_of_group(q->group), ALARM_QUEUE_ABANDONED, severity,
        q->name, "queue \"%s\" has jobs (%" PRIu64 ") but no consumer%s",
        BYTES_TEXT(q->name), group_depth(q->group), (const char *)facts.data);
    buf_close(&facts);
    if (q->group->policy.paused) {
        finding_advise(
            f,
            "its consumers get no job until you run avocetctl queues resume %s",
            SHELL_WORD(q->name));
    }
    return f;
}

/* ---- remedies */

static const char *undeclare_flag(const struct group *g)
{
    return g->policy.declared ? " --undeclare" : "";
}

static void advise_moving(struct finding *f, const struct queue *q,
                          const struct group *to)
{
    struct buf name = {0};
    groups_full(&name, to);
    char *command = mem_printf(
        "avocetctl queues move %s %s%s --dry-run", SHELL_WORD(q->name),
        SHELL_WORD(buf_bytes(&name)), undeclare_flag(q->group));
    if (handover_check_move(q->group, to, true) == HANDOVER_ALLOWED) {
        finding_advise(f,
                       "only if \"%s\" has replaced it, see what a move would "
                       "keep and drop with",
                       BYTES_TEXT(buf_bytes(&name)));
        finding_command(f, "%s", command);
    } else {
        finding_advise(
            f,
            "only if \"%s\" has replaced it, see what prevents a move with %s",
            BYTES_TEXT(buf_bytes(&name)), command);
    }
    mem_free(command);
    buf_close(&name);
}

/* A declared queue of mere copies would fill the disk and block its topics, so
 * the declaration is a command only if nothing suggests that. */
static void advise_keeping(struct finding *f, const struct queue *q,
                           bool may_be_copies)
{
    const char *benefit = q->ends_ms != 0
                              ? "keep it for ever"
                              : "let it miss no job when the disk fills";
    if (q->group->policy.declared) {
        finding_advise(f, "if it is meant to wait, linger_s=0 in its policy "
                          "ends this notice");
    } else if (may_be_copies) {
        finding_advise(f,
                       "if its consumers will return, %s with "
                       "avocetctl queues set %s declared=true",
                       benefit, SHELL_WORD(q->name));
    } else {
        finding_advise(f, "%s with", benefit);
        finding_command(f, "avocetctl queues set %s declared=true",
                        SHELL_WORD(q->name));
    }
}

static void advise(struct finding *f, struct overlap_cache *overlaps,
                   const struct machine *m, const struct queue *q)
{
    const struct group *g = q->group;
    if (group_is_unattended(g) && group_had_only_observers(g)) {
        finding_advise(f, "it had subscribers only at QoS 0, so if they were "
                          "just looking, preview its deletion with");
        finding_command(f, "avocetctl queues delete %s --discard --dry-run",
                        SHELL_WORD(q->name));
        advise_keeping(f, q, true);
        return;
    }
    finding_advise(f, "start its consumers");
    const struct overlaps others =
        overlaps_advise(f, overlaps, m, g->groups, q->name);
    for (size_t i = 0; i < others.count; i++) {
        advise_moving(f, q, groups_get(g->groups, others.served[i]));
    }
    bool may_be_a_look = group_is_leftover(g) && !g->policy.lasting;
    advise_keeping(f, q, others.any || may_be_a_look);
    finding_advise(f,
                   "if it is no longer used, preview its deletion with "
                   "avocetctl queues delete %s%s --dry-run",
                   SHELL_WORD(q->name), undeclare_flag(g));
}

/* ---- cases */

static void check_move(struct findings *out, const struct group *g)
{
    const struct group *to = groups_get(g->groups, g->life.handover.successor);
    if (to == NULL || g->life.handover.retry_ms == 0) {
        return;
    }
    struct buf name = {0};
    struct buf to_name = {0};
    groups_full(&name, g);
    groups_full(&to_name, to);
    struct finding *f =
        findings_add_for(out, owners_of_group(g), ALARM_QUEUE_ABANDONED,
                         SEVERITY_NOTICE, buf_bytes(&name),
                         "jobs of queue \"%s\" (%" PRIu64
                         ") wait to move, because \"%s\" is full",
                         BYTES_TEXT(buf_bytes(&name)), group_depth(g),
                         BYTES_TEXT(buf_bytes(&to_name)));
    finding_advise(f, "add consumers to that queue, or raise its limits");
    buf_close(&name);
    buf_close(&to_name);
}

static bool expects_consumers(const struct group *g)
{
    const struct share_policy *p = &g->policy;
    if (p->declared) {
        bool is_silenced = (p->named & SHARE_LINGER) != 0 && p->linger_s == 0;
        return !p->sink && !p->stream && !is_silenced;
    }
    return g->life.kept_until_ms != 0 ||
           ((g->durable || group_is_unattended(g)) && p->queue &&
            share_is_default(p, SHARE_LINGER));
}

static enum severity severity_of(const struct queue *q, uint64_t now_ms)
{
    if (q->has_stopped) {
        return SEVERITY_CRITICAL;
    }
    bool ends_soon = q->ends_ms != 0 && q->ends_ms <= now_ms + WARNING_LEAD_MS;
    return ends_soon ? SEVERITY_WARNING : SEVERITY_NOTICE;
}

/* Counts a leftover. One within its tenant's reserve takes no place. */
static bool has_place(const struct findings *out, struct abandoned_sample *s,
                      const struct group *g, enum severity severity)
{
    if (!group_is_leftover(g) ||
        findings_have_reserve(out, owners_of_group(g), ALARM_QUEUE_ABANDONED,
                              severity)) {
        return true;
    }
    if (s->named[severity] < ALARM_LEFTOVERS_MAX) {
        s->named[severity]++;
        return true;
    }
    s->unnamed[severity]++;
    return false;
}

void abandoned_check(struct findings *out, struct abandoned_sample *s,
                     const struct machine *m, const struct group *g,
                     uint64_t now_ms)
{
    if (g->life.handover.active) {
        check_move(out, g);
        return;
    }
    uint64_t patience_ms =
        (s->silence_s != 0 ? s->silence_s : DEFAULT_SILENCE_S) * UINT64_C(1000);
    if (g->online > 0 || group_waiting(g) == 0 || !expects_consumers(g) ||
        idle_since_ms(g) + patience_ms > now_ms) {
        return;
    }
    struct queue q = {.group = g,
                      .ends_ms = groups_linger_end_ms(g),
                      .has_stopped =
                          !g->policy.declared &&
                          g->policy.overflow == SHARE_REJECT &&
                          g->life.missed_ms > g->left_ms &&
                          g->life.missed_ms + MISSED_RECENTLY_MS > now_ms};
    enum severity severity = severity_of(&q, now_ms);
    if ((severity != SEVERITY_NOTICE || s->silence_s != 0) &&
        has_place(out, s, g, severity)) {
        struct buf name = {0};
        groups_full(&name, g);
        q.name = buf_bytes(&name);
        advise(add(out, &q, severity), s->overlaps, m, &q);
        buf_close(&name);
    }
}

void abandoned_sum_up(struct findings *out, const struct abandoned_sample *s)
{
    uint64_t count = 0;
    enum severity highest = SEVERITY_NOTICE;
    for (enum severity each = SEVERITY_NOTICE; each < SEVERITIES; each++) {
        count += s->unnamed[each];
        highest = s->unnamed[each] > 0 ? each : highest;
    }
    if (count == 0) {
        return;
    }
    struct finding *f = findings_add_as(
        out, ALARM_QUEUE_ABANDONED, highest, NO_SUBJECT,
        "further leftover groups (%" PRIu64 ") have jobs but no consumer",
        count);
    finding_advise(f, "if clients use random group names, let them reuse one; "
                      "list the groups with");
    finding_command(f, "avocetctl queues list");
}
