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

/* In the name of a subscriber in a notice, its node follows its conn. */
#define NODE_SHIFT 56U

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
        list_init(&x->lag->reported_link);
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

static bool has_publisher(const struct session *s)
{
    const struct host_state *st = host_state(s->host);
    uint64_t publisher = st->publishing != 0 ? st->publishing : st->forwarding;
    /* A client is not paused for itself: its acknowledgements arrive on the
     * connection that would no longer be read. */
    return publisher != 0 && publisher != s->conn;
}

bool backpressure_is_catching_up(struct session *s)
{
    return has_publisher(s) && (!s->lagging || keeps_pace(s));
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
    bool is_local = st->publishing != 0;
    if (backpressure_is_catching_up(s) &&
        (exclusive || !is_local || has_allowance(h))) {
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

bool backpressure_expects_meshed(const struct session *s)
{
    const struct host_state *st = host_state(s->host);
    return forward_is_mesh(st->forwarding) && st->pause.subscriber == s->conn &&
           st->pause.exclusive;
}

/* Starts the clock of a pause. */
static void engage(struct session_host *h, const struct pause *p)
{
    host_state(h)->allowance.in_use |= !p->exclusive;
    h->pausing = true;
}

static int begin_pause(struct session *s, const struct pause *p)
{
    s->publisher->pause = *p;
    engage(s->host, p);
    return hold_session(s, p->link != 0 ? HOLD_LINK : HOLD_SLOW, TAKEN_HOLD);
}

int backpressure_pause(struct session *s)
{
    assert(host_state(s->host)->pause.subscriber != 0);
    return begin_pause(s, &host_state(s->host)->pause);
}

/* Whether publishers are still to wait for this subscriber; it may be NULL. */
static bool is_awaited(struct session *s)
{
    if (s == NULL || !s->lagging) {
        return false;
    }
    s->lagging = is_behind(s, 2);
    return s->lagging && keeps_pace(s);
}

/* ---- subscribers on other workers and nodes */

static uint64_t notice_name(const struct session *s)
{
    assert(s->conn >> NODE_SHIFT == 0);
    return s->host->self_node << NODE_SHIFT | s->conn;
}

void backpressure_report(struct session_host *h, uint64_t origin)
{
    struct host_state *st = host_state(h);
    struct session *s = session_by_conn(h, st->pause.subscriber);
    st->pause.subscriber = 0;
    struct lag *lag = backpressure_lag(s);
    if (lag->told_publisher == origin && lag->told_ms == h->now_ms) {
        return;
    }
    lag->told_publisher = origin;
    lag->told_ms = h->now_ms;
    *(forward_is_mesh(st->forwarding) ? &lag->told_meshes
                                      : &lag->told_workers) |=
        UINT64_C(1) << EXCHANGE_CONN_WORKER(st->forwarding);
    list_remove(&lag->reported_link);
    list_push_back(&st->reported_lags, &lag->reported_link);
    h->pausing = true;
    forward_notice(h, st->forwarding,
                   &(struct lag_notice){.subscriber = notice_name(s),
                                        .publisher = origin,
                                        .is_sole = st->pause.exclusive});
}

static void withdraw_notices(struct lag *lag)
{
    struct session_host *h = lag->session->host;
    const struct lag_notice end = {.subscriber = notice_name(lag->session)};
    for (; lag->told_workers != 0; lag->told_workers &= lag->told_workers - 1) {
        forward_notice(h, EXCHANGE_CONN(__builtin_ctzll(lag->told_workers), 0),
                       &end);
    }
    for (; lag->told_meshes != 0; lag->told_meshes &= lag->told_meshes - 1) {
        forward_notice(h, FORWARD_MESH(__builtin_ctzll(lag->told_meshes)),
                       &end);
    }
    lag->told_publisher = 0;
    list_remove(&lag->reported_link);
    h->pausing = true; /* if the flush has passed, another one must follow */
}

static void check_notices(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->reported_lags) {
        struct lag *lag = container_of(it, struct lag, reported_link);
        if (h->now_ms < lag->told_ms + NOTICE_MS &&
            lag->session->state == SESSION_CONNECTED &&
            is_awaited(lag->session)) {
            h->pausing = true;
        } else {
            withdraw_notices(lag);
        }
    }
}

void backpressure_take_notice(struct session_host *h,
                              const struct lag_notice *notice)
{
    struct notices *all = &host_state(h)->notices;
    if (notice->publisher != 0) {
        notices_put(all, notice, h->now_ms + NOTICE_MS);
    } else {
        notices_withdraw(all, notice->subscriber);
    }
}

bool backpressure_obey_notice(struct session *s)
{
    struct session_host *h = s->host;
    struct host_state *st = host_state(h);
    const struct lag_notice *n = notices_find(&st->notices, s->id, h->now_ms);
    /* The id of a local-only session is unique only on its own node. */
    if (n == NULL ||
        (s->apart && n->subscriber >> NODE_SHIFT != h->self_node)) {
        return false;
    }
    const struct pause p = {.subscriber = n->subscriber,
                            .until_ms = h->now_ms + PACE_MS,
                            .exclusive = st->one_route && n->is_sole,
                            .is_noticed = true};
    if (!p.exclusive && !has_allowance(h)) {
        return false;
    }
    (void)begin_pause(s, &p);
    return true;
}

/* ---- links */

int backpressure_pause_for_link(struct session *s, uint64_t nodes, size_t bytes)
{
    struct session_host *h = s->host;
    struct publisher *p = s->publisher;
    if (!host_state(h)->one_route || h->level < MESH_LAG_LEVEL) {
        return TAKEN;
    }
    /* The latest message does not count. Otherwise, the link would be idle for
     * a round trip after each large one. */
    uint8_t node = (uint8_t)__builtin_ctzll(nodes);
    if (p->meshed <= LINK_SHARE_BYTES + bytes ||
        mesh_excess(h->mesh, node) <= (int64_t)bytes) {
        p->outruns_link = false;
        return TAKEN;
    }
    if (p->outruns_link) {
        return TAKEN;
    }
    return begin_pause(s, &(struct pause){.until_ms = h->now_ms + LINK_PAUSE_MS,
                                          .meshed = p->meshed,
                                          .exclusive = true,
                                          .link = node});
}

/* The link has carried half a share for this publisher, or no longer lags. */
static bool link_has_advanced(const struct session *s)
{
    const struct publisher *p = s->publisher;
    return p->meshed + LINK_SHARE_BYTES / 2 <= p->pause.meshed ||
           mesh_excess(s->host->mesh, p->pause.link) <=
               -(int64_t)LINK_SHARE_BYTES;
}

static void check_links(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_LINK]) {
        struct session *s = hold_session_of(it, HOLD_LINK);
        struct publisher *p = s->publisher;
        if (p->pause.link == 0) {
            continue; /* it waits for room on a full link */
        }
        bool has_advanced = link_has_advanced(s);
        if (!has_advanced && h->now_ms < p->pause.until_ms) {
            h->pausing = true;
            continue;
        }
        p->outruns_link = !has_advanced;
        p->pause.link = 0;
        hold_release_backpressure(s);
    }
}

/* ---- the end of pauses */

static bool pause_continues(struct session *s)
{
    struct session_host *h = s->host;
    const struct pause *p = &s->publisher->pause;
    return (p->is_noticed ||
            is_awaited(session_connected(h, p->subscriber, 0))) &&
           !hold_is_over(s, HOLD_SLOW) && (p->exclusive || has_allowance(h));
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
        if (pause_continues(s)) {
            engage(h, &s->publisher->pause);
        } else {
            hold_release_backpressure(s);
        }
    }
    check_links(h);
    check_notices(h);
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
    if (lag->told_publisher != 0) {
        withdraw_notices(lag);
    }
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
    notices_expire(&host_state(h)->notices, h->now_ms);
    backpressure_check(h);
}
