/* Raft over the driver. */
#include "cluster/net/link.h"
#include "cluster/raft/wire.h"
#include "tests/cluster/raft/consensus_fixture.h"

/* Raft 5.4.2, figure 8: an entry of an older term that reached a majority is
 * not committed by that, only together with one of the leader's own term. */
Test(consensus, figure_8_loses_no_committed_entry)
{
    all_create(5);
    cr_assert(elect(1, 5000));
    for (uint64_t i = 3; i <= 5; i++) {
        link_set(1, i, false);
    }
    cr_assert(submit(1, "A"));
    pump(60);
    cr_assert(holds(1, 2, "A") && holds(2, 2, "A"));
    cr_assert_lt(consensus_commit(peers[1].raft), 2);

    isolate(1);
    isolate(2);
    pump(2 * ELECTION);
    cr_assert(elect(5, 5000), "3, 4 and 5 are a majority");
    link_set(5, 3, false);
    link_set(5, 4, false);
    cr_assert(submit(5, "B"));
    pump(60);
    cr_assert(holds(5, 2, "B"));
    isolate(5);

    for (uint64_t a = 1; a <= 4; a++) {
        for (uint64_t b = a + 1; b <= 4; b++) {
            link_set(a, b, true);
        }
    }
    peers[5].timer = false;
    pump(3 * ELECTION);
    cr_assert(elect(1, 8000));
    pump(200);
    uint64_t committed = consensus_commit(peers[1].raft);
    cr_assert_geq(committed, 3, "A and an entry of the own term");
    cr_assert_eq(consensus_entry(peers[1].raft, 3)->term,
                 consensus_term(peers[1].raft));

    isolate(1);
    for (uint64_t a = 2; a <= 5; a++) {
        for (uint64_t b = a + 1; b <= 5; b++) {
            link_set(a, b, true);
        }
    }
    cr_assert_not(elect(5, 6000), "its log lacks what is committed");
    cr_assert(elect(2, 8000));
    pump(200);
    for (uint64_t i = 2; i <= 5; i++) {
        cr_assert(holds(i, 2, "A"), "node %d", (int)i);
        cr_assert_geq(consensus_commit(peers[i].raft), committed);
    }
    all_destroy();
}

Test(consensus, no_message_leaves_before_its_term_is_durable)
{
    all_create(3);
    pump(5);
    peers[1].disk = false;
    peers[1].timer = true;
    size_t before = next;
    pump(4 * ELECTION);
    cr_assert_neq(next, before, "pre-votes need no disk");
    cr_assert_neq(consensus_role(peers[1].raft), CLUSTER_LEADER);
    cr_assert_eq(consensus_term(peers[2].raft), 1, "a vote was asked for");
    peers[1].disk = true;
    cr_assert(elect(1, 5000));
    all_destroy();
}

Test(consensus, a_vote_that_is_not_durable_elects_nobody)
{
    all_create(3);
    peers[2].disk = false;
    peers[3].disk = false;
    cr_assert_not(elect(1, 5000));
    peers[2].disk = true;
    cr_assert(elect(1, 5000));
    all_destroy();
}

/* Each heartbeat is answered, and no answer may leave before the new term is
 * durable. */
Test(consensus, few_answers_wait_for_a_full_disk)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    peers[3].disk = false;
    cr_assert(elect(2, 5000));
    pump(30000);
    peers[3].disk = true;
    consensus_turn(peers[3].raft, now);
    size_t before = next;
    consensus_written(peers[3].raft, peers[3].op);
    cr_assert_gt(next, before);
    cr_assert_lt(next - before, 300);
    pump(200);
    cr_assert_eq(consensus_match(peers[2].raft, 3),
                 consensus_last(peers[2].raft));
    all_destroy();
}

Test(consensus, commits_with_the_disks_of_others)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(100);
    peers[1].disk = false;
    cr_assert(submit(1, "X"));
    pump(20);
    cr_assert_eq(consensus_commit(peers[1].raft),
                 consensus_last(peers[1].raft));
    all_destroy();
}

