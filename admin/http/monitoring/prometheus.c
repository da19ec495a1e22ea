/* GET /prometheus/stats: this node's counters and gauges, text format 0.0.4.
 * The parameter `names` selects the naming scheme; see prometheus_names.h. */
#include "admin/http/core/context.h"
#include "admin/http/monitoring/alarms.h"
#include "admin/http/monitoring/checks/data_health.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/last_backup.h"
#include "admin/http/monitoring/metric_help.h"
#include "admin/http/monitoring/metrics.h"
#include "admin/http/monitoring/nodes.h"
#include "admin/http/monitoring/prometheus_bridges.h"
#include "admin/http/monitoring/prometheus_delayed.h"
#include "admin/http/monitoring/prometheus_groups.h"
#include "admin/http/monitoring/prometheus_names.h"
#include "admin/http/monitoring/prometheus_sinks.h"
#include "admin/http/monitoring/prometheus_streams.h"
#include "admin/http/monitoring/prometheus_tenants.h"
#include "admin/http/monitoring/watch.h"
#include "base/budget.h"
#include "base/clock.h"
#include "broker/expiry.h"
#include "plugins/host/figures.h"

#include <stdio.h>

/* Metric names have no dots. */
static void put_name(struct buf *out, const char *name)
{
    buf_add_str(out, "avocet_");
    for (const char *c = name; *c != '\0'; c++) {
        buf_add_u8(out, *c == '.' ? '_' : (uint8_t)*c);
    }
}

void prometheus_describe(struct buf *out, const char *type, const char *name,
                         const char *help)
{
    buf_add_str(out, "# HELP ");
    put_name(out, name);
    buf_printf(out, " %s\n# TYPE ", help != NULL ? help : "No description.");
    put_name(out, name);
    buf_printf(out, " %s\n", type);
}

static void put(struct buf *out, const char *type, const char *name,
                uint64_t value, const char *help)
{
    prometheus_describe(out, type, name, help);
    put_name(out, name);
    buf_printf(out, " %llu\n", (unsigned long long)value);
}

void prometheus_histogram(struct buf *out, const char *name, const char *help,
                          const struct histogram *h)
{
    uint64_t n = 0;
    prometheus_describe(out, "histogram", name, help);
    for (size_t i = 0; i < h->bound_count; i++) {
        n += h->counts[i];
        buf_printf(out, "avocet_%s_bucket{le=\"%g\"} %llu\n", name,
                   h->bounds_ms[i] / 1000.0, (unsigned long long)n);
    }
    n += h->counts[h->bound_count];
    buf_printf(out,
               "avocet_%s_bucket{le=\"+Inf\"} %llu\n"
               "avocet_%s_sum %.3f\navocet_%s_count %llu\n",
               name, (unsigned long long)n, name, (double)h->sum_ms / 1000.0,
               name, (unsigned long long)n);
}

static void put_latency(struct buf *out, const char *name, enum latency which,
                        const char *help)
{
    struct latency_counts c;
    latency_sum(which, &c);
    prometheus_histogram(out, name, help,
                         &(struct histogram){.bounds_ms = latency_bounds_ms,
                                             .bound_count = LATENCY_BUCKETS,
                                             .counts = c.in,
                                             .sum_ms = c.sum_ms});
}

static void put_cluster(struct buf *out, const struct http *h)
{
    const struct cluster_status *s = &h->status;
    uint64_t running = 0;
    for (size_t i = 0; i < s->member_count; i++) {
        running += data_health_is_live(s, &s->members[i]);
    }
    put(out, "gauge", "cluster_nodes_running", running,
        "Cluster members that are live.");
    put(out, "gauge", "cluster_nodes_stopped", s->member_count - running,
        "Cluster members that are not live.");
    put(out, "gauge", "cluster_leader", s->role == CLUSTER_LEADER,
        "1 if this node is the Raft leader.");
    put(out, "gauge", "cluster_lease", s->lease,
        "1 if this node has a quorum lease and can acknowledge messages.");
    put(out, "gauge", "cluster_term", s->term, "Current Raft term.");
    put(out, "gauge", "cluster_commit_index", s->commit_index,
        "Index of the last committed Raft log entry.");
    put(out, "gauge", "cluster_applied_index", s->applied_index,
        "Index of the last applied Raft log entry.");
    put(out, "gauge", "cluster_checkpoint_index", s->checkpoint_index,
        "Raft log index of the last checkpoint.");
    put(out, "gauge", "cluster_proposals_pending", s->proposals_pending,
        "Proposals of this node that are not yet applied.");
    put(out, "gauge", "cluster_proposals_pending_bytes",
        s->proposals_pending_bytes, "Size of the pending proposals.");
    put(out, "gauge", "cluster_log_cache_bytes", s->log_cache_bytes,
        "Size of the Raft log entries cached in memory.");
    put(out, "gauge", "cluster_refuses_disk",
        s->refusal == CLUSTER_REFUSES_DISK,
        "1 if messages are refused because the disk of a node is full.");
    put(out, "gauge", "cluster_refuses_memory",
        s->refusal == CLUSTER_REFUSES_MEMORY,
        "1 if messages are refused because a node is at its memory limit.");
}

