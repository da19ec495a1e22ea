#include "admin/http/monitoring/checks/node_health.h"

#include "admin/http/core/node_names.h"

#define STALLED_MS 5000u
#define PAUSED_MS  2000u

bool node_health_is_dropped(const struct cluster_status *s, uint64_t node)
{
    return (s->health.dropped & CLUSTER_NODE_BIT(node)) != 0;
}

bool node_health_is_stalled(const struct cluster_status *s)
{
    return s->stalled_ms >= STALLED_MS;
}

bool node_health_is_paused(const struct cluster_status *s)
{
    return s->paused_ms >= PAUSED_MS && s->behind != 0;
}

void node_health_describe(const struct cluster_status *s, struct buf *out)
{
    enum cluster_cause cause = s->health.causes[s->id];
    if (cause != CLUSTER_CAUSE_NONE) {
        buf_printf(out, "this node is degraded: %s\n",
                   cluster_cause_text(cause));
    }
    if (node_health_is_paused(s)) {
        buf_add_str(out, "the cluster is slow: messages that must be stored "
                         "wait\n");
    }
}

static const char *remedy(enum cluster_cause cause)
{
    static const char *const remedies[CLUSTER_CAUSES] = {
        [CLUSTER_CAUSE_DISK_SLOW] = "check or replace its disk",
        [CLUSTER_CAUSE_DISK_FULL] =
            "free disk space, or raise storage_map_size",
        [CLUSTER_CAUSE_MEMORY] = "raise the limit",
        [CLUSTER_CAUSE_LATE] = "check its CPU load and its network",
    };
    return remedies[cause] != NULL ? remedies[cause] : "check its network";
}

static const char *consequence(const struct cluster_status *s, uint64_t node)
{
    if (node_health_is_dropped(s, node)) {
        return "serves no clients until it is healthy again";
    }
    if ((s->health.omitted & CLUSTER_NODE_BIT(node)) != 0) {
        return "is no longer waited for";
    }
    return "is unsuitable as the leader";
}

static void check_node(struct http *h, struct findings *out, uint64_t node)
{
    const struct cluster_status *s = &h->status;
    enum cluster_cause cause = s->health.causes[node];
    char scratch[2][32];
    const char *name = node_name(h, node, scratch[0]);
    if (cause == CLUSTER_CAUSE_LINK) {
        struct finding *f = findings_add(
            out, ALARM_LINK_DOWN, bytes_str(name),
            "node %s serves no clients, because it and node %s cannot reach "
            "each other",
            name, node_name(h, s->health.cut_from[node], scratch[1]));
        finding_advise(f, "repair the network between them");
    } else {
        struct finding *f = findings_add(
            out, ALARM_NODE_DEGRADED, bytes_str(name), "node %s %s, because %s",
            name, consequence(s, node), cluster_cause_text(cause));
        finding_advise(f, "%s", remedy(cause));
    }
}

static void check_progress(struct http *h, struct findings *out)
{
    const struct cluster_status *s = &h->status;
    if (node_health_is_paused(s)) {
        struct buf names = {0};
        CLUSTER_FOREACH_NODE (id, s->behind) {
            char scratch[32];
            buf_printf(&names, "%s%s", names.len > 0 ? ", " : "",
                       node_name(h, id, scratch));
        }
        struct finding *f = findings_add(
            out, ALARM_CLUSTER_SLOW, NO_SUBJECT,
            "publishers have waited for %u s, because these nodes cannot store "
            "messages fast enough: %.*s",
            s->paused_ms / 1000, (int)names.len, (const char *)names.data);
        finding_advise(f, "check their disks");
        buf_close(&names);
    } else if (s->lease && node_health_is_stalled(s)) {
        struct finding *f = findings_add(out, ALARM_CLUSTER_SLOW, NO_SUBJECT,
                                         "this node has applied no log entry "
                                         "for %u s, although entries wait",
                                         s->stalled_ms / 1000);
        finding_advise(f, "check the disks of the voters; if large messages "
                          "fill a slow link, lower max_packet_size");
    } else if (s->lease && s->refusal != CLUSTER_REFUSES_DISK &&
               s->waited_ms >= PAUSED_MS) {
        struct finding *f = findings_add(
            out, ALARM_CLUSTER_SLOW, NO_SUBJECT,
            "this node has waited %u s for a commit", s->waited_ms / 1000);
        finding_advise(
            f, "check the disks of the voters and the links between them; if "
               "large messages fill a slow link, lower max_packet_size");
    }
}

void node_health_check(struct http *h, struct findings *out)
{
    CLUSTER_FOREACH_NODE (id, h->status.health.degraded) {
        check_node(h, out, id);
    }
    check_progress(h, out);
}
