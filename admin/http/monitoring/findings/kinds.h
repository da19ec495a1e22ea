/* The kinds of alarm, with their names, severities, durations and limits. Pure.
 */
#ifndef ADMIN_HTTP_MONITORING_FINDINGS_KINDS_H
#define ADMIN_HTTP_MONITORING_FINDINGS_KINDS_H

#include "base/bytes.h"

enum severity {
    SEVERITY_NOTICE,   /* worth knowing; the cluster is healthy */
    SEVERITY_WARNING,  /* an operator should act */
    SEVERITY_CRITICAL, /* messages are being lost, or a service has stopped */
    SEVERITIES
};

enum alarm_kind {
    /* The cluster */
    ALARM_NO_QUORUM,
    ALARM_NODE_DOWN,
    ALARM_NODE_DEGRADED,
    ALARM_LINK_DOWN,
    ALARM_CLUSTER_SLOW,
    ALARM_CLUSTER_CONFLICT,
    ALARM_DATA_FAULT,
    ALARM_WORK_STALLED,
    ALARM_RECORD_UNUSABLE,
    ALARM_SNAPSHOT_SPACE,
    ALARM_CLOCK,
    ALARM_CLOCK_JUMP,
    ALARM_FROZEN,
    /* Resources */
    ALARM_DISK_LOW,
    ALARM_DISK_FULL,
    ALARM_DISK_LIMIT,
    ALARM_BACKLOG,
    ALARM_MEMORY,
    ALARM_MEMORY_FULL,
    ALARM_FILES,
    ALARM_CERTIFICATE,
    ALARM_CRL,
    ALARM_AUTHENTICATION,
    ALARM_UNENFORCED,
    /* Groups and consumers */
    ALARM_GROUP_STALLED,
    ALARM_JOB_CRASH_LOOP,
    ALARM_QUEUE_ABANDONED,
    ALARM_GROUP_ENDED,
    ALARM_GROUP_FULL,
    ALARM_GROUP_LIMIT,
    ALARM_GROUP_NO_STREAM,
    ALARM_GROUP_QOS0,
    ALARM_QOS2_UNCONFIRMED,
    ALARM_BLOCKED_KEYS,
    ALARM_CONSUMER_SILENT,
    ALARM_SUBSCRIBER_STALLED,
    /* Messages */
    ALARM_USAGE_MISTAKE,
    ALARM_DROPS,
    ALARM_DEAD_LETTERS,
    ALARM_LETTERS_AT_RISK,
    /* Sinks and bridges */
    ALARM_SINK_FAILING,
    ALARM_SINK_REJECTING,
    ALARM_BRIDGE_STALLED,
    ALARM_BRIDGE_REMOVED,
    /* Time-outs */
    ALARM_DELAYED_FULL,
    ALARM_DELAYED_HELD,
    ALARM_ENDED_HORIZON,
    ALARM_TIMEOUT_PENDING,
    ALARM_TIMEOUT_OWNER,
    ALARM_DEDUP_HIGH,
    /* Tenants */
    ALARM_HISTORY_FLOODED,
    ALARM_TENANT_SHARE,
    ALARM_TENANT_FULL,
    ALARM_KINDS
};

/* Leftover groups that an alarm names, for each severity. Thousands of them
 * would otherwise take the places of the queues that are in use. */
#define ALARM_LEFTOVERS_MAX 8U

/* The type of object that decides which tenant an alarm concerns. */
enum alarm_object {
    OBJECT_NONE,  /* the alarm is only for the cluster's operators */
    OBJECT_GROUP, /* or its list of dead letters */
    OBJECT_CLIENT,
    OBJECT_SINK,
    OBJECT_TENANT, /* a declared one, or an MQTT user */
};

struct alarm_kind_info {
    const char *name;
    enum severity severity;   /* unless findings_add_as() gives another */
    unsigned limit;           /* findings of one severity on one node */
    uint32_t lasts_ms;        /* how long an event keeps the alarm active */
    uint32_t grace_s;         /* how long a new alarm is only a notice */
    enum alarm_object object; /* what its subject names */
    bool per_node;  /* each node that raises it may have its own cause */
    bool immediate; /* the first finding raises it */
};

extern const struct alarm_kind_info alarm_kinds[ALARM_KINDS];

/* The kind of the alarm "KIND" or "KIND/SUBJECT". A name from a later version
 * gets a warning's defaults. */
const struct alarm_kind_info *alarm_kind_of(struct bytes name);

const char *severity_name(enum severity severity);
/* An unknown name gives SEVERITY_WARNING. */
enum severity severity_parse(struct bytes name);

#endif
