#include "broker/session/publish/gate.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/session/control/subscribe.h"
#include "broker/session/control/subscribe_request.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/publisher.h"
#include "broker/session/flow/returns.h"
#include "broker/session/publish/durable.h"
#include "broker/session/publish/job_failure.h"
#include "broker/session/publish/line.h"
#include "broker/session/publish/route.h"

#include <assert.h>

struct gate_ack {
    struct sequenced entry;
    struct packet_header header;
    uint8_t body[];
};

struct gate_request {
    struct sequenced entry;
    bool is_related; /* see subscribe_request_is_related() */
    struct subscribe_request request;
    uint8_t data[];
};

static struct gate_request *request_of(struct sequenced *e)
{
    return container_of(e, struct gate_request, entry);
}

/* A packet has been added. Its connection is paused only after that, so that
 * plugins do not see it twice. */
static int added(struct session *s)
{
    return hold_is_over(s, HOLD_ORDER)
               ? TAKEN
               : hold_session(s, HOLD_ORDER, TAKEN_HOLD);
}

/* An ending connection is read only up to a packet that would have to wait. */
static int stop_reading(struct session *s)
{
    return hold_session(s, HOLD_CLOSING, TAKEN_NOT);
}

/* ---- messages */

static bool may_await_subscription(const struct session *s)
{
    const struct sequencer *q = s->publisher->sequencer;
    return sequencer_awaits_subscription(s) && !s->ending &&
           (q == NULL || !(q->is_stalled || q->is_unrouted)) &&
           host_may_commit(s->host);
}

static bool is_closed(const struct session *s)
{
    return (s->sequencing && !list_empty(&s->publisher->sequencer->gate)) ||
           may_await_subscription(s);
}

/* The packet comes again when nothing is left for it to wait for. */
static int add_placeholder(struct session *s, bool is_stored, uint32_t hash)
{
    struct queued *m = mem_alloc(sizeof(*m));
    *m = (struct queued){
        .entry = {.bytes = sizeof(*m), .kind = SEQUENCED_PLACEHOLDER},
        .hash = hash,
        .is_stored = is_stored};
    sequencer_add(s, &m->entry);
    return hold_session(s, HOLD_ORDER, TAKEN_NOT);
}

bool gate_admits_to_hooks(struct session *s)
{
    if (s->sequencing && s->publisher->sequencer->request_bytes > 0) {
        (void)add_placeholder(s, true, 0);
        return false;
    }
    return true;
}

/* Adds a placeholder if the message is too large to be copied, and waits for
 * something that a placeholder can wait for. */
static bool stays_in_input(struct publishing *w)
{
    struct session *s = w->session;
    if (w->packet.payload.len <= GATE_COPY_BYTES ||
        hold_has_room_to_wait(s, w->packet.payload.len)) {
        return false;
    }
    bool is_stored = takes_log(w, find_route(w));
    if (!s->sequencing && !may_await_subscription(s) &&
        (is_stored || !line_awaits_log(s))) {
        return false;
    }
    (void)add_placeholder(s, is_stored, topic_hash(w));
    return true;
}

/* A QoS 0 message needs a lease only if it is stored, and it needs it now. */
static int add_message(struct publishing *w)
{
    struct session *s = w->session;
    if (s->ending) {
        return stop_reading(s);
    }
    if (w->packet.qos == 0 && !may_promise(s) && takes_log(w, find_route(w))) {
        return apart_publish(s);
    }
    if (stays_in_input(w)) {
        return TAKEN_NOT;
    }
    (void)queued_add(w, false);
    return added(s);
}

int gate_take_message(struct publishing *w, const struct router_match *match)
{
    struct session *s = w->session;
    if (is_closed(s)) {
        return add_message(w);
    }
    match = match != NULL ? match : find_route(w);
    if (takes_log(w, match)) {
        return s->sequencing || is_pending(w, PENDING_MESH)
                   ? add_message(w)
                   : publish_log(w, match, false);
    }
    if (!line_must_wait(w, match)) {
        return line_send(w, match);
    }
    if (stays_in_input(w)) {
        return TAKEN_NOT;
    }
    line_add(w, match, queued_add(w, false));
    return added(s);
}

/* Begins or continues the wait of the gate's first entry. False if it has
 * lasted too long. */
