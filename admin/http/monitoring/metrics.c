/* Counters and gauges: EMQX's names under /stats, /metrics and
 * /monitor_current, and the text form of Prometheus. */
#include "admin/http/monitoring/metrics.h"

#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/monitoring/handlers.h"
#include "base/mem.h"
#include "broker/net/worker.h"
#include "broker/replica/calls.h"
#include "broker/session/calls.h"
#include "broker/state/ground/groups/groups.h"

#include <assert.h>
#include <stdio.h>

/* ---- once a second */

void metrics_sample(struct http *h)
{
    uint64_t *s = h->samples[h->sample_count++ % SAMPLES];
    s[SAMPLED_RECEIVED] = counter_sum(COUNTER_MESSAGES_ACCEPTED);
    s[SAMPLED_SENT] = counter_sum(COUNTER_MESSAGES_SENT);
    s[SAMPLED_DROPPED] = counter_sum(COUNTER_MESSAGES_DROPPED) +
                         counter_sum(COUNTER_DELIVERY_DROPPED);
    s[SAMPLED_PERSISTED] = counter_sum(COUNTER_MESSAGES_PERSISTED);
}

static const char *const rate_names[SAMPLED_COUNT] = {
    [SAMPLED_RECEIVED] = "received_msg_rate",
    [SAMPLED_SENT] = "sent_msg_rate",
    [SAMPLED_DROPPED] = "dropped_msg_rate",
    [SAMPLED_PERSISTED] = "persisted_rate",
};

/* Per second, over the samples that there are. */
static double rate(const struct http *h, enum sampled what)
{
    size_t n = h->sample_count;
    if (n < 2) {
        return 0;
    }
    size_t span = (n < SAMPLES ? n : SAMPLES) - 1;
    uint64_t last = h->samples[(n - 1) % SAMPLES][what];
    uint64_t first = h->samples[(n - 1 - span) % SAMPLES][what];
    return (double)(last - first) / (double)span;
}

/* ---- gauges */
struct counts_job {
    struct job job;
    struct machine_counts counts;
    struct cluster_status status;
    struct backlog_status backlog;
    uint64_t shared;
};

static void counts_run(void *owner, struct job *j)
{
    struct counts_job *c = (struct counts_job *)j;
    struct machine *m = replica_machine(owner);
    machine_counts(m, &c->counts);
    c->counts.routes -= replica_calls_route_count(owner);
    backlog_status(m, &c->backlog);
    replica_status(owner, &c->status);
    c->shared = c->counts.members;
}

/* Plain subscriptions of transient clients are in their workers only. */
struct census_job {
    struct job job;
    unsigned worker;
    uint64_t subscriptions, filters;
};

static void census_run(void *owner, struct job *j)
{
    struct census_job *c = (struct census_job *)j;
    const struct router *router = worker_sessions(owner)->router;
    uint64_t filters = router_filters(router);
    uint64_t keys = calls_route_count(worker_sessions(owner));
    c->filters = filters > keys ? filters - keys : 0;
    c->subscriptions = router_transients(router);
}

static void raise(uint64_t *highest, uint64_t now)
{
    if (now > *highest) {
        *highest = now;
    }
}

static void settle(struct http *h)
{
    const struct gauges *now = &h->now;
    struct gauges *top = &h->highest;
    raise(&top->connections, now->connections);
    raise(&top->cluster_sessions, now->cluster_sessions);
    raise(&top->durable, now->durable);
    raise(&top->subscriptions, now->subscriptions);
    raise(&top->shared, now->shared);
    raise(&top->local_subscriptions, now->local_subscriptions);
    raise(&top->topics, now->topics);
    raise(&top->retained, now->retained);
    raise(&top->delayed, now->delayed);
}

static void census_done(struct request *q, struct job *j)
{
    const struct census_job *c = (struct census_job *)j;
    struct http *h = j->http;
    struct gauges *now = &h->now;
    now->local_subscriptions += c->subscriptions - h->plain[c->worker];
    h->plain[c->worker] = c->subscriptions;
    /* On a cluster of one the machine knows nothing of transient clients'
     * filters, but every router does. */
    now->topics = c->filters > now->topics ? c->filters : now->topics;
    settle(h);
    if (q != NULL && q->jobs == 0) {
        q->next(q);
    }
}

static void counted(struct request *q, struct job *j)
{
    const struct counts_job *c = (struct counts_job *)j;
    struct http *h = j->http;
    struct gauges *g = &h->now;
    g->connections = counter_connected();
    g->cluster_sessions = c->counts.sessions;
    g->durable = c->counts.durable_sessions;
    g->subscriptions = c->counts.subscriptions;
    g->shared = c->shared;
    g->topics = c->counts.routes;
    g->retained = c->counts.retained;
    g->delayed = c->counts.delayed;
    h->status = c->status;
    h->backlog = c->backlog;
    for (unsigned w = 0; w < broker_worker_count(h->broker); w++) {
        struct census_job *census = mem_zalloc(1, sizeof *census);
        census->worker = w;
        job_worker(h, q, w, &census->job, census_run, census_done);
    }
}

