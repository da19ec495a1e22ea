/* GET /slow_subscriptions: the clients that are most behind, as everything is
 * at this moment; nothing is measured while messages pass. Durable sessions are
 * in the machine, with their queues; of the others each node asks its workers.
 * Only the workers know who holds jobs of a shared group and is silent. */
#include "admin/http/clients/handlers.h"
#include "admin/http/clients/slow_top.h"
#include "admin/http/core/context.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/net/worker.h"

#include <stdlib.h>

/* A durable session has messages in hand at any time: it is behind when the
 * oldest one is that old. */
#define BEHIND_MS    1000u
#define WORKER_SLICE 5000u
/* A holder of jobs is listed after so long, or when it raises the alarm. */
#define SILENT_MS 30000u

struct slow_job {
    struct job job;
    struct slow_top top;
    bool end;
    uint64_t self;
    /* in the machine */
    const struct machine *machine;
    uint64_t after, now_ms;
    unsigned budget;
    /* in a worker */
    unsigned worker;
    size_t cursor;
    uint64_t silent_ms; /* the shortest silence that is listed */
};

static void slow_drop(struct job *j)
{
    slow_top_close(&((struct slow_job *)j)->top);
}

/* ---- on the cluster thread */

static bool take_first(void *ctx, const struct machine_queued *q)
{
    struct slow_client *c = ctx;
    c->topic = message_topic(q->message);
    c->oldest_ms = q->message->published_ms;
    return false;
}

static bool look_at(void *ctx, const struct machine_session *s)
{
    struct slow_job *w = ctx;
    if (w->budget-- == 0) {
        w->end = false;
        return false;
    }
    w->after = s->id;
    struct slow_client c = {.client_id = s->client_id,
                            .node = s->node,
                            .queued = s->queued,
                            .inflight = s->inflight};
    if (s->durable && slow_behind(&c) > 0 &&
        !bridge_is_incoming_id(s->client_id)) {
        machine_queue_list(w->machine, s->id, 0, take_first, &c);
        if (c.oldest_ms + BEHIND_MS <= w->now_ms) {
            slow_top_offer(&w->top, &c);
        }
    }
    return true;
}

static void machine_run(void *owner, struct job *j)
{
    struct slow_job *w = (struct slow_job *)j;
    w->machine = replica_machine(owner);
    w->now_ms = replica_now_ms(owner);
    w->budget = HTTP_SLICE;
    w->end = true;
    machine_sessions_list(w->machine, w->after, look_at, w);
}

/* ---- on a worker */

static void offer_silent(void *ctx, const struct session_info *info)
{
    struct slow_job *w = ctx;
    const struct slow_client c = {.client_id = info->client_id,
                                  .node = w->self,
                                  .queued = info->queued,
                                  .inflight = info->inflight,
                                  .silent_ms = info->jobs_silent_ms};
    slow_top_offer(&w->top, &c);
}

static void worker_run(void *owner, struct job *j)
{
    struct slow_job *w = (struct slow_job *)j;
    const struct session_host *host = worker_sessions(owner);
    for (unsigned i = 0; i < WORKER_SLICE; i++) {
        uint64_t conn;
        const struct session *s =
            u64map_next(&host->by_conn, &w->cursor, &conn);
        struct session_info info;
        if (s == NULL) {
            session_host_each_silent(worker_sessions(owner), w->silent_ms,
                                     offer_silent, w);
            w->end = true;
            return;
        }
        session_info(s, &info);
        /* Beyond what it may have in flight: its window is full. */
        if (!info.durable && info.queued > 0) {
            const struct slow_client c = {.client_id = info.client_id,
                                          .node = w->self,
                                          .queued = info.queued,
                                          .inflight = info.inflight};
            slow_top_offer(&w->top, &c);
        }
    }
}

/* ---- the answer */

static json_t *client_json_of(struct http *h, const struct slow_client *c)
{
    uint64_t now_ms = replica_now_ms(h->replica);
    bool known = c->oldest_ms != 0;
    json_t *o = json_object();
    json_object_set_new(o, "clientid", json_bytes(c->client_id));
    json_object_set_new(
        o, "node", c->node == 0 ? json_null() : node_name_json(h, c->node));
    json_object_set_new(o, "mqueue_len", json_uint(c->queued));
    json_object_set_new(o, "inflight_cnt", json_uint(c->inflight));
    json_object_set_new(o, "topic", known ? json_bytes(c->topic) : json_null());
    json_object_set_new(
        o, "timespan",
        known ? json_uint(now_ms > c->oldest_ms ? now_ms - c->oldest_ms : 0)
              : json_null());
    json_object_set_new(o, "silent_ms",
                        c->silent_ms != 0 ? json_uint(c->silent_ms)
                                          : json_null());
    json_object_set_new(o, "last_update_time", json_uint(now_ms));
    return o;
}

