#include "admin/http/monitoring/checks/groups.h"

#include "admin/http/core/context.h"
#include "admin/http/messages/group_wait.h"
#include "admin/http/monitoring/checks/owners.h"
#include "base/mem.h"
#include "broker/mqtt/share_acks.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/stream_gaps.h"
#include "broker/state/model/streams.h"

#include <inttypes.h>

#define LONG_JOB_S 300U /* if consumer_silence_alarm is 0 */

/* ---- the state of one group */

/* The job that a connected member has held longest, or NULL. */
static const struct group_entry *longest_held(const struct group *g)
{
    const struct group_entry *oldest = NULL;
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        if (member->online && !list_empty(&member->entries)) {
            const struct group_entry *e = container_of(
                member->entries.next, const struct group_entry, link);
            if (oldest == NULL || e->assigned_ms < oldest->assigned_ms) {
                oldest = e;
            }
        }
    }
    return oldest;
}

/* Only a member's node knows whether it extends a long job, and raises
 * consumer_silent if it does not. That alarm misses a member that keeps
 * reconnecting. */
static bool is_watched(const struct group_entry *job, uint64_t now_ms,
                       uint32_t silence_s)
{
    uint64_t steady_ms = silence_s * UINT64_C(1000) / 2;
    return job != NULL && silence_s != 0 &&
           job->assigned_ms + steady_ms <= now_ms &&
           job->member->changed_ms + steady_ms <= now_ms;
}

/* `g` may be NULL. */
static void advise_on_wait(struct finding *f, const struct group *g)
{
    char text[WAIT_REMEDY_SIZE];
    const char *remedy =
        g != NULL ? wait_remedy(text, group_wait_reason(g), &g->policy) : NULL;
    if (remedy != NULL) {
        finding_advise(f, "%s", remedy);
    }
}

static void check_progress(struct findings *out, const struct machine *m,
                           struct group *g, uint64_t now_ms, uint32_t silence_s)
{
    if (!group_is_stalled(g, now_ms) ||
        group_wait_reason(g) == WAIT_QOS0_CONSUMERS) { /* see check_members() */
        return;
    }
    const struct group_entry *job = longest_held(g);
    uint64_t idle_s = (now_ms - g->moved_ms) / 1000;
    if (job != NULL && idle_s < (silence_s != 0 ? silence_s : LONG_JOB_S)) {
        return;
    }
    struct buf full = {0};
    groups_full(&full, g);
    struct bytes name = buf_bytes(&full);
    struct finding *f = findings_add_for(
        out, owners_of_group(g), ALARM_GROUP_STALLED,
        is_watched(job, now_ms, silence_s) ? SEVERITY_NOTICE : SEVERITY_WARNING,
        name,
        "queue \"%s\" makes no progress (waiting: %s%" PRIu64
        ", consumers online: %" PRIu64 ")",
        BYTES_TEXT(name),
        group_depth_bound(g) == BOUND_AT_MOST ? "at most " : "", group_depth(g),
        (uint64_t)g->online);
    advise_on_wait(f, g);
    finding_advise(f,
                   "ack_timeout_s (now %" PRIu32
                   ") and max_deliveries (now %" PRIu32
                   ") limit how long one job can hold up the others",
                   share_ack_timeout_s(&g->policy), g->policy.max_deliveries);
    finding_advise(f, "see which consumers hold its jobs");
    finding_command(f, "avocetctl queues show %s", SHELL_WORD(name));
    struct machine_session holder;
    if (job != NULL &&
        machine_session_by_id(m, job->member->session, &holder)) {
        finding_caused_by(f, ALARM_CONSUMER_SILENT, holder.client_id);
    }
    buf_close(&full);
}

