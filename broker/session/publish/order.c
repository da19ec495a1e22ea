#include "broker/session/publish/order.h"

#include "broker/session/flow/batch.h"
#include "broker/session/flow/publisher.h"

/* A backlog that has had to wait so often mixes stored and transient messages
 * densely. Its transient messages then take detours for DENSE_MS. */
#define DENSE_WAITS 2U
#define DENSE_MS    2000U
/* A detour is lost if the quorum is, so it needs a commit this recent. */
#define DETOUR_COMMIT_MS 20U
/* A wait costs less than writing a larger payload to the log. */
#define DETOUR_BYTES_MAX (64U << 10)
/* The first detour waits so long for earlier messages on the mesh. A frozen
 * node never acknowledges those, so the next attempt comes much later. */
#define MESH_WAIT_MS    100U
#define MESH_BACKOFF_MS 1000U

/* A wait slows a client down if so many packets queue up meanwhile, or the
 * smaller number if they pause its input. */
#define FLOOD_PACKETS      1024U
#define FLOOD_PACKETS_FULL 16U
/* After so many of these waits, without a gap of FLOOD_GAP_MS, a client runs
 * for FLOOD_RATIO times as long as it has waited. If fewer than FLOOD_SPARSE
 * messages separate the waits, that begins only after ORDER_STALL_MS. */
#define FLOOD_WAITS  16U
#define FLOOD_RATIO  20U
#define FLOOD_GAP_MS 2000U
#define FLOOD_SPARSE 16U

/* Begins or continues a wait for a commit, unless commits have stalled. */
static bool await_commit(struct session *s, enum deferred_wait why)
{
    struct deferred *d = s->publisher->deferred;
    if (d != NULL) {
        d->history.stalled |= d->wait == why && s->host->now_ms >= d->until_ms;
    }
    if (s->ending || (d != NULL && d->history.stalled)) {
        return false;
    }
    deferred_wait(s, why, ORDER_STALL_MS);
    return true;
}

bool order_awaits_subscription(struct session *s)
{
    struct deferred *d = publish_state(s)->deferred;
    if (!host_may_commit(s->host) || (d != NULL && d->history.unrouted)) {
        return false;
    }
    bool waits = await_commit(s, DEFERRED_SUBSCRIPTION);
    if (!waits && d != NULL) {
        d->history.unrouted = d->wait == DEFERRED_SUBSCRIPTION;
    }
    return waits;
}

/* The consumers of a group have no common order. */
static bool has_ordered_receiver(const struct router_match *match)
{
    return match->receivers || match->workers != 0 || match->nodes != 0;
}

static bool is_long_after_stored(const struct publisher *p)
{
    return (uint32_t)p->messages - p->last_stored > ORDER_DETOUR_MESSAGES;
}

/* A message that cannot take a detour costs a commit, so the waits of a backlog
 * add up. At the limit, the rest of it neither waits nor begins a detour. */
static bool is_overdue(const struct deferred *d)
{
    return d != NULL && d->draining && d->old_ms >= ORDER_STALL_MS;
}

/* A QoS 0 frame for a group's member is not acknowledged, so a detour could
 * overtake it. */
static bool may_detour(const struct publishing *w,
                       const struct router_match *match)
{
    const struct session_host *h = w->session->host;
    const struct deferred *d = w->publisher->deferred;
    return d != NULL && h->now_ms < d->history.dense_until_ms &&
           h->now_ms >= d->history.no_detour_until_ms && !is_overdue(d) &&
           (h->now_ms < d->history.commit_ms + DETOUR_COMMIT_MS ||
            d->wait == DEFERRED_MESH) &&
           !is_long_after_stored(w->publisher) &&
           w->packet.payload.len <= DETOUR_BYTES_MAX &&
           (w->packet.qos > 0 || !match->groups) && !batch_full(h) &&
           host_may_commit(h);
}

bool order_log_has_room(const struct session *s)
{
    bool is_last_try =
        s->ending && s->deferring && s->publisher->deferred->draining;
    return is_last_try ? !batch_paused(s->host) : !batch_full(s->host);
}

/* A takeover ends every wait. If these messages took the mesh, a stored one
 * after them would have to wait for it, and would be lost. The takeover came
 * through the log, so commits work. At any other end they may not, so only a
 * retained message justifies that. A SUBSCRIBE would wait for the detours. */
static bool detours_at_end(const struct session *s)
{
    const struct publisher *p = s->publisher;
    bool has_backlog = s->deferring && p->deferred->subscribe_end == 0;
    bool saves_retained = s->ending && has_backlog &&
                          p->deferred->has_retained &&
                          !p->deferred->history.stalled;
    return (s->has_successor || saves_retained) && !s->host->alone &&
           (has_backlog || p->in_log[LOGGED_DETOUR] > 0) &&
           !pending_any(&p->pending, PENDING_MESH) && order_log_has_room(s) &&
           host_may_commit(s->host);
}