Test(consensus, pushes_a_commit_to_a_follower_at_once)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(200);
    cr_assert(submit(1, "X"));
    uint64_t last = consensus_last(peers[1].raft);
    for (int i = 0; i < 10 && consensus_commit(peers[1].raft) < last; i++) {
        pump(1);
    }
    cr_assert_eq(consensus_commit(peers[1].raft), last);
    consensus_push_commit(peers[1].raft, 2);
    pump(1);
    cr_assert_eq(consensus_commit(peers[2].raft), last);
    size_t before = next;
    consensus_push_commit(peers[1].raft, 2);
    cr_assert_eq(next, before, "told once");
    all_destroy();
}

Test(consensus, replaced_entries_are_not_reported_as_durable)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(100);
    link_set(1, 2, false);
    link_set(1, 3, false);
    peers[1].disk = false;
    cr_assert(submit(1, "lost"));
    uint64_t index = consensus_last(peers[1].raft);
    uint64_t stale = peers[1].op;
    pump(3 * ELECTION);
    cr_assert(elect(2, 8000));
    cr_assert(submit(2, "kept"));
    pump(100);
    link_set(1, 2, true);
    pump(200);
    cr_assert(holds(1, index, "kept") || holds(1, index + 1, "kept"));
    consensus_written(peers[1].raft, stale); /* comes late */
    peers[1].disk = true;
    cr_assert(submit(2, "more"));
    pump(100);
    cr_assert_eq(consensus_commit(peers[2].raft),
                 consensus_last(peers[2].raft));
    cr_assert_eq(consensus_last(peers[1].raft), consensus_last(peers[2].raft));
    all_destroy();
}

Test(consensus, large_entries_travel_in_several_frames)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(100);
    enum { BIG = 400 * 1024, COUNT = 10 };
    link_set(1, 2, false);
    struct log_block *b = log_block_create(BIG);
    memset(b->data, 'x', BIG);
    struct bytes payloads[COUNT];
    for (int i = 0; i < COUNT; i++) {
        payloads[i] = bytes_of(b->data, BIG);
    }
    cr_assert(consensus_submit(peers[1].raft, b, payloads, COUNT));
    log_block_unref(b);
    size_t largest = 0;
    for (size_t i = first; i < next; i++) {
        size_t len = queue[i % QUEUE].bytes.len;
        largest = len > largest ? len : largest;
    }
    cr_assert_gt(largest, BIG);
    cr_assert_lt(largest, 1600 * 1024);
    pump(300);
    cr_assert_eq(consensus_last(peers[3].raft), consensus_last(peers[1].raft));
    all_destroy();
}

/* Links end when more waits than they may hold, and the next one would begin
 * with the same entries. */
Test(consensus, a_peer_that_lags_far_is_sent_what_its_link_can_hold)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(100);
    enum { BIG = 64 * 1024, COUNT = 1200 };
    link_set(1, 3, false);
    struct log_block *b = log_block_create(BIG);
    memset(b->data, 'x', BIG);
    struct bytes payload = bytes_of(b->data, BIG);
    for (int i = 0; i < COUNT; i++) {
        cr_assert(consensus_submit(peers[1].raft, b, &payload, 1));
        pump(1);
    }
    log_block_unref(b);
    link_set(1, 3, true);
    pump(1000);
    cr_assert_lt(peers[1].most_waited, LINK_OUT_MAX / 2);
    cr_assert_eq(consensus_last(peers[3].raft), consensus_last(peers[1].raft));
    all_destroy();
}

