/* Delayed messages are taken back, or moved to another time. */
#include "admin/http/core/caller.h"
#include "admin/http/core/dates.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/delayed.h"

#include "admin/http/messages/handlers.h"
#include "admin/http/messages/publish_timing.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/topic.h"

#include <event2/http.h>

/* Cancelled per round. */
#define CANCEL_ROUND       1000u
#define CANCEL_ROUND_BYTES (4u << 20)

/* ---- one */

static void changed(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored) {
        delayed_not_found(q);
    } else {
        request_no_content(q);
    }
}

void delayed_submit_cancel(struct request *q, uint64_t id, job_done_fn *done)
{
    struct buf caller = {0};
    caller_put(&caller, q);
    struct command c = {.type = COMMAND_CANCEL,
                        .cancel = {id, buf_bytes(&caller)}};
    job_submit(q, &c, 0, done);
    buf_close(&caller);
}

void delayed_submit_move(struct request *q, struct command_move move,
                         job_done_fn *done)
{
    struct buf caller = {0};
    caller_put(&caller, q);
    move.caller = buf_bytes(&caller);
    job_submit(q, &(struct command){.type = COMMAND_MOVE, .move = move}, 0,
               done);
    buf_close(&caller);
}

void api_delayed_cancel(struct request *q)
{
    uint64_t id;
    if (!delayed_take_id(q, &id)) {
        return;
    }
    if (!job_may_submit(q->http, 1, 0)) {
        request_refuse_change(q);
        return;
    }
    delayed_submit_cancel(q, id, changed);
}

/* The body's new time, under the names that a row has it by. */
static bool take_due(struct request *q, uint64_t *due_ms)
{
    uint64_t delay_ms = 0;
    bool absolute = json_object_get(q->body, "expected_at") != NULL;
    if (absolute == (json_object_get(q->body, "delayed_remaining") != NULL)) {
        request_error(q, 400, "BAD_REQUEST",
                      "give either expected_at (a time) or delayed_remaining "
                      "(seconds from now)");
        return false;
    }
    if (absolute) {
        (void)json_get_time(q->body, "expected_at", due_ms); /* validated */
        if (schedule_is_too_old(*due_ms, false, q->now_ms)) {
            request_error(q, 400, "BAD_REQUEST",
                          "expected_at is more than a year in the past; to "
                          "publish at once, set delayed_remaining to 0");
            return false;
        }
        return true;
    }
    char error[API_MESSAGE_ERROR_SIZE];
    if (api_duration_parse(q->body, "delayed_remaining", &delay_ms, error) !=
        NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
        return false;
    }
    *due_ms = replica_now_ms(q->http->replica) + delay_ms;
    return true;
}

bool delayed_parse_move(struct request *q, struct command_move *out)
{
    out->on_calendar = json_object_get(q->body, "expected_at") != NULL;
    return take_due(q, &out->due_ms);
}

static void add_header(struct request *q, const char *name, const char *value)
{
    if (q->client != NULL) {
        (void)evhttp_add_header(evhttp_request_get_output_headers(q->client),
                                name, value);
    }
}

/* Programs expect 204 from both routes, so the response can have no body. */
void delayed_reply_moved(struct request *q, const struct command_move *move,
                         uint64_t previous_ms)
{
    char text[32];
    uint64_t date_ms =
        move->on_calendar ? move->due_ms : date_of_deadline(move->due_ms);
    bool is_due = deadline_of_date(date_ms) <= replica_now_ms(q->http->replica);
    if (previous_ms != 0) {
        add_header(q, "Avocet-Previous-Due-At",
                   clock_rfc3339(previous_ms, text));
    }
    add_header(q, "Avocet-Due-At", clock_rfc3339(date_ms, text));
    add_header(q, "Avocet-Due-Now", is_due ? "true" : "false");
    request_no_content(q);
}

struct pending_move {
    struct command_move move;
    uint64_t previous_ms; /* a date */
};

struct due_job {
    struct job job;
    uint64_t id, due_ms; /* 0: not found */
};

static void moved(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    const struct pending_move *p = q->state;
    if (s->status != 0 || s->ignored) {
        changed(q, j);
    } else {
        delayed_reply_moved(q, &p->move, p->previous_ms);
    }
}

static void due_run(void *owner, struct job *j)
{
    struct due_job *d = (struct due_job *)j;
    struct delayed_view v;
    if (delayed_get(machine_delayed(replica_machine(owner)), d->id, &v)) {
        d->due_ms = v.due_ms;
    }
}

/* This node may lag, so only the command decides whether the message exists. */
static void due_done(struct request *q, struct job *j)
{
    const struct due_job *d = (struct due_job *)j;
    struct pending_move *p = q->state;
    p->previous_ms = d->due_ms == 0 ? 0 : date_of_deadline(d->due_ms);
    if (job_may_submit(q->http, 1, 0)) {
        delayed_submit_move(q, p->move, moved);
    } else {
        request_refuse_change(q);
    }
}

