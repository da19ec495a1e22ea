#include "admin/http/calls/call.h"

#include "admin/http/core/caller.h"
#include "admin/http/core/connections.h"
#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/job_result.h"
#include "broker/net/worker.h"
#include "broker/replica/calls.h"
#include "broker/session/calls.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/tenants.h"

#include <assert.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <poll.h>

#define UNSENT_BYTES_MAX (64U << 20)
/* evhttp does not watch a connection while its request is pending. */
#define REVIEW_MS      250U
#define QUORUM_POLL_MS 50U
/* A node that lags or is silent delays a call by at most this part of its
 * time-out, and this time. A reply that enters there may then be missed. */
#define PATIENCE_DIVISOR 4U
#define PATIENCE_MAX_MS  500U

#define CALLER_LEFT_TEXT "the caller has closed its side of the connection"

enum phase {
    PHASE_SUBSCRIBING, /* nothing has been published */
    PHASE_SENDING,
    PHASE_WAITING,
};

struct call {
    struct request *request;
    struct event *timer;
    enum phase phase;
    struct message *message; /* until it is sent */
    struct buf response_topic, correlation, request_id;
    call_format_fn *format;
    bool has_qos;
    uint64_t caller; /* key in http->call_shares */
    uint64_t topic;  /* key in http->call_topics */
    struct list topic_link;
    struct call_usage usage;
    uint64_t subscribe_by_ms; /* boot time */
    uint32_t patience_ms;
    bool timed_out;
    bool has_ended; /* the job `outcome` is back */

    /* Only the cluster thread uses these, once it has the first job. */
    struct replica_call *wait;
    struct job *subscription, *outcome; /* until it sends them back */
    /* It sets these before it sends back `subscription`, */
    bool subscribed;
    uint64_t index;
    /* and these before `outcome`. */
    struct message *reply;
    bool ambiguous;

    enum call_route route; /* set by the worker */
};

static struct job *job_create(void)
{
    return mem_zalloc(1, sizeof(struct job));
}

/* ---- limits */

static uint64_t caller_of(const struct request *q)
{
    struct buf name = {0};
    if (q->scope != NULL) {
        buf_add_str(&name, "tenant:");
        buf_add(&name, q->scope->name.p, q->scope->name.len);
    } else {
        caller_put(&name, q);
    }
    uint64_t hash = hash_bytes(name.data, name.len);
    buf_close(&name);
    return hash;
}

/* Returns false after answering 429. */
static bool admit(struct request *q, const struct call_usage *used,
                  size_t divisor, size_t bytes, const char *whose)
{
    size_t max = connections_limit(q->http->connections) / 2 / divisor;
    if (used == NULL || used->calls == 0 ||
        (used->calls < max &&
         used->bytes + bytes <= UNSENT_BYTES_MAX / divisor)) {
        return true;
    }
    char *text =
        used->calls >= max
            ? mem_printf("%zu calls of this %s are waiting, which is the "
                         "limit; the message was not sent; retry later, or "
                         "raise admin_max_connections and the limit of open "
                         "files",
                         used->calls, whose)
            : mem_printf("the unsent calls of this %s exceed %zu MiB; the "
                         "message was not sent; retry later",
                         whose, UNSENT_BYTES_MAX / divisor >> 20);
    json_t *answer = json_error("TOO_MANY_REQUESTS", text);
    mem_free(text);
    refusal_mark(answer);
    counter_add(COUNTER_REQUESTS_REFUSED, 1);
    request_reply(q, 429, answer);
    return false;
}

