/* What three cores do when nothing goes wrong by chance. */
#include "cluster/core/entry.h"
#include "cluster/raft/consensus.h"
#include "tests/cluster/core/core_fixture.h"

Test(core, a_single_voter_elects_itself_and_commits_on_its_own_write)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
    node_create(1, 1);
    run(5);
    cr_assert_eq(leader_id(), 1);
    run(1500);
    cr_assert_neq(nodes[1].open, 0);
    cr_assert_eq(core_lease_until(nodes[1].core), UINT64_MAX);
    cr_assert_eq(propose(1, 42), 0);
    cr_assert_eq(nodes[1].mine, 0, "not before it is durable");
    run(1);
    cr_assert_eq(nodes[1].last_cookie, 42);
    cluster_end();
}

Test(core, a_single_voter_opens_within_a_few_turns)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
    node_create(1, 1);
    run(10);
    cr_assert_neq(nodes[1].open, 0);
    cr_assert_eq(core_lease_until(nodes[1].core), UINT64_MAX);
    cluster_end();
}

Test(core, three_nodes_go_live_with_leases)
{
    cluster_start();
    for (uint64_t i = 1; i <= NODES; i++) {
        cr_assert_neq(nodes[i].open, 0);
        cr_assert_gt(core_lease_until(nodes[i].core), now + ELECTION);
        cr_assert_leq(core_lease_until(nodes[i].core), now + LEASE);
        cr_assert_eq(core_live(nodes[i].core), 0xe);
        cr_assert_eq(nodes[i].level, 2, "the level that all offer");
    }
    cluster_end();
}

Test(core, a_lone_command_through_a_follower_waits_for_no_heartbeat)
{
    cluster_start();
    uint64_t id = follower_id();
    for (uint64_t i = 1; i <= 20; i++) {
        cr_assert_eq(propose(id, i), 0);
        run(4);
        cr_assert_eq(nodes[id].last_cookie, i, "command %d", (int)i);
    }
    cluster_end();
}

Test(core, the_time_of_the_cluster_is_that_of_its_wall_clocks)
{
    cluster_start();
    for (uint64_t i = 1; i <= NODES; i++) {
        int64_t off = core_time_offset(nodes[i].core) - WALL_OFFSET_MS;
        cr_assert(off >= -5 && off <= 5, "off by %d ms", (int)off);
    }
    cluster_end();
}

Test(core, of_two_clocks_that_disagree_the_third_says_which_is_wrong)
{
    wall_wrong_ms[2] = -10 * YEAR_MS;
    cluster_create();
    run(4000);
    cr_assert_neq(leader_id(), 0);
    cr_assert_eq(nodes[1].open, 0, "nobody knows what time it is");
    link_set(1, 3, true);
    link_set(2, 3, true);
    run(3000);
    for (uint64_t i = 1; i <= NODES; i++) {
        cr_assert_neq(nodes[i].open, 0);
        int64_t off = core_time_offset(nodes[i].core) - WALL_OFFSET_MS;
        cr_assert(off >= -5 && off <= 5, "off by %lld ms", (long long)off);
    }
    cr_assert_lt(core_clock_ahead(nodes[2].core), -9 * YEAR_MS);
    cr_assert_lt(core_clock_ahead(nodes[1].core), 10);
    cluster_end();
}

Test(core, two_clocks_that_disagree_do_not_wait_for_ever)
{
    wall_wrong_ms[2] = 10 * YEAR_MS;
    cluster_create();
    run(9000);
    cr_assert_neq(nodes[1].open, 0);
    cr_assert_lt(core_time_offset(nodes[1].core), WALL_OFFSET_MS + 5);
    cluster_end();
}

/* A reading that was in flight for 300 ms looks like a clock that is behind. */
Test(core, a_late_clock_reading_does_not_set_the_time_back)
{
    cluster_create();
    while (leader_id() == 0) {
        cr_assert_lt(now, 60000);
        run(1);
    }
    uint64_t leader = leader_id();
    wall_wrong_ms[3 - leader] = -300;
    run(600);
    wall_wrong_ms[3 - leader] = 0;
    run(500);
    cr_assert_neq(nodes[leader].open, 0);
    int64_t off = core_time_offset(nodes[leader].core) - WALL_OFFSET_MS;
    cr_assert(off >= -5 && off <= 5, "off by %lld ms", (long long)off);
    cluster_end();
}

