/* How soon the cluster goes on when a node dies, stops or returns. */
#include "tests/cluster/core/core_fixture.h"

enum { SOON_MS = 40 };

TestSuite(failover, .init = cluster_start, .fini = cluster_end);

static uint64_t term_of(uint64_t id)
{
    return consensus_term(nodes[id].core->raft);
}

/* Only `id` notices that its link to `peer` has closed. */
static void notice_close(uint64_t id, uint64_t peer)
{
    core_turn(nodes[id].core, now, wall_ms(id));
    core_link(nodes[id].core, peer, false);
    turn_end(&nodes[id]);
}

static void destroy_node(uint64_t id)
{
    core_destroy(nodes[id].core);
    nodes[id].core = NULL;
    run(1); /* its last frames arrive */
}

static void expect_commit_soon(uint64_t id)
{
    size_t before = nodes[id].mine;
    cr_assert_eq(propose(id, 1), 0);
    run(SOON_MS);
    cr_assert_eq(nodes[id].mine, before + 1);
}

/* `lagging` and `first` select a follower: 0, 1, or for `lagging` 2 for none.
 */
static void kill_leader(unsigned lagging, unsigned first, unsigned gap_ms)
{
    const uint64_t followers[] = {follower_id(), third_id(), 0};
    uint64_t leader = leader_id();
    uint64_t term = term_of(leader);
    cuts[leader] = CLUSTER_NODE_BIT(followers[lagging]);
    cr_assert_eq(propose(leader, 1), 0);
    run(5);
    destroy_node(leader);
    notice_close(followers[first], leader);
    run(gap_ms);
    notice_close(followers[1 - first], leader);
    expect_commit_soon(followers[0]);
    cr_assert_eq(term_of(leader_id()), term + 1);
}

Test(failover, closed_connections_start_an_election_in_any_order)
{
    for (unsigned n = 0; n < 3 * 2 * 16; n++) {
        kill_leader(n % 3, n / 3 % 2, n / 6);
        cluster_end();
        memset(cuts, 0, sizeof cuts);
        cluster_start();
    }
}

Test(failover, a_follower_stands_as_soon_as_its_write_has_ended)
{
    uint64_t leader = leader_id();
    uint64_t a = follower_id();
    uint64_t b = third_id();
    nodes[a].full = nodes[b].full = true;
    cr_assert_eq(propose(leader, 1), 0);
    run(5);
    destroy_node(leader);
    notice_close(a, leader);
    notice_close(b, leader);
    run(50);
    nodes[a].full = nodes[b].full = false;
    expect_commit_soon(a);
}

Test(failover, links_that_flap_one_at_a_time_depose_no_leader)
{
    uint64_t leader = leader_id();
    uint64_t term = term_of(leader);
    const uint64_t followers[] = {follower_id(), third_id()};
    for (unsigned n = 0; n < 100; n++) {
        link_set(leader, followers[n / 4 % 2], false);
        run(1 + n * 7 % 90);
        link_set(leader, followers[n / 4 % 2], true);
        run(5 + n * 11 % 60);
    }
    cr_assert_eq(leader_id(), leader);
    cr_assert_eq(term_of(leader), term);
}

/* The fixture fails if a node with a lease is declared down. */
Test(failover, a_leader_that_only_lost_its_links_keeps_its_lease)
{
    uint64_t leader = leader_id();
    uint64_t a = follower_id();
    link_set(leader, third_id(), false);
    link_set(leader, a, false);
    expect_commit_soon(a);
    run(LEASE - 200);
    cr_assert_eq(nodes[a].down_seen, 0);
    run(400);
    cr_assert_eq(nodes[a].down_seen, CLUSTER_NODE_BIT(leader));
}

Test(failover, a_successor_accepts_the_lease_before_it_is_ready)
{
    uint64_t leader = leader_id();
    uint64_t next = follower_id();
    struct core *old = nodes[leader].core;
    cr_assert_eq(core_transfer(old, next), 0);
    for (unsigned ms = 0; !core_follows(old); ms++) {
        cr_assert_lt(ms, SOON_MS);
        run(1);
    }
    cr_assert_not(nodes[next].core->ready);
    core_return_lease(old);
    destroy_node(leader);
    run(10);
    cr_assert_eq(nodes[next].down_seen, CLUSTER_NODE_BIT(leader));
}

Test(failover, a_node_goes_live_only_with_a_link_to_every_live_node)
{
    uint64_t leader = leader_id();
    uint64_t back = follower_id();
    uint64_t other = third_id();
    link_set(back, leader, false);
    run(UINT64_C(2) * LEASE);
    link_set(back, other, false);
    link_set(back, leader, true);
    run(LEASE / 2);
    cr_assert_eq(nodes[other].down_seen, CLUSTER_NODE_BIT(back));
    link_set(back, other, true);
    run(100);
    cr_assert_eq(nodes[other].down_seen, 0);
}

Test(failover, a_replica_keeps_its_timeout_when_its_link_closes)
{
    uint64_t leader = leader_id();
    uint64_t replica = follower_id();
    cr_assert_eq(core_member_set_voter(nodes[leader].core, replica, false), 0);
    run(500);
    link_set(leader, replica, false);
    run(50);
    link_set(leader, replica, true);
    run(500);
    cr_assert_gt(consensus_next_timeout(nodes[replica].core->raft),
                 now + SOON_MS);
}
