/* DELETE /bridges/{name} and POST /bridges/resume. */
#include "admin/http/bridges/bridges.h"
#include "admin/http/core/records.h"
#include "admin/http/core/refusal.h"
#include "base/mem.h"
#include "broker/replica/bridges.h"
#include "plugins/api/bridge_node.h"

#include <inttypes.h>

struct deletion {
    struct job job;
    struct bytes name;
    struct bytes topic; /* p is NULL for the whole bridge */
    bool exists, is_deletable;
    uint64_t session; /* 0: only its incoming messages are left */
    uint64_t backlog; /* in both directions */
    struct buf local_id, incoming_id; /* the second may be empty */
};

static void drop_deletion(struct job *j)
{
    buf_close(&((struct deletion *)j)->local_id);
    buf_close(&((struct deletion *)j)->incoming_id);
}

static bool is_leftover(const struct bridge_view *v, struct bytes topic)
{
    for (struct reader r = reader_of(v->leftovers); reader_left(&r) > 0;) {
        if (bytes_equal(reader_blob(&r), topic)) {
            return true;
        }
    }
    return false;
}

/* After a change of local_clientid, two sessions have the same name. */
static void consider(void *ctx, const struct bridge_view *v)
{
    struct deletion *d = ctx;
    if (!bytes_equal(v->name, d->name) || d->is_deletable) {
        return;
    }
    d->exists = true;
    if (d->topic.p != NULL ? is_leftover(v, d->topic) : v->status == NULL) {
        d->session = v->session;
        d->is_deletable = true;
        d->backlog = v->backlog.messages + v->incoming.messages;
        buf_add(&d->incoming_id, v->incoming.client_id.p,
                v->incoming.client_id.len);
        buf_add(&d->local_id, v->local_id.p, v->local_id.len);
    }
}

static void find_bridge(void *owner, struct job *j)
{
    replica_bridges_each(owner, consider, j);
}

static void on_deleted(struct request *q, struct job *j)
{
    if (q->jobs == 0 || ((const struct submit *)j)->status != 0) {
        record_changed(q, j);
    }
}

static void delete_session(struct request *q, const struct buf *client_id)
{
    const struct command c = {.type = COMMAND_KICK,
                              .kick = {buf_bytes(client_id), true}};
    job_submit(q, &c, 0, on_deleted);
}

static void submit_deletion(struct request *q, const struct deletion *d)
{
    if (!job_may_submit(q->http, 2, d->topic.len + d->local_id.len)) {
        request_refuse_change(q);
        return;
    }
    if (d->topic.p != NULL) {
        const struct command c = {
            .type = COMMAND_BRIDGE,
            .bridge = {.action = COMMAND_BRIDGE_UNSUBSCRIBE,
                       .session = d->session,
                       .text = d->topic}};
        job_submit(q, &c, 0, record_changed);
        return;
    }
    q->deletes = true;
    q->deleted = d->backlog;
    if (d->incoming_id.len > 0) {
        delete_session(q, &d->incoming_id);
    }
    if (d->session != 0) {
        delete_session(q, &d->local_id);
    }
}

static void decide(struct request *q, struct job *j)
{
    const struct deletion *d = (const struct deletion *)j;
    if (!d->exists) {
        request_error(q, 404, "NOT_FOUND", "bridge \"%s\" not found",
                      BYTES_TEXT(d->name));
    } else if (!d->is_deletable && d->topic.p != NULL) {
        request_error(
            q, 409, "CONFLICT",
            "\"%s\" is not one of the bridge's leftover_topics; remove "
            "its topic line from the leader's configuration and reload",
            BYTES_TEXT(d->topic));
    } else if (!d->is_deletable) {
        request_error(q, 409, "CONFLICT",
                      "the leader's configuration still has bridge \"%s\"; "
                      "remove it there and reload",
                      BYTES_TEXT(d->name));
    } else if (d->topic.p == NULL && d->backlog > 0 &&
               !bytes_equal_str(query_get(&q->query, "discard"), "true")) {
        request_error(q, 409, "CONFLICT",
                      "bridge \"%s\" has not forwarded %" PRIu64
                      " messages; restore its configuration to send them, or "
                      "repeat the request with discard, which deletes them",
                      BYTES_TEXT(d->name), d->backlog);
    } else {
        submit_deletion(q, d);
    }
}

void api_bridges_delete(struct request *q)
{
    struct bytes topic = query_get(&q->query, "topic");
    struct deletion *d = mem_zalloc(1, sizeof *d);
    d->name = request_parameter(q, 0);
    d->topic = topic;
    d->job.drop = drop_deletion;
    job_cluster(q->http, q, &d->job, find_bridge, decide);
}

static void resume_if_paused(struct request *q, struct job *j)
{
    if (setting_only((const struct setting_rows *)j).len == 0) {
        request_no_content(q);
        return;
    }
    setting_set(q, bytes_str(BRIDGE_PAUSED_SETTING), bytes_str(""),
                record_changed);
}

void api_bridges_resume(struct request *q)
{
    settings_read(q->http, q, bytes_str(""), bytes_str(BRIDGE_PAUSED_SETTING),
                  resume_if_paused);
}
