#include "cluster/core/internal.h"

#include <assert.h>

enum {
    SUBMIT_BYTES = 512 * 1024, /* of commands per frame, but at least one */
};

/* ---- the own incarnation */

/* Not before there is a leader: it knows what others have seen of this node.
 * The number would say less if every start of an empty or old disk, alone, took
 * it further (meet.c). */
static void incarnation_next(struct core *c)
{
    uint64_t known = c->roster.nodes[c->opt.id].incarnation;
    /* The disk was lost, and the cluster remembers higher numbers. */
    if (c->wanted != 0 && c->wanted <= known) {
        c->wanted = 0;
    }
    if (consensus_leader(c->raft) == 0 || c->installing ||
        c->proposer.incarnation != 0 || c->wanted != 0 || c->storing != 0 ||
        c->monitor.suspended || repair_suspends(c) ||
        (consensus_serving(c->raft) & CLUSTER_NODE_BIT(c->opt.id)) == 0) {
        return;
    }
    c->storing = (c->stored > known ? c->stored : known) + 1;
    c->opt.world.store_incarnation(c->opt.world.ctx, c->storing);
}

/* Going live far behind, or while the routers are still being filled, would
 * make everybody's barriers wait. */
static bool caught_up(const struct core *c)
{
    return c->leader_commit_term == consensus_term(c->raft) &&
           c->applied >= c->leader_commit && c->published >= c->leader_commit &&
           !c->installing && !repair_suspends(c);
}

struct cluster_progress core_follow_progress(const struct core *c)
{
    bool leads = core_is_leader(c);
    /* An empty node follows no leader until its snapshot has arrived. */
    bool contact_is_later = c->followed != 0 && c->contact > c->answered;
    uint64_t heard = contact_is_later ? c->contact : c->answered;
    uint64_t silence_ms = heard != 0 ? c->now - heard : UINT64_MAX;
    return (struct cluster_progress){
        .leader_silence_ms = leads ? 0 : silence_ms,
        .entries = consensus_last(c->raft) + c->applied + c->published +
                   c->monitor.received_at,
        .installing = c->installing,
        .current =
            leads ? c->ready : c->leader_commit_term != 0 && caught_up(c)};
}

/* ---- asking the leader */

static bool is_unlinked(const struct core *c, uint64_t id)
{
    const struct core_unreached *u = &c->unreached[id];
    bool unreached = u->last - u->since >= c->opt.lease_ms &&
                     c->now <= u->last + 2 * (uint64_t)c->opt.lease_ms;
    return unreached || (!core_linked(c, id) &&
                         c->now - c->unlinked_since[id] >= c->opt.lease_ms);
}

uint64_t core_follow_unlinked(const struct core *c)
{
    uint64_t mask = 0;
    uint64_t others = c->roster.live & ~CLUSTER_NODE_BIT(c->opt.id);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((others & CLUSTER_NODE_BIT(id)) != 0 && is_unlinked(c, id)) {
            mask |= CLUSTER_NODE_BIT(id);
        }
    }
    return mask;
}

/* The barriers of a live node would wait for its link to this one. After one
 * lease, the link counts as broken, and the leader decides. */
static bool awaits_link(const struct core *c)
{
    uint64_t others = c->roster.live & ~CLUSTER_NODE_BIT(c->opt.id);
    return (others & ~c->linked & ~core_follow_unlinked(c)) != 0;
}

/* Others commit what does not reach this node, as when its disk is full and
 * the leader sends no more before something is confirmed. */
static bool stands_still(struct core *c)
{
    bool behind = c->leader_commit_term == consensus_term(c->raft) &&
                  c->applied < c->leader_commit;
    if (!behind || c->applied != c->moved_to) {
        c->moved = c->now;
        c->moved_to = c->applied;
    }
    return c->now - c->moved >= c->opt.lease_ms;
}

