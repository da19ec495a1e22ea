#include "admin/http/core/job.h"

#include "admin/http/core/caller.h"
#include "admin/http/core/context.h"
#include "admin/http/core/hasher.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/net/worker.h"
#include "broker/replica/logins.h"
#include "broker/state/quota/refusals.h"

#include <assert.h>
#include <event2/event.h>
#include <stdatomic.h>

/* Commands that wait for a quorum at most. */
#define SUBMITS_MAX 16384u
#define VISITS_MAX  8u

#define LEASE_POLL_MS 10u

/* Lives on the cluster thread. */
struct agent {
    struct inbox *inbox; /* the server's; not looked at once closed */
    unsigned submits;    /* commands under way */
    bool closed;
};

static void job_free(struct job *j)
{
    if (j->drop != NULL) {
        j->drop(j);
    }
    mem_free(j);
}

static void run_there(void *owner, struct exchange_call *call)
{
    struct job *j = (struct job *)call;
    j->run(owner, j);
}

static void mark_out(struct job *j)
{
    assert(!j->out);
    j->out = true;
    if (j->bounded) {
        j->http->calls++;
    }
    if (j->request != NULL) {
        j->request->jobs++;
        j->request->calls += j->bounded;
    }
}

static bool may_walk(const struct request *q)
{
    return q != NULL && q->role != ROLE_NONE && q->route != NULL &&
           (q->route->role == ROLE_VIEWER ||
            q->route->role == ROLE_ADMINISTRATOR);
}

static void admit_visits(struct http *h)
{
    while (h->visits < VISITS_MAX && !list_empty(&h->waiting_visits)) {
        struct job *j = container_of(h->waiting_visits.next, struct job, link);
        list_remove(&j->link);
        h->visits++;
        /* The job of a request that has timed out comes straight back. */
        inbox_post(j->request->late ? h->inbox : replica_inbox(h->replica),
                   &j->call.item);
    }
}

/* Without reply_to, whoever runs it sends it back by itself. */
static void prepare_call(struct job *j, struct inbox *reply_to)
{
    mark_out(j);
    j->call = (struct exchange_call){
        .item = {.type = EXCHANGE_CALL}, .fn = run_there, .reply_to = reply_to};
}

static void send_to(struct job *j, struct inbox *to, struct inbox *reply_to)
{
    prepare_call(j, reply_to);
    j->rationed = to == replica_inbox(j->http->replica) && reply_to != NULL &&
                  may_walk(j->request);
    if (j->rationed) {
        list_push_back(&j->http->waiting_visits, &j->link);
        admit_visits(j->http);
    } else {
        inbox_post(to, &j->call.item);
    }
}

static void set_up(struct http *h, struct request *q, struct job *j,
                   job_run_fn *run, job_done_fn *done)
{
    j->http = h;
    j->request = q;
    j->run = run;
    j->done = done;
    j->bounded = true;
}

void job_cluster(struct http *h, struct request *q, struct job *j,
                 job_run_fn *run, job_done_fn *done)
{
    set_up(h, q, j, run, done);
    send_to(j, replica_inbox(h->replica), h->inbox);
}

void job_cluster_on(struct http *h, struct request *q, struct job *j,
                    job_run_fn *run, job_done_fn *done)
{
    set_up(h, q, j, run, done);
    send_to(j, replica_inbox(h->replica), NULL);
}

void job_back(struct job *j)
{
    inbox_post(j->http->inbox, &j->call.item);
}

void job_worker(struct http *h, struct request *q, unsigned worker,
                struct job *j, job_run_fn *run, job_done_fn *done)
{
    set_up(h, q, j, run, done);
    send_to(j, worker_inbox(broker_worker(h->broker, worker)), h->inbox);
}

void job_hasher(struct http *h, struct request *q, struct job *j,
                job_run_fn *run, job_done_fn *done)
{
    set_up(h, q, j, run, done);
    j->hashing = true;
    h->hashing++;
    send_to(j, hasher_inbox(h->hasher), h->inbox);
}

void job_cluster_again(struct job *j)
{
    send_to(j, replica_inbox(j->http->replica), j->http->inbox);
}

