#include "admin/http/monitoring/findings/kinds.h"

#include <assert.h>

#define MINUTE_MS 60000U

const struct alarm_kind_info alarm_kinds[ALARM_KINDS] = {
    [ALARM_NO_QUORUM] = {"no_quorum", SEVERITY_CRITICAL, .limit = 1,
                         .per_node = true},
    [ALARM_NODE_DOWN] = {"node_down", SEVERITY_WARNING, .limit = 64,
                         .grace_s = 60},
    [ALARM_NODE_DEGRADED] = {"node_degraded", SEVERITY_WARNING, .limit = 64},
    [ALARM_LINK_DOWN] = {"link_down", SEVERITY_WARNING, .limit = 64},
    [ALARM_CLUSTER_SLOW] = {"cluster_slow", SEVERITY_WARNING, .limit = 1,
                            .per_node = true, .immediate = true},
    [ALARM_CLUSTER_CONFLICT] = {"cluster_conflict", SEVERITY_CRITICAL,
                                .limit = 1, .per_node = true},
    [ALARM_DATA_FAULT] = {"data_fault", SEVERITY_WARNING, .limit = 64},
    [ALARM_WORK_STALLED] = {"work_stalled", SEVERITY_CRITICAL, .limit = 16},
    [ALARM_RECORD_UNUSABLE] = {"record_unusable", SEVERITY_WARNING, .limit = 1},
    [ALARM_SNAPSHOT_SPACE] = {"snapshot_no_space", SEVERITY_WARNING,
                              .limit = 64},
    [ALARM_CLOCK] = {"clock_off", SEVERITY_WARNING, .limit = 1,
                     .per_node = true},
    [ALARM_CLOCK_JUMP] = {"clock_jump", SEVERITY_WARNING, .limit = 1},
    [ALARM_FROZEN] = {"cluster_frozen", SEVERITY_CRITICAL, .limit = 1},

    [ALARM_DISK_LOW] = {"disk_low", SEVERITY_WARNING, .limit = 1,
                        .per_node = true},
    [ALARM_DISK_FULL] = {"disk_full", SEVERITY_CRITICAL, .limit = 1,
                         .immediate = true},
    [ALARM_DISK_LIMIT] = {"disk_limit_too_high", SEVERITY_WARNING, .limit = 1,
                          .per_node = true},
    [ALARM_BACKLOG] = {"backlog_high", SEVERITY_WARNING, .limit = 1},
    [ALARM_MEMORY] = {"high_memory_usage", SEVERITY_WARNING, .limit = 1,
                      .per_node = true, .lasts_ms = MINUTE_MS},
    [ALARM_MEMORY_FULL] = {"memory_full", SEVERITY_CRITICAL, .limit = 1,
                           .immediate = true},
    [ALARM_FILES] = {"high_file_usage", SEVERITY_WARNING, .limit = 1,
                     .per_node = true},
    [ALARM_CERTIFICATE] = {"certificate_ends", SEVERITY_WARNING, .limit = 64,
                           .per_node = true},
    [ALARM_CRL] = {"crl_expiring", SEVERITY_WARNING, .limit = 64,
                   .per_node = true},
    [ALARM_AUTHENTICATION] = {"authentication_unavailable", SEVERITY_CRITICAL,
                              .limit = 1, .per_node = true,
                              .lasts_ms = MINUTE_MS},
    [ALARM_UNENFORCED] = {"access_unenforced", SEVERITY_WARNING, .limit = 5,
                          .per_node = true, .lasts_ms = 5 * MINUTE_MS},

    [ALARM_GROUP_STALLED] = {"group_stalled", SEVERITY_WARNING, .limit = 32,
                             .object = OBJECT_GROUP},
    [ALARM_JOB_CRASH_LOOP] = {"job_crash_loop", SEVERITY_WARNING, .limit = 16,
                              .object = OBJECT_GROUP},
    [ALARM_QUEUE_ABANDONED] = {"queue_abandoned", SEVERITY_NOTICE, .limit = 32,
                               .object = OBJECT_GROUP},
    [ALARM_GROUP_ENDED] = {"group_ended", SEVERITY_WARNING, .limit = 64,
                           .object = OBJECT_GROUP},
    [ALARM_GROUP_FULL] = {"group_full", SEVERITY_WARNING, .limit = 16,
                          .lasts_ms = MINUTE_MS, .object = OBJECT_GROUP},
    [ALARM_GROUP_LIMIT] = {"group_limit", SEVERITY_WARNING, .limit = 1,
                           .lasts_ms = MINUTE_MS},
    [ALARM_GROUP_NO_STREAM] = {"group_no_stream", SEVERITY_WARNING, .limit = 8,
                               .object = OBJECT_GROUP},
    [ALARM_GROUP_QOS0] = {"group_qos0", SEVERITY_WARNING, .limit = 24,
                          .lasts_ms = MINUTE_MS, .object = OBJECT_GROUP},
    [ALARM_QOS2_UNCONFIRMED] = {"qos2_unconfirmed", SEVERITY_WARNING,
                                .limit = 64, .object = OBJECT_GROUP},
    [ALARM_BLOCKED_KEYS] = {"blocked_keys_high", SEVERITY_WARNING, .limit = 1},
    [ALARM_CONSUMER_SILENT] = {"consumer_silent", SEVERITY_WARNING, .limit = 32,
                               .object = OBJECT_CLIENT},
    [ALARM_SUBSCRIBER_STALLED] = {"subscriber_stalled", SEVERITY_WARNING,
                                  .limit = 32, .object = OBJECT_CLIENT},

    [ALARM_USAGE_MISTAKE] = {"usage_mistake", SEVERITY_WARNING, .limit = 32,
                             .per_node = true, .lasts_ms = 5 * MINUTE_MS},
    [ALARM_DROPS] = {"messages_dropped", SEVERITY_CRITICAL, .limit = 4,
                     .per_node = true, .lasts_ms = MINUTE_MS},
    [ALARM_DEAD_LETTERS] = {"dead_letters", SEVERITY_WARNING, .limit = 64,
                            .object = OBJECT_GROUP},
    [ALARM_LETTERS_AT_RISK] = {"dead_letters_at_risk", SEVERITY_WARNING,
                               .limit = 32, .object = OBJECT_GROUP},

    [ALARM_SINK_FAILING] = {"sink_failing", SEVERITY_WARNING, .limit = 64,
                            .object = OBJECT_SINK},
    [ALARM_SINK_REJECTING] = {"sink_rejecting", SEVERITY_WARNING, .limit = 64,
                              .object = OBJECT_SINK},
    [ALARM_BRIDGE_STALLED] = {"bridge_stalled", SEVERITY_WARNING, .limit = 1},
    [ALARM_BRIDGE_REMOVED] = {"bridge_removed", SEVERITY_WARNING, .limit = 32},

    [ALARM_DELAYED_FULL] = {"delayed_full", SEVERITY_CRITICAL, .limit = 1},
    [ALARM_DELAYED_HELD] = {"delayed_held", SEVERITY_WARNING, .limit = 1},
    [ALARM_ENDED_HORIZON] = {"ended_names_horizon", SEVERITY_WARNING,
                             .limit = 1},
    [ALARM_TIMEOUT_PENDING] = {"timeout_left_pending", SEVERITY_NOTICE,
                               .limit = 1},
    [ALARM_TIMEOUT_OWNER] = {"timeout_owner_mismatch", SEVERITY_WARNING,
                             .limit = 1},
    [ALARM_DEDUP_HIGH] = {"dedup_keys_high", SEVERITY_WARNING, .limit = 1},

    [ALARM_HISTORY_FLOODED] = {"history_flooded", SEVERITY_NOTICE, .limit = 1,
                               .object = OBJECT_TENANT},
    [ALARM_TENANT_SHARE] = {"tenant_share_high", SEVERITY_WARNING, .limit = 32,
                            .object = OBJECT_TENANT},
    [ALARM_TENANT_FULL] = {"tenant_full", SEVERITY_WARNING, .limit = 32,
                           .lasts_ms = MINUTE_MS, .object = OBJECT_TENANT},
};

const struct alarm_kind_info *alarm_kind_of(struct bytes name)
{
    static const struct alarm_kind_info unknown = {.severity =
                                                       SEVERITY_WARNING};
    size_t len = 0;
    while (len < name.len && name.p[len] != '/') {
        len++;
    }
    for (size_t kind = 0; kind < ALARM_KINDS; kind++) {
        if (bytes_equal_str(bytes_of(name.p, len), alarm_kinds[kind].name)) {
            return &alarm_kinds[kind];
        }
    }
    return &unknown;
}

const char *severity_name(enum severity severity)
{
    static const char *const names[SEVERITIES] = {"notice", "warning",
                                                  "critical"};
    assert((unsigned)severity < SEVERITIES);
    return names[severity];
}

enum severity severity_parse(struct bytes name)
{
    for (enum severity s = SEVERITY_NOTICE; s < SEVERITIES; s++) {
        if (bytes_equal_str(name, severity_name(s))) {
            return s;
        }
    }
    return SEVERITY_WARNING;
}
