/* Snapshots for a follower that lacks memory or disk space. */
#include "tests/cluster/core/core_fixture.h"

/* Far less than the 30 s that the leader grants a follower for an install. */
enum { SOON_MS = 3000 };

static uint64_t leader, follower;

/* UINT64_MAX if the leader begins no snapshot within the limit. */
static uint64_t time_to_snapshot(uint64_t limit_ms)
{
    streamed = 0;
    for (uint64_t ms = 0; ms < limit_ms; ms += 10) {
        run(10);
        if (streamed == CLUSTER_NODE_BIT(follower)) {
            return ms;
        }
    }
    return UINT64_MAX;
}

static void finish_transfer(void)
{
    core_snapshot_sent(nodes[leader].core, follower, true);
}

static bool offer_snapshot(void)
{
    struct buf position = {0};
    core_position(nodes[leader].core, &position);
    bool accepted = core_install(nodes[follower].core, buf_bytes(&position));
    buf_close(&position);
    finish_transfer();
    return accepted;
}

static void set_memory_full(bool full)
{
    const struct resource_report r = {.memory_low = full, .memory_full = full};
    core_turn(nodes[follower].core, now, wall_ms(follower));
    core_report_resources(nodes[follower].core, &r);
}

static void trim_log(void)
{
    for (uint64_t i = 1; i <= 1000; i++) {
        cr_assert_eq(propose(leader, i), 0);
        run(5);
    }
    struct buf position = {0};
    core_position(nodes[leader].core, &position);
    core_set_log_budget(nodes[leader].core, 0, true);
    core_checkpointed(nodes[leader].core, buf_bytes(&position), 0);
    buf_close(&position);
}

/* The follower drops out for lack of memory, and misses the leader's log. */
static void freeze_follower(void)
{
    cluster_start();
    leader = leader_id();
    follower = follower_id();
    set_memory_full(true);
    run(HEALTH_OMIT_MS + LEASE + 500);
    cr_assert(monitor_is_frozen(nodes[follower].core));
    trim_log();
}

static void thaw_follower(void)
{
    set_memory_full(false);
    cr_assert_lt(time_to_snapshot(SOON_MS), SOON_MS);
}

static bool is_paused(void)
{
    uint64_t paused = core_stores(nodes[leader].core)->snapshot_paused;
    return paused == CLUSTER_NODE_BIT(follower);
}

static void assert_follower_returns(void)
{
    core_installed(nodes[follower].core);
    cr_assert_eq(time_to_snapshot(20000), UINT64_MAX);
    cr_assert_gt(core_lease_until(nodes[follower].core), now);
}

TestSuite(repair, .init = freeze_follower, .fini = cluster_end);

Test(repair, a_frozen_node_pauses_snapshots)
{
    cr_assert(is_paused());
    set_memory_full(false);
    run(500);
    cr_assert_not(is_paused());
}

Test(repair, a_discarded_snapshot_is_repeated_when_memory_is_free)
{
    thaw_follower();
    set_memory_full(true);
    cr_assert_not(offer_snapshot());
    cr_assert_eq(time_to_snapshot(10000), UINT64_MAX);
    thaw_follower();
    cr_assert(offer_snapshot());
    assert_follower_returns();
}

Test(repair, a_snapshot_is_repeated_after_a_restart_during_the_install)
{
    thaw_follower();
    cr_assert(offer_snapshot());
    run(2000);
    link_set(follower, leader, false);
    link_set(follower, third_id(), false);
    core_destroy(nodes[follower].core);
    node_create(follower, NODES);
    link_set(follower, leader, true);
    link_set(follower, third_id(), true);
    cr_assert_lt(time_to_snapshot(SOON_MS), SOON_MS);
    cr_assert(offer_snapshot());
    assert_follower_returns();
}

Test(repair, a_slow_install_gets_no_second_snapshot)
{
    thaw_follower();
    cr_assert(offer_snapshot());
    cr_assert_eq(time_to_snapshot(20000), UINT64_MAX);
    assert_follower_returns();
}

Test(repair, the_wait_doubles_with_each_lost_snapshot)
{
    static const uint64_t waits_ms[] = {1000,  2000,  4000, 8000,
                                        16000, 30000, 30000};
    thaw_follower();
    for (size_t i = 0; i < sizeof waits_ms / sizeof *waits_ms; i++) {
        finish_transfer();
        uint64_t ms = time_to_snapshot(waits_ms[i] + SOON_MS);
        cr_assert_neq(ms, UINT64_MAX);
        cr_assert_geq(ms + 10, waits_ms[i]);
    }
}

static void report_snapshot_room(uint64_t bytes)
{
    const struct resource_report r = {.disk_low = true, .snapshot_room = bytes};
    core_turn(nodes[follower].core, now, wall_ms(follower));
    core_report_resources(nodes[follower].core, &r);
}