static void put_budgets(struct buf *out, const struct http *h)
{
    const struct cluster_disk *disk = &h->status.disk;
    const struct backlog_status *backlog = &h->backlog;
    put(out, "gauge", "memory_budget_bytes", budget_limit(),
        "Effective memory_limit of this node.");
    put(out, "gauge", "memory_budget_used_bytes", budget_used(),
        "Memory counted against the limit; excludes mapped files.");
    put(out, "gauge", "disk_capacity_bytes", disk->capacity,
        "The smaller of the disk size and storage_map_size.");
    put(out, "gauge", "disk_used_bytes", disk->used,
        "Data in the store and the Raft log, without free pages.");
    put(out, "gauge", "disk_files_bytes", disk->files,
        "Size of the store and Raft log files, including free pages.");
    put(out, "gauge", "disk_available_bytes", disk->available,
        "Space that the store can still use, including the reserve.");
    put(out, "gauge", "disk_pinned_bytes", disk->pinned,
        "Free pages that a running backup or snapshot keeps from being "
        "reused.");
    put(out, "gauge", "disk_verified_timestamp_seconds",
        h->status.verified_ms / 1000,
        "When a background check last found the whole store intact; 0: not "
        "since the node started.");
    put(out, "gauge", "disk_reserve_bytes", disk->reserve,
        "Space reserved for acknowledgements and deletions.");
    put(out, "gauge", "backlog_memory_bytes", backlog->memory_bytes,
        "Size of the queued messages held in memory.");
    put(out, "gauge", "backlog_memory_limit_bytes", backlog->memory_max,
        "Effective max_queue_memory.");
    put(out, "gauge", "backlog_disk_bytes", backlog->disk_bytes,
        "Size of the backlogs and dead letters on disk.");
    put(out, "gauge", "backlog_disk_limit_bytes", backlog->disk_max,
        "Effective max_queue_disk; 0 means no limit.");
    put(out, "gauge", "backlog_disk_messages", backlog->disk_messages,
        "Messages in backlogs on disk.");
    put(out, "gauge", "backlog_fanouts", backlog->fanouts,
        "Stored messages that are still being copied to their receivers.");
    put(out, "gauge", "backlog_keys", backlog->key_lanes,
        "Keys, and lengths of back-off, whose messages wait on disk.");
    put(out, "gauge", "backlog_keys_limit", backlog->key_lanes_max,
        "From this number on, unrelated keys may wait for each other.");
    put(out, "gauge", "dedup_keys", backlog->dedup_keys,
        "Deduplication keys that count towards max_dedup_keys.");
    put(out, "gauge", "dedup_keys_limit", backlog->dedup_max,
        "Effective max_dedup_keys.");
    put(out, "gauge", "ended_names", backlog->ended_names,
        "Names of time-outs whose end the cluster remembers.");
    put(out, "gauge", "ended_names_limit", backlog->ended_max,
        "Effective max_ended_names.");
    put(out, "gauge", "ended_names_capacity", backlog->ended_capacity,
        "Ended names that fit now, with those beyond the default limit.");
    put(out, "gauge", "ended_names_horizon_seconds", backlog->ended_horizon_s,
        "How long the largest owner's ended names are remembered.");
}

static void put_gauges(struct buf *out, const struct http *h)
{
    json_t *stats = metrics_stats_json(h);
    const char *name;
    json_t *value;
    json_object_foreach(stats, name, value)
    {
        put(out, "gauge", name, (uint64_t)json_integer_value(value),
            metric_help(name));
    }
    json_decref(stats);
}

static void put_certificate(void *ctx, const struct expiry *e)
{
    struct buf *out = ctx;
    int64_t left_s = e->end_s - (int64_t)(clock_wall_ms() / 1000);
    buf_add_str(out, "avocet_certificate_days_left{file=\"");
    prometheus_label(out, bytes_str(e->name));
    buf_printf(out, "\"} %.2f\n", (double)left_s / EXPIRY_DAY_S);
}

static void put_process(struct buf *out, const struct http *h)
{
    put(out, "gauge", "vm_used_memory", nodes_memory_used(),
        "Resident memory in bytes, including mapped files.");
    put(out, "gauge", "vm_uptime_ms",
        clock_boot_ms() - broker_started_ms(h->broker),
        "Milliseconds since this node started.");
    prometheus_describe(out, "gauge", "certificate_days_left",
                        "Days until a certificate expires.");
    expiry_each(put_certificate, out);
}

static void put_certificate_expiry(void *ctx, const struct expiry *e)
{
    struct buf *out = ctx;
    buf_add_str(out, "avocet_certificate_expiry_timestamp_seconds{file=\"");
    prometheus_label(out, bytes_str(e->name));
    buf_printf(out, "\"} %lld\n", (long long)e->end_s);
}

