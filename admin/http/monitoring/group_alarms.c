#include "admin/http/monitoring/group_alarms.h"

#include "admin/http/core/context.h"
#include "base/clock.h"
#include "base/discard.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/stream_gaps.h"
#include "broker/state/model/streams.h"

#define RECENT_MS 60000U /* an event keeps its alarm active so long */
/* In a sample, beside the kinds of incident. */
#define QOS0_MEMBERS GROUP_INCIDENT_KINDS
/* The same. A blob with the cause follows this finding. */
#define NO_STREAM (QOS0_MEMBERS + 1)

/* ---- the cluster thread */

static void add_finding(struct buf *out, unsigned kind, struct bytes group,
                        uint64_t count)
{
    buf_add_u8(out, (uint8_t)kind);
    buf_add_blob(out, group);
    buf_add_u64(out, count);
}

/* An incident that made dead letters lasts until they are handled. */
static bool is_open(struct machine *m, unsigned kind,
                    const struct group_incident *incident, uint64_t now_ms)
{
    if (kind != GROUP_INCIDENT_ENDED && kind != GROUP_INCIDENT_UNCONFIRMED) {
        return now_ms < incident->last_ms + RECENT_MS;
    }
    const struct lane *letters =
        lanes_find(machine_lanes(m), buf_bytes(&incident->subscription));
    return letters != NULL && letters->count > 0;
}

static void sample_incidents(struct buf *out, struct machine *m, unsigned kind,
                             uint64_t now_ms)
{
    struct group_incident *slots =
        groups_incidents(machine_groups(m), (enum group_incident_kind)kind);
    for (size_t i = 0; i < GROUP_INCIDENTS_MAX; i++) {
        struct group_incident *incident = &slots[i];
        if (incident->count > 0 && is_open(m, kind, incident, now_ms)) {
            add_finding(out, kind, buf_bytes(&incident->subscription),
                        incident->count);
        } else {
            groups_incident_close(incident);
        }
    }
}

/* An undeclared $queue may carry only QoS 0 messages, which is harmless. */
static uint64_t count_qos0_members(const struct group *g)
{
    uint64_t count = 0;
    if (g->stream.reads || !g->policy.declared) {
        return 0;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *member =
            container_of(it, const struct group_member, link);
        count += member->qos == 0 && member->online;
    }
    return count;
}

void group_alarms_sample_group(struct buf *out, const struct group *g,
                               size_t *found)
{
    uint64_t count = *found < GROUP_INCIDENTS_MAX ? count_qos0_members(g) : 0;
    if (count > 0) {
        struct buf name = {0};
        groups_full(&name, g);
        add_finding(out, QOS0_MEMBERS, buf_bytes(&name), count);
        buf_close(&name);
        (*found)++;
    }
}

/* A sink has its own alarm. */
static void sample_readers(struct buf *out, const struct groups *groups)
{
    const struct ordered *readers = groups_readers(groups);
    struct buf name = {0};
    char cause[STREAM_MISMATCH_SIZE];
    size_t found = 0;
    for (size_t i = 0; i < readers->count && found < GROUP_INCIDENTS_MAX; i++) {
        const struct group *g = ordered_nth(readers, i);
        if (g->policy.declared && !g->policy.sink &&
            stream_mismatch(g, cause)) {
            buf_clear(&name);
            groups_full(&name, g);
            add_finding(out, NO_STREAM, buf_bytes(&name), 0);
            buf_add_blob(out, bytes_str(cause));
            found++;
        }
    }
    buf_close(&name);
}

void group_alarms_sample(struct buf *out, struct machine *m, uint64_t now_ms)
{
    for (unsigned kind = 0; kind < GROUP_INCIDENT_KINDS; kind++) {
        sample_incidents(out, m, kind, now_ms);
    }
    sample_readers(out, machine_groups(m));
}

/* ---- the admin thread */

