/* GET /monitor: what monitor.h keeps, of one node or added up.
 *
 * The nodes' own histories do not always add up to the cluster's: a node that
 * is down has no part in the sum, and a client that moved is in two nodes'
 * peaks. So each node also records the cluster's sum when a sample is new. A
 * crash loses a node's latest records, so an answer uses those of all nodes.
 *
 * No record has what a node did after its last reported sample. Each node notes
 * those spans as gaps, and an answer leaves out the gaps of all nodes. */
#include "admin/http/monitoring/history.h"

#include "admin/http/core/dates.h"
#include "admin/http/core/peers.h"
#include "admin/http/monitoring/gaps.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/history_sum.h"
#include "admin/http/monitoring/metrics.h"
#include "admin/http/monitoring/monitor.h"
#include "base/mem.h"

#include <assert.h>
#include <stdio.h>

#define LATEST_DEFAULT_S 3600u
/* After the end of a span, every node has taken its sample by then. */
#define COLLECT_AFTER_S    4U
#define COLLECT_LATEST_S   30 /* includes that sample */
/* The most samples that a crash loses; see archive.h. */
#define LOST_SPANS_MAX 8U

static const char *const node_names[MONITORED_COUNT] = {
    [MONITORED_RECEIVED] = "received",
    [MONITORED_SENT] = "sent",
    [MONITORED_DROPPED] = "dropped",
    [MONITORED_PERSISTED] = "persisted",
    [MONITORED_CONNECTIONS] = "connections",
    [MONITORED_SUBSCRIPTIONS] = "subscriptions",
    [MONITORED_DURABLE_SUBSCRIPTIONS] = "subscriptions_durable",
    [MONITORED_TOPICS] = "topics",
    [MONITORED_SESSIONS] = "cluster_sessions",
    [MONITORED_RETAINED] = "retained",
    [MONITORED_DELAYED] = "delayed",
};

/* The other nodes' samples of one span, while they arrive. */
struct collection {
    uint64_t span;
    json_t *nodes; /* an array of points for each; NULL: none is pending */
    size_t waiting;
};

/* The last sample that another node has reported. */
struct report {
    uint64_t span; /* 0: none since its last gap */
    uint64_t incarnation;
};

/* Counters and gauges of the samples are those of metrics.c, which are counted
 * anew when a span is over: so a sample is taken a second later. */
struct history {
    struct monitor *monitor;
    struct monitor *cluster; /* the sums that this node has recorded */
    struct collection collection;
    struct report reports[CLUSTER_NODES_MAX + 1];
    struct gaps gaps;
    uint64_t span;                        /* that runs; 0: none yet */
    uint64_t counted[MONITORED_HAPPENED]; /* up to the last sample */
    bool due;                             /* the span before has no sample */
};

/* ---- gaps */

/* 0 if the node is down or unreachable. */
static uint64_t incarnation_of(const struct http *h, uint64_t node)
{
    for (size_t i = 0; i < h->status.member_count; i++) {
        const struct cluster_member *m = &h->status.members[i];
        if (m->id == node && m->live && m->linked) {
            return m->incarnation;
        }
    }
    return 0;
}

static void note_lost_nodes(const struct http *h, uint64_t span)
{
    struct history *y = h->history;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        struct report *r = &y->reports[id];
        if (r->span == 0 || r->incarnation == incarnation_of(h, id)) {
            continue;
        }
        for (uint64_t s = span; s > r->span && span - s < LOST_SPANS_MAX; s--) {
            gaps_add(&y->gaps, (uint32_t)s);
        }
        *r = (struct report){0};
    }
}

/* This node may have run earlier in the span in which it starts. No other node
 * notices that if it is alone, or if all of them restart. */
static void note_own_restart(struct history *y, uint64_t span)
{
    for (uint64_t back = 1; back <= LOST_SPANS_MAX && back < span; back++) {
        if (monitor_has_sample(y->monitor, (span - back) * MONITOR_FINE_S)) {
            gaps_add(&y->gaps, (uint32_t)span);
        }
    }
}

/* As points that have only a time. */
static json_t *gap_points(const struct http *h, uint64_t latest_s)
{
    const struct gaps *g = &h->history->gaps;
    uint64_t now_s = replica_now_ms(h->replica) / 1000;
    json_t *points = json_array();
    for (size_t i = 0; i < g->count; i++) {
        uint64_t begin_s = (uint64_t)g->spans[i] * MONITOR_FINE_S;
        if (begin_s <= now_s && now_s - begin_s <= latest_s) {
            json_array_append_new(
                points, json_pack("{s:o}", "time_stamp",
                                  json_uint(date_of_event(begin_s * 1000))));
        }
    }
    return points;
}

