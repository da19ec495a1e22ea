/* Retries or deletes the jobs that wait in a shared group. A job that is on
 * disk is searched by the leader, and the response waits a while for that. */
#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/handlers.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/share.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/tickets.h"

#define WAIT_MS      2000U
#define POLL_MS      10U
#define MSGID_DIGITS 16U

static bool is_retry(const struct request *q)
{
    return q->method == HTTP_POST;
}

static void reply_changed(struct request *q, uint64_t count, bool pending)
{
    request_reply(q, pending ? 202 : 200,
                  json_pack("{s:I,s:b}", is_retry(q) ? "retried" : "deleted",
                            (json_int_t)count, "pending", pending));
}

static void reply_not_found(struct request *q)
{
    request_error(q, 404, "MESSAGE_NOT_FOUND",
                  "message %s does not wait %sin group \"%s\"; it may already "
                  "be finished",
                  PARAMETER_TEXT(q, 1), is_retry(q) ? "for a retry " : "",
                  PARAMETER_TEXT(q, 0));
}

/* ---- the search on disk */

struct search {
    struct job job;
    struct bytes group; /* points into the request */
    uint64_t ticket;
    uint64_t until_ms; /* boot time */
    struct ticket_outcome outcome;
};

static void search_run(void *owner, struct job *j)
{
    struct search *s = (struct search *)j;
    s->outcome = ticket_outcome(replica_machine(owner), s->group, s->ticket);
}

static void search_done(struct request *q, struct job *j)
{
    const struct search *s = (const struct search *)j;
    if (s->outcome.done > 0) {
        reply_changed(q, s->outcome.done, false);
    } else if (s->outcome.pending && clock_boot_ms() < s->until_ms) {
        job_cluster_poll(j, POLL_MS);
    } else if (s->outcome.pending) {
        reply_changed(q, 0, true);
    } else if (s->outcome.known) {
        reply_not_found(q);
    } else {
        request_unconfirmed(q);
    }
}

static void await_search(struct request *q, uint64_t ticket)
{
    struct search *s = mem_zalloc(1, sizeof *s);
    s->group = request_parameter(q, 0);
    s->ticket = ticket;
    s->until_ms = clock_boot_ms() + WAIT_MS;
    request_hurry(q, REQUEST_TIMEOUT_MS);
    job_cluster(q->http, q, &s->job, search_run, search_done);
}

/* ---- the slices of a retry of all jobs */

struct release {
    struct job job;
    struct bytes group; /* points into the request */
    uint64_t count;
    uint64_t until_ms; /* boot time */
    bool pending;
};

static void release_run(void *owner, struct job *j)
{
    struct release *r = (struct release *)j;
    r->pending =
        side_lanes_release_is_pending(replica_machine(owner), r->group);
}

static void release_done(struct request *q, struct job *j)
{
    const struct release *r = (const struct release *)j;
    if (r->pending && clock_boot_ms() < r->until_ms) {
        job_cluster_poll(j, POLL_MS);
        return;
    }
    /* Not 202: programs written for 0.3.0 expect 200 from this route. */
    request_reply(q, 200,
                  json_pack("{s:I,s:b}", "retried", (json_int_t)r->count,
                            "pending", r->pending));
}

static void await_release(struct request *q, uint64_t count)
{
    struct release *r = mem_zalloc(1, sizeof *r);
    r->group = request_parameter(q, 0);
    r->count = count;
    r->until_ms = clock_boot_ms() + WAIT_MS;
    request_hurry(q, REQUEST_TIMEOUT_MS);
    job_cluster(q->http, q, &r->job, release_run, release_done);
}

/* ---- the command */

static void reply_refused(struct request *q, uint8_t reason)
{
    if (reason == COMMAND_JOBS_HELD) {
        request_error(q, 409, "CONFLICT",
                      "a consumer holds message %s; wait until it is "
                      "acknowledged or times out, or pause the group and "
                      "disconnect that consumer",
                      PARAMETER_TEXT(q, 1));
    } else if (reason == COMMAND_JOBS_NO_BACKOFF) {
        request_error(
            q, 409, "CONFLICT",
            "message %s is not in a back-off; it waits for a consumer",
            PARAMETER_TEXT(q, 1));
    } else if (reason == COMMAND_JOBS_BUSY) {
        request_refuse(q, REASON_SERVER_BUSY,
                       "too many searches in this group's backlog are pending; "
                       "retry later");
    } else {
        reply_not_found(q);
    }
}

static void committed(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored) {
        request_error(q, 404, "NOT_FOUND", "shared group \"%s\" not found",
                      PARAMETER_TEXT(q, 0));
    } else if (s->reason != 0) {
        reply_refused(q, s->reason);
    } else if (s->ticket != 0) {
        await_search(q, s->ticket);
    } else {
        reply_changed(q, s->id, false);
    }
}

static void committed_all(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status == 0 && !s->ignored && s->reason == 0) {
        await_release(q, s->id);
    } else {
        committed(q, j);
    }
}

/* A job-id is decimal and not padded. A msgid is hexadecimal, and starts with a
 * zero or has a letter. It is also the second half of the id that sinks and the
 * history show. False after answering. */
static bool parse_id(struct request *q, uint64_t *id)
{
    struct bytes text = request_parameter(q, 1);
    if (text.len == (size_t)2 * MSGID_DIGITS &&
        text_hex(bytes_of(text.p, MSGID_DIGITS), id) &&
        text_hex(bytes_of(text.p + MSGID_DIGITS, MSGID_DIGITS), id)) {
        return true;
    }
    if ((text.len > 0 && text.p[0] != '0' && text_number(text, id)) ||
        (text.len == MSGID_DIGITS && text_hex(text, id))) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST",
                  "invalid id \"%s\"; use the msgid of a queued message, or "
                  "the user property job-id",
                  BYTES_TEXT(text));
    return false;
}

static void submit(struct request *q, enum command_jobs_action action)
{
    struct command c = {.type = COMMAND_JOBS, .jobs = {.action = action}};
    if (!group_name_parse(q, &c.jobs.group) ||
        (action != COMMAND_JOBS_RETRY_ALL && !parse_id(q, &c.jobs.id))) {
        return;
    }
    if (job_may_submit(q->http, 1, c.jobs.group.len)) {
        job_submit(q, &c, 0,
                   action == COMMAND_JOBS_RETRY_ALL ? committed_all
                                                    : committed);
    } else {
        request_refuse_change(q);
    }
}

void api_jobs_retry_all(struct request *q)
{
    submit(q, COMMAND_JOBS_RETRY_ALL);
}

void api_jobs_retry(struct request *q)
{
    submit(q, COMMAND_JOBS_RETRY);
}

void api_jobs_delete(struct request *q)
{
    submit(q, COMMAND_JOBS_DELETE);
}
