#include "broker/session/flow/returns.h"

#include "base/counter.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/report/mistake.h"
#include "broker/mqtt/step.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/batch.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/job_store.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/window.h"
#include "broker/session/pacing/window_control.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

#include <assert.h>

/* Acknowledgements that nothing waits for are deferred, so that they share the
 * commit of the next publish. Each has a weight, and they are proposed once the
 * weights add up to a quarter of a window in the state machine. */
#define WEIGHT_URGENT   256u
#define WEIGHT_SESSION  4u    /* its window is at least 256 */
#define WEIGHT_BYTES    1024u /* of payload that add 1 */
#define MEMBER_WINDOW   32u /* assumed at most: the worker's window may grow */
#define BURST_IN_FLIGHT 4u  /* as many suggest that more messages wait */

/* ---- for the machine: gathered ranges */

static void put_range(struct session_host *h, const struct command_ack_range *r)
{
    struct host_state *st = host_state(h);
    command_ack_put(&st->ranges, r);
    st->range_count++;
}

void returns_close(struct session *s)
{
    struct returns_range *r =
        s->receiver == NULL ? NULL : &s->receiver->returns;
    if (r == NULL || r->count == 0) {
        return;
    }
    struct command_ack_range range = {.session = s->id,
                                      .first = r->first,
                                      .count = r->count,
                                      .kind = r->kind};
    put_range(s->host, &range);
    r->count = 0;
    list_remove(&r->link);
}

INLINED void add_to_range(struct session *s, uint64_t seq,
                          enum command_ack_kind kind)
{
    struct returns_range *r = &window_state(s)->returns;
    if (r->count > 0 && r->kind == kind && seq == r->first + r->count) {
        r->count++;
        return;
    }
    returns_close(s);
    r->first = seq;
    r->count = 1;
    r->kind = (uint8_t)kind;
    list_push_back(&host_state(s->host)->returning, &r->link);
}

void returns_add(struct session *s, uint64_t seq, enum command_ack_kind kind)
{
    add_to_range(s, seq, kind);
    s->host->acks_weight = WEIGHT_URGENT;
}

static void put_group(struct session_host *h, uint64_t group, uint64_t entry,
                      uint64_t session, enum command_ack_kind kind)
{
    struct command_ack_range range = {
        .session = group, .first = entry, .count = session, .kind = kind};
    put_range(h, &range);
}

void returns_group(struct session_host *h, uint64_t group, uint64_t entry,
                   uint64_t session, enum command_ack_kind kind)
{
    put_group(h, group, entry, session, kind);
    h->acks_weight = WEIGHT_URGENT;
}

void returns_add_group(struct session_host *h, uint64_t group, uint64_t entry)
{
    returns_group(h, group, entry, 1, COMMAND_ACK_GROUP);
}

void returns_add_member(struct session *s, uint64_t group, uint64_t entry)
{
    returns_group(s->host, group, entry, s->id, COMMAND_ACK_GROUP);
}

void returns_refuse_member(struct session *s, uint64_t group, uint64_t entry)
{
    returns_group(s->host, group, entry, s->id, COMMAND_ACK_GROUP_REFUSED);
}

void returns_report(struct session *s, const struct command_report *report,
                    bool urgent)
{
    struct session_host *h = s->host;
    struct command_report own = *report;
    own.session = s->id;
    own.conn = s->conn;
    returns_close(s);
    command_report_put(&host_state(h)->ranges, &own);
    host_state(h)->range_count++;
    h->acks_weight = urgent ? WEIGHT_URGENT : h->acks_weight + 1;
}

static void close_ranges(struct host_state *st)
{
    while (!list_empty(&st->returning)) {
        struct returns_range *r =
            container_of(st->returning.next, struct returns_range, link);
        returns_close(r->session);
    }
}

/* One command; a batch without waiters is one of acknowledgements. */
static struct exchange_batch *take_ranges(struct session_host *h)
{
    struct host_state *st = host_state(h);
    struct exchange_batch *b = batch_create(h);
    struct command c = {
        .type = COMMAND_ACK,
        .ack = {.ranges = buf_bytes(&st->ranges), .count = st->range_count}};
    command_encode(&b->commands, &c);
    b->count = 1;
    b->sent_ms = h->now_ms;
    buf_clear(&st->ranges);
    st->range_count = 0;
    st->acks_flying++;
    return b;
}