static void set_usage(struct call *c, size_t calls, size_t bytes)
{
    struct http *h = c->request->http;
    struct call_usage *share = u64map_get(&h->call_shares, c->caller);
    if (share == NULL) {
        share = mem_zalloc(1, sizeof *share);
        (void)u64map_put(&h->call_shares, c->caller, share);
    }
    struct call_usage *sums[] = {share, &h->call_usage};
    for (size_t i = 0; i < 2; i++) {
        sums[i]->calls = sums[i]->calls + calls - c->usage.calls;
        sums[i]->bytes = sums[i]->bytes + bytes - c->usage.bytes;
    }
    c->usage = (struct call_usage){calls, bytes};
    if (share->calls == 0) {
        mem_free(u64map_remove(&h->call_shares, c->caller));
    }
    if (h->call_usage.calls == 0) {
        u64map_close(&h->call_shares);
        u64map_close(&h->call_topics);
    }
}

/* ---- the calls with one response topic, oldest first */

static void topic_join(struct call *c)
{
    struct u64map *topics = &c->request->http->call_topics;
    struct list *calls = u64map_get(topics, c->topic);
    if (calls == NULL) {
        calls = mem_zalloc(1, sizeof *calls);
        list_init(calls);
        (void)u64map_put(topics, c->topic, calls);
    }
    list_push_back(calls, &c->topic_link);
}

static void topic_leave(struct call *c)
{
    struct u64map *topics = &c->request->http->call_topics;
    list_remove(&c->topic_link);
    if (list_empty(u64map_get(topics, c->topic))) {
        mem_free(u64map_remove(topics, c->topic));
    }
}

/* ---- on the cluster thread */

static void send_back(struct job **slot)
{
    struct job *j = *slot;
    *slot = NULL;
    if (j != NULL) {
        job_back(j);
    }
}

static void on_subscribed(void *ctx, uint64_t index)
{
    struct call *c = ctx;
    c->subscribed = true;
    c->index = index;
    send_back(&c->subscription);
}

static void on_ended(void *ctx, struct message *reply, bool ambiguous)
{
    struct call *c = ctx;
    c->wait = NULL;
    c->reply = reply != NULL ? message_ref(reply) : NULL;
    c->ambiguous = ambiguous;
    send_back(&c->subscription);
    send_back(&c->outcome);
}

static void subscribe_run(void *owner, struct job *j)
{
    struct call *c = j->request->state;
    const struct replica_call_options opt = {
        .response_topic = buf_bytes(&c->response_topic),
        .correlation = buf_bytes(&c->correlation),
        .accepts_uncorrelated = j->request->role == ROLE_ADMINISTRATOR,
        .patience_ms = c->patience_ms,
        .subscribed = on_subscribed,
        .ended = on_ended,
        .ctx = c};
    c->subscription = j;
    if (c->outcome != NULL &&
        atomic_load(replica_lease(owner)) > clock_boot_ms()) {
        c->wait = replica_call_begin(owner, &opt);
    }
    if (c->wait == NULL) {
        send_back(&c->subscription);
    }
}

static void cancel_run(void *owner, struct job *j)
{
    struct call *c = j->request->state;
    if (c->wait != NULL) {
        replica_call_cancel(c->wait);
    }
    send_back(&c->outcome);
}

/* ---- the end */

static void cancel_done(struct request *q, struct job *j)
{
    /* The job `outcome` has the result. */
}

static void cancel(struct request *q)
{
    job_cluster(q->http, q, job_create(), cancel_run, cancel_done);
}

/* The caller then answers the request. Like one that has timed out, it may have
 * a command pending; one that waits for a lease is dropped. */
static void finish(struct call *c, enum counter result)
{
    struct request *q = c->request;
    counter_add(result, 1);
    (void)event_del(c->timer);
    topic_leave(c);
    set_usage(c, 0, 0);
    if (!c->has_ended) {
        cancel(q);
    }
    q->deadline_ms = 0;
    q->late = true;
    q->http->late_count++;
    list_push_back(&q->http->late, &q->link);
}

static void refuse(struct call *c, uint8_t reason, const char *cause)
{
    finish(c, COUNTER_REQUESTS_REFUSED);
    request_refuse(c->request, reason, "the message was not sent: %s", cause);
}