void job_worker_again(struct job *j, unsigned worker)
{
    send_to(j, worker_inbox(broker_worker(j->http->broker, worker)),
            j->http->inbox);
}

void job_local(struct job *j, job_done_fn *done)
{
    j->done = done;
    mark_out(j);
}

void job_here(struct http *h, struct request *q, struct job *j,
              job_done_fn *done)
{
    set_up(h, q, j, NULL, done);
    prepare_call(j, NULL);
}

void job_keep(struct job *j)
{
    assert(!j->out);
    j->kept = true;
}

void job_release(struct job *j)
{
    assert(j->kept);
    job_free(j);
}

static void pause_over(evutil_socket_t fd, short what, void *arg)
{
    job_returned(&((struct job *)arg)->call.item);
}

void job_pause(struct job *j, unsigned ms, job_done_fn *done)
{
    struct timeval wait = clock_timeval(ms);
    job_local(j, done);
    (void)event_base_once(j->http->base, -1, EV_TIMEOUT, pause_over, j, &wait);
}

static void poll_again(struct request *q, struct job *j)
{
    j->done = j->polled;
    job_cluster_again(j);
}

void job_cluster_poll(struct job *j, unsigned ms)
{
    j->polled = j->done;
    job_pause(j, ms, poll_again);
}

void job_returned(struct inbox_item *item)
{
    struct job *j = (struct job *)(void *)item;
    struct request *q = j->request;
    if (j->bounded) {
        j->http->calls--;
    }
    if (q != NULL) {
        q->jobs--;
        q->calls -= j->bounded;
    }
    if (j->hashing) {
        j->hashing = false;
        j->http->hashing--;
    }
    if (j->rationed) {
        j->rationed = false;
        j->http->visits--;
        admit_visits(j->http);
    }
    j->out = false;
    if (q == NULL || !q->answered) {
        j->done(q, j);
    }
    if (!j->out && !j->kept) {
        job_free(j);
    }
    if (q != NULL) {
        request_review(q);
    }
}

/* ---- commands */

static void submit_close(struct submit *s)
{
    buf_close(&s->command);
    buf_close(&s->login);
    mem_free(s->cause);
    if (s->read != NULL) {
        job_free(s->read);
    }
}

static void submit_drop(struct job *j)
{
    struct submit *s = (struct submit *)j;
    j->http->submits--;
    j->http->submit_bytes -= s->command.len;
    submit_close(s);
}

static void agent_review(struct agent *a)
{
    if (a->closed && a->submits == 0) {
        mem_free(a);
    }
}

static void submit_applied(void *ctx, int status,
                           const struct machine_result *result)
{
    struct submit *s = ctx;
    struct agent *a = s->agent;
    a->submits--;
    s->status = status;
    if (result != NULL) {
        s->reason = result->reason;
        s->refusal = result->refusal;
        if (result->quota != NULL) {
            s->cause = quota_refusal_text(result->quota);
        } else if (result->shortage != NULL) {
            s->cause = mem_strdup(result->shortage);
        }
        s->timeout_state = result->timeout_state;
        s->routed = result->routed;
        s->ignored = result->ignored;
        s->duplicate = result->duplicate;
        s->id = result->id;
        s->ticket = result->ticket;
    }
    if (a->closed) {
        /* The server is gone. */
        submit_close(s);
        mem_free(s);
        agent_review(a);
    } else {
        if (status == 0 && s->login.len > 0) {
            replica_logins_note_caller(s->replica, buf_bytes(&s->login));
        }
        if (status == 0 && s->read != NULL) {
            s->read->run(s->replica, s->read);
        }
        inbox_post(a->inbox, &s->job.call.item);
    }
}

static void submit_run(void *owner, struct job *j)
{
    struct submit *s = (struct submit *)j;
    s->replica = owner;
    s->agent->submits++;
    replica_submit(owner, buf_bytes(&s->command), submit_applied, s);
}

bool job_may_submit(const struct http *h, size_t n, size_t bytes)
{
    return h->submits + n <= SUBMITS_MAX &&
           h->submit_bytes + bytes <= SUBMIT_BYTES_MAX;
}

static bool has_lease(const struct http *h, uint64_t now_ms)
{
    return atomic_load(cluster_lease(replica_cluster(h->replica))) > now_ms;
}

