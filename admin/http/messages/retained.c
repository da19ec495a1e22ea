/* Retained messages. */
#include "admin/http/core/connections.h"
#include "admin/http/core/context.h"
#include "admin/http/core/counting.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/message_row.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/topic.h"

#define ROUND 1000u
/* Of topics: half of the least send window, which other commits share. */
#define ROUND_BYTES (64U << 10)

/* ---- rows */
static void row_put(struct buf *out, const struct machine *m,
                    const struct retained_item *item)
{
    const struct message *msg = item->body->message;
    struct machine_session s = {0};
    (void)machine_session_by_id(m, msg->origin, &s);
    struct message_row row = {
        .id = item->body->row.key,
        .published_ms = msg->published_ms,
        .qos = msg->qos,
        .topic = message_topic(msg),
        .client_id = s.client_id,
        .username = s.username,
    };
    message_row_put(out, &row);
}

/* ---- a look-up in slices */
struct retained_job {
    struct job job;
    const struct machine *machine; /* on the cluster thread */
    struct buf filter;
    struct retained_cursor cursor;
    struct page page;
    uint64_t seen, total;
    uint64_t count_until_ms; /* see counting.h */
    bool hasnext;
    struct buf rows;
    uint64_t found;          /* rows, without page */
    struct message *message; /* a reference to the one asked for, or NULL */
};

static void retained_drop(struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    buf_close(&r->filter);
    buf_close(&r->rows);
    message_unref(r->message);
    retained_cursor_close(&r->cursor);
}

static struct retained_job *retained_job_create(struct bytes filter)
{
    struct retained_job *r = mem_zalloc(1, sizeof *r);
    r->job.drop = retained_drop;
    buf_add(&r->filter, filter.p, filter.len);
    return r;
}

static void look_at(void *ctx, const struct retained_item *item)
{
    struct retained_job *r = ctx;
    if (!scope_has_topic(r->job.request->scope,
                         message_topic(item->body->message))) {
        return;
    }
    r->seen++;
    if (r->seen > r->page.skip + r->page.limit) {
        r->hasnext = true;
    } else if (r->seen > r->page.skip) {
        row_put(&r->rows, r->machine, item);
    }
}

static void list_run(void *owner, struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    r->machine = replica_machine(owner);
    const struct retained *all = machine_retained(replica_machine(owner));
    r->total = retained_count(all);
    bool lists_all = r->filter.len == 0 && j->request->scope == NULL &&
                     retained_next_expiry(all) > replica_now_ms(owner);
    if (lists_all && r->cursor.last.len == 0) {
        r->seen = retained_cursor_skip(all, &r->cursor, r->page.skip);
        r->count_until_ms = 0; /* the total is exact */
    }
    retained_scan(all, buf_bytes(&r->filter), &r->cursor, HTTP_SLICE / 8,
                  replica_now_ms(owner), look_at, r);
}

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct message_row row;
    (void)message_row_next(in, &row);
    return message_row_json(&row);
}

static void list_done(struct request *q, struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    if (!request_page_fits(q, r->rows.len)) {
        return;
    }
    if (!r->cursor.done &&
        (!r->hasnext || clock_boot_ms() < r->count_until_ms)) {
        job_cluster_again(j);
        return;
    }
    bool filtered = query_has(&q->query, "topic") || q->scope != NULL;
    uint64_t count = filtered ? PAGE_COUNT_UNKNOWN : r->total;
    if (r->count_until_ms != 0 && r->cursor.done) {
        count = r->seen;
    }
    list_reply(q, j, page_meta(&r->page, count, r->hasnext),
               buf_bytes(&r->rows), next_row);
}

/* ?topic=, by default "#". Returns false after answering 400. */
static bool query_filter(struct request *q, struct bytes *out)
{
    struct bytes filter = query_get(&q->query, "topic");
    *out = filter.p == NULL ? bytes_str("#") : filter;
    return request_wants_filter(q, *out, "BAD_REQUEST");
}