static bool waits_for_commit(struct sequencer *q)
{
    uint64_t now_ms = q->session->host->now_ms;
    if (q->gate_due_ms == 0) {
        q->gate_due_ms = now_ms + SEQUENCER_STALL_MS;
    }
    sequencer_wake_at(q, q->gate_due_ms);
    q->is_stalled = now_ms >= q->gate_due_ms;
    return !q->is_stalled;
}

static bool waits_for_subscription(struct session *s)
{
    struct sequencer *q = s->publisher->sequencer;
    if (!may_await_subscription(s)) {
        return false;
    }
    q->is_unrouted = !waits_for_commit(q);
    return !q->is_unrouted;
}

static bool step_placeholder(struct session *s, struct queued *m)
{
    struct sequencer *q = s->publisher->sequencer;
    if (waits_for_subscription(s)) {
        return false;
    }
    if (m->is_stored ? !line_clear_for(s, m)
                     : !list_empty(&q->line) ||
                           (line_awaits_log(s) && waits_for_commit(q))) {
        return false;
    }
    sequencer_remove(q, &m->entry);
    return true;
}

static const struct router_match *restore(struct publishing *w,
                                          struct session *s, struct queued *m)
{
    queued_restore(w, s, m);
    return find_route(w);
}

static bool step_stored(struct session *s, struct queued *m)
{
    if (!line_clear_for(s, m)) {
        return false;
    }
    struct publishing w;
    const struct router_match *match = restore(&w, s, m);
    return !is_pending(&w, PENDING_MESH) &&
           line_conclude(s, m, publish_log(&w, match, false));
}

static bool step_message(struct session *s, struct queued *m)
{
    struct publishing w;
    if (m->is_job_request) {
        queued_restore(&w, s, m);
        return line_conclude(s, m, job_failure_handle(&w));
    }
    if (waits_for_subscription(s)) {
        return false;
    }
    const struct router_match *match = m->is_stored ? NULL : restore(&w, s, m);
    if (match == NULL || takes_log(&w, match)) {
        return step_stored(s, m);
    }
    if (!line_must_wait(&w, match)) {
        return line_conclude(s, m, line_send(&w, match));
    }
    line_add(&w, match, m);
    return true;
}

/* ---- acknowledgements */

/* A consumer publishes its result, and then acknowledges the job. If the node
 * failed between the two in the other order, both would be lost. */
static bool follows_result(const struct session *s)
{
    return s->sequencing && s->publisher->sequencer->preceding_acks > 0 &&
           (s->durable ||
            (s->receiver != NULL && s->receiver->consumer != NULL));
}

/* Only a client that does not await the PUBREC sends such a PUBREL. */
static bool releases_waiting_message(const struct session *s, struct bytes body)
{
    if (!s->sequencing || body.len < 2) {
        return false;
    }
    const struct inflight_entry *e =
        inflight_find(&s->publisher->incoming,
                      (uint16_t)((unsigned)body.p[0] << 8 | body.p[1]));
    return e != NULL && e->state == INFLIGHT_ACCEPTING;
}

static int handle_ack(struct session *s, const struct packet_header *h,
                      struct bytes body)
{
    switch (h->type) {
    case PACKET_PUBACK:
        return returns_take_puback(s, h, body);
    case PACKET_PUBREL:
        return acks_take_pubrel(s, h, body);
    default:
        return returns_take_qos2(s, h, body);
    }
}

int gate_take_ack(struct session *s, const struct packet_header *h,
                  struct bytes body)
{
    if (h->type == PACKET_PUBREL ? !releases_waiting_message(s, body)
                                 : !follows_result(s)) {
        return handle_ack(s, h, body);
    }
    struct gate_ack *a = mem_alloc(sizeof(*a) + body.len);
    *a = (struct gate_ack){.entry = {.bytes = (uint32_t)(sizeof(*a) + body.len),
                                     .kind = SEQUENCED_ACK,
                                     .precedes_acks = true},
                           .header = *h};
    (void)bytes_put(a->body, body);
    sequencer_add(s, &a->entry);
    return added(s);
}

int gate_take_job_request(struct publishing *w)
{
    if (!follows_result(w->session)) {
        return job_failure_handle(w);
    }
    w->topic.kind = TOPIC_PLAIN;
    w->topic.topic = w->packet.topic;
    if (stays_in_input(w)) {
        return TAKEN_NOT;
    }
    (void)queued_add(w, true);
    return added(w->session);
}