const char *job_undecided_cause(const struct http *h)
{
    return has_lease(h, clock_boot_ms())
               ? "the cluster did not confirm the request: it is overloaded, "
                 "or this node has had no quorum for a time; retry"
               : "this node has no quorum, or is catching up; retry, or use "
                 "another node";
}

json_t *job_undecided_publish_reason(const struct http *h)
{
    return json_sprintf("%s. The message may still be published, so a retry "
                        "without a dedup_id can duplicate it",
                        job_undecided_cause(h));
}

static void review_held(struct request *q, struct job *poll)
{
    struct http *h = poll->http;
    uint64_t now_ms = clock_boot_ms();
    bool leased = has_lease(h, now_ms);
    LIST_FOREACH_SAFE (it, &h->held_submits) {
        struct job *j = container_of(it, struct job, link);
        bool expired = now_ms >= j->request->deadline_ms;
        if (expired && j->request->answered) { /* by intake_expire() */
            list_remove(it);
            job_returned(&j->call.item);
        } else if (!expired && leased) {
            list_remove(it);
            inbox_post(replica_inbox(h->replica), &j->call.item);
        }
    }
    if (!list_empty(&h->held_submits)) {
        job_pause(poll, LEASE_POLL_MS, review_held);
    }
}

/* A proposal cannot be withdrawn. It would be applied whenever the quorum
 * returns, and could undo what the caller has done elsewhere since its 503. */
static void hold_submit(struct http *h, struct job *j)
{
    if (list_empty(&h->held_submits)) {
        struct job *poll = mem_zalloc(1, sizeof *poll);
        set_up(h, NULL, poll, NULL, NULL);
        job_pause(poll, LEASE_POLL_MS, review_held);
    }
    prepare_call(j, NULL);
    list_push_back(&h->held_submits, &j->link);
}

static void submit(struct http *h, struct request *q, const struct command *c,
                   size_t number, struct job *read, job_done_fn *done)
{
    struct submit *s = mem_zalloc(1, sizeof *s);
    s->number = number;
    s->read = read;
    if (q != NULL && q->role != ROLE_ADMINISTRATOR && command_publishes(c)) {
        caller_put(&s->login, q);
    }
    s->agent = h->agent;
    s->job.drop = submit_drop;
    command_encode(&s->command, c);
    h->submits++;
    h->submit_bytes += s->command.len;
    set_up(h, q, &s->job, submit_run, done);
    s->job.bounded = false; /* a quorum may be long in coming */
    if (q != NULL &&
        (!list_empty(&h->held_submits) || !has_lease(h, clock_boot_ms()))) {
        hold_submit(h, &s->job);
    } else {
        send_to(&s->job, replica_inbox(h->replica), NULL);
    }
}

void job_submit(struct request *q, const struct command *c, size_t number,
                job_done_fn *done)
{
    submit(q->http, q, c, number, NULL, done);
}

void job_submit_and_read(struct request *q, const struct command *c,
                         struct job *read, job_done_fn *done)
{
    submit(q->http, q, c, 0, read, done);
}

void job_submit_unattached(struct http *h, const struct command *c,
                           job_done_fn *done)
{
    assert(!h->stopping);
    submit(h, NULL, c, 0, NULL, done);
}

/* ---- questions to other nodes */

static void ask_drop(struct job *j)
{
    struct ask *a = (struct ask *)j;
    buf_close(&a->question);
    buf_close(&a->text);
    json_decref(a->body);
    json_decref(a->warnings);
}

static void ask_answered(void *ctx, bool ok, struct bytes body)
{
    struct ask *a = ctx;
    a->ok = ok;
    buf_add(&a->text, body.p, body.len);
    inbox_post(a->job.http->inbox, &a->job.call.item);
}

static void ask_run(void *owner, struct job *j)
{
    struct ask *a = (struct ask *)j;
    replica_request(owner, a->node, buf_bytes(&a->question), a->timeout_ms,
                    ask_answered, a);
}