enum { STATE_BYTES = 5000 };

static void fill_disk(void)
{
    cluster_start();
    leader = leader_id();
    follower = follower_id();
    report_snapshot_room(STATE_BYTES);
    core_hold_log(nodes[follower].core, true);
    for (uint64_t i = 1; i <= 100; i++) {
        cr_assert_eq(propose(leader, i), 0);
        run(100);
    }
    struct buf position = {0};
    core_position(nodes[leader].core, &position);
    core_checkpointed(nodes[leader].core, buf_bytes(&position), STATE_BYTES);
    buf_close(&position);
}

TestSuite(full_disk, .init = fill_disk, .fini = cluster_end);

Test(full_disk, the_pause_doubles_while_snapshots_do_not_help)
{
    static const uint64_t pauses_s[] = {3, 6, 12, 24, 48, 96, 192, 192};
    report_snapshot_room(STATE_BYTES + 1);
    cr_assert_lt(time_to_snapshot(SOON_MS), SOON_MS);
    for (size_t i = 0; i < sizeof pauses_s / sizeof *pauses_s; i++) {
        finish_transfer();
        cr_assert_eq((time_to_snapshot(200000) + 500) / 1000, pauses_s[i]);
    }
}

Test(full_disk, a_stuck_node_gets_a_snapshot_only_if_it_fits)
{
    cr_assert_eq(time_to_snapshot(10000), UINT64_MAX);

    report_snapshot_room(STATE_BYTES + 1);
    cr_assert_lt(time_to_snapshot(SOON_MS), SOON_MS);
    cr_assert(offer_snapshot());
    report_snapshot_room(0);
    core_hold_log(nodes[follower].core, false);
    assert_follower_returns();
}

static void commit_entries(void)
{
    for (uint64_t i = 1; i <= 10; i++) {
        cr_assert_eq(propose(leader, i), 0);
        run(100);
    }
}

static bool follower_is_current(void)
{
    return core_applied(nodes[follower].core) ==
           core_applied(nodes[leader].core);
}

/* The follower has dropped out, but applies faster than a snapshot arrives. */
static void outrun_snapshot(void)
{
    cluster_start();
    leader = leader_id();
    follower = follower_id();
    const struct resource_report r = {
        .disk_low = true, .behind = true, .snapshot_room = 1};
    core_turn(nodes[follower].core, now, wall_ms(follower));
    core_report_resources(nodes[follower].core, &r);
    run(HEALTH_OMIT_MS + (2 * LEASE));
    cr_assert(core_is_left_out(nodes[follower].core));
    struct buf position = {0};
    core_position(nodes[leader].core, &position);
    commit_entries();
    cr_assert(follower_is_current());
    cr_assert_not(core_install(nodes[follower].core, buf_bytes(&position)));
    buf_close(&position);
}

TestSuite(old_snapshot, .init = outrun_snapshot, .fini = cluster_end);

Test(old_snapshot, the_node_waits_for_the_next_one)
{
    commit_entries();
    cr_assert_not(follower_is_current());
    cr_assert(offer_snapshot());
    report_snapshot_room(0);
    assert_follower_returns();
}

Test(old_snapshot, the_next_one_need_not_be_newer_than_the_node)
{
    cr_assert(offer_snapshot());
}

Test(old_snapshot, the_node_applies_again_when_it_has_space)
{
    commit_entries();
    report_snapshot_room(0);
    commit_entries();
    cr_assert(follower_is_current());
}

Test(old_snapshot, the_node_is_not_left_out_without_a_leader)
{
    link_set(leader, follower, false);
    link_set(leader, third_id(), false);
    link_set(follower, third_id(), false);
    run(UINT64_C(3) * LEASE);
    cr_assert_not(core_is_left_out(nodes[follower].core));
}

Test(old_snapshot, the_node_is_not_left_out_while_commits_stall)
{
    core_hold_log(nodes[follower].core, true);
    core_hold_log(nodes[third_id()].core, true);
    cr_assert_eq(propose(leader, 1), 0);
    run(UINT64_C(2) * LEASE);
    cr_assert(monitor_is_omitted(nodes[follower].core));
    cr_assert_not(core_is_left_out(nodes[follower].core));
    core_hold_log(nodes[third_id()].core, false);
    run(LEASE);
    cr_assert(core_is_left_out(nodes[follower].core));
}

Test(old_snapshot, the_node_applies_again_when_the_majority_needs_it)
{
    commit_entries();
    link_set(third_id(), leader, false);
    link_set(third_id(), follower, false);
    run(UINT64_C(10) * LEASE);
    cr_assert(follower_is_current());
}
