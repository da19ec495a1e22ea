/* The leader's rule, on three voters (1 to 3) and a replica (4). */
#include "cluster/core/health.h"

#include <criterion/criterion.h>

enum { NODES = 4, REPLICA = 4, STEP_MS = 50, LEASE_MS = 1200 };

#define VOTERS  UINT64_C(0x0e)
#define ALL     UINT64_C(0x1e)
#define BIT(id) CLUSTER_NODE_BIT(id)

static struct health health;
static struct resource_report resources[CLUSTER_NODES_MAX + 1];
static struct health_report reports[NODES + 1];
static struct resource_summary summary;
static uint64_t speed[NODES + 1]; /* entries applied in a step, at most */
static uint64_t commit, silent, now;
static uint64_t ever_omitted, ever_due;

static void start(void)
{
    now = 1000;
    commit = silent = ever_omitted = ever_due = 0;
    health_init(&health, &(struct cluster_health){0}, LEASE_MS, now);
    for (uint64_t id = 1; id <= NODES; id++) {
        resources[id] = (struct resource_report){0};
        reports[id] = (struct health_report){0};
        speed[id] = 100;
    }
}

/* Publishers add 100 entries in each step, unless they are paused. */
static void run(uint64_t ms)
{
    for (uint64_t end = now + ms; now < end; now += STEP_MS) {
        commit += summary.behind == 0 ? 100 : 0;
        CLUSTER_FOREACH_NODE (id, ALL & ~silent) {
            uint64_t next = reports[id].applied + speed[id];
            reports[id].applied = next < commit ? next : commit;
            health_note(&health, id, &reports[id], true, 0, VOTERS, now);
        }
        health_step(&health, resources, VOTERS, now);
        health_summarize(&health, &summary, resources, VOTERS, ALL);
        ever_omitted |= health.omitted;
        ever_due |= health.due;
    }
}

TestSuite(health, .init = start);

Test(health, any_node_that_stays_behind_is_omitted_and_then_dropped)
{
    for (uint64_t id = 1; id <= NODES; id++) {
        start();
        resources[id].behind = true;
        run(HEALTH_OMIT_MS);
        cr_assert_eq(summary.behind, BIT(id));
        run(STEP_MS);
        cr_assert_eq(summary.behind, 0);
        cr_assert_eq(health.verdict.nodes.degraded, BIT(id));
        cr_assert_eq(health.verdict.nodes.causes[id], CLUSTER_CAUSE_DISK_SLOW);
        run(HEALTH_DROP_MS - STEP_MS);
        cr_assert_eq(ever_due, 0);
        run(STEP_MS);
        cr_assert_eq(health.due, BIT(id));
    }
}

Test(health, a_node_is_omitted_if_it_holds_back_more_than_half_the_time)
{
    for (uint64_t percent = 10; percent < 100; percent += 10) {
        start();
        for (int second = 0; second < 60; second++) {
            resources[2].behind = true;
            run(10 * percent);
            resources[2].behind = false;
            run(1000 - 10 * percent);
        }
        cr_assert_eq(ever_omitted, percent > 50 ? BIT(2) : 0);
    }
}

Test(health, an_omitted_node_that_recovers_keeps_its_clients)
{
    resources[2].behind = true;
    run(5000);
    resources[2].behind = false;
    run(4000);
    cr_assert_eq(health.omitted, BIT(2));
    run(1100);
    cr_assert_eq(health.omitted | health.verdict.nodes.degraded | ever_due, 0);
}

Test(health, load_on_the_majority_does_not_readmit_a_strained_node)
{
    resources[2].behind = true;
    run(2100);
    resources[1].busy = true;
    run(60000);
    cr_assert_eq(summary.behind, 0);
    cr_assert_eq(ever_due, 0);
}

Test(health, a_busy_node_stops_delaying_background_work_but_stays)
{
    resources[3].busy = true;
    run(1000);
    cr_assert_eq(summary.busy, BIT(3));
    run(60000);
    cr_assert_eq(summary.busy, 0);
    cr_assert_eq(ever_omitted | ever_due, 0);
    resources[3].behind = true;
    run(STEP_MS);
    cr_assert_eq(summary.behind, BIT(3));
}

