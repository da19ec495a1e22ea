#include "cluster/core/monitor.h"

#include "base/log.h"
#include "base/planted.h"
#include "cluster/core/internal.h"

#include <assert.h>

/* A stall is remembered for one to two of these periods. */
#define PEAK_PERIOD_MS 4000u
/* A node that applies entries for this long without a break is saturated. It is
 * not held back by another, so it is no part of a healthy majority. */
#define SATURATED_MS 50u
/* Saturation counts as a stall of at most this length. */
#define SATURATION_STALL_MAX_MS 1000u
/* Behind a longer queue, a probe would measure the load and not the link. */
#define PROBE_QUEUE_BYTES_MAX (64u << 10)
/* A leader hands over after it was distant for this long. */
#define FAR_FOR_MS 1500u
/* The first wait between two attempts to hand over; it doubles. An attempt that
 * fails holds proposals for two election timeouts. */
#define UNFIT_RETRY_MS       3000u
#define UNFIT_RETRY_MAX_MS   60000u
#define DISTANT_RETRY_MS     60000u
#define DISTANT_RETRY_MAX_MS 3600000u
/* A node makes so many copies of an entry until it is in a checkpoint. */
#define ENTRY_COPIES 5u
/* Smaller frames are covered by RESOURCE_MEMORY_FULL_PERCENT. */
#define LARGE_FRAME_BYTES (256u << 10)

enum { PROBE_REQUEST, PROBE_REPLY };