static void fail(struct call *c, const char *cause)
{
    if (c->phase == PHASE_SUBSCRIBING) {
        refuse(c, REASON_SERVER_UNAVAILABLE, cause);
        return;
    }
    finish(c, COUNTER_REQUESTS_INTERRUPTED);
    request_error(c->request, 503, "SERVICE_UNAVAILABLE",
                  "the message may have been delivered, but %s", cause);
}

static void answer_unmatched(struct call *c)
{
    counter_add(COUNTER_MESSAGES_DROPPED, 1);
    counter_add(COUNTER_DROPPED_NO_SUBSCRIBERS, 1);
    finish(c, COUNTER_REQUESTS_NO_SUBSCRIBERS);
    c->request->freshness = FRESHNESS_CURRENT;
    request_error(c->request, 404, "NO_SUBSCRIBERS",
                  "no subscriber or queue matches the topic; check that the "
                  "responder is connected");
}

static void answer_timeout(struct call *c)
{
    const char *advice =
        c->request->role == ROLE_ADMINISTRATOR
            ? "check that the responder is connected, and may publish to "
              "response_topic"
            : "check that the responder is connected, may publish to "
              "response_topic, and echoes the Correlation Data; only an "
              "administrator gets the reply of an MQTT 3 device";
    if (c->ambiguous) {
        advice = "a reply without Correlation Data was ignored, because "
                 "several calls waited on response_topic; make one at a time";
    }
    finish(c, COUNTER_REQUESTS_TIMEOUT);
    request_error(c->request, 504, "TIMEOUT",
                  "no reply in time, and the message may have been delivered; "
                  "%s",
                  advice);
}

static void answer_failure(struct call *c, struct bytes reason)
{
    if (bytes_equal_str(reason, group_drop_name(GROUP_DROP_EXPIRED))) {
        answer_timeout(c); /* its expiry is the call's time-out */
        return;
    }
    struct bytes payload = message_payload(c->reply);
    json_t *failure = json_loadb((const char *)payload.p, payload.len, 0, NULL);
    json_t *answer = json_error("JOB_FAILED", "the job has ended without a "
                                              "reply, and is not retried");
    json_object_set_new(answer, "reason", json_bytes(reason));
    json_object_set_new(answer, "error",
                        json_bytes(json_get_bytes(failure, "error")));
    json_decref(failure);
    finish(c, COUNTER_REQUESTS_FAILED);
    request_reply(c->request, 424, answer);
}

static void answer_outcome(struct call *c)
{
    struct request *q = c->request;
    assert(c->has_ended);
    if (c->reply != NULL && c->phase == PHASE_WAITING) {
        struct bytes failure = job_failure_of(message_properties(c->reply));
        if (failure.len > 0) {
            answer_failure(c, failure);
            return;
        }
        if (!connections_can_send(q->http->connections,
                                  message_size(c->reply))) {
            fail(c, "this node has too many unsent responses for the reply");
            return;
        }
        finish(c, COUNTER_REQUESTS_REPLIED);
        request_reply(q, 200, c->format(c->reply, buf_bytes(&c->request_id)));
    } else if (c->timed_out && c->phase == PHASE_WAITING) {
        answer_timeout(c);
    } else if (c->reply == NULL) {
        fail(c, "this node has lost its quorum; use another node");
    }
}

static void outcome_done(struct request *q, struct job *j)
{
    struct call *c = q->state;
    c->has_ended = true;
    answer_outcome(c);
}

/* ---- sending */

static void release_message(struct call *c)
{
    counter_add(COUNTER_MESSAGES_PUBLISH, 1);
    message_unref(c->message);
    c->message = NULL;
    set_usage(c, 1, 0);
}

static void sent(struct call *c, bool matched)
{
    counter_add(COUNTER_MESSAGES_ACCEPTED, 1);
    c->phase = PHASE_WAITING;
    if (!matched) {
        answer_unmatched(c);
    } else if (c->has_ended) {
        answer_outcome(c);
    }
}