Test(core, a_clock_that_is_set_moves_no_time)
{
    cluster_start();
    int64_t before = core_time_offset(nodes[leader_id()].core);
    wall_wrong_ms[leader_id()] = YEAR_MS;
    run(5000);
    int64_t moved = core_time_offset(nodes[leader_id()].core) - before;
    cr_assert(moved >= -5 && moved <= 5);
    cr_assert_gt(core_clock_ahead(nodes[leader_id()].core), YEAR_MS - 10);
    cluster_end();
}

Test(core, proposals_are_bounded)
{
    cluster_start();
    uint64_t id = follower_id();
    static const uint8_t big[501];
    cr_assert_eq(core_propose(nodes[id].core, bytes_of(big, 501), 1),
                 ERR_TOOBIG);
    for (uint64_t i = 1; i <= 5; i++) {
        cr_assert_eq(core_propose(nodes[id].core, bytes_str("x"), i), 0);
    }
    cr_assert_eq(core_propose(nodes[id].core, bytes_str("x"), 6), ERR_FULL);
    run(10);
    cr_assert_eq(core_propose(nodes[id].core, bytes_str("x"), 7), 0);
    cluster_end();
}

Test(core, a_node_that_is_cut_off_is_declared_down_after_its_lease)
{
    cluster_start();
    uint64_t id = follower_id();
    uint64_t before = nodes[id].open;
    uint64_t lease = core_lease_until(nodes[id].core);
    link_set(id, leader_id(), false);
    link_set(id, third_id(), false);
    cr_assert_eq(propose(id, 9), 0);
    run(LEASE - 400);
    cr_assert_eq(nodes[leader_id()].down_seen, 0, "too early");
    run(600);
    cr_assert_eq(nodes[leader_id()].down_seen, CLUSTER_NODE_BIT(id));
    cr_assert_lt(lease, now);
    cr_assert_eq(core_lease_until(nodes[id].core), 0);
    cr_assert_eq(nodes[id].open, before, "it does not know yet");
    link_set(id, leader_id(), true);
    link_set(id, third_id(), true);
    run(2000);
    cr_assert_eq(nodes[id].lost, 1, "its proposal was of a closed life");
    cr_assert_gt(nodes[id].open, before);
    cr_assert_gt(core_lease_until(nodes[id].core), now);
    cluster_end();
}

Test(core, a_new_leader_is_found_and_waits_for_the_leases_of_the_old)
{
    cluster_start();
    uint64_t old = leader_id();
    uint64_t incarnation = nodes[old].open;
    uint64_t rest = follower_id();
    link_set(old, rest, false);
    link_set(old, third_id(), false);
    run(1500);
    uint64_t leader = 0;
    for (uint64_t i = 1; i <= NODES; i++) {
        bool leads = core_role(nodes[i].core) == CLUSTER_LEADER;
        leader = i != old && leads ? i : leader;
    }
    cr_assert_neq(leader, 0);
    cr_assert_gt(core_lease_until(nodes[rest].core), now,
                 "others serve through a change of leader");
    run(LEASE * 2);
    cr_assert_eq(nodes[leader].down_seen, CLUSTER_NODE_BIT(old));
    cr_assert_neq(core_role(nodes[old].core), CLUSTER_LEADER);
    cr_assert_eq(nodes[old].open, incarnation);
    cluster_end();
}

Test(core, a_leader_that_died_is_waited_for_no_longer_than_its_lease)
{
    cluster_start();
    uint64_t old = leader_id();
    uint64_t rest = follower_id();
    link_set(old, rest, false);
    link_set(old, third_id(), false);
    core_barrier(nodes[rest].core, core_applied(nodes[rest].core), 1);
    run(LEASE + LEASE / 20 + 30); /* elections take 500 to 1000 of it */
    cr_assert_eq(nodes[rest].down_seen, CLUSTER_NODE_BIT(old));
    cr_assert_eq(nodes[rest].barriers, 1);
    cluster_end();
}

/* One of the two may have more of the log. It may be the first to miss the
 * leader: then the other one has not given that up yet, but hears nothing of it
 * either. */