Test(consensus, a_stand_by_is_promoted_once_it_has_caught_up)
{
    peer_create(1, 1);
    peer_create(2, 0);
    pump(20);
    cr_assert_eq(consensus_role(peers[1].raft), CLUSTER_LEADER);
    consensus_config_applied(peers[1].raft, 1);
    for (int i = 0; i < 50; i++) {
        cr_assert(submit(1, "payload"));
    }
    link_set(1, 2, true);
    static struct consensus_config config;
    consensus_configuration(peers[1].raft, &config);
    config.servers[config.n++] =
        (struct consensus_server){.id = 2, .address = "n2:1"};
    cr_assert_eq(consensus_change(peers[1].raft, &config), 0);
    uint64_t change = consensus_last(peers[1].raft);
    cr_assert_neq(consensus_change(peers[1].raft, &config), 0, "one at a time");
    consensus_promote(peers[1].raft, 0);
    cr_assert_eq(consensus_voters(peers[1].raft), CLUSTER_NODE_BIT(1));
    pump(200);
    consensus_config_applied(peers[1].raft, change);
    for (int i = 0; i < 20; i++) {
        consensus_promote(peers[1].raft, 0);
        pump(20);
    }
    cr_assert_eq(consensus_voters(peers[1].raft),
                 CLUSTER_NODE_BIT(1) | CLUSTER_NODE_BIT(2));
    cr_assert_eq(consensus_voters(peers[2].raft),
                 consensus_voters(peers[1].raft));
    all_destroy();
}

/* Lets time pass; the user of peer 1 reaches what is committed. */
static void pump_applying(uint64_t ms, uint64_t *applied)
{
    struct consensus *raft = peers[1].raft;
    pump(ms);
    while (*applied < consensus_commit(raft)) {
        const struct log_entry *e = consensus_entry(raft, ++*applied);
        if (e->type == CONSENSUS_CHANGE) {
            consensus_config_applied(raft, *applied);
        }
    }
}

/* It keeps neither another one from its vote, nor itself from being removed. */
Test(consensus, a_stand_by_that_cannot_catch_up_is_in_nobodys_way)
{
    static struct consensus_config config;
    uint64_t applied = 0;
    peer_create(1, 1);
    pump_applying(20, &applied);
    for (uint64_t id = 2; id <= 3; id++) {
        peer_create(id, 0);
        link_set(1, id, true);
        consensus_configuration(peers[1].raft, &config);
        struct consensus_server *s = &config.servers[config.n++];
        *s = (struct consensus_server){.id = id};
        s->address[0] = (char)('0' + id);
        cr_assert_eq(consensus_change(peers[1].raft, &config), 0);
        pump_applying(200, &applied);
    }
    peers[2].disk = false;
    for (int i = 0; i < 100; i++) {
        cr_assert(submit(1, "payload"));
        consensus_promote(peers[1].raft, 0);
        pump_applying(10, &applied);
    }
    cr_assert_eq(consensus_voters(peers[1].raft),
                 CLUSTER_NODE_BIT(1) | CLUSTER_NODE_BIT(3));
    consensus_configuration(peers[1].raft, &config);
    config.servers[1] = config.servers[--config.n];
    cr_assert_eq(consensus_change(peers[1].raft, &config), 0);
    all_destroy();
}

/* Peer 1 leads alone and promotes stand-by 2, which does not learn of it. */
static void promote_unheard(void)
{
    peer_create(1, 1);
    peer_create(2, 0);
    link_set(1, 2, true);
    pump(20);
    consensus_config_applied(peers[1].raft, 1);
    static struct consensus_config config;
    consensus_configuration(peers[1].raft, &config);
    config.servers[config.n++] =
        (struct consensus_server){.id = 2, .address = "n2:1"};
    cr_assert_eq(consensus_change(peers[1].raft, &config), 0);
    uint64_t change = consensus_last(peers[1].raft);
    pump(200);
    consensus_config_applied(peers[1].raft, change);
    cr_assert_eq(consensus_match(peers[1].raft, 2), change);
    linked[1] = 0;
    linked[2] = 0;
    consensus_promote(peers[1].raft, 0);
    pump(20);
    cr_assert_eq(consensus_voters(peers[1].raft),
                 CLUSTER_NODE_BIT(1) | CLUSTER_NODE_BIT(2));
    cr_assert_eq(consensus_voters(peers[2].raft), CLUSTER_NODE_BIT(1));
}