void metrics_count(struct http *h, struct request *q)
{
    struct counts_job *c = mem_zalloc(1, sizeof *c);
    job_cluster(h, q, &c->job, counts_run, counted);
}

void metrics_refresh(struct request *q, void (*then)(struct request *q))
{
    q->next = then;
    metrics_count(q->http, q);
}

/* ---- as JSON */

static void put(json_t *o, const char *name, uint64_t now, uint64_t highest)
{
    char key[64];
    (void)snprintf(key, sizeof key, "%s.count", name);
    json_object_set_new(o, key, json_uint(now));
    (void)snprintf(key, sizeof key, "%s.max", name);
    json_object_set_new(o, key, json_uint(highest > now ? highest : now));
}

json_t *metrics_stats_json(const struct http *h)
{
    const struct gauges *now = &h->now;
    const struct gauges *top = &h->highest;
    uint64_t all = now->local_subscriptions + now->subscriptions;
    uint64_t most = top->local_subscriptions + top->subscriptions;
    json_t *o = json_object();
    put(o, "channels", now->connections, top->connections);
    put(o, "connections", now->connections, top->connections);
    put(o, "live_connections", now->connections, top->connections);
    put(o, "sessions", now->connections, top->connections);
    put(o, "cluster_sessions", now->cluster_sessions, top->cluster_sessions);
    put(o, "durable_sessions", now->durable, top->durable);
    put(o, "subscriptions", all, most);
    put(o, "suboptions", all, most);
    put(o, "subscribers", all, most);
    put(o, "durable_subscriptions", now->subscriptions, top->subscriptions);
    put(o, "subscriptions.shared", now->shared, top->shared);
    put(o, "topics", now->topics, top->topics);
    put(o, "retained", now->retained, top->retained);
    put(o, "delayed", now->delayed, top->delayed);
    return o;
}

json_t *metrics_counters_json(void)
{
    json_t *o = json_object();
    for (int c = 0; c < COUNTER_MAX; c++) {
        json_object_set_new(o, counter_name((enum counter)c),
                            json_uint(counter_sum((enum counter)c)));
    }
    return o;
}

json_t *metrics_monitor_json(const struct http *h)
{
    const struct gauges *g = &h->now;
    json_t *o = json_object();
    const struct {
        const char *name;
        uint64_t value;
    } rows[] = {
        {"connections", g->connections},
        {"live_connections", g->connections},
        {"cluster_sessions", g->cluster_sessions},
        {"subscriptions", g->local_subscriptions + g->subscriptions},
        {"subscriptions_durable", g->subscriptions},
        {"shared_subscriptions", g->shared},
        {"topics", g->topics},
        {"retained_msg_count", g->retained},
        {"delayed_msg_count", g->delayed},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        json_object_set_new(o, rows[i].name, json_uint(rows[i].value));
    }
    for (unsigned i = 0; i < SAMPLED_COUNT; i++) {
        json_object_set_new(o, rate_names[i],
                            json_uint((uint64_t)(rate(h, i) + 0.5)));
    }
    return o;
}

/* ---- adding nodes up */

/* What every node says of the whole cluster, not of itself. */
static bool is_shared(const char *name)
{
    static const char *const prefixes[] = {"cluster_sessions",
                                           "durable_s",
                                           "subscriptions.shared",
                                           "subscriptions_durable",
                                           "shared_subscriptions",
                                           "topics",
                                           "retained",
                                           "delayed"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

static json_int_t value_of(const json_t *o, const char *name)
{
    return json_integer_value(json_object_get(o, name));
}

/* A node counts the machine's subscriptions among its own: they are in `sum`
 * already. */
static json_int_t counted_twice(const char *name, const json_t *part)
{
    static const char *const names[][2] = {
        {"subscriptions.count", "durable_subscriptions.count"},
        {"subscriptions.max", "durable_subscriptions.max"},
        {"suboptions.count", "durable_subscriptions.count"},
        {"suboptions.max", "durable_subscriptions.max"},
        {"subscribers.count", "durable_subscriptions.count"},
        {"subscribers.max", "durable_subscriptions.max"},
        {"subscriptions", "subscriptions_durable"}};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(name, names[i][0]) == 0) {
            return value_of(part, names[i][1]);
        }
    }
    return 0;
}

void metrics_add(json_t *sum, const json_t *part, bool counters)
{
    void *it = json_object_iter((json_t *)(uintptr_t)part);
    for (; it != NULL;
         it = json_object_iter_next((json_t *)(uintptr_t)part, it)) {
        const char *name = json_object_iter_key(it);
        json_int_t value = json_integer_value(json_object_iter_value(it));
        json_int_t have = value_of(sum, name);
        if (!json_is_integer(json_object_iter_value(it))) {
            continue;
        }
        if (counters) {
            have += value;
        } else if (is_shared(name)) {
            have = value > have ? value : have;
        } else if (json_object_get(sum, name) == NULL) {
            have = value;
        } else {
            have += value - counted_twice(name, part);
        }
        json_object_set_new(sum, name, json_integer(have));
    }
}

