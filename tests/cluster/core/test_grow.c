/* Founding a cluster, joining one, and members without a vote. */
#include "tests/cluster/core/core_fixture.h"

static void begin(void)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
}

TestSuite(grow, .init = begin, .fini = cluster_end);

static struct cluster_status status_of(uint64_t id)
{
    struct cluster_status s;
    core_status(nodes[id].core, &s);
    return s;
}

static struct cluster_member member_of(uint64_t id)
{
    struct cluster_status s = status_of(leader_id());
    for (size_t i = 0; i < s.member_count; i++) {
        if (s.members[i].id == id) {
            return s.members[i];
        }
    }
    return (struct cluster_member){0};
}

static void link_all(void)
{
    link_set(1, 2, true);
    link_set(1, 3, true);
    link_set(2, 3, true);
}

/* All three are listed everywhere. */
static void start_with_replicas(uint64_t replicas)
{
    replica_nodes = replicas;
    for (uint64_t id = 1; id <= NODES; id++) {
        node_create(id, NODES);
    }
    link_all();
    run(3000);
}

static void assert_all_serve(void)
{
    for (uint64_t id = 1; id <= NODES; id++) {
        cr_assert_gt(core_lease_until(nodes[id].core), now, "node %d", (int)id);
        cr_assert_eq(status_of(id).origin, status_of(1).origin);
    }
}

/* Nodes join with a snapshot, which the leader has asked the world to send. */
static void install_snapshots(void)
{
    for (uint64_t id = 1; id <= NODES; id++) {
        if ((streamed & CLUSTER_NODE_BIT(id)) == 0) {
            continue;
        }
        struct buf position = {0};
        core_position(nodes[leader_id()].core, &position);
        cr_assert(core_install(nodes[id].core, buf_bytes(&position)));
        core_installed(nodes[id].core);
        core_snapshot_sent(nodes[leader_id()].core, id, true);
        buf_close(&position);
    }
    streamed = 0;
    run(3000);
}

Test(grow, two_empty_nodes_wait_for_the_third_and_join_its_cluster)
{
    node_create(1, 1);
    node_create(2, NODES);
    node_create(3, NODES);
    link_set(2, 3, true);
    run(10000);
    cr_assert_eq(status_of(2).last_index + status_of(3).last_index, 0);
    cr_assert_eq(status_of(2).founders_missing, CLUSTER_NODE_BIT(1));
    link_set(1, 2, true);
    link_set(1, 3, true);
    run(2000);
    install_snapshots();
    assert_all_serve();
    cr_assert(member_of(2).voter && member_of(3).voter);
}

Test(grow, empty_nodes_with_different_lists_found_nothing)
{
    node_create(1, 2);
    node_create(2, NODES);
    node_create(3, NODES);
    link_all();
    run(10000);
    for (uint64_t id = 1; id <= NODES; id++) {
        cr_assert_eq(status_of(id).last_index, 0);
    }
}

Test(grow, a_founder_that_hears_only_one_other_follows_it)
{
    for (uint64_t id = 1; id <= NODES; id++) {
        node_create(id, NODES);
    }
    link_set(1, 2, true);
    link_set(1, 3, true);
    run(100);
    cr_assert_eq(status_of(2).member_count, NODES);
    cr_assert_eq(status_of(3).origin, status_of(1).origin);
}

Test(grow, two_clusters_that_meet_both_report_it)
{
    node_create(1, 1);
    first_listed = 2;
    node_create(2, 2);
    node_create(3, 2);
    link_set(2, 3, true);
    run(3000);
    link_set(1, 2, true);
    run(100);
    struct cluster_status one = status_of(1);
    cr_assert_eq(one.foreign_node, 2);
    cr_assert_eq(one.foreign_holdings.members, 2);
    cr_assert_eq(one.foreign_holdings.entries, status_of(2).last_index);
    cr_assert_eq(status_of(2).foreign_node, 1);
    cr_assert_eq(one.member_count, 1);
    char text[CLUSTER_CONFLICT_TEXT_SIZE];
    cluster_describe_conflict(&one, text, sizeof text);
    const char *holdings = strstr(text, "node 2 has 2 members");
    cr_assert(holdings != NULL && holdings < strstr(text, "--rejoin"));
    link_set(1, 2, false);
    cr_assert_eq(status_of(1).foreign_node, 0);
}

Test(grow, a_cancelled_join_is_not_repeated)
{
    node_create(1, 1);
    node_create(2, NODES);
    link_set(1, 2, true);
    run(2000);
    cr_assert(member_of(2).joining);
    cr_assert_eq(core_member_remove(nodes[1].core, 2), 0);
    run(3000);
    cr_assert_eq(status_of(1).member_count, 1);
}

Test(grow, a_node_that_restarts_empty_during_its_removal_joins_again)
{
    start_with_replicas(CLUSTER_NODE_BIT(2) | CLUSTER_NODE_BIT(3));
    install_snapshots();
    run(30000); /* until the leader would send another snapshot */
    cr_assert_eq(core_member_remove(nodes[1].core, 3), 0);
    run(20);
    link_set(1, 3, false);
    link_set(2, 3, false);
    core_destroy(nodes[3].core);
    node_create(3, NODES);
    link_set(1, 3, true);
    link_set(2, 3, true);
    run(4500);
    cr_assert(member_of(3).joining);
    install_snapshots();
    assert_all_serve();
}

Test(grow, a_join_to_a_dead_address_blocks_no_other)
{
    node_create(1, 1);
    run(100);
    cr_assert_eq(core_member_add(nodes[1].core, 9, "dead:1"), 0);
    node_create(2, NODES);
    link_set(1, 2, true);
    run(2000);
    install_snapshots();
    cr_assert(member_of(2).voter);
    cr_assert(member_of(9).joining);
}

