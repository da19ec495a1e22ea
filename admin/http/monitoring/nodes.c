/* Nodes: who they are, what they are called, how they are. */
#include "admin/http/monitoring/nodes.h"

#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/monitoring/checks/data_health.h"
#include "admin/http/monitoring/checks/node_health.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/metrics.h"
#include "base/budget.h"
#include "base/clock.h"
#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

/* ---- GET /status: open, for load balancers */

/* A rolling restart must not go on while the last node's links are missing. A
 * link that fails later is no reason to take this node out of service. */
static bool is_connecting(struct request *q, const struct status_job *j)
{
    if (!bytes_equal_str(query_get(&q->query, "connected"), "true")) {
        return false;
    }
    q->http->connected |= j->connected;
    return !q->http->connected;
}

static void status_told(struct request *q, struct job *j)
{
    const struct cluster_status *s = &((struct status_job *)j)->status;
    const struct config *cfg = broker_config(q->http->broker);
    bool serves = s->lease && s->incarnation != 0 && !q->http->stopping &&
                  !((struct status_job *)j)->starting &&
                  !broker_is_starting(q->http->broker);
    bool frozen = ((struct status_job *)j)->clock.frozen;
    const char *state = serves ? "started" : "no_quorum";
    const char *summary = serves ? "running" : "not running: no quorum";
    char because[96];
    if (data_health_obstacle(s) != NULL) {
        state = s->halted ? "cluster_conflict" : "data_fault";
        (void)snprintf(because, sizeof because, "not running: %s",
                       data_health_obstacle(s));
        summary = because;
    } else if (!serves && node_health_is_dropped(s, s->id)) {
        state = "dropped";
        summary = "not running: this node has dropped out";
    } else if (serves && node_health_is_stalled(s)) {
        serves = false;
        state = "stalled";
        summary = "not running: the log makes no progress";
    } else if (serves && q->http->evacuated) {
        serves = false;
        state = "evacuated";
        summary = "not running: this node is evacuated";
    } else if (serves && is_connecting(q, (struct status_job *)j)) {
        serves = false;
        state = "connecting";
        summary = "not running: not yet connected to all live nodes";
    }
    int status = serves ? 200 : 503;
    if (bytes_equal_str(query_get(&q->query, "format"), "json")) {
        request_reply(
            q, status,
            json_pack(
                "{s:s,s:s,s:s,s:s,s:b,s:b,s:s,s:s,s:s,s:s}", "node_name",
                cfg->node_name, "storage", data_health_storage(q->http, s),
                "memory", s->refusal == CLUSTER_REFUSES_MEMORY ? "full" : "ok",
                "health", cluster_cause_name(s->health.causes[s->id]), "paused",
                node_health_is_paused(s), "frozen", frozen, "cluster",
                cfg->cluster_name == NULL ? "" : cfg->cluster_name,
                "broker_status", state, "app_status",
                serves ? "running" : "not_running", "rel_vsn", AVOCET_VERSION));
        return;
    }
    struct buf text = {0};
    buf_printf(&text, "Node %s is started\navocet is %s\n", cfg->node_name,
               summary);
    node_health_describe(s, &text);
    if (frozen) {
        buf_add_str(&text, "the cluster is frozen after a restore: messages "
                           "that must be stored are refused\n");
    }
    if (s->refusal == CLUSTER_REFUSES_DISK) {
        buf_add_str(
            &text,
            "the disk is full, or the store has reached storage_map_size: "
            "messages that must be stored are refused\n");
    }
    if (s->refusal == CLUSTER_REFUSES_MEMORY) {
        buf_add_str(&text, "a node is at its memory limit: messages that must "
                           "be stored are refused\n");
    }
    if (serves && !bytes_equal_str(buf_bytes(&q->path), "/status")) {
        buf_add_str(&text,
                    "for health checks written for EMQX: emqx is running\n");
    }
    request_text(q, status, "text/plain; charset=utf-8", buf_bytes(&text));
    buf_close(&text);
}

