#include "admin/http/operations/evacuation.h"

#include "admin/http/core/context.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/monitoring/metrics.h"
#include "admin/http/monitoring/nodes.h"
#include "admin/http/operations/handlers.h"
#include "admin/http/operations/listeners.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/net/worker.h"

#include <event2/event.h>

#define RATE_DEFAULT   500u /* clients a second */
#define RATE_MAX       1000000u
#define STEPS_A_SECOND 10u
#define REFERENCE_SIZE 256u

struct evacuation {
    struct event *step;
    bool busy;  /* the workers are being asked */
    bool empty; /* the last step found nobody */
    unsigned rate;
    unsigned due;                   /* clients, times STEPS_A_SECOND */
    unsigned first;                 /* worker that is asked first */
    char elsewhere[REFERENCE_SIZE]; /* "": as configured */
    uint64_t initial;
};

/* ---- a step: one worker after the other, until enough clients are asked */
struct evict_job {
    struct job job;
    size_t left;
    unsigned workers; /* that were asked */
    char elsewhere[REFERENCE_SIZE];
};

static void evict_run(void *owner, struct job *j)
{
    struct evict_job *e = (struct evict_job *)j;
    const char *to = e->elsewhere[0] == '\0' ? NULL : e->elsewhere;
    e->left -= worker_evict(owner, e->left, to);
}

static void evicted(struct request *q, struct job *j)
{
    struct evict_job *e = (struct evict_job *)j;
    struct evacuation *v = j->http->evacuation;
    unsigned workers = broker_worker_count(j->http->broker);
    if (e->left > 0 && ++e->workers < workers) {
        job_worker_again(j, (v->first + e->workers) % workers);
        return;
    }
    v->busy = false;
    if (e->left > 0 && !v->empty && j->http->evacuated) {
        log_notice("admin",
                   "evacuation complete: all clients are disconnected");
    }
    v->empty = e->left > 0;
}

static void on_step(evutil_socket_t fd, short what, void *arg)
{
    struct http *h = arg;
    struct evacuation *v = h->evacuation;
    v->due += v->rate;
    if (v->busy || h->stopping || v->due < STEPS_A_SECOND) {
        return;
    }
    struct evict_job *e = mem_zalloc(1, sizeof *e);
    e->left = v->due / STEPS_A_SECOND;
    v->due %= STEPS_A_SECOND;
    memcpy(e->elsewhere, v->elsewhere, sizeof e->elsewhere);
    v->busy = true;
    v->first = (v->first + 1) % broker_worker_count(h->broker);
    job_worker(h, NULL, v->first, &e->job, evict_run, evicted);
}

struct evacuation *evacuation_create(struct http *h)
{
    struct evacuation *v = mem_zalloc(1, sizeof *v);
    v->step = event_new(h->base, -1, EV_PERSIST, on_step, h);
    return v;
}

void evacuation_destroy(struct evacuation *v)
{
    event_free(v->step);
    mem_free(v);
}

/* ---- how far it is */
static json_t *status_json(const struct http *h)
{
    const struct evacuation *v = h->evacuation;
    if (!h->evacuated) {
        return json_pack("{s:s}", "status", "disabled");
    }
    return json_pack(
        "{s:s,s:s,s:s,s:I,s:I,s:{s:I,s:I}}", "status", "enabled", "process",
        "evacuation", "state", v->empty ? "prohibiting" : "evicting_conns",
        "connection_eviction_rate", (json_int_t)v->rate, "connection_goal",
        (json_int_t)0, "stats", "initial_connected", (json_int_t)v->initial,
        "current_connected", (json_int_t)h->now.connections);
}

static void reply_status(struct request *q)
{
    request_reply(q, 200, status_json(q->http));
}

void api_evacuation_status(struct request *q)
{
    metrics_refresh(q, reply_status);
}

static void add_node(struct http *h, json_t *rows, uint64_t node,
                     json_t *status)
{
    if (bytes_equal_str(json_get_bytes(status, "status"), "enabled")) {
        json_object_set_new(status, "node", node_name_json(h, node));
        json_array_append(rows, status);
    }
}

