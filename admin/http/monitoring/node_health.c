#include "admin/http/monitoring/node_health.h"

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

static void check_node(struct http *h, struct alarms *alarms, uint64_t node)
{
    const struct cluster_status *s = &h->status;
    enum cluster_cause cause = s->health.causes[node];
    char scratch[2][32];
    const char *name = node_name(h, node, scratch[0]);
    if (cause == CLUSTER_CAUSE_LINK) {
        alarms_see(alarms, ALARM_LINK_DOWN, name,
                   "node %s serves no clients, because it and node %s cannot "
                   "reach each other; repair the network between them",
                   name, node_name(h, s->health.cut_from[node], scratch[1]));
    } else {
        alarms_see(alarms, ALARM_NODE_DEGRADED, name,
                   "node %s %s, because %s; %s", name, consequence(s, node),
                   cluster_cause_text(cause), remedy(cause));
    }
}

static void check_progress(struct http *h, struct alarms *alarms)
{
    const struct cluster_status *s = &h->status;
    if (node_health_is_paused(s)) {
        struct buf names = {0};
        CLUSTER_FOREACH_NODE (id, s->behind) {
            char scratch[32];
            buf_printf(&names, "%s%s", names.len > 0 ? ", " : "",
                       node_name(h, id, scratch));
        }
        alarms_see(alarms, ALARM_CLUSTER_SLOW, NULL,
                   "publishers have waited for %u s, because these nodes "
                   "cannot store messages fast enough: %.*s; check their disks",
                   s->paused_ms / 1000, (int)names.len,
                   (const char *)names.data);
        buf_close(&names);
    } else if (s->lease && node_health_is_stalled(s)) {
        alarms_see(alarms, ALARM_CLUSTER_SLOW, NULL,
                   "this node has applied no log entry for %u s, although "
                   "entries wait; check the disks of the voters; if large "
                   "messages fill a slow link, lower max_packet_size",
                   s->stalled_ms / 1000);
    } else if (s->lease && !s->full && s->waited_ms >= PAUSED_MS) {
        alarms_see(alarms, ALARM_CLUSTER_SLOW, NULL,
                   "this node has waited %u s for a commit; check the disks "
                   "of the voters and the links between them; if large "
                   "messages fill a slow link, lower max_packet_size",
                   s->waited_ms / 1000);
    }
}

void node_health_check(struct http *h, struct alarms *alarms)
{
    CLUSTER_FOREACH_NODE (id, h->status.health.degraded) {
        check_node(h, alarms, id);
    }
    check_progress(h, alarms);
}
