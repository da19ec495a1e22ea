/* Reports of disk and memory travel to the leader, and the summary back. */
#include "tests/cluster/core/core_fixture.h"

#include "cluster/pressure_policy.h"

static void report(uint64_t id, struct resource_report r)
{
    r.storage_capacity = 1000 * id;
    r.memory_capacity = 100 - id;
    core_turn(nodes[id].core, now, wall_ms(id));
    core_report_resources(nodes[id].core, &r);
    run(5);
}

static void start_and_report(void)
{
    cluster_start();
    for (uint64_t id = 1; id <= NODES; id++) {
        report(id, (struct resource_report){0});
    }
    run(300);
}

static void assert_everywhere(uint64_t behind, uint64_t disk, uint64_t memory)
{
    for (uint64_t id = 1; id <= NODES; id++) {
        const struct resource_summary *s = core_resources(nodes[id].core);
        cr_assert_eq(s->storage_capacity, 1000);
        cr_assert_eq(s->memory_capacity, 97);
        cr_assert_eq(s->behind, behind);
        cr_assert_eq(s->disk_low, disk);
        cr_assert_eq(s->memory_low, memory);
    }
}

TestSuite(resources, .init = start_and_report, .fini = cluster_end);

Test(resources, one_node_that_is_behind_pauses_all_at_once)
{
    assert_everywhere(0, 0, 0);
    for (uint64_t id = 1; id <= NODES; id++) {
        report(id, (struct resource_report){.behind = true});
        assert_everywhere(CLUSTER_NODE_BIT(id), 0, 0);
        report(id, (struct resource_report){0});
        assert_everywhere(0, 0, 0);
    }
}

Test(resources, the_leader_learns_at_once_that_a_node_is_busy)
{
    const struct resource_summary *s = core_resources(nodes[leader_id()].core);
    report(follower_id(), (struct resource_report){.busy = true});
    cr_assert_eq(s->busy, CLUSTER_NODE_BIT(follower_id()));
    assert_everywhere(0, 0, 0);
    report(follower_id(), (struct resource_report){0});
    cr_assert_eq(s->busy, 0);
}

Test(resources, every_node_learns_the_budget_that_a_majority_has)
{
    report(1, (struct resource_report){.disk_budget = 10});
    cr_assert_eq(core_resources(nodes[1].core)->disk_budget, 0, "unknown");
    report(2, (struct resource_report){.disk_budget = 30});
    report(3, (struct resource_report){.disk_budget = 20});
    for (uint64_t id = 1; id <= NODES; id++) {
        cr_assert_eq(core_resources(nodes[id].core)->disk_budget, 20);
    }
}

/* As after an election, or beside nodes of the last release. */
Test(resources, a_node_uses_its_own_budget_until_a_majority_has_reported)
{
    const struct core *core = nodes[1].core;
    cr_assert_eq(pressure_disk_budget(core, 10, 0).bytes, 10);
    report(2, (struct resource_report){.disk_budget = 30});
    report(3, (struct resource_report){.disk_budget = 30});
    cr_assert_eq(pressure_disk_budget(core, 10, 0).bytes, 30);
}

Test(resources, one_node_that_is_low_on_memory_refuses_everywhere)
{
    report(follower_id(), (struct resource_report){.memory_low = true});
    assert_everywhere(0, 0, CLUSTER_NODE_BIT(follower_id()));
}

Test(resources, low_disks_refuse_when_the_rest_is_no_majority)
{
    report(1, (struct resource_report){.disk_low = true});
    assert_everywhere(0, 0, 0);
    report(2, (struct resource_report){.disk_low = true});
    assert_everywhere(0, CLUSTER_NODE_BIT(1) | CLUSTER_NODE_BIT(2), 0);
}

Test(resources, publishers_wait_briefly_for_a_node_without_space)
{
    uint64_t full = follower_id();
    report(full, (struct resource_report){.disk_low = true, .behind = true});
    assert_everywhere(CLUSTER_NODE_BIT(full), 0, 0);
    run(2300);
    const struct resource_summary *s = core_resources(nodes[leader_id()].core);
    cr_assert_eq(s->behind | s->disk_low, 0);
}

Test(resources, publishers_do_not_wait_for_a_full_node_that_is_never_omitted)
{
    const struct resource_report reports[CLUSTER_NODES_MAX + 1] = {
        [3] = {.disk_low = true, .behind = true}};
    uint64_t all =
        CLUSTER_NODE_BIT(1) | CLUSTER_NODE_BIT(2) | CLUSTER_NODE_BIT(3);
    struct resource_summary s = {0};
    resource_summarize(&s, reports, all, all, 0);
    cr_assert_eq(s.disk_low, CLUSTER_NODE_BIT(3));
    cr_assert_eq(s.behind, 0);
}

Test(resources, a_node_that_is_down_exerts_no_pressure_but_keeps_its_capacity)
{
    uint64_t gone = leader_id();
    report(gone, (struct resource_report){.behind = true, .memory_low = true});
    for (uint64_t id = 1; id <= NODES; id++) {
        if (id != gone) {
            link_set(gone, id, false);
        }
    }
    run(5000);
    const struct resource_summary *s = core_resources(nodes[leader_id()].core);
    cr_assert_neq(leader_id(), gone);
    cr_assert_eq(s->behind | s->memory_low, 0);
    cr_assert_eq(s->storage_capacity, 1000);
    cr_assert_eq(s->memory_capacity, 97);
}

Test(resources, a_leader_whose_log_stays_held_hands_over)
{
    uint64_t held_id = leader_id();
    core_hold_log(nodes[held_id].core, true);
    cr_assert_eq(propose(held_id, 1), 0);
    run(100);
    cr_assert_eq(nodes[follower_id()].applied, 0);
    run(LEASE + 500);
    cr_assert_neq(leader_id(), held_id);
    cr_assert_eq(nodes[leader_id()].applied, 1);
    cr_assert_eq(nodes[held_id].applied, 0);
    core_hold_log(nodes[held_id].core, false);
    run(300);
    cr_assert_eq(nodes[held_id].applied, 1);
}