static bool step_ack(struct session *s, struct gate_ack *a)
{
    struct sequencer *q = s->publisher->sequencer;
    if (a->header.type == PACKET_PUBREL && !list_empty(&q->line)) {
        return false;
    }
    int taken =
        handle_ack(s, &a->header, bytes_of(a->body, a->header.remaining));
    if (taken == TAKEN_NOT) {
        return false;
    }
    sequencer_remove(q, &a->entry);
    if (taken < 0) {
        session_end(s, (uint8_t)-taken);
    }
    return true;
}

/* ---- SUBSCRIBE and UNSUBSCRIBE */

int gate_take_request(struct session *s, const struct packet_header *h,
                      struct bytes body)
{
    struct subscribe_request request;
    int taken = subscribe_request_read(&request, s, h->type, body);
    if (taken != TAKEN) {
        return taken;
    }
    bool is_related = subscribe_request_is_related(s, &request);
    if (!is_related &&
        !(s->sequencing && s->publisher->sequencer->request_bytes > 0)) {
        subscribe_begin(s, &request);
        subscribe_request_forget(s);
        return TAKEN;
    }
    if (s->ending) {
        return stop_reading(s);
    }
    size_t bytes =
        sizeof(struct gate_request) + subscribe_request_size(&request);
    struct gate_request *r = mem_alloc(bytes);
    /* It counts with the memory that it will need when it begins. */
    bytes += request.count * sizeof(struct exchange_filter);
    *r = (struct gate_request){
        .entry = {.bytes = bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX,
                  .kind = SEQUENCED_REQUEST},
        .is_related = is_related};
    subscribe_request_copy(&r->request, &request, r->data);
    subscribe_request_forget(s);
    if (is_related) { /* later requests begin after all that is pending now */
        pending_fence(&s->publisher->pending);
    }
    sequencer_add(s, &r->entry);
    return added(s);
}

/* The unrelated requests that have waited only for this one begin too, so that
 * they share its commit. */
static bool step_request(struct session *s, struct gate_request *first)
{
    struct sequencer *q = s->publisher->sequencer;
    if (!list_empty(&q->line) ||
        (pending_any(&s->publisher->pending, PENDING_LOG) && !s->ending &&
         !q->is_stalled && host_may_commit(s->host) && waits_for_commit(q))) {
        return false;
    }
    q->place = &first->entry.link;
    subscribe_begin(s, &first->request);
    for (struct list *it = q->place->next;
         it != &q->gate && s->state == SESSION_CONNECTED; it = it->next) {
        struct sequenced *e = container_of(it, struct sequenced, link);
        if (e->kind != SEQUENCED_REQUEST) {
            continue;
        }
        if (request_of(e)->is_related) {
            break;
        }
        q->place = it;
        subscribe_begin(s, &request_of(e)->request);
        it = it->prev;
        sequencer_remove(q, e);
    }
    q->place = &q->gate;
    sequencer_remove(q, &first->entry);
    return true;
}

/* ---- PINGREQ */

static void answer_ping(struct session *s)
{
    static const uint8_t pingresp[] = {PACKET_PINGRESP << 4, 0};
    bool sent = session_send(s, bytes_of(pingresp, sizeof(pingresp)));
    counter_add(COUNTER_PACKETS_PINGRESP_SENT, sent ? 1 : 0);
}

int gate_take_ping(struct session *s, const struct packet_header *h,
                   struct bytes body)
{
    counter_add(COUNTER_PACKETS_PINGREQ_RECEIVED, 1);
    if (!s->sequencing) {
        answer_ping(s);
    } else if (s->publisher->sequencer->pings++ == 0) {
        s->publisher->sequencer->ping_due_ms = s->host->now_ms + GATE_PING_MS;
        sequencer_wake(s);
    }
    return TAKEN;
}

static void answer_pings(struct sequencer *q)
{
    struct session *s = q->session;
    if (q->pings > 0 && s->sequencing && s->host->now_ms < q->ping_due_ms) {
        sequencer_wake_at(q, q->ping_due_ms);
        return;
    }
    for (; q->pings > 0 && s->state == SESSION_CONNECTED; q->pings--) {
        answer_ping(s);
    }
}

