#include "admin/http/monitoring/checks/cluster.h"

#include "admin/http/core/node_names.h"
#include "admin/http/monitoring/checks/data_health.h"
#include "admin/http/monitoring/checks/node_health.h"
#include "base/clock.h"
#include "base/units.h"
#include "cluster/common/levels.h"

#include <stdlib.h>

#define CLOCK_SKEW_MAX_MS 5000
#define SLOW_WRITE_MS     250u
#define DAY_MS            86400000

static bool reaches_majority(const struct cluster_status *s)
{
    unsigned voters = 0;
    unsigned reached = 0;
    for (size_t i = 0; i < s->member_count; i++) {
        const struct cluster_member *m = &s->members[i];
        voters += m->voter;
        reached += m->voter && (m->linked || m->id == s->id);
    }
    return reached > voters / 2;
}

static void report_waiting_write(const struct cluster_status *s,
                                 struct findings *out)
{
    static const char start[] = "this node is linked to a majority of the "
                                "cluster, but acknowledges no messages";
    unsigned ms = s->write_ms;
    if (s->disk.low) {
        struct finding *f = findings_add(
            out, ALARM_NO_QUORUM, NO_SUBJECT,
            "%s: its disk is full, and a write has waited for %u ms", start,
            ms);
        finding_advise(f, "free or add disk space on all nodes");
        return;
    }
    struct finding *f =
        findings_add(out, ALARM_NO_QUORUM, NO_SUBJECT,
                     "%s yet: its disk has needed %u ms for one "
                     "write, which delays elections and commits",
                     start, ms);
    finding_advise(f,
                   "check the latency and the IOPS limits of all nodes' disks");
}

static void check_quorum(struct http *h, struct findings *out)
{
    const struct cluster_status *s = &h->status;
    if (s->founders_missing != 0) {
        struct finding *f = findings_add(
            out, ALARM_NO_QUORUM, NO_SUBJECT,
            "this node is empty and waits for node %d: a new cluster is "
            "founded only when all listed nodes are running and empty",
            __builtin_ctzll(s->founders_missing));
        finding_advise(f, "start that node");
    } else if (!s->lease && s->older_node != 0) {
        struct finding *f = findings_add(
            out, ALARM_NO_QUORUM, NO_SUBJECT,
            "this node acknowledges no messages, because node %llu runs an "
            "older version and the cluster is below feature level %u",
            (unsigned long long)s->older_node, SERVING_LEVEL);
        finding_advise(f, SERVING_ADVICE);
    } else if (!s->lease && s->removed) {
        struct finding *f = findings_add(
            out, ALARM_NO_QUORUM, NO_SUBJECT,
            "this node was removed from the cluster and acknowledges no "
            "messages");
        finding_advise(f,
                       "stop it, or to add it again, run on a member: "
                       "avocetctl cluster join %llu ADDRESS",
                       (unsigned long long)http_self(h));
    } else if (!s->lease && s->member_count == 0) {
        struct finding *f = findings_add(
            out, ALARM_NO_QUORUM, NO_SUBJECT,
            "this node has no data and is waiting to join a cluster");
        finding_advise(
            f,
            "if it does not join, run on a member: avocetctl cluster join %llu "
            "ADDRESS, or, if it replaces a dead node: avocetctl cluster move "
            "%llu ADDRESS. Both need a quorum without this node",
            (unsigned long long)http_self(h), (unsigned long long)http_self(h));
    } else if (data_health_obstacle(s) != NULL) {
        struct finding *f =
            findings_add(out, ALARM_NO_QUORUM, NO_SUBJECT,
                         "this node acknowledges no messages, because %s",
                         data_health_obstacle(s));
        finding_advise(f, "see the alarm %s",
                       s->halted ? "cluster_conflict" : "data_fault");
        char scratch[32];
        finding_caused_by(f, ALARM_CLUSTER_CONFLICT, NO_SUBJECT);
        finding_caused_by(f, ALARM_DATA_FAULT,
                          bytes_str(node_name(h, s->id, scratch)));
    } else if (!s->lease && s->leader == 0 && s->ahead_node != 0) {
        struct finding *f = findings_add(
            out, ALARM_NO_QUORUM, NO_SUBJECT,
            "there is no leader, and this node lacks data that node %llu has",
            (unsigned long long)s->ahead_node);
        finding_advise(f, "start the missing voters, and check the network");
    } else if (!s->lease && s->write_ms >= SLOW_WRITE_MS &&
               reaches_majority(s) && !node_health_is_dropped(s, s->id)) {
        report_waiting_write(s, out);
    } else if (!s->lease && s->leader == 0 && reaches_majority(s)) {
        struct finding *f =
            findings_add(out, ALARM_NO_QUORUM, NO_SUBJECT,
                         "this node is linked to a majority of the cluster, "
                         "but has no leader and acknowledges no messages");
        finding_advise(
            f, "check the other nodes' alarms, their disks and the network. A "
               "node without its data cannot vote: attach its volume. Only if "
               "a majority of the volumes is lost for good, run avocetctl "
               "cluster recover");
    } else if (!s->lease && !node_health_is_dropped(s, s->id)) {
        struct finding *f =
            findings_add(out, ALARM_NO_QUORUM, NO_SUBJECT,
                         "this node cannot reach a majority of the cluster and "
                         "acknowledges no messages");
        finding_advise(f, "check the other nodes and the network");
    }
}

