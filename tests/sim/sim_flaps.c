/* Connections that close while both nodes run. A follower cannot tell that from
 * the death of its leader, and starts an election at once. */
#include "tests/sim/sim_world.h"

#include "cluster/core/internal.h"

#define SETTLE_MS 5000U
#define FLAPS_MAX 20U

static void pass_ms(struct sim *s, uint64_t ms)
{
    sim_advance(s, s->now + ms * SIM_MS);
}

/* Each time, the links stay down for a while, or reconnect at once. */
static void flap(struct sim *s, uint64_t node, uint64_t peers)
{
    for (uint64_t n = 1 + sim_below(s, FLAPS_MAX); n > 0 && !s->failed; n--) {
        CLUSTER_FOREACH_NODE (peer, peers) {
            s->links[node][peer].cut = true;
            sim_links_reset(s, node, peer, sim_below(s, 5) * SIM_MS);
        }
        pass_ms(s, sim_below(s, 4) == 0 ? sim_below(s, 1500) : 0);
        CLUSTER_FOREACH_NODE (peer, peers) {
            s->links[node][peer].cut = false;
        }
        pass_ms(s, 10 + sim_below(s, 300));
    }
}

/* A mask of up to `count` other nodes, and of at least one. */
static uint64_t draw_peers(struct sim *s, uint64_t node, uint64_t count)
{
    uint64_t peers = 0;
    for (; count > 0; count--) {
        uint64_t peer =
            1 + (node + sim_below(s, s->opt.nodes - 1)) % s->opt.nodes;
        peers |= CLUSTER_NODE_BIT(peer);
    }
    return peers;
}

/* A cluster may still be forming, or have lost a frame of a handshake. */
static bool can_spare_a_link(const struct sim *s, const struct sim_node *leader)
{
    uint64_t voters = consensus_voters(leader->core->raft);
    CLUSTER_FOREACH_NODE (id, voters) {
        const struct sim_node *n = &s->nodes[id];
        if (!n->alive || consensus_leader(n->core->raft) != leader->id) {
            return false;
        }
    }
    return __builtin_popcountll(voters) >= 3;
}

/* Before any other fault, one link must not depose the leader. */
static void check_one_link(struct sim *s)
{
    pass_ms(s, SETTLE_MS);
    const struct sim_node *leader = sim_leader(s);
    if (leader == NULL || !can_spare_a_link(s, leader)) {
        return;
    }
    uint64_t term = leader->disk.term;
    uint64_t began_ms = leader->core->now;
    flap(s, leader->id, draw_peers(s, leader->id, 1));
    /* With these tiny log caches, a burst makes a leader's disk seem too slow.
     */
    bool has_resigned = leader->core->transfer_deadline > began_ms;
    if (!has_resigned &&
        (sim_leader(s) != leader || leader->disk.term != term)) {
        sim_fail("one flapping link has deposed leader %d", (int)leader->id);
    }
}

void sim_flap_links(struct sim *s, uint64_t until_us)
{
    unsigned faults = s->faults;
    s->faults = 0;
    check_one_link(s);
    s->faults = faults;
    while (s->now < until_us && !s->failed) {
        const struct sim_node *leader = sim_leader(s);
        uint64_t node = leader != NULL && sim_below(s, 4) != 0
                            ? leader->id
                            : 1 + sim_below(s, s->opt.nodes);
        uint64_t count = 1 + sim_below(s, UINT64_C(2) * s->opt.nodes);
        flap(s, node, draw_peers(s, node, count));
        pass_ms(s, sim_below(s, SETTLE_MS));
    }
}