static void submit_done(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    struct call *c = q->state;
    if (s->status != 0 || s->ignored) {
        fail(c, "the cluster did not confirm it");
    } else if (s->reason < REASON_UNSPECIFIED) {
        sent(c, s->reason == REASON_SUCCESS);
    } else if (s->routed) {
        fail(c, "a full queue has refused it");
    } else {
        refuse(c, s->reason,
               s->cause != NULL ? s->cause
                                : "a queue is full, or the cluster accepts no "
                                  "messages; see the alarms");
    }
}

static void submit(struct call *c, uint8_t qos)
{
    struct request *q = c->request;
    if (!job_may_submit(q->http, 1, message_size(c->message))) {
        refuse(c, REASON_SERVER_BUSY, REFUSAL_BUSY_TEXT);
        return;
    }
    struct command command = {
        .type = COMMAND_PUBLISH,
        .publish = {.message = message_parts_of(c->message),
                    .client_id = buf_bytes(&q->who),
                    .deadline_ms = c->message->expires_ms}};
    command.publish.message.qos = qos;
    counter_add(COUNTER_MESSAGES_PERSISTED, 1);
    job_submit(q, &command, 0, submit_done);
    release_message(c);
}

static void send_run(void *owner, struct job *j)
{
    struct call *c = j->request->state;
    c->route =
        calls_send(worker_sessions(owner), c->message, c->index, !c->has_qos);
}

static void send_done(struct request *q, struct job *j)
{
    struct call *c = q->state;
    if (c->route == CALL_FOR_QUEUE || c->route == CALL_FOR_SINK) {
        submit(c, c->route == CALL_FOR_QUEUE ? 1 : 0);
    } else {
        release_message(c);
        sent(c, c->route == CALL_SENT);
    }
}

static void send_message(struct call *c)
{
    struct request *q = c->request;
    c->phase = PHASE_SENDING;
    if (c->message->qos > 0) {
        submit(c, c->message->qos);
    } else {
        job_worker(q->http, q, 0, job_create(), send_run, send_done);
    }
}

/* ---- subscribing */

static bool has_caller_left(const struct request *q)
{
    struct evhttp_connection *connection =
        q->client != NULL ? evhttp_request_get_connection(q->client) : NULL;
    if (connection == NULL) {
        return true;
    }
    struct pollfd watched = {
        .fd = bufferevent_getfd(evhttp_connection_get_bufferevent(connection)),
        .events = POLLRDHUP};
    return poll(&watched, 1, 0) > 0;
}

static void subscribe(struct request *q, struct job *j);

static void subscribe_done(struct request *q, struct job *j)
{
    struct call *c = q->state;
    if (c->subscribed) {
        send_message(c);
    } else {
        job_pause(j, QUORUM_POLL_MS, subscribe);
    }
}

static void subscribe(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, subscribe_run, subscribe_done);
}

/* ---- life cycle */

static void arm_timer(struct call *c, uint64_t now_ms)
{
    uint64_t left_ms = c->request->deadline_ms - now_ms;
    struct timeval wait =
        clock_timeval(left_ms < REVIEW_MS ? left_ms : REVIEW_MS);
    (void)event_add(c->timer, &wait);
}

static void review(evutil_socket_t fd, short what, void *arg)
{
    struct call *c = arg;
    struct request *q = c->request;
    uint64_t now_ms = clock_boot_ms();
    bool is_over = now_ms >= q->deadline_ms;
    if (q->http->stopping) {
        fail(c, "this node is stopping; use another node");
    } else if (has_caller_left(q)) {
        fail(c, CALLER_LEFT_TEXT);
    } else if (is_over && c->phase != PHASE_WAITING &&
               atomic_load(replica_lease(q->http->replica)) > now_ms) {
        fail(c, "timeout ended before the cluster confirmed the call; raise "
                "timeout, or check the cluster's load and quorum");
    } else if (c->phase == PHASE_SUBSCRIBING &&
               (is_over || now_ms >= c->subscribe_by_ms)) {
        fail(c, job_undecided_cause(q->http));
    } else if (is_over && c->phase == PHASE_SENDING) {
        fail(c, "the cluster did not confirm it in time");
    } else if (is_over) {
        c->timed_out = true;
        cancel(q);
    } else {
        arm_timer(c, now_ms);
    }
    request_review(q);
}

