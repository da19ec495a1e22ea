#include "admin/http/clients/live.h"

#include "admin/http/clients/handlers.h"
#include "admin/http/clients/paused.h"
#include "admin/http/clients/sessions.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/peers.h"
#include "base/mem.h"
#include "broker/net/worker.h"

#define PEER_TIMEOUT_MS 1000u

/* The order of the numbers that nodes exchange. The field `paused` follows
 * them, and later additions must follow that. */
/* clang-format off */
#define LIVE_FIELDS(X) \
    X(received_bytes) X(received_packets) X(received_messages) \
    X(sent_bytes) X(sent_packets) X(sent_messages) \
    X(dropped_queue_full) X(dropped_expired) X(dropped_too_large) \
    X(awaiting_release) X(inflight) X(inflight_max) \
    X(queued) X(subscriptions)
/* clang-format on */

struct slot {
    uint64_t node, conn; /* node 0: offline */
    bool found;
    struct session_info info; /* without its strings */
    json_t *paused;           /* NULL: not known */
};

struct live {
    struct slot *slots;
    size_t count;
    struct buf rows;
    json_t *meta;
    struct http *http;
    size_t next;
};

static void live_close(void *state)
{
    struct live *live = state;
    for (size_t i = 0; i < live->count; i++) {
        json_decref(live->slots[i].paused);
    }
    mem_free(live->slots);
    buf_close(&live->rows);
    json_decref(live->meta);
}

static json_t *pack(const struct slot *slot)
{
    const struct session_info *info = &slot->info;
    json_t *numbers = json_array();
#define PACK(field) json_array_append_new(numbers, json_uint(info->field));
    LIVE_FIELDS(PACK)
#undef PACK
    json_array_append(numbers, slot->paused);
    return numbers;
}

static void unpack(struct slot *slot, const json_t *numbers)
{
    struct session_info *info = &slot->info;
    size_t i = 0;
#define UNPACK(field)                                                          \
    info->field = (__typeof__(info->field))json_integer_value(                 \
        json_array_get(numbers, i++));
    LIVE_FIELDS(UNPACK)
#undef UNPACK
    slot->paused = json_incref(json_array_get(numbers, i));
}

/* ---- the response */

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct live *live = q->state;
    struct machine_session s;
    (void)client_next(in, &s);
    const struct slot *slot = &live->slots[live->next++];
    json_t *row = client_json(live->http, &s, slot->found ? &slot->info : NULL);
    if (slot->paused != NULL) {
        json_object_set(row, "paused", slot->paused);
    }
    return row;
}

static void reply_when_complete(struct request *q)
{
    struct live *live = q->state;
    if (q->jobs > 0) {
        return;
    }
    if (live->meta != NULL) {
        list_reply(q, NULL, json_incref(live->meta), buf_bytes(&live->rows),
                   next_row);
        return;
    }
    json_t *all = json_array();
    for (size_t i = 0; i < live->count; i++) {
        const struct slot *slot = &live->slots[i];
        json_array_append_new(all, slot->found ? pack(slot) : json_null());
    }
    request_reply(q, 200, all);
}

/* ---- this node's workers: each writes only the slots of its own clients */

struct worker_job {
    struct job job;
    struct live *live;
    uint64_t node;
    unsigned worker;
};

static bool is_on_worker(const struct slot *slot, uint64_t node,
                         unsigned worker)
{
    return slot->node == node && EXCHANGE_CONN_WORKER(slot->conn) == worker;
}

static void worker_run(void *owner, struct job *j)
{
    const struct worker_job *w = (const struct worker_job *)j;
    for (size_t i = 0; i < w->live->count; i++) {
        struct slot *slot = &w->live->slots[i];
        const struct session *s =
            is_on_worker(slot, w->node, w->worker)
                ? u64map_get(&worker_sessions(owner)->by_conn, slot->conn)
                : NULL;
        if (s != NULL) {
            session_info(s, &slot->info);
            slot->info.client_id = (struct bytes){0};
            slot->paused = paused_json(s);
            slot->found = true;
        }
    }
}

static void worker_done(struct request *q, struct job *j)
{
    reply_when_complete(q);
}

static void ask_workers(struct request *q, struct live *live)
{
    uint64_t self = http_self(q->http);
    for (unsigned w = 0; w < broker_worker_count(q->http->broker); w++) {
        size_t i = 0;
        while (i < live->count && !is_on_worker(&live->slots[i], self, w)) {
            i++;
        }
        if (i < live->count) {
            struct worker_job *job = mem_zalloc(1, sizeof *job);
            *job = (struct worker_job){.live = live, .node = self, .worker = w};
            job_worker(q->http, q, w, &job->job, worker_run, worker_done);
        }
    }
}

/* ---- other nodes */

static void peer_done(struct request *q, struct job *j)
{
    const struct ask *ask = (const struct ask *)j;
    struct live *live = q->state;
    size_t next = 0;
    for (size_t i = 0; ask->ok && ask->status == 200 && i < live->count; i++) {
        struct slot *slot = &live->slots[i];
        if (slot->node == ask->node) {
            const json_t *numbers = json_array_get(ask->body, next++);
            slot->found = json_is_array(numbers);
            unpack(slot, numbers);
        }
    }
    reply_when_complete(q);
}

static void ask_peer(struct request *q, const struct live *live, uint64_t node)
{
    json_t *connections = json_array();
    for (size_t i = 0; i < live->count; i++) {
        if (live->slots[i].node == node) {
            json_array_append_new(connections, json_id(live->slots[i].conn));
        }
    }
    struct ask_what what = {.node = node,
                            .method = HTTP_GET,
                            .path = bytes_str("/internal/connections"),
                            .body = connections,
                            .timeout_ms = PEER_TIMEOUT_MS};
    job_ask(q->http, q, &what, peer_done);
}

void live_reply(struct request *q, struct buf rows, json_t *meta)
{
    struct live *live = request_state(q, sizeof *live, live_close);
    *live = (struct live){.rows = rows, .meta = meta, .http = q->http};
    struct reader in = reader_of(buf_bytes(&rows));
    struct machine_session s;
    size_t capacity = 0;
    uint64_t nodes = 0;
    while (client_next(&in, &s)) {
        live->slots = mem_grow(live->slots, &capacity, live->count + 1,
                               sizeof *live->slots);
        uint64_t node = s.online ? s.node : 0;
        live->slots[live->count++] =
            (struct slot){.node = node, .conn = s.conn};
        nodes |= node == 0 ? 0 : CLUSTER_NODE_BIT(node);
    }
    nodes &= peers_live(q->http);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((nodes & CLUSTER_NODE_BIT(id)) != 0) {
            ask_peer(q, live, id);
        }
    }
    ask_workers(q, live);
    reply_when_complete(q);
}

/* The body lists connection ids; the response has their numbers, or null. */
void api_connections_internal(struct request *q)
{
    struct live *live = request_state(q, sizeof *live, live_close);
    live->count = json_array_size(q->body);
    live->slots = mem_zalloc(live->count + 1, sizeof *live->slots);
    for (size_t i = 0; i < live->count; i++) {
        const json_t *id = json_array_get(q->body, i);
        if (text_hex(bytes_of(json_string_value(id), json_string_length(id)),
                     &live->slots[i].conn)) {
            live->slots[i].node = http_self(q->http);
        }
    }
    ask_workers(q, live);
    reply_when_complete(q);
}