static void kill_node(uint64_t id)
{
    for (uint64_t other = 1; other <= NODES; other++) {
        if (other != id) {
            link_set(id, other, false);
        }
    }
}

Test(grow, an_empty_node_replaces_a_member_at_a_new_address)
{
    start_with_replicas(0);
    uint64_t id = follower_id();
    uint64_t third = third_id();
    kill_node(id);
    core_destroy(nodes[id].core);
    listed_port = 2;
    node_create(id, NODES);
    link_set(id, leader_id(), true);
    link_set(id, third, true);
    run(100);
    cr_assert_eq(streamed, 0, "the old address gets no snapshot");
    run(4500);
    cr_assert_not_null(strstr(member_of(id).address, ":2"));
    cr_assert_not_null(strstr(member_of(third).address, ":1"));
    install_snapshots();
    assert_all_serve();
    cr_assert(member_of(id).voter);
}

Test(grow, only_a_member_that_is_down_moves_and_only_to_a_free_address)
{
    start_with_replicas(0);
    uint64_t id = follower_id();
    struct core *leader = nodes[leader_id()].core;
    struct cluster_member third = member_of(third_id());
    cr_assert_eq(core_member_move(leader, id, "new:1"), ERR_DENIED);
    cr_assert_eq(core_member_move(leader, 9, "new:1"), ERR_NOTFOUND);
    kill_node(id);
    run(4500);
    cr_assert_eq(core_member_move(leader, id, third.address), ERR_EXISTS);
    third.address[0] = 'N'; /* another notation of the same address */
    cr_assert_eq(core_member_move(leader, id, third.address), ERR_EXISTS);
    cr_assert_eq(core_member_move(leader, id, "new 1"), ERR_INVALID);
    cr_assert_eq(core_member_move(leader, id, "new:1"), 0);
    run(100);
    cr_assert_eq(core_member_move(leader, id, "new:1"), 0);
    cr_assert_eq(strcmp(member_of(id).address, "new:1"), 0);
    cr_assert(member_of(id).voter);
}

Test(grow, the_leader_leaves_with_one_command)
{
    start_with_replicas(0);
    uint64_t old = leader_id();
    cr_assert_eq(core_member_remove(nodes[old].core, old), 0);
    run(4500);
    cr_assert(nodes[old].removed);
    cr_assert_eq(status_of(leader_id()).member_count, 2);
}

Test(grow, listed_replicas_serve_and_never_cost_the_quorum)
{
    start_with_replicas(CLUSTER_NODE_BIT(2) | CLUSTER_NODE_BIT(3));
    install_snapshots();
    assert_all_serve();
    cr_assert(member_of(2).replica && !member_of(2).voter);
    cr_assert_eq(strcmp(member_of(2).address, "node2:1"), 0);
    cr_assert_eq(propose(3, 7), 0);
    run(20);
    cr_assert_eq(nodes[3].last_cookie, 7);
    cr_assert_eq(core_member_remove(nodes[1].core, 1), ERR_INVALID);
    link_set(1, 2, false);
    link_set(1, 3, false);
    run(5000);
    cr_assert_eq(propose(1, 8), 0);
    run(20);
    cr_assert_eq(nodes[1].last_cookie, 8);
    cr_assert_eq(core_role(nodes[2].core), CLUSTER_FOLLOWER);
    cr_assert_eq(core_lease_until(nodes[2].core), 0);
}

Test(grow, a_leader_that_reaches_only_replicas_commits_and_grants_nothing)
{
    start_with_replicas(CLUSTER_NODE_BIT(3));
    install_snapshots();
    assert_all_serve();
    uint64_t leader = leader_id();
    link_set(1, 2, false);
    uint64_t until = now + LEASE;
    cr_assert_eq(propose(3, 7), 0);
    for (int i = 0; i < 50; i++) {
        run(100);
        cr_assert_leq(core_lease_until(nodes[3].core), until);
    }
    cr_assert_eq(nodes[3].applied + nodes[leader].applied, 0);
}

Test(grow, a_node_serves_throughout_demotion_and_promotion)
{
    start_with_replicas(0);
    uint64_t id = leader_id();
    uint64_t incarnation = nodes[id].open;
    cr_assert_eq(core_member_set_voter(nodes[id].core, id, false), 0);
    run(3000);
    cr_assert(member_of(id).replica && !member_of(id).joining);
    cr_assert_eq(core_transfer(nodes[leader_id()].core, id), ERR_NOTFOUND);
    cr_assert_eq(core_member_set_voter(nodes[leader_id()].core, id, true), 0);
    run(3000);
    cr_assert(member_of(id).voter && !member_of(id).replica);
    cr_assert_eq(nodes[id].open, incarnation);
    assert_all_serve();
}

/* A leader asks its successor to demote it, with each request for a lease. */
Test(grow, a_former_leader_stays_promoted_right_after_its_demotion)
{
    start_with_replicas(0);
    for (uint64_t round = 0; round < 20; round++) {
        uint64_t id = leader_id();
        cr_assert_eq(core_member_set_voter(nodes[id].core, id, false), 0);
        bool promotes = false;
        for (unsigned ms = 0; !promotes && ms < 3000; ms++) {
            run(1);
            for (uint64_t other = 1; other <= NODES; other++) {
                struct core *c = nodes[other].core;
                promotes |=
                    (consensus_voters(c->raft) & CLUSTER_NODE_BIT(id)) == 0 &&
                    core_member_set_voter(c, id, true) == 0;
            }
        }
        cr_assert(promotes);
        run(3000 + 11 * round);
        cr_assert(member_of(id).voter, "round %d", (int)round);
    }
}
