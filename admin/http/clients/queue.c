/* GET /clients/{clientid}/mqueue_messages, …/inflight_messages: what waits for
 * a client with a durable session, and what it has not acknowledged. Messages
 * for transient clients pass by their worker and cannot be listed. */
#include "admin/http/clients/handlers.h"
#include "admin/http/core/context.h"
#include "admin/http/core/dates.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/message_row.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/backlog.h"

/* Copied in one turn of the cluster thread; limits beyond are cut. */
#define MESSAGES_MAX      100u
#define PAYLOAD_MAX       (1u << 20)
#define PAYLOAD_SHOWN_MAX 16384u
#define DEFAULT_LIMIT     20u
/* Positions from here on are in the backlog on disk. */
#define ON_DISK (UINT64_C(1) << 59)

enum payload { PAYLOAD_BASE64, PAYLOAD_PLAIN, PAYLOAD_NONE };

struct queue_job {
    struct job job;
    bool inflight;  /* or else those that wait */
    uint64_t after; /* number in the queue */
    uint64_t limit, payload_max;
    enum payload payload;
    bool found;
    bool busy;                     /* the disk could not be read now */
    bool more;                     /* the listing of the disk ended early */
    const struct machine *machine; /* on the cluster thread */
    uint64_t start, last, count;
    struct buf rows;
};

static void queue_drop(struct job *j)
{
    buf_close(&((struct queue_job *)j)->rows);
}

/* ---- on the cluster thread */

static bool is_full(const struct queue_job *w)
{
    return w->count == w->limit || w->rows.len > PAYLOAD_MAX;
}

static bool add_row(struct queue_job *w, uint64_t position, uint64_t id,
                    const struct message_parts *m)
{
    if (is_full(w)) {
        return false;
    }
    struct machine_session from = {0};
    (void)machine_session_by_id(w->machine, m->origin, &from);
    bool shown = w->payload != PAYLOAD_NONE && m->payload.len <= w->payload_max;
    const struct message_row row = {
        .id = id,
        .published_ms = m->published_ms,
        .qos = m->qos,
        .topic = m->topic,
        .client_id = from.client_id,
        .username = from.username,
        .payload = shown ? m->payload : bytes_of(NULL, 0),
    };
    message_row_put(&w->rows, &row);
    buf_add_u8(&w->rows, shown);
    w->start = w->count++ == 0 ? position : w->start;
    w->last = position;
    return true;
}

static bool look_at(void *ctx, const struct machine_queued *m)
{
    struct queue_job *w = ctx;
    if (m->inflight != w->inflight) {
        return m->inflight; /* those in flight come first */
    }
    const struct message_parts parts = {.topic = message_topic(m->message),
                                        .payload = message_payload(m->message),
                                        .origin = m->message->origin,
                                        .published_ms =
                                            m->message->published_ms,
                                        .qos = m->qos};
    return add_row(w, m->seq, m->id, &parts);
}

static bool look_at_record(void *ctx, const struct lane_item *item)
{
    struct message_parts parts = item->record.message;
    parts.qos = backlog_record_qos(&item->record);
    return add_row(ctx, ON_DISK + item->receipt.position, item->record.id,
                   &parts);
}

static void lane_listed(void *ctx, int status, bool more, uint32_t next)
{
    struct queue_job *w = ctx;
    w->busy = status != 0;
    w->more = more;
    job_back(&w->job);
}

static void queue_run(void *owner, struct job *j)
{
    struct queue_job *w = (struct queue_job *)j;
    struct machine_session s;
    const struct lane *lane = NULL;
    w->machine = replica_machine(owner);
    w->found =
        machine_session_get(w->machine, request_parameter(j->request, 0), &s);
    if (w->found) {
        machine_queue_list(w->machine, s.id, w->after, look_at, w);
        lane = backlog_of_session(w->machine, s.id);
    }
    if (lane == NULL || w->inflight || is_full(w)) {
        job_back(j);
        return;
    }
    const struct lane_listing listing = {
        .lane = (uint32_t)lane->row.key,
        .from = w->after < ON_DISK ? lane->front : (uint32_t)(w->after + 1),
        .item = look_at_record,
        .done = lane_listed,
        .ctx = w};
    replica_list_lane(owner, &listing);
}

/* ---- the answer */