struct exchange_batch *returns_take_batch(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (st->acks_flying >= RETURNS_BATCHES_MAX &&
        st->range_count < RETURNS_RANGES_MAX) {
        return NULL;
    }
    close_ranges(st);
    h->acks_weight = 0;
    h->acks_due_ms = 0;
    return st->range_count > 0 ? take_ranges(h) : NULL;
}

/* The worker's open batch may have the results of the jobs that `b` completes.
 */
static void post_after_results(struct session_host *h, struct exchange_batch *b)
{
    batch_post(h);
    inbox_post(h->cluster, &b->item);
}

void returns_post(struct session_host *h)
{
    if (h->acks_weight == 0) {
        return;
    }
    if (h->acks_due_ms == 0) {
        h->acks_due_ms = h->now_ms + h->ack_delay_ms;
    }
    if (h->acks_weight < WEIGHT_URGENT && h->now_ms < h->acks_due_ms) {
        return;
    }
    struct exchange_batch *b = returns_take_batch(h);
    if (b != NULL) {
        post_after_results(h, b);
    }
}

void returns_post_now(struct session *s)
{
    returns_close(s);
    if (host_state(s->host)->range_count > 0) {
        post_after_results(s->host, take_ranges(s->host));
    }
}

void returns_post_awaited(struct session *s, uint32_t slot)
{
    struct host_state *st = host_state(s->host);
    struct buf reports = st->ranges;
    const struct command c = {.type = COMMAND_ACK,
                              .ack = {buf_bytes(&reports), st->range_count}};
    st->ranges = (struct buf){0};
    st->range_count = 0;
    batch_add(s->host, s->conn, &c, BATCH_PUBLISH, slot);
    batch_post(s->host); /* later acknowledgements must not overtake it */
    buf_close(&reports);
}

/* The estimate rises faster than it falls: too small an allowance leaves the
 * consumer idle, while too large a one costs little. */
static void note_commit_time(struct host_state *st, uint64_t elapsed_ms)
{
    uint32_t ms = elapsed_ms < JOB_COMMIT_MAX_MS ? (uint32_t)elapsed_ms
                                                 : JOB_COMMIT_MAX_MS;
    st->commit_ms = ms > st->commit_ms ? (st->commit_ms + ms + 1) / 2
                                       : (st->commit_ms * 7 + ms) / 8;
}

bool returns_batch_back(struct session_host *h, struct exchange_batch *b)
{
    struct host_state *st = host_state(h);
    if (b->waiters != NULL) {
        return false;
    }
    if (b->status != 0) {
        /* Saying it again does no harm, unlike not having said it. */
        b->status = 0;
        mem_free(b->results); /* a shortage has allocated them */
        b->results = NULL;
        inbox_post(h->cluster, &b->item);
        return true;
    }
    assert(st->acks_flying > 0);
    st->acks_flying--;
    note_commit_time(st, h->now_ms - b->sent_ms);
    exchange_free(&b->item);
    return true;
}

/* ---- what the client acknowledges */

static uint32_t member_weight(uint32_t window)
{
    window = window < MEMBER_WINDOW ? window : MEMBER_WINDOW;
    return (4 * WEIGHT_URGENT + window - 1) / window;
}

/* The same for clean and persistent sessions. */
static uint32_t job_weight(const struct job_list *l)
{
    bool awaited = l->gated || l->reserved_count > 0 ||
                   consumer_in_flight(l->consumer) > BURST_IN_FLIGHT;
    return awaited ? WEIGHT_URGENT : member_weight(job_list_window(l));
}

INLINED void add_weight(struct session *s, const struct inflight_entry *e,
                        bool rejected)
{
    if (s->host->acks_weight >= WEIGHT_URGENT) {
        return;
    }
    uint32_t weight = WEIGHT_SESSION;
    if (rejected || e->revoked || s->unacked >= BURST_IN_FLIGHT) {
        weight = WEIGHT_URGENT;
    } else if (e->kind == INFLIGHT_SHARED) {
        weight = member_weight(s->window);
    } else if (e->kind == INFLIGHT_JOB) {
        weight = job_weight(e->job->list);
    }
    s->host->acks_weight += weight + e->bytes / WEIGHT_BYTES;
}

/* Many libraries hide a refusal, so this acknowledgement means no success. */
static void retry_after_refusal(struct session *s, const struct held_job *job)
{
    const struct job_failure failure = {
        .action = JOB_RETRY,
        .error = bytes_str(step_refusal_text(job->refusal))};
    job_report_failed(job, &failure);
    returns_post_now(s); /* in one command, the next range would apply first */
}

