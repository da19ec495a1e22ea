#include "admin/http/monitoring/checks/data_health.h"

#include "admin/http/core/node_names.h"
#include "admin/http/monitoring/findings/finding.h"
#include "broker/broker.h"
#include "broker/replica/replica.h"
#include "cluster/faults.h"

static const char *const causes[CLUSTER_DATA_FAULTS] = {
    [CLUSTER_DATA_DAMAGED] = "its stored data is damaged",
    [CLUSTER_DATA_UNREADABLE] = "its stored data is too damaged to load",
    [CLUSTER_DATA_STALE] = "its data directory is an old copy",
    [CLUSTER_DATA_DELETED] = "its data directory was deleted or replaced",
};

const char *data_health_obstacle(const struct cluster_status *s)
{
    if (s->lease) {
        return NULL;
    }
    if (s->successor != 0) {
        return "another member was restored from a backup";
    }
    if (s->halted) {
        return "another member has a different history";
    }
    return causes[s->data_faults[s->id]];
}

bool data_health_explains(const struct cluster_status *s, uint64_t node)
{
    return s->data_faults[node] != CLUSTER_DATA_INTACT ||
           (s->foreign & CLUSTER_NODE_BIT(node)) != 0;
}

bool data_health_is_live(const struct cluster_status *s,
                         const struct cluster_member *m)
{
    return m->live && !m->empty &&
           (s->lease || (m->linked && !data_health_explains(s, m->id)));
}

static enum log_fault own_log_fault(const struct http *h)
{
    return cluster_log_fault(replica_cluster(broker_replica(h->broker)));
}

const char *data_health_storage(const struct http *h,
                                const struct cluster_status *s)
{
    if (s->refusal == CLUSTER_REFUSES_DISK) {
        return "full";
    }
    bool intact = s->data_faults[s->id] == CLUSTER_DATA_INTACT &&
                  own_log_fault(h) == LOG_FAULT_NONE;
    return intact ? "ok" : "data_fault";
}

static const char *remedy(const struct cluster_status *s, uint8_t fault)
{
    bool alone = s->member_count == 1;
    if (fault == CLUSTER_DATA_STALE) {
        return "it does not vote or serve until the leader has repaired it, "
               "which needs a majority of the other voters; start them, or, if "
               "they are lost, run avocetctl cluster recover on the most "
               "complete node";
    }
    if (fault == CLUSTER_DATA_DELETED) {
        return alone ? "it acknowledges nothing. Do not stop it yet, because "
                       "it has the last copy: run avocetctl backup, and then "
                       "restore that backup"
                     : "it acknowledges nothing. Restart it, and the other "
                       "nodes send it their data. If all have lost theirs, "
                       "first run avocetctl backup on the last leader";
    }
    if (!alone && s->identity == 0) { /* not all members are upgraded */
        return "a leader of version 0.4.0 or later repairs it; check the disk. "
               "Under an older one, stop the node and run avocetd --rejoin, "
               "which moves its data aside";
    }
    return alone ? "backups fail, and the node stops when it needs that data; "
                   "check the disk, stop the node and run avocetctl salvage"
                 : "a leader with intact data repairs it; check the disk. If "
                   "no node has intact data, run avocetctl salvage";
}

static const char *log_cause(enum log_fault fault)
{
    if (fault == LOG_FAULT_SET_ASIDE) {
        return "its log was damaged, so its data was moved to only-copy in the "
               "data directory";
    }
    return fault == LOG_FAULT_REPAIRABLE
               ? "its log is damaged, and it stores the data again from memory"
               : "its log is damaged";
}

static const char *log_advice(const struct cluster_status *s,
                              enum log_fault fault)
{
    if (fault == LOG_FAULT_SET_ASIDE) {
        return "check the disk, and delete only-copy when the cluster serves "
               "with all its data";
    }
    if (fault == LOG_FAULT_REPAIRABLE) {
        return "check the disk";
    }
    return s->member_count == 1
               ? "check the disk, run avocetctl backup, stop the node and run "
                 "avocetctl salvage"
               : "check the disk. While all other nodes serve, stop this one, "
                 "run avocetd --rejoin, which moves its data aside, and start "
                 "it";
}

static void check_log(struct http *h, struct findings *out)
{
    const struct cluster_status *s = &h->status;
    enum log_fault fault = own_log_fault(h);
    if (fault != LOG_FAULT_NONE &&
        s->data_faults[s->id] == CLUSTER_DATA_INTACT) {
        char scratch[32];
        const char *name = node_name(h, s->id, scratch);
        struct finding *f =
            findings_add(out, ALARM_DATA_FAULT, bytes_of(name, strlen(name)),
                         "node %s: %s", name, log_cause(fault));
        finding_advise(f, "%s", log_advice(s, fault));
    }
}

void data_health_check(struct http *h, struct findings *out)
{
    const struct cluster_status *s = &h->status;
    if (s->foreign_node != 0) {
        char text[CLUSTER_CONFLICT_TEXT_SIZE];
        cluster_describe_conflict(s, text, sizeof text);
        findings_add_error(out, NO_TENANT, ALARM_CLUSTER_CONFLICT, NO_SUBJECT,
                           text);
    }
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        uint8_t fault = s->data_faults[id];
        if (fault != CLUSTER_DATA_INTACT) {
            char scratch[32];
            const char *name = node_name(h, id, scratch);
            struct finding *f = findings_add_as(
                out, ALARM_DATA_FAULT,
                s->lease ? SEVERITY_WARNING : SEVERITY_CRITICAL,
                bytes_str(name), "node %s: %s", name, causes[fault]);
            finding_advise(f, "%s", remedy(s, fault));
        }
    }
    check_log(h, out);
}