Test(core, one_election_is_enough)
{
    cluster_start();
    for (uint64_t i = 1; i <= 20; i++) {
        uint64_t old = leader_id();
        uint64_t a = follower_id();
        uint64_t b = third_id();
        link_set(old, b, false);
        cr_assert_eq(propose(old, i), 0);
        run(5);
        link_set(old, a, false);
        run(2 * ELECTION + 20);
        cr_assert(core_role(nodes[a].core) == CLUSTER_LEADER ||
                  core_role(nodes[b].core) == CLUSTER_LEADER);
        link_set(old, a, true);
        link_set(old, b, true);
        run(3000);
    }
    cluster_end();
}

Test(core, two_nodes_that_cannot_meet_do_not_stop_barriers)
{
    cluster_start();
    uint64_t a = follower_id();
    uint64_t b = third_id();
    link_set(a, b, false);
    core_barrier(nodes[a].core, core_applied(nodes[a].core), 1);
    run(LEASE);
    cr_assert_eq(nodes[a].barriers, 0, "the other is live");
    run(2 * LEASE);
    uint64_t gone = a > b ? a : b;
    cr_assert_eq(nodes[leader_id()].down_seen & CLUSTER_NODE_BIT(gone),
                 CLUSTER_NODE_BIT(gone));
    cr_assert_eq(nodes[a].barriers + nodes[a].barriers_failed, 1);
    link_set(a, b, true);
    run(1000);
    cr_assert_eq(core_live(nodes[a].core), 0xe, "it comes back");
    cluster_end();
}

/* The users' connections from one node to another fail for this long. */
static void unreachable_for(uint64_t from, uint64_t to, unsigned ms)
{
    for (unsigned t = 0; t < ms; t += LEASE) {
        core_turn(nodes[from].core, now, wall_ms(from));
        core_unreachable(nodes[from].core, to);
        turn_end(&nodes[from]);
        run(LEASE < ms - t ? LEASE : ms - t);
    }
}

Test(core, of_two_whose_users_cannot_meet_one_goes_and_comes_back)
{
    cluster_start();
    uint64_t a = follower_id();
    uint64_t b = third_id();
    uint64_t smaller = a < b ? a : b;
    uint64_t larger = a < b ? b : a;
    uint64_t stays = nodes[smaller].open;
    uint64_t goes = nodes[larger].open;
    unreachable_for(a, b, 3 * LEASE);
    cr_assert_gt(nodes[larger].open, goes, "another life");
    cr_assert_eq(nodes[smaller].open, stays);
    cr_assert_eq(core_live(nodes[a].core), 0xe);
    cluster_end();
}

Test(core, who_cannot_meet_the_leaders_users_goes)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t stays = nodes[leader].open;
    uint64_t from_here = follower_id();
    uint64_t from_there = third_id();
    uint64_t here = nodes[from_here].open;
    uint64_t there = nodes[from_there].open;
    unreachable_for(leader, from_here, 3 * LEASE);
    cr_assert_gt(nodes[from_here].open, here);
    cr_assert_eq(nodes[from_there].open, there);
    unreachable_for(from_there, leader, 3 * LEASE);
    run(3 * LEASE); /* it stays out while it says so */
    cr_assert_gt(nodes[from_there].open, there);
    cr_assert_eq(leader_id(), leader);
    cr_assert_eq(nodes[leader].open, stays);
    cluster_end();
}

Test(core, users_that_meet_again_soon_cost_nothing)
{
    cluster_start();
    uint64_t a = follower_id();
    uint64_t own = nodes[a].open;
    uint64_t others = nodes[third_id()].open;
    for (int i = 0; i < 3; i++) {
        unreachable_for(a, third_id(), LEASE);
        run(3 * LEASE);
    }
    cr_assert_eq(nodes[a].open, own);
    cr_assert_eq(nodes[third_id()].open, others);
    cluster_end();
}

/* After a pause, every link of a node looks silent. */
Test(core, a_report_from_before_rejoining_does_not_count)
{
    cluster_start();
    uint64_t paused = follower_id();
    uint64_t other = third_id();
    uint64_t leader = leader_id();
    link_set(paused, leader, false);
    run(LEASE + 300);
    cr_assert_eq(nodes[leader].down_seen, CLUSTER_NODE_BIT(paused));
    unreachable_for(paused, other, 1);
    link_set(paused, leader, true);
    run(LEASE + 300);
    cr_assert_eq(core_live(nodes[leader].core), 0xe);

    uint64_t incarnations = nodes[paused].open + nodes[other].open;
    unreachable_for(paused, other, 1);
    run(3 * LEASE);
    cr_assert_eq(nodes[paused].open + nodes[other].open, incarnations);
    cluster_end();
}