static __attribute__((noinline)) void
report_job(struct session *s, const struct inflight_entry *e, bool rejected)
{
    const struct held_job *job = e->job;
    bool retries = job->refusal != STEP_OK && !job->failed && !rejected;
    if (retries) {
        retry_after_refusal(s, job);
    }
    if (job->failed || retries) {
        if (job->seq != 0) {
            returns_add(s, job->seq, COMMAND_ACK_REFUSED); /* frees it */
        }
        return;
    }
    if (rejected && job->list->ordered && !e->revoked) {
        job_report_return(job->list); /* later jobs may have the same key */
    }
    if (job->seq != 0) {
        add_to_range(s, job->seq,
                     rejected ? COMMAND_ACK_REJECTED : COMMAND_ACK_DONE);
        if (rejected && !PLANTED(reserve_behind_key)) {
            /* Another member's acknowledgement must not come between the RETURN
             * and this one: it would assign the returned jobs again. */
            returns_close(s);
        }
    } else if (job->id != 0) {
        put_group(s->host, job->list->group, job->id, s->id,
                  rejected ? COMMAND_ACK_GROUP_REJECTED : COMMAND_ACK_GROUP);
    }
    if (job->id != 0) {
        add_weight(s, e, rejected);
    }
}

INLINED void adapt_window(struct session *s, uint16_t acked_id)
{
    struct receiver *r = s->receiver;
    struct inflight_entry *e = NULL;
    while ((e = send_order_pop_passed(&r->order, &r->outgoing)) != NULL) {
        if (e->state == INFLIGHT_PUBACK && e->kind != INFLIGHT_SHARED &&
            !s->own_bridge) {
            send_order_skip(&r->order, &r->outgoing, e, s->host->now_ms);
        }
    }
    window_control_acked(&r->control, s->host->now_ms, acked_id, window_used(s),
                         true);
    window_update(s);
}

/* The message is finished: its id and its place in the window are free. */
INLINED void finish(struct session *s, struct inflight_entry *e, uint8_t reason)
{
    bool rejected = reason >= 0x80;
    host_state(s->host)->acked++;
    if (e->kind == INFLIGHT_JOB) {
        if (e->job->list->member != 0 || e->job->id != 0) {
            report_job(s, e, rejected);
        } else if (rejected) {
            job_store_rejected(e->job);
        }
        jobs_acked(s, e);
        return;
    }
    if (e->revoked) {
        s->receiver->revoked--;
    } else {
        window_leave(s, e, true);
        adapt_window(s, e->id);
    }
    if (e->kind == INFLIGHT_DURABLE) {
        add_to_range(s, e->seq,
                     rejected ? COMMAND_ACK_REJECTED : COMMAND_ACK_DONE);
        add_weight(s, e, rejected);
        if (s->receiver->control.round_acks == 0 ||
            s->window > s->receiver->allowance ||
            s->receiver->order.skipped_count > 0) {
            job_report_session_pace(s);
        }
    } else if (e->kind == INFLIGHT_SHARED) {
        put_group(s->host, e->shared->group, e->shared->entry, s->id,
                  rejected ? COMMAND_ACK_GROUP_REJECTED : COMMAND_ACK_GROUP);
        add_weight(s, e, rejected);
        shared_free(e->shared);
    }
    inflight_remove(&s->receiver->outgoing, e);
    if (s->waiting != NULL || s->room_count > 0 ||
        s->receiver->consumer != NULL) {
        window_pump(s);
    }
}

int returns_take_puback(struct session *s, const struct packet_header *h,
                        struct bytes body)
{
    host_state(s->host)->pubacks_received++;
    struct packet_ack p;
    int rc = acks_decode(&p, s, h->type, body);
    if (rc != 0) {
        return rc;
    }
    struct inflight_entry *e = window_find(s, p.id);
    if (e == NULL) {
        counter_add(COUNTER_ACKS_MISSED, 1);
        resend_note_duplicate(s);
        return TAKEN;
    }
    if (e->state != INFLIGHT_PUBACK) {
        return -REASON_PROTOCOL_ERROR;
    }
    finish(s, e, p.reason); /* a refusal counts as well [MQTT-4.4.0-2] */
    return TAKEN;
}