/* A large entry on its way is progress, unless this node will discard it. */
void core_receiving(struct core *c, uint64_t node)
{
    c->heard_at[node] = c->now;
    if (node == c->leader && !consensus_is_throttled(c->raft)) {
        c->moved = c->now;
        c->monitor.received_at = c->now;
    }
}

/* While proposals wait in the link's backlog, lease requests overtake them, so
 * the leader's answer does not show whether any were lost. */
static bool has_backlog(const struct core *c, uint64_t leader)
{
    return leader != 0 && c->opt.world.waiting(c->opt.world.ctx, leader) > 0;
}

/* Adds the core's own reasons to discard a snapshot; see core_install(). */
static struct store_report own_store_report(const struct core *c)
{
    struct store_report r = c->store_reports[c->opt.id];
    bool installs = c->installing || consensus_durable(c->raft) == UINT64_MAX;
    r.snapshot_paused = r.snapshot_paused || monitor_is_frozen(c);
    r.snapshot_ready = !r.snapshot_paused && !installs;
    return r;
}

static void ask(struct core *c, enum lease_wish wish)
{
    /* An isolated node asks like an empty one, and confirms no leader. */
    bool isolated = repair_isolates(c);
    uint64_t term = isolated ? 0 : consensus_term(c->raft);
    bool submitted =
        c->submit_term == term && !has_backlog(c, consensus_leader(c->raft));
    /* All barriers wait for a live node: who stands still asks for no lease,
     * and so is declared down. A leader that applies the health rule decides
     * that itself, because it knows whether the majority is slow too. */
    bool resigns = stands_still(c) && !c->monitor.verdict.active;
    uint64_t incarnation = resigns ? 0 : c->proposer.incarnation;
    bool may_serve = caught_up(c) && !awaits_link(c) && serving_is_reached(c);
    struct lease_ask a = {
        .boot = c->now,
        .term = term,
        .heard = c->lease.heard_term == term ? c->lease.heard : 0,
        .incarnation = incarnation,
        .wanted = may_serve ? c->wanted : 0,
        .sent = submitted ? c->proposer.cursor : 0,
        .unlinked = core_follow_unlinked(c),
        .wall = c->wall,
        .time = c->time.known ? time_now(&c->time, c->now) : 0,
        .level = c->opt.level,
        .parted = c->now - c->parted,
        .resources = c->reports[c->opt.id],
        .wish = (uint8_t)wish,
        .health = monitor_report(c),
        .store = own_store_report(c),
    };
    core_meet_claim(c, a.wanted);
    uint64_t leader = isolated ? 0 : consensus_leader(c->raft);
    /* Without a leader: whoever is one answers; so a node that was left out
     * of the configuration learns of it. */
    uint64_t to = leader != 0 ? CLUSTER_NODE_BIT(leader) : c->linked;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((to & c->linked & CLUSTER_NODE_BIT(id)) != 0) {
            lease_ask_encode(&a, core_frame_begin(c, CORE_FRAME_ASK));
            core_frame_send(c, id);
        }
    }
}

static void check_removed(struct core *c, const struct lease_answer *a)
{
    if (!a->member && c->config_index != 0 &&
        a->config_index > c->config_index && !c->removed_told) {
        c->removed_told = true;
        c->events->removed(c->ctx);
    }
}

/* Where to go on sending: what the leader misses of what was sent before it
 * answered, or anything it names at the begin of its term. */
static void resume_submit(struct core *c, const struct lease_answer *a)
{
    if (a->next == 0 || a->incarnation != c->proposer.incarnation ||
        a->incarnation == 0) {
        return;
    }
    bool lost =
        a->next < a->sent && !has_backlog(c, consensus_leader(c->raft));
    if (c->submit_term != a->term || lost) {
        c->submit_term = a->term;
        proposer_rewind(&c->proposer, a->next);
    }
}

