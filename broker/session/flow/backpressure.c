#include "broker/session/flow/backpressure.h"

#include "base/counter.h"
#include "base/discard.h"
#include "base/list.h"
#include "base/mem.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/sequencer.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/forward.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/replay.h"
#include "broker/session/session.h"

#include <assert.h>

/* ---- which subscribers lag */

/* Whether the backlog is above 1/`divisor` of the high watermark. A configured
 * queue limit lowers the watermark to half of that limit. */
static bool is_behind(const struct session *s, unsigned divisor)
{
    const struct session_limits *l = &s->host->limits;
    const struct window_queue *q = s->waiting;
    uint64_t backlog = outbox_backlog(s->out) + replay_held_bytes(s);
    if (q == NULL) {
        return backlog > LAG_BYTES / divisor;
    }
    backlog += q->qos0_bytes + overflow_live_bytes(q);
    uint64_t parts = UINT64_C(2) * divisor;
    return backlog > LAG_BYTES / divisor ||
           (l->queued_max != 0 && q->live * parts >= l->queued_max) ||
           (l->queued_bytes_max != 0 &&
            q->bytes * parts >= l->queued_bytes_max);
}

/* Everything that the subscriber has been sent, in the units of its backlog. */
static uint64_t consumed_bytes(const struct session *s)
{
    return s->sent_bytes - s->out->bytes +
           s->sent_messages * OVERFLOW_MESSAGE_COST;
}

struct lag *backpressure_lag(struct session *s)
{
    struct session_extra *x = session_extra(s);
    if (x->lag == NULL) {
        x->lag = mem_zalloc(1, sizeof(*x->lag));
        x->lag->session = s;
        list_push_back(&host_state(s->host)->lags, &x->lag->link);
    }
    return x->lag;
}

static void begin_sample(struct session *s, struct lag *lag)
{
    lag->sample_ms = s->host->now_ms;
    lag->sample_bytes = consumed_bytes(s);
}

static void begin_lag(struct session *s)
{
    struct lag *lag = backpressure_lag(s);
    s->lagging = true;
    lag->since_ms = s->host->now_ms;
    lag->on_pace = true;
    begin_sample(s, lag);
}

static bool keeps_pace(struct session *s)
{
    assert(s->lagging);
    struct lag *lag = s->extra->lag;
    uint64_t elapsed_ms = s->host->now_ms - lag->sample_ms;
    if (elapsed_ms >= PACE_MS) {
        uint64_t consumed = consumed_bytes(s) - lag->sample_bytes;
        lag->on_pace = consumed * PACE_MS >= elapsed_ms * PACE_BYTES;
        begin_sample(s, lag);
    }
    return lag->on_pace;
}

static bool has_local_publisher(const struct session *s)
{
    const struct host_state *st = host_state(s->host);
    uint64_t publisher = st->publishing != 0 ? st->publishing : st->forwarding;
    /* A client is not paused for itself: its acknowledgements arrive on the
     * connection that would no longer be read. */
    return publisher != 0 && publisher != s->conn;
}

bool backpressure_is_catching_up(struct session *s)
{
    return has_local_publisher(s) && (!s->lagging || keeps_pace(s));
}

bool backpressure_gave_up(struct session *s)
{
    return s->lagging && !keeps_pace(s) &&
           s->host->now_ms - s->extra->lag->since_ms >= LAG_PATIENCE_MS;
}

/* ---- the allowance for pauses that delay other subscribers */

static bool has_allowance(struct session_host *h)
{
    struct pause_allowance *a = &host_state(h)->allowance;
    uint64_t limit =
        (uint64_t)SHARED_PAUSE_MS * PAUSE_REFILL_RATIO / h->workers;
    uint64_t elapsed_ms = h->now_ms - a->updated_ms;
    a->updated_ms = h->now_ms;
    if (a->in_use) {
        a->refill_ms += elapsed_ms * PAUSE_REFILL_RATIO;
        a->refill_ms = a->refill_ms < 2 * limit ? a->refill_ms : 2 * limit;
    } else {
        a->refill_ms -= elapsed_ms < a->refill_ms ? elapsed_ms : a->refill_ms;
    }
    return a->refill_ms < limit;
}

/* ---- pauses */

void backpressure_note(struct session *s)
{
    if (!is_behind(s, 1)) {
        return;
    }
    outbox_hasten(s->out); /* it cannot acknowledge what it has not got */
    if (!s->lagging) {
        begin_lag(s);
    }
    struct session_host *h = s->host;
    struct host_state *st = host_state(h);
    bool exclusive = st->one_route && st->one_subscriber;
    if (backpressure_is_catching_up(s) && (exclusive || has_allowance(h))) {
        st->pause = (struct pause){.subscriber = s->conn,
                                   .until_ms = h->now_ms + PACE_MS,
                                   .exclusive = exclusive};
    }
}

