/* Decides which followers get the leader's entries and commit index at once.
 *
 * A commit needs only a majority. In a thrifty round, the leader sends entries
 * to just enough voters, and announces the commit only to the nodes whose
 * clients wait for it. The others get both in one frame, at the latest
 * CORE_LAG_MS after their previous append. That saves them a sync and several
 * wake-ups per round. This file changes only when frames leave, and Raft's
 * safety does not depend on that. */
#include "cluster/common/levels.h"
#include "cluster/core/internal.h"

/* How long one such request lasts. */
#define PROMPT_MS 1000u

static uint64_t peers(const struct core *c)
{
    return consensus_members(c->raft) & ~CLUSTER_NODE_BIT(c->opt.id);
}

static bool is_prompt(const struct core *c, uint64_t node)
{
    return c->now < c->replication.followers[node].prompt_until;
}

/* Heartbeats are due more often in a cluster that is tuned to fail over fast.
 */
static uint64_t lag_due_ms(const struct core *c, uint64_t node)
{
    unsigned share = c->opt.heartbeat_ms / 4;
    return consensus_released_at(c->raft, node) +
           (share < CORE_LAG_MS ? share : CORE_LAG_MS);
}

void core_replicate_prefer(struct core *c, uint64_t nodes)
{
    struct replication *r = &c->replication;
    r->rank++;
    CLUSTER_FOREACH_NODE (id, nodes) {
        r->followers[id].rank = r->rank;
    }
}

/* The followers that make a majority with the leader. Those that last waited
 * for an entry come first, because they are likely to need the next one too. */
static uint64_t choose_majority(const struct core *c)
{
    const struct follower *f = c->replication.followers;
    uint64_t voters = consensus_voters(c->raft);
    uint64_t others = voters & ~CLUSTER_NODE_BIT(c->opt.id);
    uint64_t chosen = 0;
    for (int left = __builtin_popcountll(voters) / 2; left > 0; left--) {
        uint64_t best = 0;
        CLUSTER_FOREACH_NODE (id, others & ~chosen) {
            best = best == 0 || f[id].rank > f[best].rank ? id : best;
        }
        chosen |= CLUSTER_NODE_BIT(best);
    }
    return chosen;
}

static bool may_be_thrifty(const struct core *c)
{
    return c->ready && c->transfer_to == 0 &&
           (peers(c) & ~(c->met & c->roster.live)) == 0;
}

/* The next thrifty round should not rely on a follower that has not answered.
 */
static void demote_silent(struct core *c)
{
    uint64_t silent = 0;
    CLUSTER_FOREACH_NODE (id, choose_majority(c)) {
        if (consensus_match(c->raft, id) <= consensus_commit(c->raft) &&
            consensus_commit(c->raft) < consensus_last(c->raft)) {
            silent |= CLUSTER_NODE_BIT(id);
        }
    }
    if (silent != 0) {
        core_replicate_prefer(c, peers(c) & ~silent);
    }
}

void core_replicate(struct core *c, bool thrifty)
{
    struct replication *r = &c->replication;
    uint64_t nodes = consensus_deferring(c->raft);
    thrifty = thrifty && may_be_thrifty(c);
    if (r->thrifty && !thrifty) {
        demote_silent(c);
    }
    r->thrifty = thrifty;
    CLUSTER_FOREACH_NODE (id, thrifty ? nodes & ~choose_majority(c) : 0) {
        if (!is_prompt(c, id) &&
            consensus_deferred_bytes(c->raft, id) <= CORE_LAG_BYTES) {
            nodes &= ~CLUSTER_NODE_BIT(id);
        }
    }
    consensus_release(c->raft, nodes);
    core_replicate_step(c);
}

void core_concerns(struct core *c, uint64_t nodes)
{
    c->replication.concerned = nodes;
}

void core_replicate_applied(struct core *c, uint64_t proposer)
{
    struct replication *r = &c->replication;
    if (!r->thrifty || r->concerned == UINT64_MAX) {
        c->push |= c->roster.live;
        return;
    }
    core_replicate_prefer(c, r->concerned & c->roster.live);
    c->push |= (r->concerned | CLUSTER_NODE_BIT(proposer)) & c->roster.live;
    r->untold |= c->roster.live & ~CLUSTER_NODE_BIT(c->opt.id);
}

void core_replicate_step(struct core *c)
{
    struct replication *r = &c->replication;
    if (!core_is_leader(c)) {
        c->push = 0;
        r->untold = 0;
        r->thrifty = false;
        return;
    }
    CLUSTER_FOREACH_NODE (id, consensus_deferring(c->raft)) {
        if (c->now >= lag_due_ms(c, id)) {
            consensus_release(c->raft, CLUSTER_NODE_BIT(id));
        }
    }
    CLUSTER_FOREACH_NODE (id, r->untold) {
        if (!r->thrifty || is_prompt(c, id) || c->now >= lag_due_ms(c, id)) {
            c->push |= CLUSTER_NODE_BIT(id);
        }
    }
    r->untold &= ~c->push;
    c->push &= ~CLUSTER_NODE_BIT(c->opt.id);
    CLUSTER_FOREACH_NODE (id, c->push) {
        consensus_push_commit(c->raft, id);
        /* Otherwise it is told the rest when it has acknowledged it. */
        if (consensus_has_told_commit(c->raft, id) ||
            consensus_match(c->raft, id) >= consensus_commit(c->raft)) {
            c->push &= ~CLUSTER_NODE_BIT(id);
        }
    }
}

uint64_t core_replicate_next(const struct core *c)
{
    uint64_t next = UINT64_MAX;
    CLUSTER_FOREACH_NODE (id, consensus_deferring(c->raft) |
                                  c->replication.untold) {
        uint64_t due = lag_due_ms(c, id);
        next = due < next ? due : next;
    }
    return next;
}

bool core_owes_commit(const struct core *c)
{
    return c->push != 0;
}

bool core_write_may_commit(const struct core *c)
{
    CLUSTER_FOREACH_NODE (id, peers(c)) {
        if (consensus_match(c->raft, id) > consensus_commit(c->raft)) {
            return true;
        }
    }
    return consensus_voters(c->raft) == CLUSTER_NODE_BIT(c->opt.id);
}

uint64_t core_commit(const struct core *c)
{
    return consensus_commit(c->raft);
}

void core_want_prompt(struct core *c)
{
    struct replication *r = &c->replication;
    uint64_t leader = consensus_leader(c->raft);
    if (leader == 0 || leader == c->opt.id ||
        (r->asked_term == c->term && c->now < r->asked_at + PROMPT_MS / 2)) {
        return;
    }
    r->asked_term = c->term;
    r->asked_at = c->now;
    (void)core_frame_begin(c, CORE_FRAME_PROMPT);
    core_frame_send(c, leader);
}

void core_replicate_receive_prompt(struct core *c, uint64_t node)
{
    c->replication.followers[node].prompt_until = c->now + PROMPT_MS;
}
