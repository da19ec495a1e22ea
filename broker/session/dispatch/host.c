#include "base/counter.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/wheel.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/disconnect_log.h"
#include "broker/session/control/apart.h"
#include "broker/session/control/revocation.h"
#include "broker/session/control/startup.h"
#include "broker/session/control/succession.h"
#include "broker/session/control/system_internal.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/recheck.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/batch.h"
#include "broker/session/flow/forward.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/job_tick.h"
#include "broker/session/flow/replay.h"
#include "broker/session/flow/resend.h"
#include "broker/session/flow/returns.h"
#include "broker/session/publish/gate.h"
#include "broker/session/publish/publish.h"
#include "broker/session/session.h"

#include <assert.h>

void session_host_init(struct session_host *h)
{
    struct host_state *st = mem_zalloc(1, sizeof(*st));
    for (int i = 0; i < HOLD_COUNT; i++) {
        list_init(&st->held[i]);
    }
    list_init(&st->reported_lags);
    list_init(&st->lags);
    list_init(&st->returning);
    list_init(&st->resenders);
    list_init(&st->replaying);
    list_init(&st->consumers);
    list_init(&st->refusers);
    list_init(&st->sequencers_idle);
    list_init(&st->sequencers_ready);
    list_init(&st->late_wills);
    list_init(&st->late_takeovers);
    list_init(&st->successors);
    st->applied_wanted = UINT64_MAX;
    st->ticket_first = 1; /* 0: nobody waits (mesh.h) */
    st->ticket_next = 1;
    h->publish_state = st;
}

void session_host_close(struct session_host *h)
{
    struct host_state *st = host_state(h);
    assert(h->by_conn.count == 0); /* sessions were destroyed before */
    retries_close(&st->retries);
    notices_close(&st->notices);
    if (h->batch != NULL) {
        exchange_free(&h->batch->item);
    }
    forward_close(h);
    succession_close(h);
    revocation_close(h);
    system_close(h);
    awaited_close(&st->awaited);
    buf_close(&st->scratch);
    buf_close(&st->properties);
    buf_close(&st->cron);
    buf_close(&st->step_properties);
    buf_close(&st->encoded);
    buf_close(&st->ranges);
    buf_close(&st->topic);
    for (unsigned i = 0; i < 3; i++) {
        buf_close(&st->changed[i]);
    }
    buf_close(&st->filters);
    buf_close(&st->will);
    wheel_destroy(st->ends);
    wheel_destroy(st->rechecks);
    mem_free(st->takeovers);
    mem_free(st->audit);
    mem_free((void *)st->refusal_clocks);
    disconnect_log_destroy(st->disconnects);
    mem_free(st->targets);
    mem_free(st->ids);
    mem_free(st->tickets);
    u64map_close(&st->replays);
    mem_free(st);
    h->publish_state = NULL;
    u64map_close(&h->by_conn);
}

size_t session_host_evict(struct session_host *h, size_t max)
{
    size_t cursor = 0;
    size_t n = 0;
    uint64_t conn = 0;
    struct session *s = NULL;
    while (n < max && (s = u64map_next(&h->by_conn, &cursor, &conn)) != NULL) {
        if (s->state == SESSION_CONNECTED && strcmp(s->address, "unix") != 0) {
            session_end(s, REASON_USE_ANOTHER_SERVER);
            n++;
        }
    }
    return n;
}

/* ---- end of the gather */

static void count_messages(struct session_host *h)
{
    struct host_state *st = host_state(h);
    static const enum counter received[] = {COUNTER_MESSAGES_QOS0_RECEIVED,
                                            COUNTER_MESSAGES_QOS1_RECEIVED,
                                            COUNTER_MESSAGES_QOS2_RECEIVED};
    static const enum counter sent[] = {COUNTER_MESSAGES_QOS0_SENT,
                                        COUNTER_MESSAGES_QOS1_SENT,
                                        COUNTER_MESSAGES_QOS2_SENT};
    uint64_t in = 0;
    uint64_t out = 0;
    for (int qos = 0; qos < 3; qos++) {
        counter_add(received[qos], st->received[qos]);
        counter_add(sent[qos], st->sent[qos]);
        in += st->received[qos];
        out += st->sent[qos];
        st->received[qos] = 0;
        st->sent[qos] = 0;
    }
    h->messages += in + out;
    counter_add(COUNTER_MESSAGES_RECEIVED, in);
    counter_add(COUNTER_PAYLOAD_BYTES_RECEIVED, st->payload_received);
    counter_add(COUNTER_PAYLOAD_BYTES_SENT, st->payload_sent);
    st->payload_received = 0;
    st->payload_sent = 0;
    counter_add(COUNTER_MESSAGES_PUBLISH, in);
    counter_add(COUNTER_PACKETS_PUBLISH_RECEIVED, in);
    counter_add(COUNTER_MESSAGES_SENT, out);
    counter_add(COUNTER_MESSAGES_DELIVERED, out);
    counter_add(COUNTER_PACKETS_PUBLISH_SENT, out);
    counter_add(COUNTER_PACKETS_RECEIVED, in + st->pubacks_received);
    counter_add(COUNTER_PACKETS_SENT, out + st->pubacks_sent);
    counter_add(COUNTER_PACKETS_PUBACK_RECEIVED, st->pubacks_received);
    counter_add(COUNTER_PACKETS_PUBACK_SENT, st->pubacks_sent);
    counter_add(COUNTER_MESSAGES_ACKED, st->acked);
    counter_add(COUNTER_MESSAGES_ACCEPTED, st->accepted);
    st->pubacks_received = 0;
    st->pubacks_sent = 0;
    st->acked = 0;
    st->accepted = 0;
}