static void propose_many(uint64_t id, unsigned n)
{
    for (uint64_t i = 1; i <= n; i++) {
        while (propose(id, i) != 0) {
            cr_assert_lt(now, 60000);
            run(2); /* proposing began the first one's turn */
        }
    }
    run(100);
}

/* It has the log in memory, as far as the leader sends what it does not
 * confirm. */
Test(core, a_follower_whose_disk_is_full_does_not_stop_barriers)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t id = third_id();
    nodes[id].full = true;
    propose_many(follower_id(), 5000);
    core_barrier(nodes[leader].core, core_applied(nodes[leader].core), 1);
    run(10 * LEASE);
    cr_assert_eq(nodes[leader].barriers, 1);
    nodes[id].full = false;
    run(MONITOR_RETURN_MS + LEASE);
    cr_assert_eq(core_live(nodes[leader].core), 0xe, "it comes back");
    cluster_end();
}

Test(core, a_leader_whose_disk_is_full_hands_over)
{
    cluster_start();
    uint64_t leader = leader_id();
    nodes[leader].full = true;
    propose_many(follower_id(), 25000);
    cr_assert_neq(leader_id(), leader, "its log grows in memory");
    cluster_end();
}

Test(core, a_barrier_waits_until_all_have_published)
{
    cluster_start();
    uint64_t id = follower_id();
    struct node *slow = &nodes[third_id()];
    slow->publishes = false;
    cr_assert_eq(propose(id, 1), 0);
    run(5);
    core_barrier(nodes[id].core, core_applied(nodes[id].core), 1);
    run(100);
    cr_assert_eq(nodes[id].barriers, 0);
    slow->publishes = true;
    run(3);
    cr_assert_eq(nodes[id].barriers, 1);
    cluster_end();
}

Test(core, a_barrier_does_not_wait_for_a_returned_lease)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t other = follower_id();
    uint64_t id = third_id();
    core_return_lease(nodes[id].core);
    deliver();
    link_set(id, leader, false);
    link_set(id, other, false);
    cr_assert_eq(core_lease_until(nodes[id].core), 0);
    core_barrier(nodes[other].core, core_applied(nodes[other].core), 1);
    run(100);
    cr_assert_eq(nodes[other].barriers, 1);

    link_set(id, leader, true);
    link_set(id, other, true);
    run(3000);
    cr_assert_gt(core_lease_until(nodes[id].core), now);
    cluster_end();
}

Test(core, a_returning_node_goes_live_once_it_has_published)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t other = follower_id();
    uint64_t id = third_id();
    const struct roster *roster = &nodes[leader].core->roster;
    nodes[id].publishes = false;
    for (int up = 0; up < 2; up++) {
        link_set(id, leader, up);
        link_set(id, other, up);
        run(10000);
        cr_assert_eq(roster->live & CLUSTER_NODE_BIT(id), 0);
    }
    nodes[id].publishes = true;
    run(1000);
    cr_assert_neq(roster->live & CLUSTER_NODE_BIT(id), 0);
    cluster_end();
}

/* Who knows of nobody else, since it lags, asks the leader; without one it has
 * to wait, its lease or not. */
Test(core, a_barrier_waits_for_a_leader)
{
    cluster_start();
    uint64_t id = follower_id();
    struct core *c = nodes[id].core;
    link_set(id, leader_id(), false);
    link_set(id, third_id(), false);
    c->roster.live = CLUSTER_NODE_BIT(id);
    for (int i = 0; i < 1000 && consensus_leader(c->raft) != 0; i++) {
        run(10);
    }
    cr_assert_eq(consensus_leader(c->raft), 0);
    cr_assert_gt(core_lease_until(c), now);
    core_barrier(c, core_applied(c), 1);
    run(20);
    cr_assert_gt(core_lease_until(c), now);
    cr_assert_eq(nodes[id].barriers, 0);
    cluster_end();
}

