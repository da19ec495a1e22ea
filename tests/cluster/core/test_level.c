/* The machine level is in effect before a node serves clients. */
#include "tests/cluster/core/core_fixture.h"

static void assert_served_at_level_2(uint64_t id)
{
    cr_assert_neq(nodes[id].open, 0);
    cr_assert_eq(nodes[id].level_at_open, 2);
    cr_assert_eq(propose(id, 1), 0);
    run(10);
    cr_assert_eq(nodes[id].entry_level, 2);
}

Test(level, a_cluster_of_one_opens_at_its_level)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
    node_create(1, 1);
    run(10);
    assert_served_at_level_2(1);
    cluster_end();
}

Test(level, a_new_cluster_opens_at_its_level)
{
    cluster_start();
    for (uint64_t id = 1; id <= NODES; id++) {
        assert_served_at_level_2(id);
    }
    cluster_end();
}

Test(level, a_new_cluster_does_not_wait_for_an_absent_founder)
{
    cluster_create();
    run(3000);
    assert_served_at_level_2(1);
    assert_served_at_level_2(2);
    cluster_end();
}

Test(level, an_older_founder_keeps_the_level_down)
{
    cluster_create();
    nodes[3].core->opt.level = 1;
    link_set(1, 3, true);
    link_set(2, 3, true);
    run(3000);
    for (uint64_t id = 1; id <= NODES; id++) {
        cr_assert_eq(nodes[id].level_at_open, 1);
        cr_assert_eq(nodes[id].level, 1);
    }
    cluster_end();
}

Test(level, an_older_node_that_joins_gets_no_snapshot_until_it_is_upgraded)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
    node_create(1, 1);
    node_create(2, 0);
    nodes[2].core->opt.level = 1;
    run(100);
    cr_assert_eq(core_member_add(nodes[1].core, 2, "node2:1"), 0);
    link_set(1, 2, true);
    run(3000);
    cr_assert_eq(streamed, 0);

    nodes[2].core->opt.level = 2;
    run(3000);
    cr_assert_eq(streamed, CLUSTER_NODE_BIT(2));
    cluster_end();
}

Test(level, an_older_node_that_has_caught_up_gets_no_vote)
{
    cluster_start();
    struct core *leader = nodes[leader_id()].core;
    uint64_t id = leader_id() == 3 ? 2 : 3;
    char address[16];
    (void)snprintf(address, sizeof address, "node%d:1", (int)id);
    cr_assert_eq(core_member_remove(leader, id), 0);
    run(10000);
    nodes[id].core->opt.level = 1;
    run(1000);
    cr_assert_eq(core_member_add(leader, id, address), 0);
    run(3000);
    cr_assert_eq(consensus_match(leader->raft, id),
                 consensus_last(leader->raft));
    cr_assert_eq(consensus_voters(leader->raft) & CLUSTER_NODE_BIT(id), 0);

    nodes[id].core->opt.level = 2;
    run(3000);
    cr_assert_neq(consensus_voters(leader->raft) & CLUSTER_NODE_BIT(id), 0);
    cluster_end();
}

static void start_at_level_1(void)
{
    cluster_create();
    for (uint64_t id = 1; id <= NODES; id++) {
        nodes[id].core->opt.level = 1;
    }
    link_set(1, 3, true);
    link_set(2, 3, true);
    run(3000);
}

static void set_links(uint64_t id, bool up)
{
    for (uint64_t other = 1; other <= NODES; other++) {
        if (other != id) {
            link_set(id, other, up);
        }
    }
}

/* The new version serves from level 2 on, and offers level 3. */
static void restart_upgraded(uint64_t id)
{
    nodes[id].core->opt.level = 3;
    nodes[id].core->opt.serving_level = 2;
    set_links(id, false);
    run(3 * (uint64_t)LEASE);
    set_links(id, true);
    run(5000);
}

Test(level, a_minority_below_its_serving_level_follows_until_the_level_rises)
{
    start_at_level_1();
    restart_upgraded(1);
    cr_assert_eq(core_lease_until(nodes[1].core), 0);
    cr_assert_neq(core_lease_until(nodes[2].core), 0);
    cr_assert_eq(nodes[2].level, 1);
    nodes[2].core->opt.level = nodes[3].core->opt.level = 2;
    run(5000);
    assert_served_at_level_2(1);
    cluster_end();
}

Test(level, older_peers_do_not_elect_a_node_below_its_serving_level)
{
    start_at_level_1();
    restart_upgraded(1);
    for (int round = 0; round < 10; round++) {
        uint64_t leader = leader_id();
        set_links(leader, false);
        for (int step = 0; step < 500; step++) {
            run(10);
            cr_assert_not(core_is_leader(nodes[1].core));
        }
        set_links(leader, true);
        run(5000);
    }
    cluster_end();
}

/* Upgrades all others while this member is away, and then the member. */
static void expect_the_level_to_wait_for(uint64_t id)
{
    const struct node *leader = &nodes[leader_id()];
    for (uint64_t other = 1; other <= NODES; other++) {
        nodes[other].core->opt.level = other == id ? 1 : 2;
    }
    run(3000);
    cr_assert_eq(leader->level, 1);
    nodes[id].core->opt.level = 2;
    set_links(id, true);
    run(5000);
    cr_assert_eq(leader->level, 2);
    cluster_end();
}

Test(level, a_member_without_a_vote_keeps_the_level_down)
{
    start_at_level_1();
    struct core *leader = nodes[leader_id()].core;
    uint64_t id = follower_id();
    char address[16];
    (void)snprintf(address, sizeof address, "node%d:1", (int)id);
    cr_assert_eq(core_member_remove(leader, id), 0);
    run(10000);
    set_links(id, false);
    cr_assert_eq(core_member_add(leader, id, address), 0);
    run(100);
    expect_the_level_to_wait_for(id);
}

Test(level, a_member_that_was_stopped_may_be_rolled_back)
{
    start_at_level_1();
    uint64_t id = follower_id();
    nodes[id].core->opt.level = 2;
    run(1000);
    set_links(id, false);
    run(3000);
    expect_the_level_to_wait_for(id);
}

/* The last old member is upgraded while the offer of `id` is still recent. */
static void upgrade_the_rest_just_after_a_stop(bool returns_as_old_version)
{
    start_at_level_1();
    const struct node *leader = &nodes[leader_id()];
    uint64_t id = follower_id();
    nodes[id].core->opt.level = 2;
    run(1000);
    set_links(id, false);
    for (uint64_t other = 1; other <= NODES; other++) {
        nodes[other].core->opt.level = other == id ? 1 : 2;
    }
    if (returns_as_old_version) {
        set_links(id, true);
        nodes[id].core->lease.next_ask = now + 1000; /* it is slow to ask */
    }
    run(3000);
    cr_assert_eq(leader->level, 1);
    expect_the_level_to_wait_for(id);
}

Test(level, an_offer_ends_with_its_link)
{
    upgrade_the_rest_just_after_a_stop(false);
}

Test(level, an_offer_does_not_outlive_a_restart)
{
    upgrade_the_rest_just_after_a_stop(true);
}