void core_follow_receive_answer(struct core *c, uint64_t node,
                                struct reader *in)
{
    struct lease_answer a;
    if (lease_answer_decode(&a, in) != 0) {
        return;
    }
    check_removed(c, &a);
    c->answered = a.member ? c->now : c->answered;
    if (a.term != consensus_term(c->raft) || core_is_leader(c)) {
        return;
    }
    c->contact = c->now;
    bool first = c->lease.heard_term != a.term;
    c->lease.heard_term = a.term;
    if (first || a.clock > c->lease.heard) {
        c->lease.heard = a.clock;
    }
    c->leader_commit_term = a.term;
    c->leader_commit = a.commit;
    c->resources = a.resources;
    monitor_receive_answer(c, &a);
    c->stores = a.stores;
    if (a.boot != 0 && a.boot <= c->now && a.time != 0) {
        time_heard(&c->time, a.term, a.time, c->now, c->now - a.boot);
    }
    uint64_t open = c->proposer.incarnation;
    if (open != 0 && a.incarnation == open) {
        lease_granted(&c->lease, &a, c->now);
    }
    /* Until the first grant, to be let in, or while others wait, sooner. */
    bool lags = (a.health.lagging & CLUSTER_NODE_BIT(c->opt.id)) != 0;
    bool hurries = c->lease.until <= c->now || c->wanted != 0 || lags;
    if (a.boot != 0 && hurries && !c->monitor.suspended) {
        uint64_t soon = c->now + c->opt.lease_ask_ms / 8;
        c->lease.next_ask = soon < c->lease.next_ask ? soon : c->lease.next_ask;
    }
    resume_submit(c, &a);
}

/* The leader may grant far shorter leases than this node would. */
static uint64_t ask_interval_ms(const struct core *c)
{
    uint32_t ms = c->roster.lease_max_ms / CORE_ASKS_PER_LEASE;
    return ms != 0 && ms < c->opt.lease_ask_ms ? ms : c->opt.lease_ask_ms;
}

void core_follow_tick(struct core *c)
{
    core_grow_tick(c);
    incarnation_next(c);
    if (core_is_leader(c)) {
        c->lease.next_ask = c->now + c->opt.lease_ask_ms;
    } else if (c->now >= c->lease.next_ask) {
        c->lease.next_ask = c->now + ask_interval_ms(c);
        ask(c, core_change_wish(c));
    }
    if (c->now >= c->next_reask) {
        c->next_reask = c->now + c->opt.lease_ask_ms;
        core_follow_reask(c, 0);
    }
}

void core_return_lease(struct core *c)
{
    if (!core_is_leader(c) && c->proposer.incarnation != 0) {
        lease_drop(&c->lease);
        ask(c, LEASE_WISH_DOWN);
    }
}

void core_follow_settle(struct core *c)
{
    incarnation_next(c);
}

/* ---- commands */

void core_follow_submit(struct core *c)
{
    struct proposer *p = &c->proposer;
    uint64_t leader = consensus_leader(c->raft);
    if (p->incarnation == 0 || leader == 0 || !core_linked(c, leader) ||
        c->submit_term != consensus_term(c->raft)) {
        return;
    }
    size_t n = proposer_batch(p, SUBMIT_BYTES);
    while (n > 0) {
        struct buf *f = core_frame_begin(c, CORE_FRAME_SUBMIT);
        buf_add_u64(f, p->incarnation);
        buf_add_u64(f, p->cursor);
        buf_add_u32(f, (uint32_t)n);
        for (size_t i = 0; i < n; i++) {
            const struct proposal *one = proposer_get(p, p->cursor + i);
            buf_add_blob(f, bytes_of(one->data, one->len));
        }
        core_world_send_ordered(&c->opt.world, leader, buf_bytes(f));
        proposer_rewind(p, p->cursor + n);
        n = proposer_batch(p, SUBMIT_BYTES);
    }
}

/* ---- barriers */

static void want_send(struct core *c, const struct barrier_round *r,
                      uint64_t node)
{
    struct buf *f = core_frame_begin(c, CORE_FRAME_WANT);
    buf_add_u64(f, c->proposer.incarnation);
    buf_add_u64(f, r->seq);
    buf_add_u64(f, r->index);
    core_frame_send(c, node);
}