static bool wants_aggregate(const struct request *q)
{
    return bytes_equal_str(query_get(&q->query, "aggregate"), "true");
}

/* True without the parameter `node`, or if it has this node's name or id. */
static bool is_selected(struct request *q, uint64_t node)
{
    char text[32];
    if (query_allows(&q->query, "node",
                     bytes_str(node_name(q->http, node, text))) ||
        query_allows(&q->query, "node",
                     bytes_str(node_configured_name(q->http, node, text)))) {
        return true;
    }
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)node);
    /* A name that is a number takes precedence over the id. */
    return query_allows(&q->query, "node", bytes_str(text)) &&
           node_by_name(q->http, bytes_str(text)) == node;
}

/* The answers of the others and our own, one array or one sum. Takes own. */
static json_t *combine(struct request *q, json_t *own, bool aggregate,
                       bool counters)
{
    struct http *h = q->http;
    const struct peers *p = q->state;
    json_t *out = aggregate ? json_object() : json_array();
    for (size_t i = 0; i <= p->count; i++) {
        uint64_t node = i == 0 ? http_self(h) : p->v[i - 1].node;
        json_t *part = i == 0 ? own : p->v[i - 1].body;
        if ((i > 0 && !p->v[i - 1].ok) || !is_selected(q, node)) {
            continue;
        }
        if (aggregate) {
            metrics_add(out, part, counters);
        } else {
            json_t *row = json_copy(part);
            json_object_set_new(row, "node", node_name_json(h, node));
            json_array_append_new(out, row);
        }
    }
    json_decref(own);
    return out;
}

/* ---- handlers */

static void reply_stats(struct request *q)
{
    request_reply(
        q, 200,
        combine(q, metrics_stats_json(q->http), wants_aggregate(q), false));
}

static void told_stats(struct request *q, struct peers *p)
{
    metrics_refresh(q, reply_stats);
}

void api_stats_get(struct request *q)
{
    peers_ask(q, peers_live(q->http), "/internal/stats", told_stats);
}

static void told_metrics(struct request *q, struct peers *p)
{
    request_reply(
        q, 200, combine(q, metrics_counters_json(), wants_aggregate(q), true));
}

void api_metrics_get(struct request *q)
{
    peers_ask(q, peers_live(q->http), "/internal/metrics", told_metrics);
}

/* Rates are whole numbers. So that their fractions add up too, nodes from
 * version 0.9.0 on send each other the exact ones, in this field. */
#define EXACT_RATES "exact_rates"

static json_t *own_monitor(const struct http *h)
{
    json_t *o = metrics_monitor_json(h);
    json_t *exact = json_object();
    for (unsigned i = 0; i < SAMPLED_COUNT; i++) {
        json_object_set_new(exact, rate_names[i], json_real(rate(h, i)));
    }
    json_object_set_new(o, EXACT_RATES, exact);
    return o;
}

static double rate_in(const json_t *monitor, const char *name)
{
    const json_t *exact = json_object_get(monitor, EXACT_RATES);
    return json_number_value(
        json_object_get(exact != NULL ? exact : monitor, name));
}

static void reply_monitor(struct request *q)
{
    const struct peers *p = q->state;
    json_t *sum = combine(q, metrics_monitor_json(q->http), true, false);
    for (unsigned i = 0; i < SAMPLED_COUNT; i++) {
        double total =
            is_selected(q, http_self(q->http)) ? rate(q->http, i) : 0;
        for (size_t k = 0; k < p->count; k++) {
            if (p->v[k].ok && is_selected(q, p->v[k].node)) {
                total += rate_in(p->v[k].body, rate_names[i]);
            }
        }
        (void)json_integer_set(json_object_get(sum, rate_names[i]),
                               (json_int_t)(total + 0.5));
    }
    request_reply(q, 200, sum);
}

static void told_monitor(struct request *q, struct peers *p)
{
    metrics_refresh(q, reply_monitor);
}

void api_monitor_current(struct request *q)
{
    peers_ask(q, peers_live(q->http), "/internal/monitor", told_monitor);
}

static void reply_own_stats(struct request *q)
{
    request_reply(q, 200, metrics_stats_json(q->http));
}

void api_stats_internal(struct request *q)
{
    metrics_refresh(q, reply_own_stats);
}

void api_metrics_internal(struct request *q)
{
    request_reply(q, 200, metrics_counters_json());
}

static void reply_own_monitor(struct request *q)
{
    request_reply(q, 200, own_monitor(q->http));
}

void api_monitor_internal(struct request *q)
{
    metrics_refresh(q, reply_own_monitor);
}