/* Raft 4.2.2. Without its vote there would be no leader any more. */
Test(consensus, a_stand_by_votes_for_the_log_that_promotes_it)
{
    promote_unheard();
    pump(2 * ELECTION);
    cr_assert_neq(consensus_role(peers[1].raft), CLUSTER_LEADER);
    linked[1] = CLUSTER_NODE_BIT(2);
    linked[2] = CLUSTER_NODE_BIT(1);
    cr_assert(elect(1, 5000));
    pump(200);
    cr_assert_eq(consensus_voters(peers[2].raft),
                 consensus_voters(peers[1].raft));
    cr_assert_eq(consensus_commit(peers[1].raft),
                 consensus_last(peers[1].raft));
    all_destroy();
}

/* Does 2 vote for 1, whose log would end at (last, last_term)? */
static bool vote_asked(uint64_t term, uint64_t last, uint64_t last_term)
{
    struct consensus_message m = {.type = CONSENSUS_VOTE,
                                  .version = 2,
                                  .term = term,
                                  .index = last,
                                  .index_term = last_term,
                                  .other = 1};
    struct buf frame = {0};
    consensus_message_encode(&frame, &m);
    size_t before = next;
    consensus_turn(peers[2].raft, now);
    consensus_receive(peers[2].raft, 1, buf_bytes(&frame));
    consensus_written(peers[2].raft, peers[2].op);
    cr_assert_eq(next, before + 1);
    struct reader in = reader_of(buf_bytes(&queue[before % QUEUE].bytes));
    cr_assert_eq(consensus_message_decode(&in, &m), 0);
    cr_assert_eq(m.type, CONSENSUS_VOTE_RESULT);
    buf_close(&frame);
    return (m.flags & CONSENSUS_FLAG_YES) != 0;
}

Test(consensus, a_stand_by_votes_as_warily_as_a_voter)
{
    promote_unheard();
    linked[2] = CLUSTER_NODE_BIT(1);
    cr_assert_not(vote_asked(100, 1000, 99), "it has a leader");
    cr_assert_lt(consensus_term(peers[2].raft), 100);
    pump(ELECTION);
    cr_assert_not(vote_asked(100, 1, 1), "the log is older than its own");
    cr_assert(vote_asked(101, 1000, 99));
    cr_assert_eq(consensus_voters(peers[2].raft), CLUSTER_NODE_BIT(1),
                 "it still is a stand-by");
    all_destroy();
}

Test(consensus, a_push_is_not_repeated_while_the_peer_lags)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(200);
    peers[3].disk = false;
    for (int i = 0; i < 5; i++) {
        cr_assert(submit(1, "X"));
        pump(5);
    }
    consensus_push_commit(peers[1].raft, 3);
    size_t before = next;
    consensus_push_commit(peers[1].raft, 3);
    cr_assert_eq(next, before, "there was nothing new to tell");
    all_destroy();
}

Test(consensus, garbage_is_dropped)
{
    all_create(3);
    consensus_receive(peers[1].raft, 2, bytes_str(""));
    consensus_receive(peers[1].raft, 2, bytes_str("garbage"));
    uint8_t noise[200];
    memset(noise, 1, sizeof(noise));
    consensus_receive(peers[1].raft, 2, bytes_of(noise, sizeof(noise)));
    cr_assert(elect(1, 5000));
    all_destroy();
}

Test(consensus, a_configuration_is_not_read_beyond_its_end)
{
    struct consensus_config config;
    struct buf b = config_encoded(3);
    cr_assert_eq(consensus_config_decode(buf_bytes(&b), &config), 0);
    for (size_t cut = 0; cut < b.len - 7; cut++) { /* but for padding */
        cr_assert_neq(consensus_config_decode(bytes_of(b.data, cut), &config),
                      0, "%zu bytes", cut);
    }
    buf_close(&b);
}

