/* Greetings that reach a node while it installs a snapshot. */
#include "tests/cluster/core/core_fixture.h"

static uint64_t leader, installer, third;

static bool offer_snapshot(void)
{
    struct buf position = {0};
    core_position(nodes[leader].core, &position);
    bool accepted = core_install(nodes[installer].core, buf_bytes(&position));
    core_snapshot_sent(nodes[leader].core, installer, true);
    buf_close(&position);
    streamed = 0;
    return accepted;
}

static void begin_install(void)
{
    cluster_start();
    leader = leader_id();
    installer = follower_id();
    third = third_id();
    cuts[leader] = CLUSTER_NODE_BIT(installer);
    cr_assert_eq(propose(leader, 1), 0);
    run(20);
    cr_assert(offer_snapshot());
    cuts[leader] = 0;
}

TestSuite(meet, .init = begin_install, .fini = cluster_end);

static bool has_vote(void)
{
    uint64_t voters = consensus_voters(nodes[leader].core->raft);
    return (voters & CLUSTER_NODE_BIT(installer)) != 0;
}

static void reconnect(uint64_t peer)
{
    link_set(installer, peer, false);
    link_set(installer, peer, true);
}

/* The peer's greeting names a start that the installer's disk does not know. */
static void expose_old_copy(uint64_t peer)
{
    struct roster_node *known = &nodes[peer].core->roster.nodes[installer];
    known->incarnation++;
    reconnect(peer);
    known->incarnation--;
    deliver();
}

static void assert_is_repaired_as_standby(void)
{
    run(200);
    cr_assert_not(has_vote());
    for (int i = 0; i < 600 && streamed == 0; i++) {
        run(100);
    }
    cr_assert_eq(streamed, CLUSTER_NODE_BIT(installer));
    cr_assert(offer_snapshot());
    core_installed(nodes[installer].core);
    run(5000);
    cr_assert_eq(core_fault(nodes[installer].core), CLUSTER_DATA_INTACT);
    cr_assert(has_vote());
    cr_assert_gt(core_lease_until(nodes[installer].core), now);
}

Test(meet, an_intact_node_keeps_its_vote)
{
    reconnect(leader);
    reconnect(third);
    run(200);
    cr_assert(has_vote());
    core_installed(nodes[installer].core);
    run(3000);
    cr_assert_eq(streamed, 0);
    cr_assert_gt(core_lease_until(nodes[installer].core), now);
}

Test(meet, an_old_copy_loses_its_vote_during_the_install)
{
    expose_old_copy(leader);
    run(200);
    cr_assert_not(has_vote());
}

Test(meet, an_old_copy_loses_its_vote_if_only_a_follower_knows)
{
    expose_old_copy(third);
    run(200);
    core_installed(nodes[installer].core);
    assert_is_repaired_as_standby();
}

Test(meet, an_old_copy_loses_its_vote_if_the_install_ends_at_once)
{
    expose_old_copy(leader);
    core_installed(nodes[installer].core);
    assert_is_repaired_as_standby();
}

Test(meet, an_old_copy_elects_no_leader_after_the_install)
{
    link_set(leader, installer, false);
    link_set(leader, third, false);
    expose_old_copy(third);
    core_installed(nodes[installer].core);
    run(5000);
    cr_assert_neq(core_role(nodes[installer].core), CLUSTER_LEADER);
    cr_assert_neq(core_role(nodes[third].core), CLUSTER_LEADER);
}

Test(meet, a_repair_waits_until_the_log_follows_the_previous_snapshot)
{
    nodes[installer].full = true;
    core_installed(nodes[installer].core);
    expose_old_copy(leader);
    run(200);
    cr_assert_not(offer_snapshot());
    nodes[installer].full = false;
    assert_is_repaired_as_standby();
}

static enum cluster_data_fault stored_fault;

static void store_fault(void *ctx, enum cluster_data_fault fault)
{
    stored_fault = fault;
}

Test(meet, a_repair_clears_the_stored_fault)
{
    nodes[installer].core->opt.world.store_fault = store_fault;
    expose_old_copy(leader);
    core_installed(nodes[installer].core);
    cr_assert_eq(stored_fault, CLUSTER_DATA_STALE);
    assert_is_repaired_as_standby();
    cr_assert_eq(stored_fault, CLUSTER_DATA_INTACT);
}
