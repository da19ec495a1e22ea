#include "tests/cluster/core/core_fixture.h"

enum { PATIENCE_MS = 4000, ROUND_TRIP_MS = 4 };
enum outcome { WAITING, CURRENT, STALE };

static enum outcome outcome;

TestSuite(read_index, .init = cluster_start, .fini = cluster_end);

static void done(struct cluster_read *r, bool current)
{
    cr_assert_eq(outcome, WAITING);
    outcome = current ? CURRENT : STALE;
}

static enum outcome read_for(uint64_t id, uint64_t ms)
{
    static struct cluster_read r;
    r = (struct cluster_read){.deadline_ms = now + PATIENCE_MS, .done = done};
    outcome = WAITING;
    core_turn(nodes[id].core, now, wall_ms(id));
    core_read(nodes[id].core, &r);
    turn_end(&nodes[id]);
    run(ms);
    return outcome;
}

Test(read_index, takes_one_round_trip_and_no_write)
{
    nodes[1].full = nodes[2].full = nodes[3].full = true;
    for (uint64_t id = 1; id <= NODES; id++) {
        cr_assert_eq(read_for(id, ROUND_TRIP_MS), CURRENT);
    }
}

Test(read_index, a_deposed_leader_is_stale_despite_its_lease)
{
    uint64_t leader = leader_id();
    uint64_t other = follower_id();
    link_set(leader, third_id(), false);
    link_set(leader, other, false);
    cr_assert_eq(propose(other, 1), 0);
    cr_assert_eq(read_for(other, 150), CURRENT, "it waits for the election");
    cr_assert_eq(nodes[other].mine, 1);
    cr_assert_gt(core_lease_until(nodes[leader].core), now);
    cr_assert_eq(read_for(leader, 2 * ELECTION + LEASE), STALE);
    cr_assert_eq(read_for(leader, 0), STALE, "without a leader, at once");
}

Test(read_index, a_lagging_follower_waits_until_the_deadline)
{
    uint64_t id = follower_id();
    core_hold_log(nodes[id].core, true);
    run(1);
    cr_assert_eq(propose(leader_id(), 1), 0);
    run(10);
    cr_assert_eq(read_for(id, PATIENCE_MS + 100), STALE);
    cr_assert_eq(read_for(id, PATIENCE_MS / 2), WAITING);
    core_hold_log(nodes[id].core, false);
    run(PATIENCE_MS / 2);
    cr_assert_eq(outcome, CURRENT);
    cr_assert_eq(nodes[id].applied, 1);
}

Test(read_index, a_lost_round_is_repeated)
{
    cuts[leader_id()] = UINT64_MAX;
    cr_assert_eq(read_for(leader_id(), 20), WAITING);
    cuts[leader_id()] = 0;
    run(60);
    cr_assert_eq(outcome, CURRENT);
}
