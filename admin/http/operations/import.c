/* The whole batch is validated first. The cluster thread then says what exists
 * already, and the remaining records go through the log in order. */
#include "admin/http/operations/import.h"

#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/core/routes_barrier.h"
#include "base/base64.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/state/commands/import.h"

struct batch {
    size_t count;
    struct buf encoded[IMPORT_BATCH_MAX];
    struct import_record records[IMPORT_BATCH_MAX]; /* views into `encoded` */
    enum import_status results[IMPORT_BATCH_MAX];
    struct import_capacity capacity;
    bool dry_run, unconfirmed, storage_full;
    size_t submitted; /* and not yet answered */
};

struct preview {
    struct job job;
    struct batch *batch; /* the request's state, which outlives the job */
};

static void batch_close(void *state)
{
    struct batch *b = state;
    for (size_t i = 0; i < b->count; i++) {
        buf_close(&b->encoded[i]);
    }
}

/* ---- response */

static json_t *limit_json(uint64_t left)
{
    return left > INT64_MAX ? json_null() : json_uint(left);
}

static void reply(struct request *q)
{
    const struct batch *b = q->state;
    if (b->unconfirmed) {
        request_unconfirmed(q);
        return;
    }
    json_t *results = json_array();
    for (size_t i = 0; i < b->count; i++) {
        json_array_append_new(results,
                              json_string(import_status_name(b->results[i])));
    }
    request_reply(q, 200,
                  json_pack("{s:o,s:{s:o,s:o,s:o}}", "results", results,
                            "capacity", "retained",
                            limit_json(b->capacity.retained), "retained_bytes",
                            limit_json(b->capacity.retained_bytes), "sessions",
                            limit_json(b->capacity.sessions)));
}

/* Messages for the imported subscriptions can follow the response at once. */
static void conclude(struct request *q)
{
    const struct batch *b = q->state;
    if (b->dry_run || b->unconfirmed) {
        reply(q);
    } else {
        routes_barrier_wait(q, reply);
    }
}

/* ---- applying */

static void applied(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    struct batch *b = q->state;
    if (s->status != 0 || s->ignored || s->reason != 0) {
        b->unconfirmed = true;
    } else {
        b->results[s->number] = (enum import_status)s->id;
    }
    if (--b->submitted == 0) {
        conclude(q);
    }
}

static void submit(struct request *q, size_t index)
{
    struct batch *b = q->state;
    struct import_record *record = &b->records[index];
    struct buf encoded = {0};
    record->session.queue_max = q->http->limits.queued_max;
    record->session.queue_bytes_max = q->http->limits.queued_bytes_max;
    import_record_encode(&encoded, record);
    const struct command command = {.type = COMMAND_IMPORT,
                                    .import = buf_bytes(&encoded)};
    b->submitted++;
    job_submit(q, &command, index, applied);
    buf_close(&encoded);
}

static void previewed(struct request *q, struct job *j)
{
    struct batch *b = q->state;
    size_t bytes = 0;
    if (b->storage_full) {
        request_refuse(
            q, REASON_QUOTA_EXCEEDED,
            "the cluster is not accepting messages; check its alarms "
            "and free disk space");
        return;
    }
    for (size_t i = 0; i < b->count; i++) {
        bytes += b->encoded[i].len;
    }
    if (!b->dry_run && !job_may_submit(q->http, b->count, bytes)) {
        request_refuse_change(q);
        return;
    }
    for (size_t i = 0; i < b->count && !b->dry_run; i++) {
        if (b->results[i] == IMPORT_DONE) {
            submit(q, i);
        }
    }
    if (b->submitted == 0) {
        conclude(q);
    }
}

/* On the cluster thread. */
static void preview(void *replica, struct job *j)
{
    struct batch *b = ((struct preview *)j)->batch;
    struct machine *m = replica_machine(replica);
    b->capacity = import_capacity(m);
    b->storage_full =
        cluster_refusal(replica_cluster(replica)) != CLUSTER_ACCEPTS;
    for (size_t i = 0; i < b->count; i++) {
        b->results[i] = import_preview(m, &b->records[i]);
    }
}

/* ---- validation */

/* The option that keeps this node from accepting the message, or NULL. */
static const char *violated_option(const struct import_record *r,
                                   const struct api_limits *limits)
{
    const struct message_parts *m = &r->message;
    if (r->type == IMPORT_RETAINED && !limits->retain_available) {
        return "retain_available";
    }
    if (limits->message_size_max != 0 &&
        m->payload.len > limits->message_size_max) {
        return "message_size_limit";
    }
    if (limits->packet_size_max != 0 &&
        m->topic.len + m->properties.len + m->payload.len >
            limits->packet_size_max) {
        return "max_packet_size";
    }
    return NULL;
}

/* Responds and returns false if the record is not acceptable. */
static bool add_record(struct request *q, struct batch *b, const json_t *text)
{
    struct buf *encoded = &b->encoded[b->count];
    struct import_record *record = &b->records[b->count++];
    if (!base64_decode(encoded, bytes_str(json_string_value(text))) ||
        !import_record_decode(record, buf_bytes(encoded))) {
        request_error(
            q, 400, "BAD_REQUEST",
            "record %zu is invalid; use the avocetctl of this version",
            b->count);
        return false;
    }
    const char *option = violated_option(record, &q->http->limits);
    if (option != NULL) {
        request_error(
            q, 400, "BAD_REQUEST",
            "the message to \"%s\" (%zu bytes) is not allowed by %s; change "
            "that option",
            LOG_TEXT(record->message.topic.p, record->message.topic.len),
            record->message.payload.len, option);
    }
    return option == NULL;
}

void api_data_import(struct request *q)
{
    if (!request_wants_object(q)) {
        return;
    }
    const json_t *records = json_object_get(q->body, "records");
    size_t count = json_array_size(records);
    if (count == 0 || count > IMPORT_BATCH_MAX) {
        request_error(q, 400, "BAD_REQUEST",
                      "records must be an array of 1 to %u strings",
                      IMPORT_BATCH_MAX);
        return;
    }
    struct batch *b = request_state(q, sizeof *b, batch_close);
    b->dry_run = bytes_equal_str(query_get(&q->query, "dry_run"), "true");
    for (size_t i = 0; i < count; i++) {
        if (!add_record(q, b, json_array_get(records, i))) {
            return;
        }
    }
    struct preview *job = mem_zalloc(1, sizeof *job);
    job->batch = b;
    job_cluster(q->http, q, &job->job, preview, previewed);
}