void api_retained_list_messages(struct request *q)
{
    struct page page;
    struct bytes filter;
    if (!request_page(q, &page) || !query_filter(q, &filter)) {
        return;
    }
    /* Unlike "#", no filter also lists the topics that begin with '$'. */
    struct retained_job *r = retained_job_create(query_get(&q->query, "topic"));
    r->page = page;
    r->count_until_ms = counting_deadline_ms(&q->query);
    job_cluster(q->http, q, &r->job, list_run, list_done);
}

/* ---- one message */

static void not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "no retained message for \"%s\"",
                  PARAMETER_TEXT(q, 0));
}

static void get_run(void *owner, struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    struct machine *m = replica_machine(owner);
    const struct retained_item *item =
        retained_get(machine_retained(m), buf_bytes(&r->filter));
    if (item == NULL) {
        return;
    }
    const struct message *msg = item->body->message;
    bool expired =
        msg->expires_ms != 0 && msg->expires_ms <= replica_now_ms(owner);
    if (!expired) {
        r->message = message_ref(item->body->message);
        row_put(&r->rows, m, item);
    }
}

static void get_done(struct request *q, struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    struct reader reader = reader_of(buf_bytes(&r->rows));
    struct message_row row;
    if (!message_row_next(&reader, &row)) {
        not_found(q);
        return;
    }
    if (!connections_can_send(q->http->connections, message_size(r->message))) {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "this node has too many unsent responses for a payload "
                      "of %u bytes; retry later, or read it over MQTT",
                      r->message->payload_len);
        return;
    }
    json_t *o = message_row_json(&row);
    json_object_set_new(o, "payload", json_base64(message_payload(r->message)));
    struct bytes failure = job_failure_of(message_properties(r->message));
    if (failure.len > 0) {
        json_object_set_new(o, "job_failure", json_bytes(failure));
    }
    request_reply(q, 200, o);
}

void api_retained_get_message(struct request *q)
{
    struct retained_job *r = retained_job_create(request_parameter(q, 0));
    job_cluster(q->http, q, &r->job, get_run, get_done);
}

/* ---- DELETE: a retained message without payload clears the topic, as MQTT
 * has it [MQTT-3.3.1-6]; subscribers see it. */
struct clearing {
    struct bytes filter;
    /* Each topic is visited once, however often its device publishes. */
    struct buf after;     /* the topics up to this one are done */
    struct buf round_end; /* the last topic of the current round */
    bool is_last_round;
    bool is_refused;         /* a part of the current round */
    bool has_found;          /* in this request, or in the one it continues */
    uint64_t deleted_before; /* the current round */
    unsigned refused_rounds; /* in a row */
    uint64_t until_ms;       /* boot time; no further round starts after it */
};

/* Bytes. A prefix of a topic sorts before it, so a cut cursor skips nothing. */
#define CURSOR_MAX 1024U

/* A node whose log is full refuses even these, usually for a moment. */
#define REFUSED_PAUSE_MS   100U
#define REFUSED_ROUNDS_MAX 30U

static void find_topic(void *ctx, const struct retained_item *item)
{
    struct retained_job *r = ctx;
    buf_add_blob(&r->rows, message_topic(item->body->message));
    r->found++;
}

static void find_run(void *owner, struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    retained_scan(machine_retained(replica_machine(owner)),
                  buf_bytes(&r->filter), &r->cursor, HTTP_SLICE / 8, 0,
                  find_topic, r);
}

static void clear_on(struct request *q);

static void clear_again(struct request *q, struct job *j)
{
    clear_on(q);
}

static void reply_partial(struct request *q, struct bytes after)
{
    json_t *answer = json_error(
        "SERVICE_UNAVAILABLE",
        "only a part of the messages could be deleted in time; repeat the "
        "request with this cursor to delete the others");
    json_object_set_new(answer, "deleted", json_uint(q->deleted));
    json_object_set_new(answer, "cursor",
                        json_bytes(utf8_truncate(after, CURSOR_MAX)));
    request_reply(q, 503, answer);
}

