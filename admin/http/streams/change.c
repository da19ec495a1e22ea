/* Creates, changes and deletes streams. Each change reads the stored stream
 * first, so the leader makes them one after the other. */
#include "admin/http/core/definition.h"
#include "admin/http/core/routes_barrier.h"
#include "admin/http/dispatch/dispatch.h"
#include "admin/http/streams/draft.h"
#include "admin/http/streams/handlers.h"
#include "admin/http/streams/sample.h"
#include "base/mem.h"
#include "broker/mqtt/tenant_name.h"

/* The request's state. The body is freed while a command is pending, so this
 * has copies of its strings. */
struct change {
    struct buf name;
    struct buf filter, tenant;
    bool has_filter, has_tenant;
    uint64_t retention_ms, max_bytes; /* 0: not given */
};

struct plan {
    struct job job;
    const struct change *change;
    bool deletes;
    bool exists;
    enum stream_refusal refusal;
    uint64_t available_bytes;
    struct buf command;
    struct stream_sample result; /* only the definition */
};

static void change_close(void *state)
{
    struct change *c = state;
    buf_close(&c->name);
    buf_close(&c->filter);
    buf_close(&c->tenant);
}

static void plan_drop(struct job *j)
{
    buf_close(&((struct plan *)j)->command);
    buf_close(&((struct plan *)j)->result.filter);
}

/* True if the definition is valid by itself, whether or not it fits. */
static bool is_valid(const struct plan *p)
{
    return !p->deletes &&
           (p->refusal == STREAM_ACCEPTED || p->refusal == STREAM_NO_DISK);
}

static void plan_run(void *owner, struct job *j)
{
    struct plan *p = (struct plan *)j;
    const struct change *c = p->change;
    const struct machine *m = replica_machine(owner);
    struct bytes name = buf_bytes(&c->name);
    struct stream_record record = {.retention_ms = STREAM_RETENTION_DEFAULT_MS,
                                   .max_bytes = STREAM_BYTES_DEFAULT};
    struct stream_info stored;
    p->exists = stream_find(m, name, &stored);
    if (p->exists) {
        record = stored.record;
    }
    record.filter = c->has_filter ? buf_bytes(&c->filter) : record.filter;
    record.tenant = c->has_tenant ? buf_bytes(&c->tenant) : record.tenant;
    record.retention_ms =
        c->retention_ms != 0 ? c->retention_ms : record.retention_ms;
    record.max_bytes = c->max_bytes != 0 ? c->max_bytes : record.max_bytes;
    if (p->exists && stored.built_in) {
        p->refusal = STREAM_RESERVED_NAME;
    } else if (!p->deletes) {
        p->refusal = stream_check(m, name, &record);
        p->available_bytes = stream_bytes_available(m, name);
    }
    if (is_valid(p)) {
        stream_sample_define(&p->result, name, &record);
    }
    if (p->refusal == STREAM_ACCEPTED && (p->exists || !p->deletes)) {
        stream_propose_record(&p->command, name, p->deletes ? NULL : &record);
    }
}

static void reply_stream(struct request *q)
{
    const struct change *c = q->state;
    streams_reply_one(q, buf_bytes(&c->name));
}

static void committed(struct request *q, struct job *j)
{
    if (definition_is_stored(q, j, "streams")) {
        routes_barrier_wait(q, reply_stream);
    }
}

static void plan_done(struct request *q, struct job *j)
{
    const struct plan *p = (const struct plan *)j;
    struct bytes name = buf_bytes(&p->change->name);
    if (q->method == HTTP_POST && p->exists) {
        request_error(q, 400, "ALREADY_EXISTS", "stream \"%s\" already exists",
                      BYTES_TEXT(name));
    } else if (q->method != HTTP_POST && !p->exists) {
        streams_reply_missing(q, name);
    } else if (definition_is_dry_run(q) && is_valid(p)) {
        definition_preview(q, stream_json(&p->result),
                           json_pack("{s:o}", "available_bytes",
                                     json_uint(p->available_bytes)));
    } else if (p->refusal != STREAM_ACCEPTED) {
        stream_draft_refuse(q, name, p->refusal, p->available_bytes);
    } else {
        definition_submit(q, buf_bytes(&p->command), committed);
    }
}

static void plan(struct request *q)
{
    struct plan *p = mem_zalloc(1, sizeof *p);
    p->job.drop = plan_drop;
    p->change = q->state;
    p->deletes = q->method == HTTP_DELETE;
    job_cluster(q->http, q, &p->job, plan_run, plan_done);
}

static void begin(struct request *q, struct bytes name,
                  const struct stream_record *draft)
{
    if (!request_is_on_leader(q)) {
        return;
    }
    struct change *c = request_state(q, sizeof *c, change_close);
    buf_add(&c->name, name.p, name.len);
    buf_add(&c->filter, draft->filter.p, draft->filter.len);
    c->has_filter = draft->filter.p != NULL;
    buf_add(&c->tenant, draft->tenant.p, draft->tenant.len);
    c->has_tenant = draft->tenant.p != NULL;
    c->retention_ms = draft->retention_ms;
    c->max_bytes = draft->max_bytes;
    turn_take(q, plan);
}

void api_streams_create(struct request *q)
{
    struct stream_record draft;
    if (!stream_draft_read(q, &draft)) {
        return;
    }
    struct bytes name = json_get_bytes(q->body, "name");
    if (name.p == NULL || draft.filter.p == NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "name and topic_filter are required");
        return;
    }
    if (bytes_equal_str(name, ".") || bytes_equal_str(name, "..")) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid stream name \"%s\": HTTP clients remove it from "
                      "a path",
                      BYTES_TEXT(name));
        return;
    }
    begin(q, name, &draft);
}

void api_streams_update(struct request *q)
{
    struct stream_record draft;
    if (!stream_draft_read(q, &draft)) {
        return;
    }
    struct bytes name = json_get_bytes(q->body, "name");
    if (name.p != NULL && !bytes_equal(name, request_parameter(q, 0))) {
        request_error(q, 400, "BAD_REQUEST",
                      "the name in the body differs from \"%s\" in the path; a "
                      "stream cannot be renamed",
                      PARAMETER_TEXT(q, 0));
        return;
    }
    begin(q, request_parameter(q, 0), &draft);
}

void api_streams_delete(struct request *q)
{
    begin(q, request_parameter(q, 0), &(struct stream_record){0});
}