static json_t *payload_json(const struct queue_job *w, struct bytes payload)
{
    return w->payload == PAYLOAD_PLAIN ? json_bytes(payload)
                                       : json_base64(payload);
}

static json_t *rows_json(const struct queue_job *w)
{
    struct reader r = reader_of(buf_bytes(&w->rows));
    struct message_row row;
    json_t *rows = json_array();
    while (message_row_next(&r, &row)) {
        json_t *o = message_row_json(&row);
        /* EMQX tells times as numbers here. */
        json_object_set_new(o, "publish_at",
                            json_uint(date_of_event(row.published_ms)));
        json_object_set_new(o, "inserted_at",
                            json_uint(date_of_event(row.published_ms)));
        if (reader_u8(&r) != 0) {
            json_object_set_new(o, "payload", payload_json(w, row.payload));
        }
        json_array_append_new(rows, o);
    }
    return rows;
}

static void queue_done(struct request *q, struct job *j)
{
    const struct queue_job *w = (struct queue_job *)j;
    if (!w->found) {
        request_error(q, 404, "CLIENTID_NOT_FOUND", "Client ID not found");
        return;
    }
    if (w->busy && w->count == 0) {
        request_refuse(q, REASON_SERVER_BUSY,
                       "too many backlogs are being read from disk; retry");
        return;
    }
    json_t *meta = json_object();
    json_object_set_new(meta, "start",
                        json_sprintf("%llu", (unsigned long long)w->start));
    json_object_set_new(
        meta, "position",
        json_sprintf("%llu",
                     (unsigned long long)(w->count == 0 ? w->after : w->last)));
    bool hasnext = w->count > 0 && (is_full(w) || w->busy || w->more);
    json_object_set_new(meta, "hasnext", json_boolean(hasnext));
    if (hasnext) {
        json_object_set(meta, "cursor", json_object_get(meta, "position"));
    }
    request_reply(q, 200,
                  json_pack("{s:o,s:o}", "data", rows_json(w), "meta", meta));
}

/* ---- the question */

static bool take_number(const struct query *q, const char *name, uint64_t max,
                        uint64_t *out)
{
    struct bytes text = query_get(q, name);
    if (text.p != NULL && !text_number(text, out)) {
        return false;
    }
    *out = *out > max ? max : *out;
    return true;
}

static bool take_payload(const struct query *q, enum payload *out)
{
    static const char *const forms[] = {"base64", "plain", "none"};
    struct bytes text = query_get(q, "payload");
    for (unsigned i = 0; i < sizeof forms / sizeof *forms; i++) {
        if (text.p == NULL || bytes_equal_str(text, forms[i])) {
            *out = (enum payload)i;
            return true;
        }
    }
    return false;
}

static void list(struct request *q, bool inflight)
{
    struct queue_job *w = mem_zalloc(1, sizeof *w);
    w->job.drop = queue_drop;
    w->inflight = inflight;
    w->limit = DEFAULT_LIMIT;
    w->payload_max = PAYLOAD_SHOWN_MAX;
    char error[UNITS_ERROR_SIZE];
    struct bytes size = query_get(&q->query, "max_payload_bytes");
    /* EMQX calls it position, and the other lists call it cursor. */
    const char *after =
        query_get(&q->query, "cursor").len > 0 ? "cursor" : "position";
    struct bytes position = query_get(&q->query, after);
    (void)take_number(&q->query, "limit", MESSAGES_MAX, &w->limit);
    (void)take_payload(&q->query, &w->payload); /* both were validated */
    bool is_first_page = bytes_equal_str(position, "none"); /* as in EMQX */
    if (!is_first_page &&
        !take_number(&q->query, after, UINT64_MAX, &w->after)) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid %s \"%s\"; pass meta.%s of the previous "
                      "response",
                      after, LOG_TEXT(position.p, position.len), after);
    } else if (size.p != NULL &&
               units_parse_size(size, &w->payload_max, error) != 0) {
        request_error(q, 400, "BAD_REQUEST", "invalid max_payload_bytes: %s",
                      error);
    } else {
        w->payload_max =
            w->payload_max > PAYLOAD_MAX ? PAYLOAD_MAX : w->payload_max;
        job_cluster_on(q->http, q, &w->job, queue_run, queue_done);
        return;
    }
    mem_free(w);
}

void api_clients_queue(struct request *q)
{
    list(q, false);
}

void api_clients_inflight(struct request *q)
{
    list(q, true);
}