Test(consensus, an_append_with_a_malformed_configuration_is_dropped)
{
    all_create(3);
    const struct consensus_message m = {.type = CONSENSUS_APPEND,
                                        .term = 2,
                                        .index = 1,
                                        .index_term = 1,
                                        .count = 1};
    const uint8_t ids[] = {0, CLUSTER_NODES_MAX + 1, 1};
    for (size_t i = 0; i < sizeof(ids); i++) {
        struct buf config = config_encoded(3);
        config.data[9] = ids[i]; /* of the first server */
        const struct consensus_record r = {2, CONSENSUS_CHANGE,
                                           buf_bytes(&config)};
        struct buf frame = {0};
        consensus_message_encode(&frame, &m);
        consensus_record_encode(&frame, &r);
        consensus_receive(peers[2].raft, 1, buf_bytes(&frame));
        cr_assert_eq(consensus_last(peers[2].raft), ids[i] == 1 ? 2 : 1);
        buf_close(&frame);
        buf_close(&config);
    }
    all_destroy();
}

/* Node 1 is gone, and the timers of nodes 2 and 3 end in the same moment. */
static void stand_together(void)
{
    isolate(1);
    pump(2 * ELECTION);
    peers[2].timer = true;
    peers[3].timer = true;
    pump(20);
}

Test(consensus, two_that_stand_together_do_not_split_the_vote)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(200);
    stand_together();
    cr_assert_eq(consensus_role(peers[2].raft), CLUSTER_LEADER);
    all_destroy();
}

Test(consensus, nobody_yields_to_a_log_that_cannot_win)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    link_set(1, 2, false);
    cr_assert(submit(1, "more"));
    pump(200);
    stand_together();
    cr_assert_eq(consensus_role(peers[3].raft), CLUSTER_LEADER);
    all_destroy();
}

/* Nodes 4 and 5 grant both pre-votes, and could split the vote. */
Test(consensus, a_candidate_yields_to_one_with_a_longer_log)
{
    all_create(5);
    cr_assert(elect(1, 5000));
    pump(200);
    link_set(1, 2, false);
    link_set(1, 4, false);
    link_set(1, 5, false);
    cr_assert(submit(1, "more"));
    pump(20);
    stand_together();
    cr_assert_eq(consensus_role(peers[3].raft), CLUSTER_LEADER);
    all_destroy();
}

Test(consensus, a_candidate_that_is_cut_off_raises_its_term_only_once)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(200);
    uint64_t term = consensus_term(peers[2].raft);
    isolate(1);
    pump(2 * ELECTION);
    peers[2].timer = true;
    for (int ms = 0; ms < 20 && consensus_term(peers[2].raft) == term; ms++) {
        pump(1);
    }
    isolate(2);
    pump(10 * ELECTION);
    cr_assert_eq(consensus_role(peers[2].raft), CLUSTER_CANDIDATE);
    cr_assert_eq(consensus_term(peers[2].raft), term + 1);
    link_set(2, 3, true);
    pump(2 * ELECTION + 20);
    cr_assert_eq(consensus_role(peers[2].raft), CLUSTER_LEADER);
    all_destroy();
}

Test(consensus, the_announcement_of_a_commit_is_not_answered)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(200);
    cr_assert(submit(1, "A"));
    pump(4);
    uint64_t commit = consensus_commit(peers[1].raft);
    cr_assert_eq(consensus_commit(peers[2].raft), commit - 1);
    size_t before = next;
    consensus_push_commit(peers[1].raft, 2);
    pump(2);
    cr_assert_eq(consensus_commit(peers[2].raft), commit);
    cr_assert_eq(next, before + 1);
    pump(10 * ELECTION);
    cr_assert_eq(consensus_role(peers[1].raft), CLUSTER_LEADER,
                 "heartbeats are");
    all_destroy();
}