/* Other jobs may flow past this one, so that the queue is not stalled. */
static bool check_overdue(struct findings *out, const struct group *g)
{
    const struct group_entry *job = groups_oldest(g);
    if (job == NULL || !job->overdue || g->online == 0 ||
        !groups_is_unwanted(job)) {
        return false;
    }
    struct buf full = {0};
    groups_full(&full, g);
    struct bytes name = buf_bytes(&full);
    struct finding *f = findings_add_for(
        out, owners_of_group(g), ALARM_GROUP_STALLED, SEVERITY_WARNING, name,
        "the job with msgid %016" PRIX64 " of queue \"%s\" was not "
        "acknowledged in %u minutes, and waits for another connection",
        job->body->row.key, BYTES_TEXT(name), SHARE_DEFAULT_ACK_TIMEOUT_S / 60);
    finding_advise(f, "restart its consumer, or start another one");
    finding_advise(f, "if jobs take this long, publish to $job/extend, or set "
                      "ack_timeout_s above the longest job");
    buf_close(&full);
    return true;
}

static void check_losses(struct findings *out, const struct group *g,
                         uint64_t now_ms)
{
    const struct lost_job *job = lost_job_of(g);
    if (job == NULL || !lost_job_is_recent(job, now_ms)) {
        return;
    }
    struct buf full = {0};
    groups_full(&full, g);
    struct bytes name = buf_bytes(&full);
    struct finding *f = findings_add_for(
        out, owners_of_group(g), ALARM_JOB_CRASH_LOOP, SEVERITY_WARNING, name,
        "consumers of queue \"%s\" keep disconnecting while they hold the job "
        "with msgid %016" PRIX64 " (%" PRIu32 " times)",
        BYTES_TEXT(name), job->message_id, job->losses);
    finding_advise(f,
                   "look for an exception or a crash in the consumers' logs");
    if (g->durable && g->policy.max_deliveries == 0) {
        finding_advise(f, "to make such a job a dead letter, run");
        finding_command(f, "avocetctl queues set %s max_deliveries=10%s",
                        SHELL_WORD(name),
                        g->policy.declared ? "" : " declared=false");
    }
    buf_close(&full);
}

/* An undeclared $queue may carry only QoS 0 messages, which is harmless. */
static uint64_t count_qos0_members(const struct group *g)
{
    uint64_t count = 0;
    if (g->stream.reads || g->policy.allow_qos0 ||
        !(g->policy.declared || g->policy.bars_qos0)) {
        return 0;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        count += member->qos == 0 && member->online;
    }
    return count;
}

static void check_members(struct findings *out, const struct group *g)
{
    uint64_t count = count_qos0_members(g);
    if (count == 0) {
        return;
    }
    struct buf name = {0};
    groups_full(&name, g);
    struct finding *f = findings_add_for(
        out, owners_of_group(g), ALARM_GROUP_QOS0, SEVERITY_WARNING,
        buf_bytes(&name),
        "queue \"%s\" has consumers at QoS 0 (%" PRIu64 "), %s",
        LOG_TEXT(name.data, name.len), count,
        g->policy.bars_qos0
            ? "which get none of its stored jobs"
            : "whose jobs are finished when sent and are lost in a crash");
    finding_advise(f, "subscribe at QoS 1");
    if (g->policy.bars_qos0) {
        finding_advise(f, "or set allow_qos0=true, if its jobs may be lost");
    }
    buf_close(&name);
}

/* A sink has its own alarm. */
static void check_stream(struct findings *out, const struct group *g)
{
    char cause[STREAM_MISMATCH_SIZE];
    if (!g->policy.declared || g->policy.sink || !stream_mismatch(g, cause)) {
        return;
    }
    struct buf name = {0};
    groups_full(&name, g);
    char *error = mem_printf("group \"%s\" gets no messages: %s",
                             LOG_TEXT(name.data, name.len), cause);
    findings_add_error(out, owners_of_group(g), ALARM_GROUP_NO_STREAM,
                       buf_bytes(&name), error);
    mem_free(error);
    buf_close(&name);
}

void group_alarms_sample_group(struct findings *out, const struct machine *m,
                               struct group *g, uint64_t now_ms,
                               uint32_t silence_s)
{
    if (!check_overdue(out, g)) {
        check_progress(out, m, g, now_ms, silence_s);
    }
    check_losses(out, g, now_ms);
    check_members(out, g);
    check_stream(out, g);
}

/* ---- incidents */