Test(core, leadership_goes_where_it_is_sent)
{
    cluster_start();
    uint64_t to = follower_id();
    uint64_t from = leader_id();
    cr_assert_eq(core_transfer(nodes[to].core, from), ERR_NOTLEADER);
    cr_assert_eq(core_transfer(nodes[from].core, from), 0, "it is there");
    cr_assert_eq(core_transfer(nodes[from].core, 40), ERR_NOTFOUND);
    cr_assert_eq(core_transfer(nodes[from].core, to), 0);
    cr_assert_eq(core_transfer(nodes[from].core, 0), ERR_BUSY);
    run(100);
    cr_assert_eq(leader_id(), to);
    cr_assert_eq(propose(from, 5), 0);
    run(300);
    cr_assert_eq(nodes[from].last_cookie, 5);
    cluster_end();
}

Test(core, a_removed_node_learns_of_it_and_leaves_the_live_set)
{
    cluster_start();
    uint64_t id = follower_id();
    uint64_t leader = leader_id();
    cr_assert_eq(core_member_remove(nodes[id].core, id), ERR_NOTLEADER);
    cr_assert_eq(core_member_remove(nodes[leader].core, 40), ERR_NOTFOUND);
    cr_assert_eq(core_member_remove(nodes[leader].core, id), 0);
    run(LEASE * 3);
    cr_assert(nodes[id].removed);
    cr_assert_eq(core_live(nodes[leader].core) & CLUSTER_NODE_BIT(id), 0);
    cr_assert_eq(core_member_add(nodes[leader].core, id, "node3:1"),
                 id == 3 ? 0 : ERR_EXISTS);
    cr_assert_eq(core_member_add(nodes[leader].core, id, "new:1"), 0);
    run(3000);
    struct cluster_status st;
    core_status(nodes[leader].core, &st);
    cr_assert_eq(st.member_count, 3);
    cr_assert(st.members[0].voter && st.members[1].voter &&
              st.members[2].voter);
    cr_assert_eq(core_live(nodes[leader].core), 0xe);
    cluster_end();
}

static size_t members_seen_by(uint64_t id)
{
    struct cluster_status st;
    core_status(nodes[id].core, &st);
    return st.member_count;
}

/* The third one has just lost its disk, and its link is still up: once the
 * removal were in the log nothing could be committed any more. */
Test(core, a_voter_goes_when_the_others_have_shown_that_they_are_there)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t id = follower_id();
    uint64_t other = third_id();
    cuts[leader] = cuts[id] = CLUSTER_NODE_BIT(other);
    cuts[other] = ~UINT64_C(0);
    cr_assert_eq(core_member_remove(nodes[leader].core, id), 0);
    cr_assert_eq(core_member_remove(nodes[leader].core, id), ERR_BUSY);
    cr_assert_eq(core_transfer(nodes[leader].core, id), ERR_BUSY);
    run(LEASE * 8);
    cr_assert_eq(members_seen_by(leader), 3, "it is given up");
    cr_assert_eq(propose(leader, 7), 0);
    run(100);
    cr_assert_eq(nodes[leader].last_cookie, 7);
    memset(cuts, 0, sizeof(cuts));
    run(LEASE * 3);
    leader = leader_id();
    id = leader == 1 ? 2 : 1;
    cr_assert_eq(core_member_remove(nodes[leader].core, id), 0);
    run(LEASE / 2);
    cr_assert_eq(members_seen_by(leader), 3, "it is still live");
    run(LEASE * 2);
    cr_assert_eq(members_seen_by(leader), 2);
    cr_assert_eq(core_live(nodes[leader].core) & CLUSTER_NODE_BIT(id), 0);
    cluster_end();
}

Test(core, nodes_with_other_first_members_do_not_mix)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
    node_create(1, 2);
    node_create(2, 3);
    link_set(1, 2, true);
    run(3000);
    cr_assert_eq(leader_id(), 0);
    cluster_end();
}