void api_delayed_move(struct request *q)
{
    struct pending_move *p = request_state(q, sizeof *p, NULL);
    if (request_wants_object(q) && delayed_take_id(q, &p->move.id) &&
        delayed_parse_move(q, &p->move)) {
        struct due_job *d = mem_zalloc(1, sizeof *d);
        d->id = p->move.id;
        job_cluster(q->http, q, &d->job, due_run, due_done);
    }
}

/* ---- all that fit: found and cancelled in rounds */
struct sweep {
    struct delayed_walk walk;
    uint64_t begun_ms; /* what is published meanwhile stays */
    bool by_path;      /* EMQX's form: by topic in the path */
    uint64_t cancelled;
};
struct sweep_job {
    struct job job;
    struct delayed_walk walk;
    uint64_t begun_ms;
    size_t found, bytes;
    uint64_t ids[CANCEL_ROUND];
};

static bool has_room(const struct sweep_job *s)
{
    return s->found < CANCEL_ROUND && s->bytes < CANCEL_ROUND_BYTES;
}

static bool find(void *ctx, const struct delayed_view *v)
{
    struct sweep_job *s = ctx;
    if (v->message.published_ms <= s->begun_ms) {
        s->ids[s->found++] = v->id;
        s->bytes += v->message.payload.len;
    }
    return has_room(s);
}

static void find_run(void *owner, struct job *j)
{
    struct sweep_job *s = (struct sweep_job *)j;
    if (s->begun_ms == 0) { /* a follower's estimate can lag behind the log */
        uint64_t now_ms = replica_now_ms(owner);
        uint64_t stamp_ms = machine_stamp_ms(replica_machine(owner));
        s->begun_ms = now_ms > stamp_ms ? now_ms : stamp_ms;
    }
    delayed_walk_on(&s->walk, machine_delayed(replica_machine(owner)));
}

static void sweep_on(struct request *q);

static void swept(struct request *q, struct job *j)
{
    struct sweep *sweep = q->state;
    const struct submit *s = (struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
        return;
    }
    sweep->cancelled += !s->ignored;
    q->deleted = sweep->cancelled;
    if (q->jobs == 0) {
        sweep_on(q);
    }
}

static void found(struct request *q, struct job *j)
{
    struct sweep_job *s = (struct sweep_job *)j;
    struct sweep *sweep = q->state;
    if (s->walk.more && has_room(s) && !delayed_late(q)) {
        job_cluster_again(j);
        return;
    }
    sweep->walk = s->walk;
    sweep->begun_ms = s->begun_ms;
    if (!job_may_submit(q->http, s->found, 0)) {
        request_refuse_change(q);
        return;
    }
    for (size_t i = 0; i < s->found; i++) {
        delayed_submit_cancel(q, s->ids[i], swept);
    }
    if (s->found == 0) {
        sweep_on(q);
    }
}

static void sweep_end(struct request *q, const struct sweep *sweep)
{
    if (!sweep->by_path || sweep->walk.more) {
        /* Clients of EMQX's route take any 2xx to mean that all are gone. */
        json_t *o =
            sweep->by_path
                ? json_error(
                      "SERVICE_UNAVAILABLE",
                      "the search ran out of time, so matching messages may "
                      "still be pending; repeat the request with this cursor")
                : json_object();
        json_object_set_new(o, "cancelled", json_uint(sweep->cancelled));
        if (sweep->walk.more) {
            json_object_set_new(o, "cursor",
                                delayed_cursor_json(sweep->walk.after, 0));
        }
        request_reply(q, sweep->by_path ? 503 : 200, o);
    } else if (sweep->cancelled == 0) {
        request_error(q, 404, "MESSAGE_NOT_FOUND",
                      "no delayed message matches \"%s\"",
                      PARAMETER_TEXT(q, 0));
    } else {
        request_no_content(q);
    }
}

static void sweep_on(struct request *q)
{
    struct sweep *sweep = q->state;
    if (!sweep->walk.more || delayed_late(q)) {
        sweep_end(q, sweep);
        return;
    }
    struct sweep_job *s = mem_zalloc(1, sizeof *s);
    s->walk = sweep->walk;
    s->walk.visit = find;
    s->walk.ctx = s;
    s->begun_ms = sweep->begun_ms;
    job_cluster(q->http, q, &s->job, find_run, found);
}

static void sweep_begin(struct request *q, const struct delayed_filter *filter,
                        bool by_path)
{
    struct sweep *sweep = request_state(q, sizeof *sweep, NULL);
    delayed_walk_init(&sweep->walk, filter);
    sweep->by_path = by_path;
    q->deletes = true;
    sweep_on(q);
}

void api_delayed_cancel_topic(struct request *q)
{
    struct delayed_filter filter;
    if (request_wants_filter(q, request_parameter(q, 0),
                             "INVALID_TOPIC_NAME") &&
        delayed_filter_parse(q, &filter)) {
        filter.topic = request_parameter(q, 0);
        sweep_begin(q, &filter, true);
    }
}

void api_delayed_cancel_all(struct request *q)
{
    struct delayed_filter filter;
    if (delayed_filter_parse(q, &filter)) {
        sweep_begin(q, &filter, false);
    }
}
