#include "cluster/raft/internal.h"
#include "tests/cluster/core/core_fixture.h"

static uint64_t leader, near, far;

static uint64_t last_of(uint64_t id)
{
    return consensus_last(nodes[id].core->raft);
}

static void set_election_timeout(uint64_t id, unsigned ms)
{
    nodes[id].core->raft->raft.follower_state.randomized_election_timeout = ms;
}

/* Ends just after an append to both followers, so that the next one may wait.
 */
static void start(void)
{
    thrifty_rounds = true;
    cluster_start();
    leader = leader_id();
    near = follower_id();
    far = third_id();
    cr_assert_eq(propose(leader, 1), 0);
    run(3);
    cr_assert_eq(nodes[far].applied, 1);
    concerned_nodes = 0;
}

TestSuite(replicate, .init = start, .fini = cluster_end);

Test(replicate, a_follower_outside_the_majority_catches_up_when_traffic_stops)
{
    cr_assert_eq(propose(near, 2), 0);
    run(4);
    cr_assert_eq(nodes[near].mine, 1);
    cr_assert_lt(last_of(far), last_of(leader));
    run(CORE_LAG_MS);
    cr_assert_eq(nodes[far].applied, 2);
}

Test(replicate, the_proposer_is_part_of_the_majority)
{
    cr_assert_eq(propose(far, 2), 0);
    run(4);
    cr_assert_eq(nodes[far].mine, 1);
    cr_assert_lt(last_of(near), last_of(leader));
}

Test(replicate, a_commit_that_no_client_awaits_is_announced_later)
{
    cr_assert_eq(propose(leader, 2), 0);
    run(4);
    cr_assert_eq(nodes[leader].applied, 2);
    cr_assert_eq(nodes[near].applied + nodes[far].applied, 2);
    run(CORE_LAG_MS);
    cr_assert_eq(nodes[near].applied + nodes[far].applied, 4);
}

Test(replicate, a_node_with_a_receiver_does_not_wait)
{
    concerned_nodes = CLUSTER_NODE_BIT(far);
    cr_assert_eq(propose(near, 2), 0);
    run(4);
    cr_assert_eq(nodes[far].applied, 2);
}

Test(replicate, a_node_that_asks_for_it_does_not_wait)
{
    core_want_prompt(nodes[far].core);
    cr_assert_eq(propose(near, 2), 0);
    run(4);
    cr_assert_eq(nodes[far].applied, 2);
}

Test(replicate, a_hung_disk_in_the_majority_does_not_stop_the_commit)
{
    nodes[near].full = true;
    cr_assert_eq(propose(near, 2), 0);
    run(CORE_LAG_MS + 4);
    cr_assert_eq(nodes[leader].applied, 2);
}

Test(replicate, a_late_round_goes_to_every_follower)
{
    nodes[near].full = true;
    cr_assert_eq(propose(near, 2), 0);
    run(2);
    core_replicate(nodes[leader].core, false);
    run(2);
    cr_assert_eq(nodes[leader].applied, 2);
}

Test(replicate, a_follower_that_lags_does_not_delay_the_election)
{
    cr_assert_eq(propose(near, 2), 0);
    run(4);
    cr_assert_lt(last_of(far), last_of(near));
    link_set(leader, near, false);
    link_set(leader, far, false);
    set_election_timeout(far, ELECTION);
    set_election_timeout(near, 2 * ELECTION - 1);
    run(ELECTION + 50);
    cr_assert_eq(core_role(nodes[near].core), CLUSTER_LEADER);
}

Test(replicate, a_follower_that_was_late_leaves_the_majority)
{
    nodes[near].full = true;
    cr_assert_eq(propose(leader, 2), 0);
    run(2);
    cr_assert_eq(nodes[leader].applied, 1);
    core_replicate(nodes[leader].core, false);
    run(2);
    cr_assert_eq(propose(leader, 3), 0);
    run(3);
    cr_assert_eq(nodes[leader].applied, 3);
}

/* A barrier also waits for what the leader has committed since its index. */
Test(replicate, a_barrier_does_not_wait_for_the_next_bulk_append)
{
    uint64_t index = core_applied(nodes[far].core);
    core_barrier(nodes[near].core, index, 1);
    cr_assert_eq(propose(near, 2), 0);
    run(3);
    cr_assert_eq(nodes[leader].applied, 2);
    cr_assert_eq(nodes[far].applied, 1);
    core_barrier(nodes[far].core, index, 1);
    run(4);
    cr_assert_eq(nodes[far].barriers, 1);
}

Test(replicate, a_transfer_starts_when_a_lagging_follower_has_caught_up)
{
    cr_assert_eq(propose(near, 2), 0);
    run(4);
    cr_assert_eq(core_transfer(nodes[leader].core, far), 0);
    run(CORE_LAG_MS);
    cr_assert_eq(core_role(nodes[far].core), CLUSTER_LEADER);
}

Test(replicate, the_write_of_a_sole_voter_commits_without_an_answer)
{
    struct core *core = nodes[leader].core;
    cr_assert_not(core_write_may_commit(core));
    cr_assert_eq(core_member_set_voter(core, near, false), 0);
    run(200);
    cr_assert_eq(core_member_set_voter(core, far, false), 0);
    run(200);
    cr_assert_eq(consensus_voters(core->raft), CLUSTER_NODE_BIT(leader));
    cr_assert_eq(propose(leader, 2), 0);
    cr_assert(core_write_may_commit(core));
}
