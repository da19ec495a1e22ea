/* GET /prometheus/stats: this node's counters and gauges, text format 0.0.4.
 * With names=emqx they are called as EMQX's are, for dashboards that exist. */
#include "admin/http/core/context.h"
#include "admin/http/monitoring/alarms.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/metrics.h"
#include "admin/http/monitoring/nodes.h"
#include "admin/http/monitoring/prometheus_groups.h"
#include "admin/http/monitoring/watch.h"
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

static void put(struct buf *out, const char *type, const char *name,
                uint64_t value)
{
    buf_add_str(out, "# TYPE ");
    put_name(out, name);
    buf_printf(out, " %s\n", type);
    put_name(out, name);
    buf_printf(out, " %llu\n", (unsigned long long)value);
}

static void put_latency(struct buf *out, const char *name, enum latency which)
{
    struct latency_counts c;
    uint64_t n = 0;
    latency_sum(which, &c);
    buf_printf(out, "# TYPE avocet_%s histogram\n", name);
    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        n += c.in[i];
        buf_printf(out, "avocet_%s_bucket{le=\"%g\"} %llu\n", name,
                   latency_bounds_ms[i] / 1000.0, (unsigned long long)n);
    }
    n += c.in[LATENCY_BUCKETS];
    buf_printf(out,
               "avocet_%s_bucket{le=\"+Inf\"} %llu\n"
               "avocet_%s_sum %g\navocet_%s_count %llu\n",
               name, (unsigned long long)n, name, (double)c.sum_ms / 1000.0,
               name, (unsigned long long)n);
}

static void put_cluster(struct buf *out, const struct http *h)
{
    const struct cluster_status *s = &h->status;
    uint64_t running = 0;
    for (size_t i = 0; i < s->member_count; i++) {
        running += s->members[i].live;
    }
    put(out, "gauge", "cluster_nodes_running", running);
    put(out, "gauge", "cluster_nodes_stopped", s->member_count - running);
    put(out, "gauge", "cluster_leader", s->role == CLUSTER_LEADER);
    put(out, "gauge", "cluster_lease", s->lease);
    put(out, "gauge", "cluster_term", s->term);
    put(out, "gauge", "cluster_commit_index", s->commit_index);
    put(out, "gauge", "cluster_applied_index", s->applied_index);
    put(out, "gauge", "cluster_checkpoint_index", s->checkpoint_index);
    put(out, "gauge", "cluster_proposals_pending", s->proposals_pending);
    put(out, "gauge", "cluster_proposals_pending_bytes",
        s->proposals_pending_bytes);
    put(out, "gauge", "cluster_log_cache_bytes", s->log_cache_bytes);
}

static void put_gauges(struct buf *out, const struct http *h)
{
    json_t *stats = metrics_stats_json(h);
    const char *name;
    json_t *value;
    json_object_foreach(stats, name, value)
    {
        put(out, "gauge", name, (uint64_t)json_integer_value(value));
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

/* How many of each kind are active. */
static void put_alarms(struct buf *out, const struct http *h)
{
    buf_add_str(out, "# TYPE avocet_alarm gauge\n");
    for (int kind = 0; kind < ALARM_KINDS; kind++) {
        buf_printf(out, "avocet_alarm{name=\"%s\"} %zu\n",
                   alarm_kind_name((enum alarm_kind)kind),
                   alarms_active(watch_alarms(h), (enum alarm_kind)kind));
    }
}

/* A name stands at the beginning of its line, or behind "# TYPE ". */
static void put_renamed(struct buf *out, struct bytes text)
{
    static const char own[] = "avocet_";
    static const char type[] = "# TYPE ";
    struct reader r = reader_of(text);
    while (reader_left(&r) > 0) {
        const uint8_t *end = memchr(r.p, '\n', reader_left(&r));
        struct bytes line = reader_bytes(&r, (size_t)(end - r.p) + 1);
        size_t at =
            memcmp(line.p, type, sizeof type - 1) == 0 ? sizeof type - 1 : 0;
        buf_add(out, line.p, at);
        at += sizeof own - 1;
        buf_add_str(out, "emqx_");
        buf_add(out, line.p + at, line.len - at);
    }
}

static void reply(struct request *q)
{
    static const char type[] = "text/plain; version=0.0.4; charset=utf-8";
    const struct buf *out = q->state;
    if (bytes_equal_str(query_get(&q->query, "names"), "emqx")) {
        struct buf renamed = {0};
        put_renamed(&renamed, buf_bytes(out));
        request_text(q, 200, type, buf_bytes(&renamed));
        buf_close(&renamed);
    } else {
        request_text(q, 200, type, buf_bytes(out));
    }
}

static void text_close(void *text)
{
    buf_close(text);
}

static void put_plugin(void *out, const char *name, uint64_t value)
{
    put(out, "counter", name, value);
}

static void compose(struct request *q)
{
    const struct http *h = q->http;
    struct buf *out = request_state(q, sizeof *out, text_close);
    for (int c = 0; c < COUNTER_MAX; c++) {
        put(out, "counter", counter_name((enum counter)c),
            counter_sum((enum counter)c));
    }
    put_latency(out, "commit_latency_seconds", LATENCY_COMMIT);
    put_latency(out, "delivery_latency_seconds", LATENCY_DELIVERY);
    figures_each(put_plugin, out);
    put_gauges(out, h);
    put_cluster(out, h);
    put(out, "gauge", "vm_used_memory", nodes_memory_used());
    put(out, "gauge", "vm_uptime_ms",
        clock_boot_ms() - broker_started_ms(h->broker));
    buf_add_str(out, "# TYPE avocet_certificate_days_left gauge\n");
    expiry_each(put_certificate, out);
    put_alarms(out, h);
    prometheus_groups(q, reply);
}

void api_prometheus_stats(struct request *q)
{
    metrics_refresh(q, compose);
}