static void check_members(struct http *h, struct findings *out)
{
    const struct cluster_status *s = &h->status;
    for (size_t i = 0; i < s->member_count; i++) {
        const struct cluster_member *m = &s->members[i];
        char scratch[32];
        bool self = m->id == http_self(h);
        const char *name = node_name(h, m->id, scratch);
        if ((self || m->linked) &&
            (s->stores.snapshot_no_space & CLUSTER_NODE_BIT(m->id)) != 0) {
            struct finding *f =
                findings_add(out, ALARM_SNAPSHOT_SPACE, bytes_str(name),
                             "node %s cannot catch up, because a snapshot does "
                             "not fit on its disk",
                             name);
            finding_advise(
                f, "free disk space or inodes there, or stop it, run avocetd "
                   "--rejoin, and delete the data that this moves aside");
        } else if (data_health_explains(s, m->id)) {
            continue;
        } else if (!m->live && !self && m->linked && !m->joining &&
                   !node_health_is_dropped(s, m->id)) {
            struct finding *f = findings_add(
                out, ALARM_NODE_DOWN, bytes_str(name),
                "node %s is running but does not serve clients", name);
            finding_advise(
                f, "it may be catching up; check its alarms and its log");
        } else if (!m->live && !self && !m->linked &&
                   !node_health_is_dropped(s, m->id)) {
            struct finding *f =
                findings_add(out, ALARM_NODE_DOWN, bytes_str(name),
                             "node %s at %s is unreachable", name, m->address);
            finding_advise(
                f,
                "start it, or %sremove it with: avocetctl cluster leave %llu",
                s->lease ? "" : "once there is a quorum again, ",
                (unsigned long long)m->id);
        }
    }
}

static void check_clock(const struct http *h, struct findings *out)
{
    int64_t ahead_ms =
        (int64_t)clock_wall_ms() - (int64_t)replica_date_ms(h->replica);
    if (h->clock.frozen) {
        struct finding *f = findings_add(
            out, ALARM_FROZEN, NO_SUBJECT,
            "the cluster is frozen after a restore: it refuses messages, and "
            "nothing fires, expires or is delivered");
        finding_advise(f, "cancel outdated time-outs, then run");
        finding_command(f, "avocetctl cluster unfreeze");
    }
    if (h->clock.held_ms != 0) {
        char date[UNITS_TEXT_SIZE];
        struct finding *f = findings_add(
            out, ALARM_CLOCK_JUMP, NO_SUBJECT,
            "%s %lld days, which the cluster has not counted: its date is %s",
            h->clock.held_outage_at_ms != 0
                ? "the nodes' clocks show an outage of"
                : "the nodes' clocks have jumped ahead by",
            (long long)((h->clock.held_ms + DAY_MS / 2) / DAY_MS),
            units_format_time(replica_date_ms(h->replica), date));
        finding_advise(f, "correct the clocks, or if they are right, run: "
                          "avocetctl cluster confirm-time");
    } else if (h->status.lease && llabs(ahead_ms) > CLOCK_SKEW_MAX_MS) {
        struct finding *f = findings_add(
            out, ALARM_CLOCK, NO_SUBJECT,
            "this host's clock is %lld s %s the cluster's",
            llabs(ahead_ms) / 1000, ahead_ms > 0 ? "ahead of" : "behind");
        finding_advise(f, "check its time synchronization (NTP)");
    }
}

void cluster_check(struct http *h, struct findings *out)
{
    check_quorum(h, out);
    check_members(h, out);
    node_health_check(h, out);
    data_health_check(h, out);
    check_clock(h, out);
}
