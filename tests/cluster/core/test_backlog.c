/* Leases and proposals while the ordered frames of one link are held up. */
#include "tests/cluster/core/core_fixture.h"

static uint64_t slow_to;
static struct buf backlog; /* blobs */
static size_t backlog_frames;

static void slow_send(void *ctx, uint64_t to, struct bytes frame)
{
    if (to != slow_to) {
        world_send(ctx, to, frame);
        return;
    }
    buf_add_blob(&backlog, frame);
    backlog_frames++;
}

static uint64_t slow_waiting(void *ctx, uint64_t to)
{
    return to == slow_to ? backlog.len : 0;
}

static void hold_up(uint64_t from, uint64_t to)
{
    slow_to = to;
    nodes[from].core->opt.world.send_ordered = slow_send;
    nodes[from].core->opt.world.waiting = slow_waiting;
}

static void release(uint64_t from, bool delivers)
{
    struct reader in = reader_of(buf_bytes(&backlog));
    while (delivers && reader_left(&in) > 0) {
        world_send(&nodes[from], slow_to, reader_blob(&in));
    }
    buf_close(&backlog);
    slow_to = 0;
}

TestSuite(backlog, .init = cluster_start, .fini = cluster_end);

Test(backlog, a_proposal_that_lease_requests_overtake_is_sent_once)
{
    uint64_t follower = follower_id();
    hold_up(follower, leader_id());
    cr_assert_eq(propose(follower, 1), 0);
    run((uint64_t)2 * LEASE);
    cr_assert_eq(backlog_frames, 1);
    cr_assert_gt(core_lease_until(nodes[follower].core), now);
    release(follower, true);
    run(100);
    cr_assert_eq(nodes[follower].mine, 1);
}

Test(backlog, a_proposal_that_was_lost_is_sent_again_after_the_backlog)
{
    uint64_t follower = follower_id();
    hold_up(follower, leader_id());
    cr_assert_eq(propose(follower, 1), 0);
    run(500);
    release(follower, false);
    run(500);
    cr_assert_eq(nodes[follower].mine, 1);
}

/* Returns whether a follower that lacks a committed entry stays live. */
static bool stays_live(bool gets_fragments)
{
    uint64_t leader = leader_id();
    uint64_t follower = follower_id();
    hold_up(leader, follower);
    cr_assert_eq(propose(leader, 1), 0);
    for (int ms = 0; ms < 4 * LEASE; ms += 10) {
        run(10);
        if (gets_fragments) {
            core_receiving(nodes[follower].core, leader);
        }
    }
    release(leader, false);
    cr_assert_eq(nodes[leader].mine, 1);
    return (nodes[leader].down_seen & CLUSTER_NODE_BIT(follower)) == 0;
}

Test(backlog, a_follower_that_receives_fragments_stays_live)
{
    cr_assert(stays_live(true));
}

Test(backlog, a_follower_that_receives_only_heartbeats_is_declared_down)
{
    cr_assert_not(stays_live(false));
}