Test(health, a_slightly_slower_node_paces_the_cluster_and_stays)
{
    for (uint64_t percent = 70; percent < 100; percent += 10) {
        start();
        speed[REPLICA] = percent;
        run(120000);
        cr_assert_eq(ever_omitted | ever_due, 0);
        cr_assert_lt(commit - reports[REPLICA].applied, 2000);
    }
}

Test(health, a_node_that_barriers_wait_for_is_dropped_early)
{
    for (uint64_t percent = 0; percent <= 20; percent += 10) {
        start();
        run(1000);
        speed[3] = percent;
        run(2000);
        cr_assert_eq(ever_due, BIT(3));
        cr_assert_eq(health.nodes[3].cause, CLUSTER_CAUSE_LATE);
    }
}

Test(health, the_limits_grow_with_the_stalls_of_the_majority)
{
    reports[1].stall_ms = reports[2].stall_ms = 2000;
    resources[REPLICA].busy = true;
    speed[3] = 0;
    run(5000);
    cr_assert_eq(ever_omitted | ever_due, 0);
    run(1000);
    cr_assert_eq(ever_due, BIT(3));
}

Test(health, a_saturated_majority_is_not_held_back)
{
    reports[1].saturated = reports[2].saturated = true;
    speed[3] = 20;
    run(60000);
    cr_assert_eq(ever_omitted | ever_due, 0);
}

Test(health, one_large_entry_may_take_long_but_not_forever)
{
    run(1000);
    speed[3] = 0;
    reports[3].receiving = true;
    run(HEALTH_LATE_MAX_MS - 500);
    cr_assert_eq(ever_omitted | ever_due | summary.behind, 0);
    run(1000);
    cr_assert_eq(health.due, BIT(3));
}

Test(health, a_node_on_a_slow_link_is_omitted_before_it_is_dropped)
{
    run(1000);
    speed[3] = 10;
    reports[3].receiving = true;
    run(2000);
    cr_assert_eq(ever_due, 0);
    run(1000);
    cr_assert_eq(ever_omitted & ever_due, BIT(3));
}

Test(health, a_voter_leaves_for_memory_only_if_the_others_have_room)
{
    resources[1].memory_high = true;
    resources[3].memory_low = resources[3].memory_full = true;
    run(30000);
    cr_assert_eq(summary.memory_low, BIT(3));
    cr_assert_eq(ever_omitted | ever_due, 0);
    resources[1].memory_high = false;
    run(HEALTH_OMIT_MS + 2 * STEP_MS);
    cr_assert_eq(summary.memory_low, 0);
    cr_assert_eq(health.due, BIT(3));
    cr_assert_eq(health.nodes[3].cause, CLUSTER_CAUSE_MEMORY);
}

Test(health, an_omitted_voter_refuses_work_again_when_the_others_fill_up)
{
    resources[3].memory_low = true;
    run(3000);
    cr_assert_eq(summary.memory_low, 0);
    resources[1].memory_high = true;
    run(30000);
    cr_assert_eq(summary.memory_low, BIT(3));
    cr_assert_eq(ever_due, 0);
}

Test(health, a_small_replica_never_refuses_work_for_long)
{
    resources[1].memory_high = resources[2].memory_high = true;
    resources[REPLICA].memory_low = true;
    run(HEALTH_OMIT_MS + 2 * STEP_MS);
    cr_assert_eq(summary.memory_low, 0);
}

Test(health, a_low_disk_counts_only_when_it_holds_the_others_back)
{
    resources[2].disk_low = true;
    run(30000);
    cr_assert_eq(ever_omitted | summary.disk_low, 0);
    resources[2].behind = true;
    run(1000);
    cr_assert_eq(summary.behind, BIT(2));
    cr_assert_eq(summary.disk_low, 0, "publishers wait, and are not refused");
    run(1100);
    cr_assert_eq(summary.disk_low | summary.behind, 0);
    cr_assert_eq(health.nodes[2].cause, CLUSTER_CAUSE_DISK_FULL);
}