/* ---- taking samples */

/* Of the counters, as metrics_sample() has taken them. */
static const uint64_t *totals(const struct http *h)
{
    _Static_assert((int)SAMPLED_COUNT == (int)MONITORED_HAPPENED, "alike");
    return h->samples[(h->sample_count - 1) % SAMPLES];
}

static void take_sample(const struct http *h, struct history *y)
{
    const struct gauges *g = &h->now;
    uint64_t v[MONITORED_COUNT] = {
        [MONITORED_CONNECTIONS] = g->connections,
        [MONITORED_SUBSCRIPTIONS] = g->local_subscriptions + g->subscriptions,
        [MONITORED_DURABLE_SUBSCRIPTIONS] = g->subscriptions,
        [MONITORED_TOPICS] = g->topics,
        [MONITORED_SESSIONS] = g->cluster_sessions,
        [MONITORED_RETAINED] = g->retained,
        [MONITORED_DELAYED] = g->delayed,
    };
    for (unsigned i = 0; i < MONITORED_HAPPENED; i++) {
        v[i] = totals(h)[i] - y->counted[i];
    }
    memcpy(y->counted, totals(h), sizeof y->counted);
    monitor_add(y->monitor, (y->span - 1) * MONITOR_FINE_S, v);
}

static json_t *points_of(const struct http *h, const struct monitor *m,
                         uint64_t latest_s)
{
    json_t *rows =
        history_rows(h, m, latest_s, node_names, MONITORED_COUNT, false);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        json_object_set(row, "live_connections",
                        json_object_get(row, "connections"));
    }
    return rows;
}

/* After a quick restart, the span may have been recorded already. */
static void end_collection(struct history *y)
{
    struct collection *c = &y->collection;
    uint64_t begin_s = c->span * MONITOR_FINE_S;
    json_t *sum = history_sum_at(c->nodes, date_of_event(begin_s * 1000));
    if (sum != NULL && !monitor_has_sample(y->cluster, begin_s)) {
        uint64_t v[MONITORED_COUNT];
        for (unsigned i = 0; i < MONITORED_COUNT; i++) {
            v[i] = (uint64_t)json_integer_value(
                json_object_get(sum, node_names[i]));
        }
        monitor_add(y->cluster, begin_s, v);
    }
    json_decref(sum);
    json_decref(c->nodes);
    c->nodes = NULL;
}

static void note_report(struct http *h, uint64_t node, const json_t *points)
{
    struct history *y = h->history;
    uint64_t span = y->collection.span;
    uint64_t incarnation = incarnation_of(h, node);
    note_lost_nodes(h, y->span); /* it may have restarted since the last tick */
    if (incarnation != 0 &&
        history_sum_has(points, date_of_event(span * MONITOR_FINE_S * 1000))) {
        y->reports[node] = (struct report){span, incarnation};
    }
}

static void on_collected(struct request *q, struct job *j)
{
    const struct ask *a = (const struct ask *)j;
    struct collection *c = &j->http->history->collection;
    assert(c->waiting > 0);
    if (a->ok && a->status == 200) {
        json_array_append(c->nodes, a->body);
        note_report(j->http, a->node, a->body);
    }
    if (--c->waiting == 0) {
        end_collection(j->http->history);
    }
}

static void begin_collection(struct http *h, uint64_t span)
{
    struct collection *c = &h->history->collection;
    char path[64];
    (void)snprintf(path, sizeof path, "/internal/history?latest=%d",
                   COLLECT_LATEST_S);
    *c = (struct collection){.span = span, .nodes = json_array()};
    json_array_append_new(c->nodes,
                          points_of(h, h->history->monitor, COLLECT_LATEST_S));
    uint64_t live = peers_live(h);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((live & CLUSTER_NODE_BIT(id)) != 0) {
            const struct ask_what what = {
                .node = id, .method = HTTP_GET, .path = bytes_str(path)};
            job_ask(h, NULL, &what, on_collected);
            c->waiting++;
        }
    }
    if (c->waiting == 0) {
        end_collection(h->history);
    }
}

void history_tick(struct http *h)
{
    struct history *y = h->history;
    uint64_t now_s = replica_now_ms(h->replica) / 1000;
    uint64_t span = now_s / MONITOR_FINE_S;
    note_lost_nodes(h, span);
    if (y->span == 0) {
        note_own_restart(y, span);
        memcpy(y->counted, totals(h), sizeof y->counted);
    } else if (span != y->span) {
        metrics_count(h, NULL);
        y->due = true;
    } else if (y->due) {
        take_sample(h, y);
        y->due = false;
    } else if (now_s % MONITOR_FINE_S >= COLLECT_AFTER_S && h->status.lease &&
               y->collection.span != span - 1 && y->collection.nodes == NULL) {
        begin_collection(h, span - 1);
    }
    y->span = span;
}