static uint64_t number_of(const json_t *row, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(row, name));
}

static uint64_t rank(const json_t *row)
{
    return slow_rank(
        &(struct slow_client){.queued = number_of(row, "mqueue_len"),
                              .inflight = number_of(row, "inflight_cnt"),
                              .silent_ms = number_of(row, "silent_ms")});
}

static int farther_first(const void *a, const void *b)
{
    const json_t *left = *(json_t *const *)a;
    const json_t *right = *(json_t *const *)b;
    int order = (rank(left) < rank(right)) - (rank(left) > rank(right));
    return order != 0 ? order : json_compare_field(left, right, "clientid");
}

/* A silent client may also have a row for its queue, which says more. Returns
 * an object with one row for each client id. */
static json_t *merged(const json_t *rows)
{
    json_t *clients = json_object();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        struct bytes id = json_get_bytes(row, "clientid");
        const char *key = id.p != NULL ? (const char *)id.p : "";
        json_t *other = json_object_getn(clients, key, id.len);
        json_t *silent = number_of(row, "silent_ms") != 0 ? row : other;
        json_t *kept = silent == row && other != NULL ? other : row;
        if (number_of(silent, "silent_ms") != 0) {
            json_object_set(kept, "silent_ms",
                            json_object_get(silent, "silent_ms"));
        }
        json_object_setn_nocheck(clients, key, id.len, kept);
    }
    return clients;
}

/* The first SLOW_TOP_MAX of them, in order. */
static json_t *sorted(const json_t *rows)
{
    json_t *clients = merged(rows);
    json_t **v = mem_alloc((json_object_size(clients) + 1) * sizeof(json_t *));
    json_t *out = json_array();
    size_t n = 0;
    for (void *it = json_object_iter(clients); it != NULL;
         it = json_object_iter_next(clients, it)) {
        v[n++] = json_object_iter_value(it);
    }
    qsort(v, n, sizeof(json_t *), farther_first);
    for (size_t i = 0; i < n && i < SLOW_TOP_MAX; i++) {
        json_array_append(out, v[i]);
    }
    mem_free(v);
    json_decref(clients);
    return out;
}

static void reply_when_all_are_back(struct request *q)
{
    const json_t *rows = *(json_t **)q->state;
    struct page page;
    if (q->jobs > 0) {
        return;
    }
    if (q->client == NULL) {
        request_reply(q, 200, sorted(rows));
    } else if (request_page(q, &page)) {
        list_reply_json(q, page_cut(&page, sorted(rows)));
    }
}

static void scanned(struct request *q, struct job *j)
{
    struct slow_job *w = (struct slow_job *)j;
    if (!w->end && w->machine != NULL) {
        job_cluster_again(j);
        return;
    }
    if (!w->end) {
        job_worker_again(j, w->worker);
        return;
    }
    for (size_t i = 0; i < w->top.count; i++) {
        json_array_append_new(*(json_t **)q->state,
                              client_json_of(q->http, &w->top.v[i].client));
    }
    reply_when_all_are_back(q);
}

static void told(struct request *q, struct job *j)
{
    const struct ask *a = (struct ask *)j;
    if (a->ok && a->status == 200 && json_is_array(a->body)) {
        (void)json_array_extend(*(json_t **)q->state, a->body);
    }
    reply_when_all_are_back(q);
}

/* ---- the question */

static void rows_close(void *state)
{
    json_decref(*(json_t **)state);
}

static struct slow_job *slow_job_create(const struct http *h)
{
    struct slow_job *w = mem_zalloc(1, sizeof *w);
    w->self = http_self(h);
    uint64_t alarm_ms = h->alarm_options.silence_s * UINT64_C(1000);
    w->silent_ms = alarm_ms != 0 && alarm_ms < SILENT_MS ? alarm_ms : SILENT_MS;
    w->job.drop = slow_drop;
    return w;
}

void api_slow_internal(struct request *q)
{
    json_t **rows = request_state(q, sizeof *rows, rows_close);
    *rows = json_array();
    for (unsigned i = 0; i < broker_worker_count(q->http->broker); i++) {
        struct slow_job *w = slow_job_create(q->http);
        w->worker = i;
        job_worker(q->http, q, i, &w->job, worker_run, scanned);
    }
}

void api_slow_list(struct request *q)
{
    api_slow_internal(q);
    struct slow_job *w = slow_job_create(q->http);
    job_cluster(q->http, q, &w->job, machine_run, scanned);
    uint64_t nodes = peers_live(q->http);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((nodes & CLUSTER_NODE_BIT(id)) != 0) {
            struct ask_what what = {
                .node = id,
                .method = HTTP_GET,
                .path = bytes_str("/internal/slow_subscriptions")};
            job_ask(q->http, q, &what, told);
        }
    }
}
