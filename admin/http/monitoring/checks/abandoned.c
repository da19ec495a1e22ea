#include "admin/http/monitoring/checks/abandoned.h"

#include "admin/http/core/dates.h"
#include "admin/http/core/request.h"
#include "admin/http/monitoring/checks/owners.h"
#include "base/units.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/routing/successor.h"

#include <inttypes.h>

#define WARNING_LEAD_MS   (UINT64_C(86400) * 1000)
#define DEFAULT_SILENCE_S 300U
/* A queue has stopped growing if it has missed a job this recently. */
#define MISSED_RECENTLY_MS 60000U
/* Workers that only reconnect return within this time. */
#define RECONNECT_MS 5000U

struct queue {
    const struct machine *machine;
    const struct group *group;
    const struct group *other; /* its filter overlaps; may be NULL */
    struct bytes name, other_name;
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

static bool has_newer_other(const struct queue *q)
{
    return q->other != NULL && q->other->row.key > q->group->row.key;
}

static bool may_be_replaced(const struct queue *q)
{
    const struct group *g = q->group;
    return (g->life.had_worker || g->policy.declared) && has_newer_other(q);
}

/* The name tells a new worker from a colleague who is only looking. */
static void describe_other(struct buf *out, const struct queue *q)
{
    buf_printf(out, "; the %s queue \"%s\" has an overlapping filter",
               has_newer_other(q) ? "newer" : "older",
               BYTES_TEXT(q->other_name));
    LIST_FOREACH_LINK (it, &q->other->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        struct machine_session s;
        if (!member->online ||
            !machine_session_by_id(q->machine, member->session, &s)) {
            continue;
        }
        buf_printf(out, " and consumers (%zu), such as client \"%s\" ",
                   q->other->online, BYTES_TEXT(s.client_id));
        if (s.username.len > 0) {
            buf_printf(out, "of user \"%s\"", BYTES_TEXT(s.username));
        } else {
            buf_add_str(out, "without a user name");
        }
        return;
    }
}

static struct finding *add(struct findings *out, const struct queue *q,
                           enum severity severity)
{
    struct buf facts = {0};
    char date[UNITS_TEXT_SIZE];
    if (q->group->policy.paused) {
        buf_add_str(&facts, ", is paused");
    }
    if (q->has_stopped) {
        buf_add_str(&facts, ", has stopped growing and misses new jobs");
    }
    if (q->ends_ms != 0) {
        buf_printf(&facts, ", and ends at %s",
                   units_format_time(date_of_deadline(q->ends_ms), date));
    }
    if (q->other != NULL) {
        describe_other(&facts, q);
    }
    buf_add_u8(&facts, 0);
    struct finding *f = findings_add_for(
        out, owners_of_group(q->group), ALARM_QUEUE_ABANDONED,
        q->has_stopped ? SEVERITY_CRITICAL : severity, q->name,
        "queue \"%s\" has jobs (%" PRIu64 ") but no consumer%s",
        BYTES_TEXT(q->name), group_depth(q->group), (const char *)facts.data);
    buf_close(&facts);
    if (q->group->policy.paused) {
        finding_advise(
            f,
            "its consumers get no job until you run avocetctl groups resume %s",
            SHELL_WORD(q->name));
    }
    return f;
}

/* ---- remedies */

static void advise_declaring(struct finding *f, const struct queue *q)
{
    finding_advise(f, "start a consumer, or keep the queue for ever with");
    finding_command(f, "avocetctl groups set %s declared=true",
                    SHELL_WORD(q->name));
    finding_advise(
        f, "if it is no longer used, instead run avocetctl groups delete %s",
        SHELL_WORD(q->name));
    if (q->other != NULL) {
        finding_advise(f, "after a rollback, run avocetctl groups move %s %s",
                       SHELL_WORD(q->name), SHELL_WORD(q->other_name));
    }
}

static void advise_keeping(struct finding *f, const struct queue *q)
{
    if (q->group->policy.declared) {
        finding_advise(f, "otherwise start its consumer");
    } else {
        finding_advise(f,
                       "otherwise start its consumer, or keep the queue for "
                       "ever with avocetctl groups set %s declared=true",
                       SHELL_WORD(q->name));
    }
    finding_advise(
        f, "a declared queue with linger_s=0 does not raise this alarm");
}

static void advise_on_copies(struct finding *f, const struct queue *q)
{
    finding_advise(f,
                   "if someone subscribed only to look, its jobs are copies "
                   "that a consumer would run again, so delete it and all its "
                   "jobs with avocetctl groups "
                   "delete %s --discard; if a rollback has left it behind, run "
                   "avocetctl groups move %s %s",
                   SHELL_WORD(q->name), SHELL_WORD(q->name),
                   SHELL_WORD(q->other_name));
    advise_keeping(f, q);
}

static void advise_discarding(struct finding *f, const struct queue *q)
{
    finding_advise(f, "it had subscribers only at QoS 0, so if they were just "
                      "looking, delete it and all its jobs with");
    finding_command(f, "avocetctl groups delete %s --discard",
                    SHELL_WORD(q->name));
    finding_advise(f,
                   "to keep it, instead subscribe at QoS 1 or run avocetctl "
                   "groups set %s declared=true",
                   SHELL_WORD(q->name));
}

static void advise_on_chain(struct finding *f, const struct queue *q,
                            const struct group *link)
{
    struct buf name = {0};
    groups_full(&name, link);
    bool is_older = link->row.key < q->group->row.key;
    struct bytes first = is_older ? buf_bytes(&name) : q->name;
    struct bytes second = is_older ? q->name : buf_bytes(&name);
    finding_advise(
        f,
        "\"%s\" has no consumer either; if all three do the same work, run "
        "avocetctl groups move %s %s first, and when that has finished, "
        "avocetctl groups move %s %s, because any other order repeats jobs",
        BYTES_TEXT(buf_bytes(&name)), SHELL_WORD(first), SHELL_WORD(second),
        SHELL_WORD(second), SHELL_WORD(q->other_name));
    buf_close(&name);
}

/* Steps that need an operator's judgement are not listed as commands. */
static void advise_moving(struct finding *f, const struct queue *q)
{
    const struct group *g = q->group;
    finding_advise(
        f,
        "first check that this client is a worker and not just looking: a move "
        "drops every job that both queues have received (--dry-run counts them "
        "as copies), and a rollback without a move would run those again");
    const struct group *link = successor_find_link(q->machine, g, q->other);
    if (handover_has_worked_beside(g, q->other)) {
        finding_advise(f,
                       "both were in use together, so the new queue may belong "
                       "to another service; only if its workers do the same "
                       "work, run avocetctl groups move %s %s, which here "
                       "keeps the copies as dead letters",
                       SHELL_WORD(q->name), SHELL_WORD(q->other_name));
    } else if (link != NULL) {
        advise_on_chain(f, q, link);
    } else if (!handover_is_within_tenant(g, q->other)) {
        finding_advise(f,
                       "if the new queue replaces it, put the users \"%s\" and "
                       "\"%s\" into one tenant with avocetctl tenants set, and "
                       "run avocetctl groups move %s %s",
                       BYTES_TEXT(holder_id_of(g->charge.creator).name),
                       BYTES_TEXT(holder_id_of(q->other->charge.creator).name),
                       SHELL_WORD(q->name), SHELL_WORD(q->other_name));
    } else if (g->member_count > 0) {
        finding_advise(
            f,
            "if the new queue replaces it, end its offline sessions with "
            "avocetctl clients end, and run avocetctl groups move %s %s",
            SHELL_WORD(q->name), SHELL_WORD(q->other_name));
    } else {
        finding_advise(
            f, "if the new queue replaces it, hand over the older jobs with");
        if (g->policy.declared) {
            finding_command(f, "avocetctl groups set %s declared=false",
                            SHELL_WORD(q->name));
            finding_advise(f, "and then");
        }
        finding_command(f, "avocetctl groups move %s %s", SHELL_WORD(q->name),
                        SHELL_WORD(q->other_name));
    }
    finding_advise(
        f, "if its jobs are not needed, end it with avocetctl groups delete %s",
        SHELL_WORD(q->name));
    advise_keeping(f, q);
}

/* ---- cases */

static void report_waiting_move(struct findings *out, const struct queue *q)
{
    struct finding *f = findings_add_for(
        out, owners_of_group(q->group), ALARM_QUEUE_ABANDONED, SEVERITY_NOTICE,
        q->name,
        "jobs of queue \"%s\" (%" PRIu64
        ") wait to move, because \"%s\" is full",
        BYTES_TEXT(q->name), group_depth(q->group), BYTES_TEXT(q->other_name));
    finding_advise(f, "add consumers to that group, or raise its limits");
}

static void report(struct findings *out, const struct queue *q, uint64_t now_ms,
                   bool has_notices)
{
    const struct group *g = q->group;
    bool ends_soon = q->ends_ms != 0 && q->ends_ms <= now_ms + WARNING_LEAD_MS;
    if (g->life.handover.active) {
        report_waiting_move(out, q);
    } else if (may_be_replaced(q)) {
        advise_moving(add(out, q, SEVERITY_WARNING), q);
    } else if (group_is_unattended(g) &&
               (ends_soon || q->has_stopped || has_notices)) {
        struct finding *f =
            add(out, q, ends_soon ? SEVERITY_WARNING : SEVERITY_NOTICE);
        if (group_had_only_observers(g)) {
            advise_discarding(f, q);
        } else if (q->other != NULL &&
                   !handover_has_worked_beside(g, q->other)) {
            advise_on_copies(f, q);
        } else {
            advise_declaring(f, q);
        }
    } else if (g->policy.declared && has_notices && q->other != NULL &&
               q->other->online > 0) {
        struct finding *f = add(out, q, SEVERITY_NOTICE);
        finding_advise(f,
                       "if that queue does the same work, run avocetctl groups "
                       "unset %s and avocetctl groups move %s %s, which drops "
                       "every job that both have received",
                       SHELL_WORD(q->name), SHELL_WORD(q->name),
                       SHELL_WORD(q->other_name));
        advise_keeping(f, q);
    }
}

void abandoned_check(struct findings *out, const struct machine *m,
                     const struct group *g, uint64_t now_ms, uint32_t silence_s)
{
    const struct group_handover *move = &g->life.handover;
    uint64_t patience_ms =
        (silence_s != 0 ? silence_s : DEFAULT_SILENCE_S) * UINT64_C(1000);
    bool is_idle = (g->durable || group_is_unattended(g)) && g->policy.queue &&
                   share_is_default(&g->policy, SHARE_LINGER) &&
                   g->online == 0 && group_waiting(g) > 0;
    bool is_overdue = is_idle && idle_since_ms(g) + patience_ms <= now_ms;
    bool has_settled = is_idle && idle_since_ms(g) + RECONNECT_MS <= now_ms;
    if (!is_overdue && !has_settled && move->retry_ms == 0) {
        return;
    }
    const struct group *other =
        is_idle ? successor_find(m, g) : groups_get(g->groups, move->successor);
    struct buf name = {0};
    struct buf other_name = {0};
    groups_full(&name, g);
    if (other != NULL) {
        groups_full(&other_name, other);
    }
    const struct queue q = {
        .machine = m,
        .group = g,
        .other = other,
        .name = buf_bytes(&name),
        .other_name = buf_bytes(&other_name),
        .ends_ms = groups_linger_end_ms(g),
        .has_stopped = !g->policy.declared && g->life.missed_ms > g->left_ms &&
                       g->life.missed_ms + MISSED_RECENTLY_MS > now_ms};
    bool is_urgent =
        may_be_replaced(&q) && !handover_has_worked_beside(g, other);
    if (is_idle ? is_overdue || is_urgent : other != NULL) {
        report(out, &q, now_ms, silence_s != 0);
    }
    buf_close(&name);
    buf_close(&other_name);
}