Test(core, goes_on_from_its_checkpoint)
{
    frames = mem_zalloc(QUEUE, sizeof(*frames));
    node_create(1, 1);
    run(600);
    for (uint64_t i = 1; i <= 5; i++) {
        (void)propose(1, i);
        run(2);
    }
    struct buf position = {0};
    core_position(nodes[1].core, &position);
    uint64_t applied = core_applied(nodes[1].core);
    cr_assert_eq(core_position_index(buf_bytes(&position)), applied);
    core_checkpointed(nodes[1].core, buf_bytes(&position), 0);
    uint64_t incarnation = nodes[1].open;
    uint64_t stamp = nodes[1].last_stamp;
    core_destroy(nodes[1].core);

    struct node *n = &nodes[1];
    *n = (struct node){.id = 1, .publishes = true};
    struct core_options opt = options_of(n, NULL, 0);
    struct core_start start = {.term = 1,
                               .voted_for = 1,
                               .incarnation = incarnation,
                               .position = buf_bytes(&position),
                               .boot_ms = now,
                               .wall_ms = 5};
    char error[256] = "";
    cr_assert_eq(core_create(&n->core, &opt, &start, error), 0, "%s", error);
    run(1000);
    cr_assert_eq(n->open, incarnation + 1);
    cr_assert_gt(core_applied(n->core), applied);
    (void)propose(1, 8);
    run(2);
    cr_assert_eq(n->last_cookie, 8);
    cr_assert_gt(n->last_stamp, stamp, "the wall clock is far behind");
    position.data[position.len - 1] ^= 1;
    cr_assert_eq(core_position_index(buf_bytes(&position)), 0);
    buf_close(&position);
    cluster_end();
}

/* ---- disks that are not what they were */

/* What the node has there now, in its first life; the position is kept in
 * `position`. */
static struct core_start disk_of(uint64_t id, struct buf *position)
{
    core_turn(nodes[id].core, now, wall_ms(id));
    core_position(nodes[id].core, position);
    return (struct core_start){
        .term = 2, .incarnation = 1, .position = buf_bytes(position)};
}

/* A node ends and begins again with this disk. */
static void restart(uint64_t id, struct core_start *disk)
{
    uint64_t a = id % NODES + 1;
    uint64_t b = a % NODES + 1;
    link_set(id, a, false);
    link_set(id, b, false);
    core_destroy(nodes[id].core);
    node_create_on(id, NODES, disk);
    link_set(id, a, true);
    link_set(id, b, true);
}

Test(core, who_comes_back_may_find_the_others_one_by_one)
{
    cluster_start();
    uint64_t id = follower_id();
    uint64_t leader = leader_id();
    uint64_t third = third_id();
    struct buf position = {0};
    struct core_start disk = disk_of(id, &position);
    link_set(id, leader, false);
    link_set(id, third, false);
    run(3 * LEASE);
    core_destroy(nodes[id].core);
    node_create_on(id, NODES, &disk);
    link_set(id, leader, true);
    run(LEASE / 2);
    cr_assert_eq(nodes[id].open, 0, "barriers would wait for its other link");
    link_set(id, third, true);
    run(2 * LEASE);
    cr_assert_eq(nodes[id].open, 2, "it was not sent away again");
    cr_assert_eq(nodes[third].open, 1, "nor the other");
    buf_close(&position);
    cluster_end();
}

static bool is_voter(uint64_t at, uint64_t id)
{
    struct cluster_status status;
    core_status(nodes[at].core, &status);
    return status.members[id - 1].voter; /* nobody left */
}

Test(core, who_lost_its_disk_votes_no_more_until_it_has_a_snapshot)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t lost = follower_id();
    uint64_t third = third_id();
    struct core_start empty = {0};
    restart(lost, &empty);
    run(500);
    cr_assert_not(is_voter(leader, lost));
    cr_assert_eq(streamed, CLUSTER_NODE_BIT(lost));
    /* Two of three, but one of them has forgotten what it promised. */
    link_set(leader, lost, false);
    link_set(leader, third, false);
    run(5000);
    cr_assert_eq(core_role(nodes[lost].core), CLUSTER_FOLLOWER);
    cr_assert_neq(core_role(nodes[third].core), CLUSTER_LEADER);
    cluster_end();
}

/* What a disk has where that node's start is in the log, but not applied. */
static void put_start_behind(struct buf *position, struct core_record *up,
                             uint64_t node)
{
    struct buf whole = {0};
    struct position at;
    core_turn(nodes[1].core, now, wall_ms(1));
    core_position(nodes[1].core, &whole);
    cr_assert_eq(position_decode(buf_bytes(&whole), &at), 0);
    at.roster.nodes[node] = (struct roster_node){0};
    at.roster.live &= ~CLUSTER_NODE_BIT(node);
    position_encode(&at, position);
    struct entry e = {.kind = ENTRY_UP,
                      .node = node,
                      .stamp_ms = at.stamp_ms,
                      .incarnation = 1};
    static uint8_t bytes[ENTRY_HEAD_BYTES];
    entry_encode(&e, bytes);
    *up = (struct core_record){.index = at.index + 1,
                               .term = at.term,
                               .type = CONSENSUS_COMMAND,
                               .payload = bytes_of(bytes, sizeof bytes)};
    buf_close(&whole);
}