Test(health, a_stuck_node_is_dropped_only_if_a_majority_has_disk_space)
{
    resources[2].disk_low = resources[3].disk_low = true;
    resources[2].snapshot_room = 1;
    run(30000);
    cr_assert_eq(ever_omitted | ever_due, 0);
    resources[3].disk_low = false;
    run(30000);
    cr_assert_eq(ever_due, BIT(2));
    cr_assert_eq(health.nodes[2].cause, CLUSTER_CAUSE_DISK_FULL);
}

Test(health, a_silent_voter_is_no_part_of_a_healthy_majority)
{
    silent = BIT(3);
    resources[2].behind = true;
    run(30000);
    cr_assert_eq(summary.behind, BIT(2));
    cr_assert_eq(ever_omitted | ever_due, 0);
}

Test(health, the_next_leader_does_not_wait_again)
{
    resources[1].behind = true;
    run(2100);
    const struct cluster_health previous = health.verdict.nodes;
    health_init(&health, &previous, LEASE_MS, now);
    run(STEP_MS);
    cr_assert_eq(summary.behind, 0);
}

static uint64_t random_below(uint64_t *seed, uint64_t limit)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (*seed >> 33) % limit;
}

static void strain_at_random(uint64_t id, uint64_t *seed)
{
    resources[id].busy = random_below(seed, 2) == 0;
    resources[id].behind = random_below(seed, 4) != 0;
    resources[id].disk_low = random_below(seed, 4) == 0;
    resources[id].memory_low = random_below(seed, 4) == 0;
    reports[id].write_ms = (uint32_t)random_below(seed, 3000);
    reports[id].stall_ms = (uint32_t)random_below(seed, 3000);
}

Test(health, no_single_node_holds_a_healthy_majority_for_three_seconds)
{
    for (uint64_t round = 1; round <= 100; round++) {
        uint64_t seed = round;
        uint64_t id = 1 + round % NODES;
        uint64_t held_ms = 0;
        start();
        for (int step = 0; step < 600; step++) {
            if (random_below(&seed, 20) == 0) {
                strain_at_random(id, &seed);
                speed[id] = random_below(&seed, 200);
            }
            run(STEP_MS);
            bool held =
                (summary.behind | summary.disk_low | summary.memory_low) != 0;
            held_ms = held ? held_ms + STEP_MS : 0;
            cr_assert_lt(held_ms, 3000, "seed %d", (int)round);
        }
        cr_assert_eq((ever_omitted | ever_due) & ~BIT(id), 0);
    }
}

Test(health, a_strained_majority_omits_no_node)
{
    for (uint64_t round = 1; round <= 100; round++) {
        uint64_t seed = round;
        start();
        for (int second = 0; second < 30; second++) {
            uint64_t spared = 1 + random_below(&seed, 3);
            for (uint64_t id = 1; id <= NODES; id++) {
                strain_at_random(id, &seed);
                resources[id].busy |= id != spared;
                resources[id].memory_low = false;
            }
            run(1000);
        }
        cr_assert_eq(ever_omitted | ever_due, 0, "seed %d", (int)round);
    }
}

Test(health, a_verdict_survives_encoding_and_a_truncated_one_is_rejected)
{
    struct health_verdict sent = {.lagging = BIT(2), .needs_all = true};
    sent.nodes.degraded = sent.nodes.dropped = BIT(63);
    sent.nodes.causes[63] = CLUSTER_CAUSE_LINK;
    sent.nodes.cut_from[63] = 5;
    struct buf b = {0};
    health_verdict_encode(&sent, &b);
    struct health_verdict got;
    for (size_t len = 0; len <= b.len; len++) {
        struct reader in = reader_of(bytes_of(b.data, len));
        health_verdict_decode(&got, &in);
        cr_assert_eq(in.failed, len != b.len);
    }
    cr_assert_eq(memcmp(&got.nodes, &sent.nodes, sizeof got.nodes), 0);
    cr_assert(got.needs_all && !got.active && got.lagging == BIT(2));
    buf_close(&b);
}