static void put_process_in_base_units(struct buf *out, const struct http *h)
{
    put(out, "gauge", "resident_memory_bytes", nodes_memory_used(),
        "Resident memory, including mapped files.");
    put(out, "gauge", "uptime_seconds",
        (clock_boot_ms() - broker_started_ms(h->broker)) / 1000,
        "Time since this node started.");
    prometheus_describe(out, "gauge", "certificate_expiry_timestamp_seconds",
                        "Unix time at which a certificate expires.");
    expiry_each(put_certificate_expiry, out);
}

static void put_certificate_warning(void *ctx, const struct expiry *e)
{
    struct buf *out = ctx;
    buf_add_str(out, "avocet_certificate_warning_timestamp_seconds{file=\"");
    prometheus_label(out, bytes_str(e->name));
    buf_printf(out, "\"} %lld\n", (long long)e->warn_s);
}

/* How many of each kind are active. */
static void put_alarms(struct buf *out, const struct http *h)
{
    prometheus_describe(out, "gauge", "alarm",
                        "Active alarms of this node, by kind.");
    struct buf by_severity = {0};
    for (enum alarm_kind kind = 0; kind < ALARM_KINDS; kind++) {
        const char *name = alarm_kinds[kind].name;
        size_t total = 0;
        for (enum severity s = SEVERITY_NOTICE; s < SEVERITIES; s++) {
            size_t count = alarms_active(watch_alarms(h), kind, s);
            if (count > 0 || s == alarm_kinds[kind].severity) {
                buf_printf(
                    &by_severity,
                    "avocet_alarm_active{name=\"%s\",severity=\"%s\"} %zu\n",
                    name, severity_name(s), count);
            }
            total += count;
        }
        buf_printf(out, "avocet_alarm{name=\"%s\"} %zu\n", name, total);
    }
    prometheus_describe(out, "gauge", "alarm_active",
                        "Active alarms of this node, by kind and severity.");
    buf_add(out, by_severity.data, by_severity.len);
    buf_close(&by_severity);
}

static enum prometheus_names names_of(struct request *q)
{
    return prometheus_names_parse(query_get(&q->query, "names"));
}

static void reply(struct request *q)
{
    static const char type[] = "text/plain; version=0.0.4; charset=utf-8";
    struct buf text = {0};
    prometheus_names_translate(&text, buf_bytes(q->state), names_of(q));
    request_text(q, 200, type, buf_bytes(&text));
    buf_close(&text);
}

static void put_backup(struct request *q, struct job *j)
{
    put(q->state, "gauge", "backup_verified_timestamp_seconds",
        last_backup_time_s(j),
        "Unix time of the cluster's last verified backup; 0 if there is none.");
    reply(q);
}

static void add_backup(struct request *q)
{
    last_backup_read(q, put_backup);
}

static void add_delayed(struct request *q)
{
    prometheus_delayed(q, add_backup);
}

static void add_tenants(struct request *q)
{
    prometheus_tenants(q, add_delayed);
}

static void add_streams(struct request *q)
{
    prometheus_streams(q, add_tenants);
}

static void add_bridges(struct request *q)
{
    prometheus_bridges(q, add_streams);
}

static void add_sinks(struct request *q)
{
    prometheus_sinks(q, add_bridges);
}

static void text_close(void *text)
{
    buf_close(text);
}

static void put_plugin(void *out, const char *name, uint64_t value)
{
    put(out, "counter", name, value,
        "A counter of a plugin; see the plugin's documentation.");
}

static void compose(struct request *q)
{
    const struct http *h = q->http;
    struct buf *out = request_state(q, sizeof *out, text_close);
    for (int c = 0; c < COUNTER_MAX; c++) {
        const char *name = counter_name((enum counter)c);
        put(out, "counter", name, counter_sum((enum counter)c),
            metric_help(name));
    }
    put_latency(out, "commit_latency_seconds", LATENCY_COMMIT,
                "Time from proposing a batch of commands to its commit.");
    put_latency(out, "delivery_latency_seconds", LATENCY_DELIVERY,
                "Time from publishing a message to its arrival at the "
                "subscriber's worker.");
    figures_each(put_plugin, out);
    put_gauges(out, h);
    put_cluster(out, h);
    put_budgets(out, h);
    if (names_of(q) == PROMETHEUS_NAMES_CONVENTIONAL) {
        put_process_in_base_units(out, h);
    } else {
        put_process(out, h);
    }
    prometheus_describe(out, "gauge", "certificate_warning_timestamp_seconds",
                        "Unix time from which a certificate is overdue for "
                        "renewal.");
    expiry_each(put_certificate_warning, out);
    put_alarms(out, h);
    prometheus_groups(q, add_sinks);
}

void api_prometheus_stats(struct request *q)
{
    metrics_refresh(q, compose);
}
