#include "cluster/core/serving.h"

#include "base/log.h"
#include "cluster/core/internal.h"
#include "cluster/raft/wire.h"

#include <stdio.h>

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
    } else {
        c->serving.current |= CLUSTER_NODE_BIT(node);
    }
    serving_review(c);
}

void serving_review(struct core *c)
{
    struct serving *s = &c->serving;
    if (s->older == 0) {
        return;
    }
    /* A node without a level is empty, and may join the previous release. */
    uint64_t level = stored_level(c);
    uint64_t barred = level != 0 && level < c->opt.serving_level ? s->older : 0;
    CLUSTER_FOREACH_NODE (id, barred & ~s->barred) {
        log_error("cluster",
                  "node %llu runs an older version, and the cluster has "
                  "feature level %llu, but this node serves no clients below "
                  "level %u: " SERVING_ADVICE,
                  (unsigned long long)id, (unsigned long long)level,
                  c->opt.serving_level);
    }
    s->barred = barred;
    serving_settle(c);
}

static uint64_t peers_to_refuse(const struct core *c)
{
    if (c->serving.barred == 0) {
        return 0;
    }
    uint64_t voters = consensus_voters(c->raft);
    uint64_t current = c->serving.current | CLUSTER_NODE_BIT(c->opt.id);
    bool is_majority = 2 * __builtin_popcountll(voters & current) >
                       __builtin_popcountll(voters);
    return is_majority || core_is_leader(c) ? c->serving.barred : 0;
}

void serving_settle(struct core *c)
{
    uint64_t refused = peers_to_refuse(c);
    CLUSTER_FOREACH_NODE (id, refused & ~c->serving.refused) {
        c->met &= ~CLUSTER_NODE_BIT(id);
        consensus_link(c->raft, id, false);
    }
    /* core_meet_again() admits them. */
    c->identity.changed |= (c->serving.refused & ~refused) != 0;
    c->serving.refused = refused;
}

bool serving_refuses(const struct core *c, uint64_t node)
{
    return (peers_to_refuse(c) & CLUSTER_NODE_BIT(node)) != 0;
}

bool serving_admits_message(const struct core *c, uint64_t node,
                            struct bytes body)
{
    struct reader in = reader_of(body);
    struct consensus_message m;
    return (c->serving.barred & CLUSTER_NODE_BIT(node)) == 0 ||
           consensus_message_decode(&in, &m) != 0 || /* Raft reports it */
           (m.type != CONSENSUS_VOTE_RESULT && m.type != CONSENSUS_TIMEOUT_NOW);
}

void serving_link_down(struct core *c, uint64_t node)
{
    c->serving.current &= ~CLUSTER_NODE_BIT(node);
    c->serving.older &= ~CLUSTER_NODE_BIT(node);
    c->serving.barred &= ~CLUSTER_NODE_BIT(node);
    c->serving.refused &= ~CLUSTER_NODE_BIT(node);
}

void serving_describe_excess(const struct core_options *opt, uint64_t level,
                             char *out)
{
    /* Only the option makes a node offer no more than the previous release. */
    bool is_held = opt->level == opt->serving_level;
    (void)snprintf(out, SERVING_TEXT_SIZE,
                   "the cluster uses feature level %llu, but %s %u: %s",
                   (unsigned long long)level,
                   is_held ? "cluster_feature_level limits this node to"
                           : "this version supports only",
                   opt->level,
                   is_held ? "remove that line from the configuration"
                           : "install the newer version");
}
