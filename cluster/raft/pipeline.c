/* Keeps a leader in contact with a peer whose link or disk is busy.
 *
 * libraft assumes that an append arrives at once. If a peer is silent for one
 * heartbeat interval, libraft probes it by repeating all unacknowledged entries
 * at every heartbeat. A link is reliable and ordered, so each entry is sent
 * once here, and again only after the peer has rejected an append.
 *
 * libraft's heartbeat follows the entries in flight, and the peer would reject
 * it if it overtook them. While the link has a backlog, a priority heartbeat
 * that follows the peer's match index replaces it.
 *
 * Under steady load libraft sends no heartbeat, and a peer answers an append
 * only after its log write. A long write on a majority would make the leader
 * step down, so a peer whose result is overdue gets priority heartbeats too. */
#include "cluster/raft/internal.h"

#include <assert.h>

/* Heartbeat intervals after which the result of an append is overdue. */
#define OVERDUE_HEARTBEATS 2u

static bool is_overdue(const struct consensus *c, uint64_t node)
{
    uint64_t at = c->pipelines[node].overdue_at;
    return at != 0 && c->now >= at;
}

static bool has_backlog(const struct consensus *c, uint64_t node)
{
    const struct core_world *world = c->opt.world;
    return world->waiting(world->ctx, node) > 0;
}

static void send_priority_heartbeat(struct consensus *c, uint64_t node)
{
    struct pipeline *p = &c->pipelines[node];
    if (c->now < p->heartbeat_at) {
        return;
    }
    p->heartbeat_at = c->now + c->opt.heartbeat_ms / 2;
    /* Index 0 matches every log. It serves if the term is not in memory. */
    struct consensus_message m = {.type = CONSENSUS_APPEND,
                                  .term = raft_current_term(&c->raft)};
    uint64_t match = consensus_match(c, node);
    const struct log_entry *entry = log_cache_get(&c->cache, match);
    if (entry != NULL) {
        uint64_t commit = raft_commit_index(&c->raft);
        m.index = match;
        m.index_term = entry->term;
        m.other = commit < match ? commit : match;
    }
    struct buf *frame = consensus_frame_begin(c);
    consensus_message_encode(frame, &m);
    frames_send(&c->outbox, node, buf_bytes(frame));
}

/* Whether an append that follows `index` should follow p->to instead. That
 * skips entries in flight, or adds those that a full link had no room for. */
static bool continues(const struct consensus *c, uint64_t node, uint64_t index)
{
    const struct pipeline *p = &c->pipelines[node];
    if (!p->active || index < p->from) {
        return false;
    }
    return index <= p->to ||
           (p->to + 1 >= c->cache.first && !c->replays[node].active &&
            p->to >= consensus_match(c, node));
}

void consensus_withhold(struct consensus *c, uint64_t nodes)
{
    c->withheld = nodes;
}

void consensus_pipeline_append(struct consensus *c, uint64_t node,
                               struct consensus_message *m, uint64_t n)
{
    struct pipeline *p = &c->pipelines[node];
    if ((c->withheld & CLUSTER_NODE_BIT(node)) != 0) {
        p->active = false; /* the peer has discarded what was in flight */
        send_priority_heartbeat(c, node);
        return;
    }
    if (p->paused && consensus_match(c, node) >= p->to) {
        p->paused = false; /* the rejection was about an earlier append */
    }
    if (continues(c, node, m->index)) {
        uint64_t end = m->index + n;
        m->index = p->to;
        m->index_term = p->to_term;
        n = end > p->to && !p->paused ? end - p->to : 0;
    }
    if (has_backlog(c, node)) {
        send_priority_heartbeat(c, node);
        if (n == 0) {
            return;
        }
    } else if (n > 0 && is_overdue(c, node)) {
        send_priority_heartbeat(c, node);
    }
    if (!consensus_replay(c, node, m, n)) {
        consensus_send_cached(c, node, m, n);
    }
}

void consensus_pipeline_sent(struct consensus *c, uint64_t node, uint64_t from,
                             uint64_t to, uint64_t to_term)
{
    assert(from <= to);
    struct pipeline *p = &c->pipelines[node];
    if (from == to) {
        return;
    }
    if (!p->active || from != p->to) {
        p->active = true;
        p->paused = false;
        p->from = from;
    }
    p->to = to;
    p->to_term = to_term;
    if (p->overdue_at == 0) {
        p->overdue_at =
            c->now + (uint64_t)OVERDUE_HEARTBEATS * c->opt.heartbeat_ms;
    }
}

void consensus_pipeline_answered(struct consensus *c, uint64_t node)
{
    c->pipelines[node].overdue_at = 0;
}

/* With a backlog, the rejection may be about an append from before the entries
 * that wait, and repeating them could not help before they have left. The first
 * heartbeat after them shows whether the peer has them. */
void consensus_pipeline_rejected(struct consensus *c, uint64_t node)
{
    struct pipeline *p = &c->pipelines[node];
    p->paused = p->active && has_backlog(c, node);
    p->active = p->paused;
}