/* Clients that may send again. */
static void release_rate(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (h->now_ms < st->rate_look_ms) {
        return;
    }
    st->rate_look_ms = h->now_ms + RATE_LOOK_MS;
    hold_review_all(h, HOLD_RATE);
}

static void finish_takeovers(struct session_host *h)
{
    struct session *s = NULL;
    while ((s = succession_next_takeover(h)) != NULL) {
        session_hear_out(s);
        session_end(s, REASON_SESSION_TAKEN_OVER);
    }
}

void session_host_flush(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (h->jobs_due_ms != 0 && h->now_ms >= h->jobs_due_ms) {
        rights_refresh(h);
        job_tick(h);
        replay_tick(h);
    }
    job_report_rights(h);
    startup_release(h);
    recheck_run(h);
    revocation_run(h);
    finish_takeovers(h);
    gate_run(h);
    /* First what needs no log: another worker should not see a later message
     * of the same publisher sooner, though no topic's order asks for it. */
    forward_post(h);
    succession_flush(h);
    if (!batch_gathers(h)) {
        batch_post(h);
    }
    returns_post(h);
    count_messages(h);
    static const enum session_hold polled[] = {HOLD_REPLICATION, HOLD_LOG,
                                               HOLD_LEASE};
    for (size_t i = 0; i < sizeof(polled) / sizeof(*polled); i++) {
        if (!list_empty(&st->held[polled[i]])) {
            hold_review_all(h, polled[i]);
        }
    }
    backpressure_check(h);
    h->pausing |= gate_needs_timer(h) || !list_empty(&st->late_wills) ||
                  !list_empty(&st->late_takeovers);
    if (!list_empty(&st->held[HOLD_RATE])) {
        release_rate(h);
    }
    forward_post(h); /* notices that were withdrawn just now */
}

bool session_host_has_work(const struct session_host *h)
{
    return !list_empty(&host_state(h)->sequencers_ready);
}

/* ---- about once a second */

/* CONNECTs that the registry did not answer in time: there is no quorum, or the
 * client id's owner does not let go. The oldest are in front. */
static void end_overdue(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_OPEN]) {
        struct session *s = container_of(it, struct session, hold_link);
        if (s->state != SESSION_OPENING) {
            continue;
        }
        if (h->now_ms < s->connecting->deadline_ms) {
            return;
        }
        counter_add(COUNTER_CLIENT_CONNECT_TIMEOUT, 1);
        session_end(s, REASON_SERVER_UNAVAILABLE);
    }
}

/* And those that access did not answer in time. */
static void end_unanswered(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_ACCESS]) {
        struct session *s = container_of(it, struct session, hold_link);
        if (s->state == SESSION_AUTHENTICATING &&
            h->now_ms >= s->connecting->deadline_ms) {
            counter_add(COUNTER_CLIENT_CONNECT_TIMEOUT, 1);
            session_extra(s)->cause = "the authentication backend timed out";
            audit_connect(s, AUDIT_LOGIN_UNAVAILABLE,
                          REASON_SERVER_UNAVAILABLE);
            session_end(s, REASON_SERVER_UNAVAILABLE);
        }
    }
}

void session_host_tick(struct session_host *h)
{
    rights_refresh(h);
    apart_look(h);
    startup_tick(h);
    hold_review_all(h, HOLD_REPLICATION);
    hold_review_all(h, HOLD_LOG);
    end_overdue(h);
    end_unanswered(h);
    rights_end_overdue(h);
    release_rate(h);
    backpressure_tick(h);
    resend_tick(h);
}
