#include "cluster/core/serving.h"

#include "base/log.h"
#include "cluster/core/internal.h"

bool serving_is_reached(const struct core *c)
{
    return c->roster.level >= c->opt.serving_level;
}

/* A node that has just started has not applied the end of its log yet. The
 * search stops at the serving level. */
static uint64_t stored_level(const struct core *c)
{
    uint64_t level = c->roster.level;
    for (uint64_t i = core_first_unapplied(c);
         level < c->opt.serving_level && i <= consensus_last(c->raft); i++) {
        const struct log_entry *held = consensus_entry(c->raft, i);
        struct entry e;
        if (held != NULL && held->type == CONSENSUS_COMMAND &&
            entry_decode(held->payload, &e) == 0 && e.kind == ENTRY_LEVEL &&
            e.number > level) {
            level = e.number;
        }
    }
    return level;
}

void serving_greeted(struct core *c, uint64_t node, uint32_t peer_level)
{
    if (peer_level < c->opt.serving_level) {
        c->serving.older |= CLUSTER_NODE_BIT(node);
        serving_review(c);
    }
}

void serving_review(struct core *c)
{
    struct serving *s = &c->serving;
    if (s->older == 0) {
        return;
    }
    /* A node without a level is empty, and may join the previous release. */
    uint64_t level = stored_level(c);
    uint64_t refused =
        level != 0 && level < c->opt.serving_level ? s->older : 0;
    CLUSTER_FOREACH_NODE (id, refused & ~s->refused) {
        log_error("cluster",
                  "node %llu runs an older version, and a rolling upgrade "
                  "needs feature level %u, but this node's data has level "
                  "%llu: stop all nodes and start them with this version, or "
                  "install " SERVING_RELEASE " on all nodes first, without "
                  "cluster_feature_level; the data is intact",
                  (unsigned long long)id, c->opt.serving_level,
                  (unsigned long long)level);
        c->met &= ~CLUSTER_NODE_BIT(id);
        consensus_link(c->raft, id, false);
    }
    s->refused = refused;
}

bool serving_refuses(const struct core *c, uint64_t node)
{
    return (c->serving.refused & CLUSTER_NODE_BIT(node)) != 0;
}

void serving_link_down(struct core *c, uint64_t node)
{
    c->serving.older &= ~CLUSTER_NODE_BIT(node);
    c->serving.refused &= ~CLUSTER_NODE_BIT(node);
}