static void report_refused(struct findings *out, const struct groups *gs,
                           struct bytes group, uint64_t count)
{
    struct finding *f = findings_add(
        out, ALARM_GROUP_FULL, group,
        "queue \"%s\" is full and has refused messages (%" PRIu64 ")",
        BYTES_TEXT(group), count);
    advise_on_wait(f, groups_named(gs, group));
    finding_advise(f, "to store more, raise max_backlog_bytes");
}

static void report_missed(struct findings *out, const struct groups *gs,
                          struct bytes group, uint64_t count)
{
    struct finding *f = findings_add_as(
        out, ALARM_GROUP_FULL, SEVERITY_CRITICAL, group,
        "queue \"%s\" is full and has missed messages (%" PRIu64 ")",
        BYTES_TEXT(group), count);
    const struct group *g = groups_named(gs, group);
    finding_advise(f,
                   "%s, or declare the queue, so that it may use the whole "
                   "disk and then refuses publishers, with",
                   g != NULL && g->online > 0 ? "add consumers"
                                              : "start a consumer");
    finding_command(f, "avocetctl queues set %s declared=true",
                    SHELL_WORD(group));
    finding_caused_by(f, ALARM_QUEUE_ABANDONED, group);
}

static void report_evicted(struct findings *out, const struct groups *gs,
                           struct bytes group, uint64_t count)
{
    struct finding *f = findings_add(
        out, ALARM_GROUP_LIMIT, NO_SUBJECT,
        "too many groups wait for a consumer (the limit is %u, or %u readers "
        "of streams), so some, such as \"%s\", ended early",
        GROUP_VACANT_MAX, STREAM_READERS_MAX, BYTES_TEXT(group));
    finding_advise(
        f,
        "let consumers reuse their groups, and declare those that must stay");
}

static void report_shed(struct findings *out, const struct groups *gs,
                        struct bytes group, uint64_t count)
{
    struct finding *f = findings_add(
        out, ALARM_GROUP_LIMIT, NO_SUBJECT,
        "too many groups without a consumer match one topic, so some, such as "
        "\"%s\", have stopped storing its messages",
        BYTES_TEXT(group));
    finding_advise(f, "let consumers reuse their groups, or subscribe without "
                      "$share if each needs all messages");
}

static void report_qos0(struct findings *out, const struct groups *gs,
                        struct bytes group, uint64_t count)
{
    struct finding *f = findings_add(
        out, ALARM_GROUP_QOS0, group,
        "queue \"%s\" has sent jobs (%" PRIu64
        ") at QoS 0, which finishes them without an acknowledgement",
        BYTES_TEXT(group), count);
    finding_advise(f, "subscribe at QoS 1");
}

static const struct {
    enum alarm_kind alarm;
    void (*report)(struct findings *out, const struct groups *gs,
                   struct bytes group, uint64_t count);
} incidents[GROUP_INCIDENT_KINDS] = {
    [GROUP_INCIDENT_REFUSED] = {ALARM_GROUP_FULL, report_refused},
    [GROUP_INCIDENT_MISSED] = {ALARM_GROUP_FULL, report_missed},
    [GROUP_INCIDENT_EVICTED] = {ALARM_GROUP_LIMIT, report_evicted},
    [GROUP_INCIDENT_SHED] = {ALARM_GROUP_LIMIT, report_shed},
    [GROUP_INCIDENT_QOS0] = {ALARM_GROUP_QOS0, report_qos0},
};

void group_alarms_sample(struct findings *out, struct machine *m,
                         uint64_t now_ms)
{
    for (enum group_incident_kind kind = 0; kind < GROUP_INCIDENT_KINDS;
         kind++) {
        struct event_table *events = groups_incidents(machine_groups(m), kind);
        event_table_expire(events, now_ms,
                           alarm_kinds[incidents[kind].alarm].lasts_ms);
        for (size_t i = 0; i < events->count; i++) {
            const struct event_record *e = &events->v[i];
            incidents[kind].report(out, machine_groups(m),
                                   buf_bytes(&e->subject), e->count);
        }
    }
}