/* Who has to answer: the live nodes, and the leader, without whose answer a
 * node that lags would not know who else is live. */
static uint64_t answerers(const struct core *c)
{
    uint64_t leader = consensus_leader(c->raft);
    uint64_t all = c->roster.live;
    all |= leader != 0 ? CLUSTER_NODE_BIT(leader) : 0;
    return all & ~CLUSTER_NODE_BIT(c->opt.id);
}

static void want_missing(struct core *c, const struct barrier_round *r,
                         uint64_t among)
{
    uint64_t missing = answerers(c) & ~r->answered & among;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((missing & CLUSTER_NODE_BIT(id)) != 0) {
            want_send(c, r, id);
        }
    }
}

void core_follow_reask(struct core *c, uint64_t node)
{
    uint64_t among = node == 0 ? UINT64_MAX : CLUSTER_NODE_BIT(node);
    LIST_FOREACH_LINK (it, &c->barrier.rounds) {
        want_missing(c, container_of(it, struct barrier_round, link), among);
    }
}

static void reached_send(struct core *c)
{
    struct barrier_debt d;
    while (barrier_pay(&c->debts, c->published, &d)) {
        struct buf *f = core_frame_begin(c, CORE_FRAME_REACHED);
        buf_add_u64(f, c->proposer.incarnation);
        buf_add_u64(f, d.seq);
        /* A leader knows of commits before it has applied them. */
        bool leads = core_is_leader(c) && c->ready;
        buf_add_u64(f, leads ? consensus_commit(c->raft) : c->applied);
        core_frame_send(c, d.node);
    }
}

void core_follow_receive_want(struct core *c, uint64_t node, struct reader *in)
{
    uint64_t incarnation = reader_u64(in);
    uint64_t seq = reader_u64(in);
    uint64_t index = reader_u64(in);
    if (in->failed || incarnation == 0) {
        return;
    }
    if (index > c->barrier_index) {
        c->barrier_index = index;
        c->push |= c->roster.live;
    }
    /* A node that is not live is not waited for; it asks again. */
    if (c->proposer.incarnation != 0) {
        barrier_owe(&c->debts, node, seq, index);
        reached_send(c);
    }
}

void core_follow_receive_reached(struct core *c, uint64_t node,
                                 struct reader *in)
{
    uint64_t incarnation = reader_u64(in);
    uint64_t seq = reader_u64(in);
    uint64_t applied = reader_u64(in);
    if (in->failed || incarnation == 0 ||
        incarnation != roster_open(&c->roster, node)) {
        return;
    }
    barrier_answer(&c->barrier, node, seq, applied);
    if (applied > c->applied) {
        core_want_prompt(c); /* the barrier waits for those entries too */
    }
}

static void round_done(struct core *c, struct barrier_round *r, bool ok)
{
    for (size_t i = 0; i < r->n; i++) {
        c->events->barrier_done(c->ctx, r->cookies[i], ok);
    }
    barrier_round_free(r);
}

void core_follow_barriers(struct core *c)
{
    bool open = c->proposer.incarnation != 0;
    const struct barrier_round *begun =
        open ? barrier_begin(&c->barrier) : NULL;
    if (begun != NULL) {
        if (begun->index > c->barrier_index) {
            c->barrier_index = begun->index;
            c->push |= c->roster.live;
        }
        want_missing(c, begun, UINT64_MAX);
    }
    if (open) {
        reached_send(c);
    }
    /* Without a lease this node may be down and its idea of who is live old; so
     * it may be while there is no leader to answer. */
    if (open && (core_lease_until(c) == 0 || consensus_leader(c->raft) == 0)) {
        return;
    }
    struct barrier_round *r = barrier_take(&c->barrier, answerers(c),
                                           c->applied, c->published, !open);
    while (r != NULL) {
        round_done(c, r, open);
        open = c->proposer.incarnation != 0;
        r = barrier_take(&c->barrier, answerers(c), c->applied, c->published,
                         !open);
    }
}