static void ask_done(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    json_t *answer = NULL;
    if (a->ok) {
        answer = json_loadb((const char *)a->text.data, a->text.len,
                            JSON_ALLOW_NUL, NULL);
    }
    a->ok = json_is_object(answer);
    if (a->ok) {
        a->status = (int)json_integer_value(json_object_get(answer, "status"));
        a->body = json_incref(json_object_get(answer, "body"));
        a->warnings = json_incref(json_object_get(answer, "warnings"));
    }
    json_decref(answer);
    a->then(q, j);
}

static int add_text(const char *p, size_t len, void *out)
{
    buf_add(out, p, len);
    return 0;
}

/* Takes the object. */
static void dump(struct buf *out, json_t *object)
{
    (void)json_dump_callback(object, add_text, out, JSON_COMPACT);
    json_decref(object);
}

void job_ask(struct http *h, struct request *q, const struct ask_what *what,
             job_done_fn *done)
{
    struct ask *a = mem_zalloc(1, sizeof *a);
    json_t *question = json_object();
    json_object_set_new(question, "method",
                        json_string(http_method_name(what->method)));
    json_object_set_new(question, "path", json_bytes(what->path));
    if (what->body != NULL) {
        json_object_set_new(question, "body", what->body);
    }
    dump(&a->question, question);
    a->node = what->node;
    a->timeout_ms = what->timeout_ms != 0 ? what->timeout_ms : ASK_TIMEOUT_MS;
    a->then = done;
    a->job.drop = ask_drop;
    set_up(h, q, &a->job, ask_run, ask_done);
    send_to(&a->job, replica_inbox(h->replica), NULL);
}

/* ---- answers to other nodes */

struct peer_reply {
    struct exchange_call call; /* first */
    uint64_t node, request;
    struct buf text;
};

static void reply_there(void *owner, struct exchange_call *call)
{
    struct peer_reply *p = (struct peer_reply *)call;
    cluster_answer(replica_cluster(owner), p->node, p->request,
                   buf_bytes(&p->text));
    buf_close(&p->text);
    mem_free(p);
}

void job_answer_peer(struct http *h, uint64_t node, uint64_t request,
                     int status, json_t *body, json_t *warnings)
{
    struct peer_reply *p = mem_zalloc(1, sizeof *p);
    json_t *answer = json_object();
    json_object_set_new(answer, "status", json_integer(status));
    if (body != NULL) {
        json_object_set_new(answer, "body", body);
    }
    if (warnings != NULL) {
        json_object_set(answer, "warnings", warnings);
    }
    dump(&p->text, answer);
    p->node = node;
    p->request = request;
    p->call = (struct exchange_call){.item = {.type = EXCHANGE_CALL},
                                     .fn = reply_there};
    inbox_post(replica_inbox(h->replica), &p->call.item);
}

void question_free(struct question *question)
{
    buf_close(&question->body);
    mem_free(question);
}

/* ---- the agent */

static void asked(void *ctx, struct replica *r, uint64_t node,
                  uint64_t request_id, struct bytes body)
{
    struct agent *a = ctx;
    struct question *question = mem_zalloc(1, sizeof *question);
    question->item.type = HTTP_QUESTION;
    question->node = node;
    question->request = request_id;
    buf_add(&question->body, body.p, body.len);
    inbox_post(a->inbox, &question->item);
}

struct agent *agent_create(struct http *h)
{
    struct agent *a = mem_zalloc(1, sizeof *a);
    a->inbox = h->inbox;
    return a;
}

struct agent_job {
    struct job job;
    struct agent *agent;
};

static void open_run(void *owner, struct job *j)
{
    replica_on_request(owner, asked, ((struct agent_job *)j)->agent);
}

static void open_done(struct request *q, struct job *j)
{
    /* Questions come from now on. */
}

void agent_open(struct http *h)
{
    struct agent_job *j = mem_zalloc(1, sizeof *j);
    j->agent = h->agent;
    job_cluster(h, NULL, &j->job, open_run, open_done);
}

static void close_run(void *owner, struct job *j)
{
    struct agent *a = ((struct agent_job *)j)->agent;
    replica_on_request(owner, NULL, NULL);
    a->closed = true;
    agent_review(a);
}

void agent_close(struct http *h, job_done_fn *done)
{
    struct agent_job *j = mem_zalloc(1, sizeof *j);
    j->agent = h->agent;
    h->agent = NULL;
    job_cluster(h, NULL, &j->job, close_run, done);
}