struct history *history_create(void)
{
    struct history *y = mem_zalloc(1, sizeof *y);
    y->monitor = monitor_create();
    y->cluster = monitor_create();
    return y;
}

void history_destroy(struct history *y)
{
    monitor_destroy(y->monitor);
    monitor_destroy(y->cluster);
    json_decref(y->collection.nodes);
    mem_free(y);
}

struct monitor *history_monitor(struct history *y)
{
    return y->monitor;
}

struct monitor *history_cluster_monitor(struct history *y)
{
    return y->cluster;
}

struct gaps *history_gaps(struct history *y)
{
    return &y->gaps;
}

/* ---- GET /monitor */

bool history_parse_latest(struct request *q, uint64_t *latest_s)
{
    struct bytes text = query_get(&q->query, "latest");
    *latest_s = LATEST_DEFAULT_S;
    if (text.p == NULL || (text_number(text, latest_s) && *latest_s > 0)) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST", "latest must be a number of seconds");
    return false;
}

json_t *history_rows(const struct http *h, const struct monitor *m,
                     uint64_t latest_s, const char *const *names,
                     unsigned count, bool only_sampled)
{
    struct monitor_point *points =
        mem_alloc(MONITOR_POINTS_MAX * sizeof *points);
    uint64_t width_s = 0;
    size_t n = monitor_read(m, replica_now_ms(h->replica) / 1000, latest_s,
                            points, &width_s);
    json_t *rows = json_array();
    for (size_t i = 0; i < n; i++) {
        json_t *row = json_object();
        for (unsigned k = 0; k < count; k++) {
            json_object_set_new(row, names[k], json_uint(points[i].v[k]));
        }
        json_object_set_new(row, "time_stamp",
                            json_uint(date_of_event(points[i].unix_s * 1000)));
        json_object_set_new(
            row, "interval",
            json_uint(only_sampled ? points[i].sampled_s : width_s));
        json_array_append_new(rows, row);
    }
    mem_free(points);
    return rows;
}

static json_t *own_points(struct http *h, uint64_t latest_s)
{
    return points_of(h, h->history->monitor, latest_s);
}

static json_t *recorded_points(struct http *h, uint64_t latest_s)
{
    return points_of(h, h->history->cluster, latest_s);
}

void api_history_internal(struct request *q)
{
    uint64_t latest_s;
    if (!history_parse_latest(q, &latest_s)) {
        return;
    }
    json_t *answer = own_points(q->http, latest_s);
    if (query_has(&q->query, "sums")) {
        answer = json_pack("{s:o,s:o,s:o}", "own", answer, "sums",
                           recorded_points(q->http, latest_s), "gaps",
                           gap_points(q->http, latest_s));
    }
    request_reply(q, 200, answer);
}

static void told(struct request *q, struct peers *p)
{
    uint64_t latest_s;
    if (!history_parse_latest(q, &latest_s)) {
        return;
    }
    json_t *nodes = json_array();
    json_array_append_new(nodes, own_points(q->http, latest_s));
    json_t *recorded = recorded_points(q->http, latest_s);
    json_t *gaps = gap_points(q->http, latest_s);
    for (size_t i = 0; i < p->count; i++) {
        json_t *body = p->v[i].body;
        if (p->v[i].ok) { /* version 0.9.0 sends only its own points */
            json_array_append(nodes, json_is_array(body)
                                         ? body
                                         : json_object_get(body, "own"));
            recorded =
                history_sum_highest(recorded, json_object_get(body, "sums"));
            gaps = history_sum_highest(gaps, json_object_get(body, "gaps"));
        }
    }
    uint64_t now_ms = date_of_event(replica_now_ms(q->http->replica));
    json_t *sum = history_sum(nodes, recorded, now_ms, latest_s);
    history_sum_correct(sum, nodes, recorded, now_ms);
    history_sum_remove_gaps(sum, gaps);
    request_reply(q, 200, sum);
    json_decref(gaps);
    json_decref(recorded);
    json_decref(nodes);
}

void api_history_get(struct request *q)
{
    uint64_t latest_s;
    if (history_parse_latest(q, &latest_s)) {
        char path[64];
        (void)snprintf(path, sizeof path,
                       "/internal/history?latest=%llu&sums=true",
                       (unsigned long long)latest_s);
        peers_ask(q, peers_live(q->http), path, told);
    }
}