/* Names of the members that are not among these bits. */
static json_t *others_json(struct http *h, uint64_t nodes)
{
    json_t *names = json_array();
    for (size_t i = 0; i < h->status.member_count; i++) {
        uint64_t id = h->status.members[i].id;
        if ((nodes & CLUSTER_NODE_BIT(id)) == 0) {
            json_array_append_new(names, node_name_json(h, id));
        }
    }
    return names;
}

static void reply_all(struct request *q)
{
    const struct peers *p = q->state;
    json_t *rows = json_array();
    json_t *own = status_json(q->http);
    add_node(q->http, rows, http_self(q->http), own);
    json_decref(own);
    uint64_t answered = CLUSTER_NODE_BIT(http_self(q->http));
    for (size_t i = 0; i < p->count; i++) {
        if (p->v[i].ok) {
            answered |= CLUSTER_NODE_BIT(p->v[i].node);
            add_node(q->http, rows, p->v[i].node, p->v[i].body);
        }
    }
    request_reply(q, 200,
                  json_pack("{s:o,s:o,s:[],s:[]}", "evacuations", rows,
                            "unanswered", others_json(q->http, answered),
                            "purges", "rebalances"));
}

static void all_told(struct request *q, struct peers *p)
{
    metrics_refresh(q, reply_all);
}

void api_evacuation_all(struct request *q)
{
    peers_ask(q, peers_live(q->http), "/load_rebalance/status", all_told);
}

/* For load balancers. */
void api_evacuation_check(struct request *q)
{
    if (q->http->evacuated) {
        request_error(q, 503, "NODE_EVACUATING",
                      "this node is being evacuated");
    } else {
        request_reply(q, 200, json_object());
    }
}

/* ---- starting and stopping */

/* NULL, or what is wrong. */
static const char *take_order(const json_t *body, struct evacuation *v)
{
    const json_t *rate = json_object_get(body, "conn_evict_rate");
    struct bytes to = json_get_bytes(body, "redirect_to");
    json_int_t n = rate == NULL ? RATE_DEFAULT : json_integer_value(rate);
    if (n < 1 || n > RATE_MAX) {
        return "conn_evict_rate must be 1 to 1000000 clients per second";
    }
    if (to.len >= REFERENCE_SIZE) {
        return "redirect_to must be one or more HOST:PORT, at most 255 bytes";
    }
    v->rate = (unsigned)n;
    memset(v->elsewhere, 0, sizeof v->elsewhere);
    if (to.len > 0) {
        memcpy(v->elsewhere, to.p, to.len);
    }
    return NULL;
}

static void start_here(struct request *q)
{
    struct http *h = q->http;
    struct evacuation *v = h->evacuation;
    if (h->evacuated) {
        request_error(q, 400, "BAD_REQUEST",
                      "the node is already being evacuated");
        return;
    }
    const char *wrong = take_order(q->body, v);
    if (wrong == NULL && peers_live(h) == 0 && v->elsewhere[0] == '\0') {
        wrong = "no other node is running; start one, or set redirect_to";
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return;
    }
    struct timeval step = clock_timeval(1000 / STEPS_A_SECOND);
    h->evacuated = true;
    v->empty = false;
    v->due = 0;
    v->initial = h->now.connections;
    (void)event_add(v->step, &step);
    listeners_refuse(h);
    log_notice("admin", "evacuation started: rate=%u clients=%llu", v->rate,
               (unsigned long long)v->initial);
    request_reply(q, 200, status_json(h));
}

static void stop_here(struct request *q)
{
    struct http *h = q->http;
    struct evacuation *v = h->evacuation;
    if (!h->evacuated) {
        request_error(q, 400, "BAD_REQUEST", "the node is not being evacuated");
        return;
    }
    h->evacuated = false;
    (void)event_del(v->step);
    listeners_accept(h);
    log_notice("admin", "evacuation stopped; accepting connections again");
    request_reply(q, 200, status_json(h));
}

void api_evacuation_start(struct request *q)
{
    node_answer(q, start_here);
}

void api_evacuation_stop(struct request *q)
{
    node_answer(q, stop_here);
}