static void end_round(struct request *q, struct job *j)
{
    struct clearing *c = q->state;
    bool has_deleted = q->deleted > c->deleted_before;
    if (!c->is_refused) {
        buf_clear(&c->after);
        buf_add(&c->after, c->round_end.data, c->round_end.len);
    }
    if (c->is_last_round && !c->is_refused) {
        request_no_content(q);
    } else if (has_deleted && clock_boot_ms() >= c->until_ms) {
        reply_partial(q, buf_bytes(&c->after));
    } else if (has_deleted) {
        c->deleted_before = q->deleted;
        c->refused_rounds = 0;
        request_hurry(q, REQUEST_TIMEOUT_MS);
        clear_on(q);
    } else if (++c->refused_rounds < REFUSED_ROUNDS_MAX) {
        job_pause(j, REFUSED_PAUSE_MS, clear_again);
    } else {
        request_refuse(q, REASON_QUOTA_EXCEEDED,
                       "the deletion was refused at a limit; check the alarms, "
                       "and retry");
    }
}

static void cleared(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    struct clearing *c = q->state;
    bool refused = s->reason == REASON_QUOTA_EXCEEDED;
    c->is_refused |= s->status != 0 || refused;
    q->deleted += s->status == 0 && !refused;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (q->jobs == 0) {
        end_round(q, j);
    }
}

static void clear(struct request *q, struct bytes topic)
{
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .message = {.topic = topic, .retain = true}}};
    job_submit(q, &c, 0, cleared);
}

static void found(struct request *q, struct job *j)
{
    struct retained_job *r = (struct retained_job *)j;
    struct clearing *c = q->state;
    if (!r->cursor.done && r->found < ROUND && r->rows.len < ROUND_BYTES) {
        job_cluster_again(j);
        return;
    }
    if (r->found == 0 && !c->has_found && q->parameters.count > 0) {
        not_found(q);
    } else if (r->found == 0) {
        request_no_content(q);
    } else if (!job_may_submit(q->http, r->found, 0)) {
        request_refuse_change(q);
    } else {
        struct reader reader = reader_of(buf_bytes(&r->rows));
        struct bytes topic = {0};
        for (size_t bytes = 0; reader_left(&reader) > 0 && bytes < ROUND_BYTES;
             bytes += topic.len) {
            topic = reader_blob(&reader);
            clear(q, topic);
        }
        c->has_found = true;
        c->is_refused = false;
        c->is_last_round = r->cursor.done && reader_left(&reader) == 0;
        buf_clear(&c->round_end);
        buf_add(&c->round_end, topic.p, topic.len);
    }
}

static void clear_on(struct request *q)
{
    const struct clearing *c = q->state;
    struct retained_job *r = retained_job_create(c->filter);
    buf_add(&r->cursor.last, c->after.data, c->after.len);
    job_cluster(q->http, q, &r->job, find_run, found);
}

static void clearing_close(void *state)
{
    struct clearing *c = state;
    buf_close(&c->after);
    buf_close(&c->round_end);
}

static void clear_begin(struct request *q, struct bytes filter)
{
    struct clearing *c = request_state(q, sizeof *c, clearing_close);
    struct bytes cursor = query_get(&q->query, "cursor");
    buf_add(&c->after, cursor.p, cursor.len);
    c->has_found = cursor.p != NULL;
    c->filter = filter;
    c->until_ms = q->deadline_ms;
    q->deletes = true;
    clear_on(q);
}

void api_retained_delete(struct request *q)
{
    if (request_wants_filter(q, request_parameter(q, 0), "BAD_REQUEST")) {
        clear_begin(q, request_parameter(q, 0));
    }
}

void api_retained_delete_all(struct request *q)
{
    struct bytes filter;
    if (query_filter(q, &filter)) {
        clear_begin(q, filter);
    }
}