static void report(struct alarms *alarms, unsigned kind, const char *group,
                   unsigned long long count)
{
    switch (kind) {
    case GROUP_INCIDENT_ENDED:
        alarms_see(alarms, ALARM_GROUP_ENDED, group,
                   "group \"%s\" ended with unfinished jobs (%llu), which are "
                   "dead letters now; start a consumer or declare the group, "
                   "then run: avocetctl dead-letters replay GROUP --all",
                   group, count);
        break;
    case GROUP_INCIDENT_UNCONFIRMED:
        alarms_see(
            alarms, ALARM_QOS2_UNCONFIRMED, group,
            "consumers of group \"%s\" did not confirm QoS 2 jobs (%llu), "
            "which may have run and are dead letters now; replay or "
            "delete them; to retry such jobs automatically, set "
            "redeliver_qos2=true or subscribe at QoS 1",
            group, count);
        break;
    case GROUP_INCIDENT_MISSED:
        alarms_see(alarms, ALARM_GROUP_FULL, group,
                   "group \"%s\" is full and has missed messages (%llu); start "
                   "a consumer, or declare the group with: avocetctl groups "
                   "set GROUP declared=true",
                   group, count);
        break;
    case GROUP_INCIDENT_REFUSED:
        alarms_see(alarms, ALARM_GROUP_FULL, group,
                   "group \"%s\" is full and has refused messages (%llu); add "
                   "consumers, or raise max_backlog_bytes",
                   group, count);
        break;
    case GROUP_INCIDENT_EVICTED:
        alarms_see(alarms, ALARM_GROUP_LIMIT, NULL,
                   "too many groups wait for a consumer (the limit is %u, or "
                   "%u readers of streams), so "
                   "old ones such as \"%s\" ended early; let consumers reuse "
                   "their groups, and declare those that must stay",
                   GROUP_VACANT_MAX, STREAM_READERS_MAX, group);
        break;
    case GROUP_INCIDENT_QOS0:
        alarms_see(alarms, ALARM_GROUP_QOS0, group,
                   "group \"%s\" has sent jobs (%llu) at QoS 0, which finishes "
                   "them without an acknowledgement; subscribe at QoS 1",
                   group, count);
        break;
    default:
        alarms_see(alarms, ALARM_GROUP_QOS0, group,
                   "group \"%s\" has consumers at QoS 0 (%llu), whose jobs are "
                   "finished when sent and are lost in a crash; subscribe at "
                   "QoS 1",
                   group, count);
        break;
    }
}

static void check_qos0_drops(struct alarms *alarms)
{
    struct discard_record records[DISCARD_RECORDS_MAX];
    size_t count = discard_list(clock_wall_ms() - RECENT_MS, records);
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        const struct discard_record *r = &records[i];
        if (r->reason == COUNTER_SHARED_QOS0_MISSED &&
            found++ < GROUP_INCIDENTS_MAX) {
            struct bytes name = bytes_of(r->queue, r->queue_len);
            const char *group = BYTES_TEXT(name);
            alarms_see(alarms, ALARM_GROUP_QOS0, group,
                       "group \"%s\" had no consumer and does not store QoS 0, "
                       "so it missed messages (%llu); publish at QoS 1",
                       group, (unsigned long long)r->count);
        }
    }
}

void group_alarms_check(struct bytes sample, struct alarms *alarms)
{
    struct reader in = reader_of(sample);
    while (reader_left(&in) > 0) {
        unsigned kind = reader_u8(&in);
        struct bytes group = reader_blob(&in);
        uint64_t count = reader_u64(&in);
        if (kind == NO_STREAM) {
            struct bytes cause = reader_blob(&in);
            alarms_see(alarms, ALARM_GROUP_NO_STREAM, BYTES_TEXT(group),
                       "group \"%s\" gets no messages: %.*s", BYTES_TEXT(group),
                       (int)cause.len, (const char *)cause.p);
        } else {
            report(alarms, kind, BYTES_TEXT(group), count);
        }
    }
    check_qos0_drops(alarms);
}