/* A caller may hang up and retry before the next review. Its old call would
 * make a reply without Correlation Data ambiguous, and so on at each retry.
 * The search stops at a call that still waits, which has that effect anyway. */
static void end_abandoned(struct http *h, uint64_t topic)
{
    const struct list *calls;
    while ((calls = u64map_get(&h->call_topics, topic)) != NULL) {
        struct call *c = container_of(calls->next, struct call, topic_link);
        struct request *q = c->request;
        if (!has_caller_left(q)) {
            return;
        }
        fail(c, CALLER_LEFT_TEXT);
        request_review(q);
    }
}

static void call_close(void *state)
{
    struct call *c = state;
    assert(c->usage.calls == 0 && c->wait == NULL);
    event_free(c->timer);
    message_unref(c->message);
    message_unref(c->reply);
    buf_close(&c->response_topic);
    buf_close(&c->correlation);
    buf_close(&c->request_id);
}

static struct call *call_create(struct request *q,
                                const struct call_options *opt)
{
    struct call *c = request_state(q, sizeof *c, call_close);
    struct message_parts parts = opt->message;
    parts.published_ms =
        clock_boot_ms() +
        (uint64_t)atomic_load(replica_time_offset(q->http->replica));
    parts.expires_ms = parts.published_ms + opt->expiry_ms;
    c->request = q;
    c->timer = evtimer_new(q->http->base, review, c);
    c->message = message_create(&parts);
    c->format = opt->format;
    c->has_qos = opt->has_qos;
    uint64_t part_ms = opt->timeout_ms / PATIENCE_DIVISOR;
    c->patience_ms =
        part_ms < PATIENCE_MAX_MS ? (uint32_t)part_ms : PATIENCE_MAX_MS;
    buf_add(&c->response_topic, opt->response_topic.p, opt->response_topic.len);
    buf_add(&c->correlation, opt->correlation.p, opt->correlation.len);
    buf_add(&c->request_id, opt->request_id.p, opt->request_id.len);
    c->outcome = job_create();
    *c->outcome = (struct job){.http = q->http, .request = q, .bounded = true};
    c->outcome->call.item.type = EXCHANGE_CALL;
    job_local(c->outcome, outcome_done);
    return c;
}

static void release_body(struct request *q)
{
    json_decref(q->body);
    json_decref(q->rounded_payloads);
    q->body = q->rounded_payloads = NULL;
    if (q->client != NULL) {
        struct evbuffer *in = evhttp_request_get_input_buffer(q->client);
        (void)evbuffer_drain(in, evbuffer_get_length(in));
    }
}

void call_start(struct request *q, const struct call_options *opt)
{
    struct http *h = q->http;
    uint64_t caller = caller_of(q);
    size_t bytes = message_parts_size(&opt->message);
    uint64_t topic = hash_bytes(opt->response_topic.p, opt->response_topic.len);
    end_abandoned(h, topic);
    counter_add(COUNTER_REQUESTS_RECEIVED, 1);
    if (!admit(q, u64map_get(&h->call_shares, caller), 2, bytes,
               q->scope != NULL ? "tenant" : "caller") ||
        !admit(q, &h->call_usage, 1, bytes, "node")) {
        return;
    }
    struct call *c = call_create(q, opt);
    uint64_t now_ms = clock_boot_ms();
    c->caller = caller;
    c->topic = topic;
    topic_join(c);
    c->subscribe_by_ms = q->deadline_ms;
    set_usage(c, 1, bytes);
    /* In the sorted list, each new request would have to pass all calls. */
    list_remove(&q->link);
    q->deadline_ms = now_ms + opt->timeout_ms;
    arm_timer(c, now_ms);
    release_body(q);
    subscribe(q, job_create());
}