Test(core, who_lost_its_disk_is_known_by_those_who_start_too)
{
    cluster_start();
    struct buf position = {0};
    struct core_record up;
    put_start_behind(&position, &up, 3);
    struct core_start disk = {.term = 2,
                              .incarnation = 1,
                              .position = buf_bytes(&position),
                              .records = &up,
                              .n = 1};
    struct core_start empty = {0};
    restart(1, &disk);
    restart(2, &disk);
    restart(3, &empty);
    run(3000);
    cr_assert_not(is_voter(leader_id(), 3));
    cr_assert_eq(streamed, CLUSTER_NODE_BIT(3));
    buf_close(&position);
    cluster_end();
}

/* Its number says how far its disk goes back: starts of an empty one must not
 * bring it to where the others knew it. */
Test(core, a_start_that_met_nobody_takes_no_number)
{
    cluster_start();
    uint64_t lost = follower_id();
    struct core_start empty = {0};
    link_set(lost, leader_id(), false);
    link_set(lost, third_id(), false);
    core_destroy(nodes[lost].core);
    node_create_on(lost, NODES, &empty);
    run(3000);
    cr_assert_eq(nodes[lost].stored, 0);
    link_set(lost, third_id(), true);
    run(500);
    cr_assert_eq(nodes[lost].stored, 0);
    link_set(lost, leader_id(), true);
    run(500);
    cr_assert_eq(streamed, CLUSTER_NODE_BIT(lost), "it was seen through");
    cluster_end();
}

Test(core, who_has_an_old_copy_of_its_disk_loses_its_vote)
{
    cluster_start();
    uint64_t id = follower_id();
    struct buf position = {0};
    struct core_start disk = disk_of(id, &position);
    restart(id, &disk); /* nothing happened since: it goes on */
    run(3000);
    cr_assert_eq(nodes[id].open, 2);
    restart(id, &disk);
    run(1000); /* others saw incarnation 2 */
    cr_assert_eq(core_fault(nodes[id].core), CLUSTER_DATA_STALE);
    cr_assert_not(is_voter(leader_id(), id));
    cr_assert_eq(streamed, CLUSTER_NODE_BIT(id));
    buf_close(&position);
    cluster_end();
}

Test(core, a_greeting_that_is_late_keeps_nobody_out)
{
    cluster_start();
    uint64_t leader = leader_id();
    uint64_t id = follower_id();
    uint64_t third = third_id();
    struct buf position = {0};
    struct core_start disk = disk_of(id, &position);
    held[id] = CLUSTER_NODE_BIT(third);
    restart(id, &disk);
    run(3000);
    cr_assert_eq(nodes[id].open, 2, "the leader heard it");
    held[id] = 0;
    run(100);
    link_set(leader, id, false);
    link_set(leader, third, false);
    run(5000);
    cr_assert(core_role(nodes[id].core) == CLUSTER_LEADER ||
              core_role(nodes[third].core) == CLUSTER_LEADER);
    buf_close(&position);
    cluster_end();
}

Test(core, refuses_options_that_cannot_work)
{
    struct node n = {.id = 1};
    struct cluster_member twice[2] = {{.id = 1, .address = "a:1"},
                                      {.id = 1, .address = "b:1"}};
    struct core_options opt = options_of(&n, twice, 2);
    struct core_start start = {0};
    struct core *c = NULL;
    char error[256] = "";
    cr_assert_eq(core_create(&c, &opt, &start, error), ERR_INVALID);
    opt = options_of(&n, NULL, 0);
    opt.lease_ms = opt.election_ms;
    cr_assert_eq(core_create(&c, &opt, &start, error), ERR_INVALID);
    cr_assert_neq(error[0], '\0');
    opt = options_of(&n, NULL, 0);
    start.position = bytes_str("nonsense");
    cr_assert_eq(core_create(&c, &opt, &start, error), ERR_CORRUPT);
}