static uint32_t larger(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* 0 if `since_ms` is 0 or lies ahead. */
static uint32_t elapsed(const struct core *c, uint64_t since_ms)
{
    uint64_t ms = since_ms == 0 || since_ms > c->now ? 0 : c->now - since_ms;
    return ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

/* Keeps *since_ms at the time when `condition` became true, else at 0. */
static void track(const struct core *c, uint64_t *since_ms, bool condition)
{
    if (!condition) {
        *since_ms = 0;
    } else if (*since_ms == 0) {
        *since_ms = c->now;
    }
}

static void peak_note(struct monitor_peak *p, uint32_t ms, uint64_t now_ms)
{
    uint64_t period = now_ms / PEAK_PERIOD_MS;
    if (period != p->period) {
        p->previous_ms = period == p->period + 1 ? p->current_ms : 0;
        p->current_ms = 0;
        p->period = period;
    }
    p->current_ms = larger(p->current_ms, ms);
}

static uint32_t peak(const struct monitor_peak *p)
{
    return larger(p->current_ms, p->previous_ms);
}

static void backoff_start(struct monitor_backoff *b, uint32_t min_ms,
                          uint32_t max_ms, uint64_t now_ms)
{
    bool relapse = b->wait_ms != 0 && now_ms < b->until_ms + MONITOR_FORGIVE_MS;
    b->wait_ms = relapse ? 2 * b->wait_ms : min_ms;
    b->wait_ms = b->wait_ms < max_ms ? b->wait_ms : max_ms;
    b->until_ms = now_ms + b->wait_ms;
}

static uint64_t self_bit(const struct core *c)
{
    return CLUSTER_NODE_BIT(c->opt.id);
}

/* ---- measuring this node */

static uint32_t quorum_ms(const struct core *c)
{
    return distance_to_majority(&c->monitor.distance, consensus_voters(c->raft),
                                c->opt.id, c->now);
}

void monitor_written(struct core *c)
{
    struct monitor *m = &c->monitor;
    peak_note(&m->disk, elapsed(c, m->write_since), c->now);
    peak_note(&m->write, elapsed(c, m->write_since), c->now);
    uint64_t pending = consensus_pending_write(c->raft);
    if (pending != m->write_op) {
        m->write_op = pending;
        m->write_since = pending != 0 ? c->now : 0;
    }
}

void monitor_applied(struct core *c)
{
    struct monitor *m = &c->monitor;
    uint32_t ms = elapsed(c, m->applying_since);
    ms = ms < SATURATION_STALL_MAX_MS ? ms : SATURATION_STALL_MAX_MS;
    peak_note(&m->apply, ms, c->now);
    track(c, &m->applying_since, c->applied < consensus_commit(c->raft));
}

void monitor_reported(struct core *c)
{
    struct monitor *m = &c->monitor;
    peak_note(&m->disk, elapsed(c, m->behind_since), c->now);
    track(c, &m->behind_since, c->reports[c->opt.id].behind);
}

static void send_probe(struct core *c, uint64_t node, uint8_t kind,
                       uint64_t sent_ms)
{
    struct buf *frame = core_frame_begin(c, CORE_FRAME_PROBE);
    buf_add_u8(frame, kind);
    buf_add_u64(frame, sent_ms);
    buf_add_u64(frame, c->met);
    core_frame_send(c, node);
}

/* Voters probe each other, and the leader probes the replicas too. */
static void probe(struct core *c)
{
    uint64_t voters = consensus_voters(c->raft);
    if (c->now < c->monitor.next_probe || (voters & self_bit(c)) == 0) {
        return;
    }
    c->monitor.next_probe = c->now + c->opt.lease_ask_ms;
    uint64_t peers = core_is_leader(c) ? consensus_serving(c->raft) : voters;
    const struct core_world *world = &c->opt.world;
    CLUSTER_FOREACH_NODE (id, peers & c->met & ~self_bit(c)) {
        if (world->waiting(world->ctx, id) <= PROBE_QUEUE_BYTES_MAX) {
            send_probe(c, id, PROBE_REQUEST, c->now);
        }
    }
}

void monitor_receive_probe(struct core *c, uint64_t node, struct reader *in)
{
    uint8_t kind = reader_u8(in);
    uint64_t sent_ms = reader_u64(in);
    if (in->failed) {
        return;
    }
    c->monitor.reaches[node] = reader_u64(in); /* 0 from version 0.3.0 */
    if (kind == PROBE_REQUEST) {
        send_probe(c, node, PROBE_REPLY, sent_ms);
    } else if (kind == PROBE_REPLY) {
        distance_note(&c->monitor.distance, node, sent_ms, c->now);
    }
}

void monitor_tick(struct core *c)
{
    struct monitor *m = &c->monitor;
    peak_note(&m->loop, elapsed(c, c->next_tick), c->now);
    monitor_written(c);
    monitor_reported(c);
    track(c, &m->paused_since, c->resources.behind != 0);
    bool waits = core_pending(c) > 0 || consensus_last(c->raft) > c->applied;
    if (!waits || c->applied != m->applied) {
        m->applied = c->applied;
        m->idle_or_applied_at = c->now;
    }
    probe(c);
    if (m->distant) {
        /* Busy links are not probed, which does not make them shorter. A
         * replica never probes, and never leads. */
        uint32_t own_ms = quorum_ms(c);
        bool votes = (consensus_voters(c->raft) & self_bit(c)) != 0;
        m->distant = votes && (own_ms == DISTANCE_UNKNOWN ||
                               distance_is_far(own_ms, m->nearer_ms));
    }
}

static bool fits(const struct core *c, uint64_t frame_bytes)
{
    const struct resource_report *own = &c->reports[c->opt.id];
    return frame_bytes < LARGE_FRAME_BYTES || !own->memory_low ||
           frame_bytes <= own->memory_free / ENTRY_COPIES || core_is_leader(c);
}

static bool has_no_room(const struct core *c)
{
    const struct monitor *m = &c->monitor;
    return m->suspended && (consensus_is_throttled(c->raft) ||
                            (m->refused_after == consensus_last(c->raft) &&
                             !fits(c, m->refused_bytes)));
}

struct health_report monitor_report(const struct core *c)
{
    const struct monitor *m = &c->monitor;
    struct health_report r = {
        .applied = c->applied,
        .write_ms = elapsed(c, m->write_since),
        .stall_ms =
            larger(larger(peak(&m->disk), peak(&m->loop)), peak(&m->apply)),
        .saturated = elapsed(c, m->applying_since) >= SATURATED_MS,
        .quorum_ms = quorum_ms(c),
        .suspended = m->suspended,
        .no_room = has_no_room(c),
        .receiving = m->received_at != 0 &&
                     elapsed(c, m->applying_since) < HEALTH_LAG_MS &&
                     elapsed(c, m->received_at) < HEALTH_LATE_MS,
    };
    if (m->suspended) {
        r.cause = m->suspended_for;
    } else if (m->distant) {
        r.cause = CLUSTER_CAUSE_DISTANT;
    }
    return r;
}

/* ---- dropping out and returning */

static void suspend(struct core *c, uint8_t cause)
{
    struct monitor *m = &c->monitor;
    uint64_t incarnation = c->proposer.incarnation;
    if (incarnation == 0 || incarnation == m->suspended_incarnation) {
        return;
    }
    m->suspended = true;
    m->suspended_for = cause;
    m->suspended_incarnation = incarnation;
    backoff_start(&m->suspension, MONITOR_RETURN_MS, MONITOR_RETURN_MAX_MS,
                  c->now);
    log_warning("cluster",
                "this node drops out because %s; it returns when it has been "
                "healthy for %u s",
                cluster_cause_text(cause), m->suspension.wait_ms / 1000);
}

static void accept_verdict(struct core *c, const struct health_verdict *v)
{
    struct monitor *m = &c->monitor;
    m->verdict = *v;
    m->verdict_at = c->now;
    if (!m->suspended) {
        return;
    }
    if ((v->strained & self_bit(c)) != 0) {
        m->suspension.until_ms = c->now + m->suspension.wait_ms;
    }
    if (v->needs_all ||
        (c->now >= m->suspension.until_ms && !PLANTED(never_return))) {
        m->suspended = false;
        log_notice("cluster", "this node returns: %s",
                   v->needs_all ? "the cluster needs it for a majority"
                                : "it is healthy again");
    }
}

void monitor_receive_answer(struct core *c, const struct lease_answer *a)
{
    const struct cluster_health *nodes = &a->health.nodes;
    uint8_t cause = nodes->causes[c->opt.id];
    /* A node with a cut link is kept out for exactly as long as that lasts. */
    if ((nodes->dropped & self_bit(c)) != 0 && cause != CLUSTER_CAUSE_LINK &&
        a->incarnation == c->proposer.incarnation) {
        suspend(c, cause);
    }
    accept_verdict(c, &a->health);
}

bool monitor_is_omitted(const struct core *c)
{
    const struct monitor *m = &c->monitor;
    return (m->suspended || (m->verdict.nodes.omitted & self_bit(c)) != 0) &&
           !m->verdict.needs_all && !core_is_leader(c);
}

bool monitor_is_left_out(const struct core *c)
{
    const struct monitor *m = &c->monitor;
    bool has_verdict =
        m->verdict_at != 0 && elapsed(c, m->verdict_at) <= 2 * c->opt.lease_ms;
    return (monitor_is_omitted(c) || c->proposer.incarnation == 0) &&
           has_verdict && !m->verdict.needs_all && !m->verdict.stalls &&
           !core_is_leader(c);
}

bool monitor_is_frozen(const struct core *c)
{
    return c->monitor.suspended && c->reports[c->opt.id].memory_full &&
           !core_is_leader(c);
}

static bool admit_frame(struct core *c, size_t bytes)
{
    struct monitor *m = &c->monitor;
    if (fits(c, bytes)) {
        return true;
    }
    m->refused_bytes = bytes;
    m->refused_after = consensus_last(c->raft);
    if ((m->verdict.nodes.omitted & self_bit(c)) != 0 &&
        !m->verdict.needs_all) {
        suspend(c, CLUSTER_CAUSE_MEMORY);
    }
    return !m->suspended;
}

void monitor_receive_raft(struct core *c, uint64_t node, struct bytes body)
{
    bool throttled = consensus_is_throttled(c->raft);
    consensus_throttle(c->raft, !admit_frame(c, body.len) || throttled);
    consensus_receive(c->raft, node, body);
    consensus_throttle(c->raft, throttled);
}

void monitor_status(const struct core *c, struct cluster_status *out)
{
    const struct monitor *m = &c->monitor;
    if (elapsed(c, m->verdict_at) <= 2 * c->opt.lease_ms) {
        out->health = m->verdict.nodes;
        out->paused_ms = elapsed(c, m->paused_since);
    }
    out->write_ms = peak(&m->write);
    out->stalled_ms = elapsed(c, m->idle_or_applied_at);
    if (core_pending(c) > 0) {
        const struct proposer *p = &c->proposer;
        out->waited_ms = elapsed(c, proposer_get(p, p->first)->made_ms);
    }
}

/* ---- the leader */

void monitor_lead_begin(struct core *c)
{
    struct monitor *m = &c->monitor;
    health_init(&m->health, &m->verdict.nodes, c->opt.lease_ms, c->now);
    m->far_since = 0;
}

static void note(struct core *c, uint64_t node, const struct health_report *r,
                 uint64_t incarnation)
{
    struct monitor *m = &c->monitor;
    bool serves =
        incarnation != 0 && incarnation == roster_open(&c->roster, node);
    health_note(&m->health, node, r, serves, distance_to(&m->distance, node),
                consensus_voters(c->raft), c->now);
}

void monitor_lead_asked(struct core *c, uint64_t node,
                        const struct lease_ask *ask)
{
    if ((consensus_members(c->raft) & CLUSTER_NODE_BIT(node)) != 0) {
        note(c, node, &ask->health, ask->incarnation);
    }
}

/* Finds the nodes that are kept out because they cannot reach a live node. */
static void note_cuts(struct core *c)
{
    struct health *h = &c->monitor.health;
    uint64_t in = 0;
    CLUSTER_FOREACH_NODE (id, c->roster.live & h->reporting) {
        in |= c->lessor.nodes[id].condemned ? 0 : CLUSTER_NODE_BIT(id);
    }
    CLUSTER_FOREACH_NODE (id, h->reporting & ~in & ~self_bit(c)) {
        CLUSTER_FOREACH_NODE (peer, in) {
            uint64_t own = c->lessor.nodes[id].unlinked;
            uint64_t theirs = c->lessor.nodes[peer].unlinked;
            if ((own & CLUSTER_NODE_BIT(peer)) != 0 ||
                (c->lessor.nodes[id].condemned &&
                 roster_is_live(&c->roster, id) &&
                 (theirs & CLUSTER_NODE_BIT(id)) != 0)) {
                health_note_cut(h, id, peer, c->now);
            }
        }
    }
}

static void drop(struct core *c, uint64_t node)
{
    struct health *h = &c->monitor.health;
    uint8_t cause = h->nodes[node].cause;
    if (node == c->opt.id) {
        suspend(c, cause); /* it hands over, and its successor drops it */
        return;
    }
    log_warning("cluster",
                "node %llu holds the cluster back because %s; its lease will "
                "not be renewed",
                (unsigned long long)node, cluster_cause_text(cause));
    health_drop(h, node);
    lessor_condemn(&c->lessor, node);
}

/* Raft would repeat the entries that a node discards, at the link's rate. */
static void withhold_entries(struct core *c)
{
    const struct health *h = &c->monitor.health;
    uint64_t nodes = 0;
    CLUSTER_FOREACH_NODE (id, h->reporting) {
        nodes |= h->nodes[id].report.no_room ? CLUSTER_NODE_BIT(id) : 0;
    }
    consensus_withhold(c->raft, nodes);
}

void monitor_lead_step(struct core *c)
{
    assert(core_is_leader(c));
    struct health *h = &c->monitor.health;
    uint64_t voters = consensus_voters(c->raft);
    uint64_t omitted = h->omitted;
    const struct health_report own = monitor_report(c);
    note(c, c->opt.id, &own, c->proposer.incarnation);
    health_step(h, c->reports, voters, c->now);
    CLUSTER_FOREACH_NODE (id, h->omitted & ~omitted) {
        log_warning(
            "cluster", "publishers no longer wait for node %llu, because %s",
            (unsigned long long)id, cluster_cause_text(h->nodes[id].cause));
    }
    CLUSTER_FOREACH_NODE (id, c->ready ? h->due : 0) {
        drop(c, id);
    }
    withhold_entries(c);
    health_summarize(h, &c->resources, c->reports, voters, c->roster.live);
    /* A leader that is new, or was stopped, has yet to hear from the voters. */
    struct health_verdict verdict = h->verdict;
    verdict.needs_all &= elapsed(c, c->lessor.since) > c->opt.lease_ms;
    verdict.stalls =
        consensus_last(c->raft) > consensus_commit(c->raft) &&
        elapsed(c, c->monitor.idle_or_applied_at) > c->opt.lease_ms;
    accept_verdict(c, &verdict);
}

/* The shortest time to a majority that one of these nodes reports. */
static uint32_t nearest(const struct health *h, uint64_t nodes)
{
    uint32_t best = DISTANCE_UNKNOWN;
    CLUSTER_FOREACH_NODE (id, nodes) {
        uint32_t ms = h->nodes[id].report.quorum_ms;
        best = ms < best ? ms : best;
    }
    return best;
}

static uint64_t prefer(uint64_t candidates, uint64_t better)
{
    return (candidates & better) != 0 ? candidates & better : candidates;
}

uint64_t monitor_successors(const struct core *c, uint64_t candidates)
{
    const struct health *h = &c->monitor.health;
    candidates = prefer(candidates, ~(h->omitted | h->verdict.nodes.dropped));
    /* A voter of an older version does not report, and is as good as any. */
    candidates = prefer(candidates, h->healthy | ~h->reporting);
    uint32_t best_ms = nearest(h, candidates & h->reporting);
    uint64_t far = 0;
    CLUSTER_FOREACH_NODE (id, candidates & h->reporting) {
        if (distance_is_far(h->nodes[id].report.quorum_ms, best_ms)) {
            far |= CLUSTER_NODE_BIT(id);
        }
    }
    return prefer(candidates, ~far);
}

static void hand_over_if_unfit(struct core *c, uint64_t candidates)
{
    struct monitor *m = &c->monitor;
    const struct health *h = &m->health;
    bool strained = (h->omitted & h->verdict.strained & self_bit(c)) != 0;
    if ((!strained && !m->suspended) || candidates == 0 ||
        c->now < m->unfit_handover.until_ms ||
        core_transfer_among(c, candidates) != 0) {
        return;
    }
    backoff_start(&m->unfit_handover, UNFIT_RETRY_MS, UNFIT_RETRY_MAX_MS,
                  c->now);
    log_warning("cluster", "handing leadership to node %llu, because %s",
                (unsigned long long)c->transfer_to,
                cluster_cause_text(h->verdict.nodes.causes[c->opt.id]));
}

static void hand_over_if_distant(struct core *c, uint64_t candidates)
{
    struct monitor *m = &c->monitor;
    uint32_t own_ms = quorum_ms(c);
    uint64_t nearer = 0;
    /* A reply also waits for this node's own event loop. */
    if (own_ms > DISTANCE_FAR_MS + (uint64_t)peak(&m->loop)) {
        CLUSTER_FOREACH_NODE (id, candidates) {
            if (distance_is_far(own_ms, m->health.nodes[id].report.quorum_ms)) {
                nearer |= CLUSTER_NODE_BIT(id);
            }
        }
    }
    track(c, &m->far_since, nearer != 0);
    if (elapsed(c, m->far_since) < FAR_FOR_MS + peak(&m->loop)) {
        return;
    }
    m->distant = true;
    m->nearer_ms = nearest(&m->health, nearer);
    if (c->now < m->distant_handover.until_ms ||
        core_transfer_among(c, nearer) != 0) {
        return;
    }
    backoff_start(&m->distant_handover, DISTANT_RETRY_MS, DISTANT_RETRY_MAX_MS,
                  c->now);
    log_warning("cluster",
                "handing leadership to node %llu: this node needs %u ms to "
                "reach a majority, and that one %u ms",
                (unsigned long long)c->transfer_to, own_ms,
                m->health.nodes[c->transfer_to].report.quorum_ms);
}

static bool is_majority(uint64_t nodes, uint64_t voters)
{
    return 2 * __builtin_popcountll(nodes & voters) >
           __builtin_popcountll(voters);
}

/* A voter with a hung disk answers heartbeats. So it keeps a leader in office
 * that cannot commit, even if another voter reaches a working majority. */
static void hand_over_if_cut_off(struct core *c)
{
    struct monitor *m = &c->monitor;
    uint64_t voters = consensus_voters(c->raft);
    uint64_t reached = c->met | self_bit(c);
    uint64_t hung = 0;
    uint64_t better = 0;
    CLUSTER_FOREACH_NODE (id, reached & m->health.reporting) {
        if (m->health.nodes[id].report.write_ms >= c->opt.lease_ms) {
            hung |= CLUSTER_NODE_BIT(id);
        }
    }
    CLUSTER_FOREACH_NODE (id, c->met & ~hung) {
        if (is_majority((m->reaches[id] | CLUSTER_NODE_BIT(id)) & ~hung,
                        voters)) {
            better |= CLUSTER_NODE_BIT(id);
        }
    }
    if (hung == 0 || is_majority(reached & ~hung, voters) ||
        c->now < m->unfit_handover.until_ms ||
        core_transfer_among(c, better) != 0) {
        return;
    }
    backoff_start(&m->unfit_handover, UNFIT_RETRY_MS, UNFIT_RETRY_MAX_MS,
                  c->now);
    log_warning("cluster",
                "handing leadership to node %llu, because this node reaches no "
                "majority of voters with working disks",
                (unsigned long long)c->transfer_to);
}

void monitor_lead_tick(struct core *c)
{
    uint64_t candidates = consensus_voters(c->raft) & c->met & ~self_bit(c) &
                          c->monitor.health.serving;
    note_cuts(c);
    hand_over_if_cut_off(c);
    hand_over_if_unfit(c, candidates);
    hand_over_if_distant(c, candidates);
}