/* ---- the ends of waits */

/* Handles the first entry of the gate. False if that has to wait. */
static bool step(struct session *s)
{
    struct sequenced *e = sequencer_first(&s->publisher->sequencer->gate);
    if (e == NULL) {
        return false;
    }
    if (e->kind == SEQUENCED_MESSAGE) {
        return step_message(s, queued_of(e));
    }
    if (e->kind == SEQUENCED_ACK) {
        return step_ack(s, container_of(e, struct gate_ack, entry));
    }
    if (e->kind == SEQUENCED_PLACEHOLDER) {
        return step_placeholder(s, queued_of(e));
    }
    assert(e->kind == SEQUENCED_REQUEST);
    return step_request(s, request_of(e));
}

/* The gate goes first, so that a stored message can carry the line. A session
 * that is being taken over is about to be flushed, and must add no frames. */
static void run(struct sequencer *q)
{
    struct session *s = q->session;
    q->due_ms = UINT64_MAX;
    q->handled = 0;
    while (!s->has_successor && line_may_go_on(s) &&
           (step(s) || line_drain(s))) {
    }
    answer_pings(q);
    sequencer_rest(q);
    if (q->handled >= LINE_SLICE_BYTES) {
        sequencer_wake(s);
    }
    hold_review(s, HOLD_ORDER);
    hold_review(s, HOLD_REQUESTS);
    hold_review(s, HOLD_CLOSING);
}

static void wake_overdue(struct session_host *h)
{
    struct host_state *st = host_state(h);
    st->sequencers_check_ms = h->now_ms + SESSION_PAUSE_CHECK_MS;
    bool has_lease = host_may_commit(h);
    LIST_FOREACH_SAFE (it, &st->sequencers_idle) {
        struct sequencer *q = container_of(it, struct sequencer, link);
        if (!has_lease || h->now_ms >= q->due_ms) {
            sequencer_wake(q->session);
        }
    }
    hold_review_all(h, HOLD_ORDER);
    hold_review_all(h, HOLD_REQUESTS);
}

void gate_run(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (gate_needs_timer(h) && h->now_ms >= st->sequencers_check_ms) {
        wake_overdue(h);
    }
    struct list ready;
    list_init(&ready);
    list_splice_back(&ready, &st->sequencers_ready);
    while (!list_empty(&ready)) {
        rights_refresh(h);
        run(container_of(ready.next, struct sequencer, link));
    }
}

static bool has_stored_message(const struct sequencer *q)
{
    LIST_FOREACH_LINK (it, &q->gate) {
        struct sequenced *e = container_of(it, struct sequenced, link);
        if (e->kind == SEQUENCED_MESSAGE && queued_of(e)->is_stored) {
            return true;
        }
    }
    return false;
}

/* A client repeats what was not acknowledged, in order. So after a gap, and
 * once no acknowledgement can be sent, only QoS 0 messages are worth keeping.
 */
bool gate_flush(struct session *s)
{
    struct sequencer *q = sequencer_of(s);
    bool was_ending = s->ending;
    s->ending = true;
    if (q == NULL || was_ending) {
        return true;
    }
    rights_refresh(s->host);
    line_end(s, has_stored_message(q));
    bool has_gap = false;
    bool has_all_retained = true;
    while (s->sequencing) {
        bool is_in_line = !list_empty(&q->line);
        struct sequenced *e = sequencer_first(is_in_line ? &q->line : &q->gate);
        struct queued *m = e->kind == SEQUENCED_MESSAGE ? queued_of(e) : NULL;
        bool is_wanted = (!has_gap && s->state == SESSION_CONNECTED) ||
                         (m != NULL && m->qos == 0 && !m->is_job_request);
        if (is_wanted && (is_in_line ? line_step(s) : step(s))) {
            continue;
        }
        has_gap |= e->kind != SEQUENCED_PLACEHOLDER;
        if (m == NULL) {
            sequencer_remove(q, e);
            continue;
        }
        counter_add(COUNTER_MESSAGES_DROPPED, 1);
        has_all_retained = has_all_retained && !m->retain;
        queued_remove(s, m);
    }
    answer_pings(q);
    sequencer_rest(q);
    if (has_gap) {
        (void)stop_reading(s);
    }
    return has_all_retained;
}