/* ORDER_DIRECT if earlier messages on the mesh prevent the detour. */
static enum order_path begin_detour(struct session *s, bool can_wait)
{
    struct deferred *d = s->publisher->deferred;
    uint64_t now_ms = s->host->now_ms;
    if (!pending_any(&s->publisher->pending, PENDING_MESH)) {
        if (d->wait == DEFERRED_MESH) {
            d->history.commit_ms = now_ms; /* for the rest of the backlog */
        }
        d->history.floods = 0;
        d->history.no_wait_until_ms = 0;
        return ORDER_DETOUR;
    }
    if (can_wait && !s->ending &&
        (d->wait != DEFERRED_MESH || now_ms < d->until_ms)) {
        deferred_wait(s, DEFERRED_MESH, MESH_WAIT_MS);
        return ORDER_WAIT;
    }
    d->history.no_detour_until_ms = now_ms + MESH_BACKOFF_MS;
    return ORDER_DIRECT;
}

static bool await_log(struct session *s)
{
    struct deferred *d = s->publisher->deferred;
    bool is_repeated = d != NULL && d->wait != DEFERRED_LOG;
    if (!await_commit(s, DEFERRED_LOG)) {
        return false;
    }
    if (is_repeated) {
        struct deferred_history *history = &d->history;
        if (!d->draining && !history->was_full) {
            history->streak = 0;
        } else if (++history->streak >= DENSE_WAITS) {
            history->streak = 0;
            history->dense_until_ms = s->host->now_ms + DENSE_MS;
        }
    }
    return true;
}

/* A wait for the log is over, and the message takes no detour. */
static void charge_wait(struct deferred *d, uint64_t now_ms)
{
    struct deferred_history *history = &d->history;
    uint32_t messages = (uint32_t)d->session->publisher->messages;
    bool is_sparse = messages - history->waited_message >= FLOOD_SPARSE;
    history->waited_message = messages;
    history->was_full = d->full;
    if (d->count < (d->full ? FLOOD_PACKETS_FULL : FLOOD_PACKETS)) {
        return;
    }
    if (d->since_ms > history->flood_ms + FLOOD_GAP_MS) {
        history->floods = 0;
    }
    if (history->floods == 0) {
        history->first_flood_ms = d->since_ms;
    }
    history->flood_ms = now_ms;
    if (history->floods < FLOOD_WAITS) {
        history->floods++;
        return;
    }
    if (!is_sparse && now_ms < history->first_flood_ms + ORDER_STALL_MS) {
        return;
    }
    uint64_t run_ms = (now_ms - d->since_ms + 1) * FLOOD_RATIO;
    history->flood_ms += run_ms < FLOOD_GAP_MS ? run_ms : FLOOD_GAP_MS;
    history->no_wait_until_ms = history->flood_ms;
}

/* A detour is awaited even in a flood or an election: without it, the two
 * messages would have arrived in order. */
static bool should_wait(const struct publishing *w, bool on_topic)
{
    const struct publisher *p = w->publisher;
    const struct session_host *h = w->session->host;
    if (p->in_log[LOGGED_DETOUR] > 0) {
        return true;
    }
    return (on_topic || p->in_log[LOGGED_QOS0 + w->packet.qos] > 0) &&
           (p->deferred == NULL ||
            h->now_ms >= p->deferred->history.no_wait_until_ms) &&
           !is_overdue(p->deferred) && host_may_commit(h);
}

enum order_path order_choose(struct publishing *w,
                             const struct router_match *match, bool can_wait)
{
    struct session *s = w->session;
    bool on_topic = is_pending(w, PENDING_LOG);
    if (!on_topic && !has_ordered_receiver(match)) {
        return ORDER_DIRECT;
    }
    if (detours_at_end(s)) {
        return ORDER_DETOUR;
    }
    struct deferred *d = w->publisher->deferred;
    if (is_overdue(d) && d->full) { /* more of the backlog is yet to be read */
        d->history.no_wait_until_ms = s->host->now_ms + FLOOD_GAP_MS;
        d->history.no_detour_until_ms = d->history.no_wait_until_ms;
    }
    if (may_detour(w, match)) {
        enum order_path path = begin_detour(s, can_wait);
        if (path != ORDER_DIRECT) {
            return path;
        }
    }
    if (can_wait && should_wait(w, on_topic) && await_log(s)) {
        return ORDER_WAIT;
    }
    if (can_wait && d != NULL && d->wait == DEFERRED_LOG) {
        charge_wait(d, s->host->now_ms);
    }
    return on_topic ? ORDER_LOG : ORDER_DIRECT;
}

enum logged_as order_note_logged(const struct publishing *w, bool is_detour)
{
    struct publisher *p = w->publisher;
    enum logged_as kind = LOGGED_DETOUR;
    if (!is_detour) {
        kind = w->topic.kind == TOPIC_DELAYED
                   ? LOGGED_DELAYED
                   : (enum logged_as)(LOGGED_QOS0 + w->packet.qos);
    }
    p->in_log[kind]++;
    if (w->is_stored) {
        if (p->deferred != NULL && is_long_after_stored(p)) {
            p->deferred->history.streak = 0;
            p->deferred->history.dense_until_ms = 0;
        }
        p->last_stored = (uint32_t)p->messages;
    }
    return kind;
}
