/* Holds a leader's appends until the caller releases them.
 *
 * libraft asks for one append per submission and peer. Consecutive ones are
 * merged into a range of indexes, so a peer gets them in one frame, with the
 * commit index of that moment. To libraft this is a delay in the network. An
 * append without entries is a heartbeat, and releases the range at once. */
#include "cluster/raft/internal.h"

#include <assert.h>

void consensus_defer_append(struct consensus *c, uint64_t node,
                            struct consensus_message *m, uint64_t n)
{
    if (!c->opt.defers) {
        consensus_pipeline_append(c, node, m, n);
        return;
    }
    struct deferred *d = &c->deferred[node];
    /* libraft goes back only to send the same entries again. */
    if ((c->deferring & CLUSTER_NODE_BIT(node)) == 0 || m->index != d->end) {
        d->version = m->version;
        d->index = m->index;
        d->index_term = m->index_term;
    }
    d->end = m->index + n;
    c->deferring |= CLUSTER_NODE_BIT(node);
    if (n == 0) {
        consensus_release(c, CLUSTER_NODE_BIT(node));
    }
}

uint64_t consensus_deferring(const struct consensus *c)
{
    return c->deferring;
}

uint64_t consensus_deferred_bytes(const struct consensus *c, uint64_t node)
{
    assert((c->deferring & CLUSTER_NODE_BIT(node)) != 0);
    const struct deferred *d = &c->deferred[node];
    if (d->index + 1 < c->cache.first) {
        return UINT64_MAX;
    }
    return log_cache_bytes_after(&c->cache, d->index, d->end);
}

uint64_t consensus_released_at(const struct consensus *c, uint64_t node)
{
    return c->deferred[node].released_at;
}

void consensus_release(struct consensus *c, uint64_t nodes)
{
    nodes &= c->deferring;
    c->deferring &= ~nodes;
    CLUSTER_FOREACH_NODE (node, nodes) {
        assert(libraft_state(&c->raft) == RAFT_LEADER);
        struct deferred *d = &c->deferred[node];
        struct consensus_message m = {.type = CONSENSUS_APPEND,
                                      .version = d->version,
                                      .term = raft_current_term(&c->raft),
                                      .index = d->index,
                                      .index_term = d->index_term,
                                      .other = raft_commit_index(&c->raft)};
        d->released_at = c->now;
        consensus_pipeline_append(c, node, &m, d->end - d->index);
    }
}