static void probe_members(struct session_host *h, const struct router_group *g)
{
    for (size_t i = 0; i < g->member_count; i++) {
        const struct router_member *m = &g->members[i];
        struct session *s = m->node == h->self_node
                                ? session_connected(h, m->conn, m->session)
                                : NULL;
        if (s != NULL) {
            backpressure_note(s);
        }
    }
}

void backpressure_probe(struct session_host *h,
                        const struct router_match *match)
{
    struct host_state *st = host_state(h);
    st->carried_until_ms = h->now_ms + SEQUENCER_STALL_MS;
    st->one_subscriber =
        match->only != NULL && match->only->receiver_count == 1;
    for (size_t i = 0; i < match->count; i++) {
        const struct router_entry *e = match->entries[i];
        const struct router_receiver *v = router_receivers(e);
        for (uint32_t k = 0; k < e->receiver_count; k++) {
            if (session_of(&v[k])->state == SESSION_CONNECTED) {
                backpressure_note(session_of(&v[k]));
            }
        }
        for (const struct router_group *g = e->groups; g != NULL; g = g->next) {
            probe_members(h, g);
        }
    }
}

bool backpressure_expects_carried(struct session *s)
{
    return s->host->now_ms < host_state(s->host)->carried_until_ms &&
           (!s->lagging || keeps_pace(s));
}

void backpressure_engage(struct session_host *h, const struct pause *p)
{
    assert(p->subscriber != 0);
    host_state(h)->allowance.in_use |= !p->exclusive;
    h->pausing = true;
}

int backpressure_pause(struct session *s)
{
    s->publisher->pause = host_state(s->host)->pause;
    backpressure_engage(s->host, &s->publisher->pause);
    return hold_session(s, HOLD_SLOW, TAKEN_HOLD);
}

bool backpressure_continues(struct session_host *h, const struct pause *p)
{
    struct session *s = session_connected(h, p->subscriber, 0);
    if (s == NULL || !s->lagging) {
        return false;
    }
    if (!is_behind(s, 2)) {
        s->lagging = false;
        return false;
    }
    if (h->now_ms >= p->until_ms || !keeps_pace(s) ||
        !(p->exclusive || has_allowance(h))) {
        return false;
    }
    backpressure_engage(h, p);
    return true;
}

void backpressure_check(struct session_host *h)
{
    if (!h->pausing) {
        return;
    }
    struct host_state *st = host_state(h);
    (void)has_allowance(h); /* charges the time since the last check */
    st->allowance.in_use = false;
    h->pausing = false;
    LIST_FOREACH_SAFE (it, &st->held[HOLD_SLOW]) {
        struct session *s = hold_session_of(it, HOLD_SLOW);
        if (!backpressure_continues(h, &s->publisher->pause)) {
            hold_release_backpressure(s);
        }
    }
    forward_check(h);
}

void backpressure_relieve(struct session *s)
{
    if (s->lagging && !is_behind(s, 2)) {
        s->lagging = false;
        /* This may follow the flush, which also sets it for other waits. */
        bool was_pausing = s->host->pausing;
        backpressure_check(s->host);
        s->host->pausing |= was_pausing;
    }
}

/* ---- lag records */

static void report_drops(struct lag *lag)
{
    struct bytes queue = session_client_id(lag->session);
    if (lag->dropped_qos0 > 0) {
        discard_note(COUNTER_DELIVERY_DROPPED_QOS0, queue, lag->dropped_qos0);
    }
    if (lag->dropped_full > 0) {
        discard_note(COUNTER_DELIVERY_DROPPED_QUEUE_FULL, queue,
                     lag->dropped_full);
    }
    lag->dropped_qos0 = 0;
    lag->dropped_full = 0;
}

void backpressure_close(struct session *s)
{
    struct lag *lag = s->extra != NULL ? s->extra->lag : NULL;
    if (lag == NULL) {
        return;
    }
    report_drops(lag);
    list_remove(&lag->link);
    mem_free(lag);
    s->extra->lag = NULL;
    s->lagging = false;
}

void backpressure_tick(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->lags) {
        struct lag *lag = container_of(it, struct lag, link);
        if (is_behind(lag->session, 2)) {
            report_drops(lag);
        } else {
            backpressure_close(lag->session);
        }
    }
    backpressure_check(h);
}