size_t returns_take_pubacks(struct session *s, struct bytes in)
{
    size_t at = 0;
    while (in.len - at >= RETURNS_PUBACK_SIZE &&
           s->state == SESSION_CONNECTED) {
        const uint8_t *p = in.p + at;
        if (p[0] != PACKET_PUBACK << 4 || p[1] != 2) {
            break;
        }
        struct inflight_entry *e =
            window_find(s, (uint16_t)((unsigned)p[2] << 8 | p[3]));
        if (e == NULL || e->state != INFLIGHT_PUBACK) {
            break;
        }
        finish(s, e, REASON_SUCCESS);
        at += RETURNS_PUBACK_SIZE;
    }
    host_state(s->host)->pubacks_received += at / RETURNS_PUBACK_SIZE;
    s->received_packets += at / RETURNS_PUBACK_SIZE;
    s->received_bytes += at;
    return at;
}

static int take_pubrec(struct session *s, const struct packet_ack *p,
                       struct inflight_entry *e)
{
    if (e == NULL) {
        if (p->reason < 0x80) {
            session_send_ack(s, PACKET_PUBREL, p->id,
                             REASON_PACKET_ID_NOT_FOUND);
        }
        return TAKEN;
    }
    if (e->state == INFLIGHT_PUBACK) {
        return -REASON_PROTOCOL_ERROR;
    }
    if (e->state == INFLIGHT_COMMITTING) {
        return TAKEN; /* its PUBREL follows */
    }
    if (e->state == INFLIGHT_PUBREC && p->reason >= 0x80) {
        finish(s, e, p->reason);
        return TAKEN;
    }
    if (e->state == INFLIGHT_PUBREC && inflight_seq(e) != 0) {
        /* PUBREL goes out when the machine has it: a lost commit may then only
         * repeat the PUBLISH, whose id the client still holds. */
        e->state = INFLIGHT_COMMITTING;
        returns_add(s, inflight_seq(e), COMMAND_ACK_RECEIVED);
        return TAKEN;
    }
    e->state = INFLIGHT_PUBCOMP;
    session_send_ack(s, PACKET_PUBREL, p->id, REASON_SUCCESS);
    return TAKEN;
}

/* With manual acknowledgement, Paho for Java (MQTT 5.0) sends one PUBCOMP at
 * once, and another after the handler. Other clients can have one window of
 * stray ones, from their previous connection. */
static void note_stray_pubcomp(const struct session *s)
{
    struct consumer *c = consumer_of(s);
    if (c != NULL && ++c->stray_pubcomps > JOB_WINDOW_CONCURRENT &&
        c->stray_pubcomps > c->prefetch_max) {
        mistake_note(MISTAKE_EARLY_PUBCOMP, session_client_id(s));
    }
}

static int take_pubcomp(struct session *s, struct inflight_entry *e)
{
    if (e == NULL) {
        note_stray_pubcomp(s);
        return TAKEN;
    }
    if (e->state != INFLIGHT_PUBCOMP) {
        return -REASON_PROTOCOL_ERROR;
    }
    finish(s, e, REASON_SUCCESS);
    return TAKEN;
}

int returns_take_qos2(struct session *s, const struct packet_header *h,
                      struct bytes body)
{
    bool pubrec = h->type == PACKET_PUBREC;
    counter_add(pubrec ? COUNTER_PACKETS_PUBREC_RECEIVED
                       : COUNTER_PACKETS_PUBCOMP_RECEIVED,
                1);
    struct packet_ack p;
    int rc = acks_decode(&p, s, h->type, body);
    if (rc != 0) {
        return rc;
    }
    struct inflight_entry *e = window_find(s, p.id);
    counter_add(COUNTER_ACKS_MISSED, e == NULL ? 1 : 0);
    return pubrec ? take_pubrec(s, &p, e) : take_pubcomp(s, e);
}

void returns_pubrel(struct session *s, uint64_t seq)
{
    uint16_t id = command_delivery_id(seq);
    struct inflight_entry *e = window_find(s, id);
    if (e == NULL) {
        e = inflight_add(&window_state(s)->outgoing,
                         id); /* of an earlier connection */
        e->kind = INFLIGHT_DURABLE;
        e->seq = seq;
        s->unacked++;
    }
    e->state = INFLIGHT_PUBCOMP;
    session_send_ack(s, PACKET_PUBREL, id, REASON_SUCCESS);
}