void api_status_get(struct request *q)
{
    struct status_job *j = mem_zalloc(1, sizeof *j);
    request_hurry(q, 1000);
    job_cluster(q->http, q, &j->job, status_run, status_told);
}

/* ---- one node */

uint64_t nodes_memory_used(void)
{
    unsigned long total = 0;
    unsigned long resident = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    if (f == NULL) {
        return 0;
    }
    if (fscanf(f, "%lu %lu", &total, &resident) != 2) {
        resident = 0;
    }
    (void)fclose(f);
    return (uint64_t)resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static void set_budgets(json_t *o, const struct http *h)
{
    const struct cluster_disk *disk = &h->status.disk;
    set(o, "memory_budget", json_uint(budget_limit()));
    set(o, "memory_budget_used", json_uint(budget_used()));
    set(o, "disk_capacity", json_uint(disk->capacity));
    set(o, "disk_used", json_uint(disk->used));
    set(o, "disk_files", json_uint(disk->files));
    set(o, "disk_available", json_uint(disk->available));
    set(o, "disk_budget", json_uint(disk->budget));
    set(o, "disk_reserve", json_uint(disk->reserve));
    set(o, "backlog_memory_bytes", json_uint(h->backlog.memory_bytes));
    set(o, "backlog_memory_limit", json_uint(h->backlog.memory_max));
    set(o, "backlog_disk_bytes", json_uint(h->backlog.disk_bytes));
    set(o, "backlog_disk_limit", json_uint(h->backlog.disk_max));
    set(o, "backlog_disk_messages", json_uint(h->backlog.disk_messages));
    set(o, "backlog_fanouts", json_uint(h->backlog.fanouts));
    set(o, "dedup_keys", json_uint(h->backlog.dedup_keys));
    set(o, "dedup_keys_limit", json_uint(h->backlog.dedup_max));
    set(o, "ended_names", json_uint(h->backlog.ended_names));
    set(o, "ended_names_limit", json_uint(h->backlog.ended_max));
    set(o, "ended_names_capacity", json_uint(h->backlog.ended_capacity));
    set(o, "ended_names_horizon_s", json_uint(h->backlog.ended_horizon_s));
}

static json_t *info_json(struct http *h)
{
    const struct config *cfg = broker_config(h->broker);
    struct rlimit files = {0};
    double load[3] = {0};
    json_t *o = json_object();
    (void)getloadavg(load, 3);
    (void)getrlimit(RLIMIT_NOFILE, &files);
    set(o, "node", json_bytes(bytes_str(cfg->node_name)));
    set(o, "node_id", json_uint(http_self(h)));
    set(o, "node_status", json_string("running"));
    set(o, "lease", json_boolean(h->status.lease));
    set(o, "role", json_string("core"));
    set(o, "version", json_string(AVOCET_VERSION));
    set(o, "edition", json_string("Opensource"));
    set(o, "uptime", json_uint(clock_boot_ms() - broker_started_ms(h->broker)));
    set(o, "connections", json_uint(h->now.connections));
    set(o, "live_connections", json_uint(h->now.connections));
    set(o, "cluster_sessions", json_uint(h->now.cluster_sessions));
    set(o, "load1", json_real(load[0]));
    set(o, "load5", json_real(load[1]));
    set(o, "load15", json_real(load[2]));
    set(o, "max_fds", json_uint(files.rlim_cur));
    set(o, "memory_total",
        json_uint((uint64_t)sysconf(_SC_PHYS_PAGES) *
                  (uint64_t)sysconf(_SC_PAGESIZE)));
    set(o, "memory_used", json_uint(nodes_memory_used()));
    set_budgets(o, h);
    set(o, "workers", json_uint(broker_worker_count(h->broker)));
    set(o, "raft_role", json_string(cluster_role_name(h->status.role)));
    set(o, "term", json_uint(h->status.term));
    set(o, "commit_index", json_uint(h->status.commit_index));
    set(o, "applied_index", json_uint(h->status.applied_index));
    return o;
}

static json_t *stopped_json(struct http *h, uint64_t node)
{
    json_t *o = json_object();
    set(o, "node", node_name_json(h, node));
    set(o, "node_id", json_uint(node));
    set(o, "node_status", json_string("stopped"));
    for (size_t i = 0; i < h->status.member_count; i++) {
        if (h->status.members[i].id == node) {
            set(o, "linked", json_boolean(h->status.members[i].linked));
        }
    }
    set(o, "role", json_string("core"));
    return o;
}

static void reply_info(struct request *q)
{
    json_t *info = info_json(q->http);
    set(info, "node", node_name_json(q->http, http_self(q->http)));
    request_reply(q, 200, info);
}

/* The other nodes learn the configured name from it. */
static void reply_internal_info(struct request *q)
{
    request_reply(q, 200, info_json(q->http));
}

void api_nodes_info(struct request *q)
{
    metrics_refresh(q, reply_internal_info);
}

void node_answer(struct request *q, void (*here)(struct request *q))
{
    uint64_t node = node_of_request(q);
    if (node == 0) {
        return;
    }
    if (node == http_self(q->http)) {
        metrics_refresh(q, here);
    } else if ((peers_live(q->http) & CLUSTER_NODE_BIT(node)) != 0 &&
               q->client != NULL) {
        peers_forward(q, node);
    } else {
        request_error(q, 503, "NODE_DOWN", "node \"%s\" is down",
                      PARAMETER_TEXT(q, 0));
    }
}

void api_nodes_get(struct request *q)
{
    uint64_t node = node_of_request(q);
    if (node == 0) {
        return;
    }
    bool running = node == http_self(q->http) ||
                   (peers_live(q->http) & CLUSTER_NODE_BIT(node)) != 0;
    if (running) {
        node_answer(q, reply_info);
    } else {
        request_reply(q, 200, stopped_json(q->http, node));
    }
}

static void reply_stats(struct request *q)
{
    request_reply(q, 200, metrics_stats_json(q->http));
}

void api_nodes_stats(struct request *q)
{
    node_answer(q, reply_stats);
}

static void reply_counters(struct request *q)
{
    request_reply(q, 200, metrics_counters_json());
}

void api_nodes_metrics(struct request *q)
{
    node_answer(q, reply_counters);
}

static void reply_monitor(struct request *q)
{
    request_reply(q, 200, metrics_monitor_json(q->http));
}

void api_monitor_of_node(struct request *q)
{
    node_answer(q, reply_monitor);
}

void api_history_of_node(struct request *q)
{
    node_answer(q, api_history_internal);
}

/* ---- all nodes */

static const struct peer_answer *find_answer(const struct peers *p,
                                             uint64_t node)
{
    for (size_t i = 0; i < p->count; i++) {
        if (p->v[i].node == node && p->v[i].ok) {
            return &p->v[i];
        }
    }
    return NULL;
}

static void reply_list(struct request *q)
{
    struct http *h = q->http;
    const struct peers *p = q->state;
    json_t *rows = json_array();
    for (size_t i = 0; i < h->status.member_count; i++) {
        uint64_t id = h->status.members[i].id;
        const struct peer_answer *a = find_answer(p, id);
        json_t *row = NULL;
        if (id == http_self(h)) {
            row = info_json(h);
        } else if (a != NULL) {
            node_learn(h, id, a->body);
            row = json_incref(a->body);
        } else {
            row = stopped_json(h, id);
        }
        json_array_append_new(rows, row);
    }
    for (size_t i = 0; i < h->status.member_count; i++) {
        set(json_array_get(rows, i), "node",
            node_name_json(h, h->status.members[i].id));
    }
    request_reply(q, 200, rows);
}

static void told_list(struct request *q, struct peers *p)
{
    metrics_refresh(q, reply_list);
}

void api_nodes_list(struct request *q)
{
    peers_ask(q, peers_live(q->http), "/internal/info", told_list);
}
