/* Nodes that begin with a checkpoint, or are sent one. */
#include "cluster/raft/internal.h"
#include "tests/cluster/raft/consensus_fixture.h"

/* Begins with a checkpoint and the last n entries up to it. */
static void peer_restore_at(uint64_t id, struct bytes config, uint64_t index,
                            uint64_t term, size_t n)
{
    struct core_record records[8];
    for (size_t i = 0; i < n; i++) {
        records[i] = (struct core_record){.index = index - n + 1 + i,
                                          .term = term,
                                          .type = CONSENSUS_COMMAND,
                                          .payload = bytes_str("later")};
    }
    struct consensus_start start = {.now_ms = now,
                                    .term = term,
                                    .index = index,
                                    .index_term = term,
                                    .config_index = 1,
                                    .config = config,
                                    .records = records,
                                    .n = n};
    peer_start(id, &start);
}

static void peer_restore(uint64_t id, struct bytes config)
{
    peer_restore_at(id, config, 10, 4, 0);
}

/* A blank member needs what the leader's log no longer holds. */
Test(consensus_snapshot, asks_for_one_stream_at_a_time)
{
    struct buf encoded = config_encoded(3);
    peer_restore(1, buf_bytes(&encoded));
    peer_restore(2, buf_bytes(&encoded));
    peer_create(3, 0);
    link_set(1, 2, true);
    link_set(1, 3, true);
    cr_assert(elect(1, 5000));
    pump(1000);
    cr_assert_eq(peers[1].streams, 1, "heartbeats asked again");
    consensus_snapshot_sent(peers[1].raft, 3, false);
    pump(500);
    cr_assert_eq(peers[1].streams, 1, "not at every heartbeat");
    pump(1000);
    cr_assert_eq(peers[1].streams, 2, "a broken stream is begun anew");

    cr_assert(consensus_install(peers[3].raft, 10, 4, buf_bytes(&encoded), 1));
    cr_assert_not(
        consensus_install(peers[3].raft, 10, 4, buf_bytes(&encoded), 1),
        "one at a time");
    pump(200);
    consensus_installed(peers[3].raft);
    pump(200);
    cr_assert_eq(consensus_match(peers[1].raft, 3),
                 consensus_last(peers[1].raft));
    cr_assert_eq(consensus_commit(peers[3].raft),
                 consensus_commit(peers[1].raft));
    buf_close(&encoded);
    all_destroy();
}

/* The leader logs so many entries of 64 KiB and has a checkpoint at the last.
 */
static void checkpoint_after(size_t n, struct bytes config, uint64_t state)
{
    enum { BIG = 64 * 1024 };
    struct consensus *raft = peers[1].raft;
    struct log_block *b = log_block_create(BIG);
    memset(b->data, 'x', BIG);
    struct bytes payload = bytes_of(b->data, BIG);
    for (size_t i = 0; i < n; i++) {
        cr_assert(consensus_submit(raft, b, &payload, 1));
        pump(1);
    }
    log_block_unref(b);
    consensus_checkpointed(raft, consensus_last(raft), consensus_term(raft),
                           config, 1, state);
}

/* libraft stops asking once its own snapshot is newer than the one that it last
 * asked for. A heartbeat's phase decides whether that happens. */
Test(consensus_snapshot, a_failed_stream_is_retried_after_a_checkpoint)
{
    struct buf encoded = config_encoded(3);
    peer_restore_at(1, buf_bytes(&encoded), 10, 4, 4);
    peer_restore_at(2, buf_bytes(&encoded), 10, 4, 4);
    peer_create(3, 0);
    link_set(1, 2, true);
    link_set(1, 3, true);
    cr_assert(elect(1, 5000));
    pump(200);
    for (size_t i = 1; i <= 10; i++) {
        cr_assert_eq(peers[1].streams, i);
        checkpoint_after(100, buf_bytes(&encoded), 32 << 20);
        consensus_snapshot_sent(peers[1].raft, 3, false);
        pump(995 + 5 * i); /* the pause after a failure has just ended */
        checkpoint_after(1, buf_bytes(&encoded), 32 << 20);
        pump(2500);
    }
    buf_close(&encoded);
    all_destroy();
}

/* libraft needs the term of the last entry that a peer has. */
Test(consensus_snapshot, who_lags_a_little_needs_no_snapshot)
{
    struct buf encoded = config_encoded(3);
    all_create(3);
    cr_assert(elect(1, 5000));
    pump(100);
    linked[1] &= ~CLUSTER_NODE_BIT(3);
    checkpoint_after(10, buf_bytes(&encoded), 0);
    linked[1] |= CLUSTER_NODE_BIT(3);
    pump(500);
    cr_assert_eq(peers[1].streams, 0);
    cr_assert_eq(consensus_match(peers[1].raft, 3),
                 consensus_last(peers[1].raft));
    buf_close(&encoded);
    all_destroy();
}

/* Much is logged while a peer receives a snapshot and loads it: less than there
 * is state. With a link it is offered others, and cannot take them. */
/* Returns the encoded configuration. */
static struct buf begin_load(void)
{
    struct buf encoded = config_encoded(3);
    peer_restore_at(1, buf_bytes(&encoded), 10, 4, 4);
    peer_restore_at(2, buf_bytes(&encoded), 10, 4, 4);
    peer_create(3, 0);
    link_set(1, 2, true);
    link_set(1, 3, true);
    cr_assert(elect(1, 5000));
    pump(200);
    cr_assert_eq(peers[1].streams, 1);

    consensus_snapshot_sent(peers[1].raft, 3, true);
    return encoded;
}

static void load_for(int turns_of_20_s, bool link)
{
    struct buf encoded = begin_load();
    link_set(1, 3, link);
    for (int i = 0; i < turns_of_20_s; i++) {
        checkpoint_after(100, buf_bytes(&encoded), 32 << 20);
        pump(19000);
        if (peers[1].streams > 1) {
            consensus_snapshot_sent(peers[1].raft, 3, false);
        }
        pump(950);
    }
    size_t streams = peers[1].streams;
    cr_assert(link || streams == 1);
    cr_assert(consensus_install(peers[3].raft, 10, 4, buf_bytes(&encoded), 1));
    pump(10);
    consensus_installed(peers[3].raft);
    pump(10);
    link_set(1, 3, true);
    checkpoint_after(1, buf_bytes(&encoded), 32 << 20);
    pump(1000);
    cr_assert_eq(peers[1].streams, streams);
    cr_assert_eq(consensus_match(peers[1].raft, 3),
                 consensus_last(peers[1].raft));
    checkpoint_after(100, buf_bytes(&encoded), 32 << 20);
    cr_assert_leq(consensus_cache_bytes(peers[1].raft), 1 << 20);
    buf_close(&encoded);
    all_destroy();
}

Test(consensus_snapshot, who_has_loaded_a_snapshot_needs_no_other)
{
    load_for(1, false);
}

Test(consensus_snapshot, who_loads_a_snapshot_for_long_needs_no_other)
{
    load_for(3, false);
}

Test(consensus_snapshot, who_is_offered_others_meanwhile_needs_none_of_them)
{
    load_for(4, true);
}

/* Node 3 is away while twenty times the cache is logged. */
static void miss_much(uint64_t state_bytes, uint64_t log_budget)
{
    struct buf encoded = config_encoded(3);
    all_create(3);
    cr_assert(elect(1, 5000));
    cr_assert(submit(1, "seen"));
    pump(100);
    isolate(3);
    consensus_set_log_budget(peers[1].raft, log_budget, false);
    for (int i = 0; i < 20; i++) {
        checkpoint_after(16, buf_bytes(&encoded), state_bytes);
        pump(5);
        cr_assert_leq(consensus_cache_bytes(peers[1].raft), 1 << 19);
    }
    buf_close(&encoded);
    link_set(1, 3, true);
}

static void assert_caught_up_from_disk(void)
{
    uint64_t last = consensus_last(peers[1].raft);
    cr_assert_eq(peers[1].streams, 0);
    cr_assert_eq(consensus_match(peers[1].raft, 3), last);
    cr_assert_eq(consensus_commit(peers[3].raft), last);
    cr_assert(peers[1].entries_read > 300 && peers[1].entries_read < 340);
    for (uint64_t i = 1; i <= last; i++) {
        cr_assert(bytes_equal(consensus_entry(peers[3].raft, i)->payload,
                              consensus_entry(peers[2].raft, i)->payload));
    }
}

Test(consensus_snapshot, an_absent_member_catches_up_from_the_disk)
{
    miss_much(100ull << 30, UINT64_MAX);
    pump(2000);
    assert_caught_up_from_disk();
    cr_assert_leq(peers[1].most_waited, 1 << 19);

    struct buf encoded = config_encoded(3);
    checkpoint_after(1, buf_bytes(&encoded), 100ull << 30);
    pump(5);
    cr_assert_gt(peers[1].trimmed, 300, "the disk space is returned");
    buf_close(&encoded);
    all_destroy();
}

Test(consensus_snapshot, heartbeats_do_not_wait_for_a_slow_read)
{
    miss_much(100ull << 30, UINT64_MAX);
    peers[1].reads_hang = true;
    peers[3].timer = true;
    pump(100);
    for (int i = 0; i < 300; i++) {
        pump(10);
        cr_assert_eq(consensus_leader(peers[3].raft), 1);
    }
    peers[1].reads_hang = false;
    pump(2000);
    assert_caught_up_from_disk();
    all_destroy();
}

/* Node 3 tells the leader that it rejects an append that follows `index`. */
static void reject_append(uint64_t index)
{
    struct consensus_message m = {.type = CONSENSUS_APPEND_RESULT,
                                  .term = consensus_term(peers[1].raft),
                                  .index = consensus_last(peers[3].raft),
                                  .other = index};
    struct buf frame = {0};
    consensus_message_encode(&frame, &m);
    consensus_receive(peers[1].raft, 3, buf_bytes(&frame));
    buf_close(&frame);
}

/* libraft still probes the index at which the replay began, and ignores the
 * rejection of any other. */
Test(consensus_snapshot, a_rejection_ends_the_replay_while_libraft_probes)
{
    miss_much(100ull << 30, UINT64_MAX);
    const struct replay *replay = &peers[1].raft->replays[3];
    linked[1] &= ~CLUSTER_NODE_BIT(3); /* the first chunk is lost */
    pump(100);
    cr_assert(replay->active);
    cr_assert_gt(replay->index, consensus_last(peers[3].raft));

    reject_append(replay->index + 1);
    cr_assert(replay->active, "the replay has not sent that append");
    reject_append(replay->index);
    cr_assert_not(replay->active);

    linked[1] |= CLUSTER_NODE_BIT(3);
    pump(2000);
    assert_caught_up_from_disk();
    all_destroy();
}

Test(consensus_snapshot, a_throttled_follower_is_sent_the_entries_again)
{
    miss_much(100ull << 30, UINT64_MAX);
    pump(150);
    consensus_throttle(peers[3].raft, true);
    uint64_t last = consensus_last(peers[3].raft);
    cr_assert_lt(last, consensus_last(peers[1].raft));
    pump(500);
    cr_assert_eq(consensus_last(peers[3].raft), last);
    consensus_throttle(peers[3].raft, false);
    pump(2000);
    assert_caught_up_from_disk();
    all_destroy();
}

Test(consensus_snapshot, a_small_state_is_sent_instead_of_a_long_log)
{
    miss_much(4 << 20, UINT64_MAX);
    pump(500);
    cr_assert_eq(peers[1].streams, 1);
    cr_assert_gt(peers[1].trimmed, 300);
    all_destroy();
}

Test(consensus_snapshot, the_log_stays_within_its_disk_budget)
{
    miss_much(100ull << 30, 4 << 20);
    pump(500);
    cr_assert_eq(peers[1].streams, 1);
    cr_assert_gt(peers[1].trimmed, 300);
    all_destroy();
}

Test(consensus_snapshot, a_crowded_log_keeps_nothing_for_an_absent_member)
{
    struct buf encoded = config_encoded(3);
    all_create(3);
    cr_assert(elect(1, 5000));
    cr_assert(submit(1, "seen"));
    pump(100);
    isolate(3);
    uint64_t seen = consensus_match(peers[1].raft, 3);
    for (int crowded = 0; crowded < 2; crowded++) {
        consensus_set_log_budget(peers[1].raft, 0, crowded);
        checkpoint_after(4, buf_bytes(&encoded), 1 << 20);
        pump(5);
        cr_assert_eq(peers[1].trimmed > seen, crowded);
    }
    buf_close(&encoded);
    all_destroy();
}

/* Its write waits for space, which only trimming can make. */
Test(consensus_snapshot, a_crowded_log_is_trimmed_before_its_end_is_durable)
{
    struct buf encoded = config_encoded(3);
    all_create(3);
    cr_assert(elect(1, 5000));
    struct consensus *full = peers[2].raft;
    checkpoint_after(16, buf_bytes(&encoded), 1 << 20);
    pump(100);
    uint64_t durable = consensus_durable(full);
    peers[2].disk = false;
    cr_assert(submit(1, "waits"));
    pump(100);
    cr_assert_eq(consensus_commit(full), durable + 1);
    consensus_checkpointed(full, durable + 1, consensus_term(full),
                           buf_bytes(&encoded), 1, 1 << 20);
    cr_assert_eq(peers[2].trimmed, 0);

    consensus_set_log_budget(full, 0, true);
    pump(5);
    cr_assert_eq(peers[2].trimmed, durable - 1);
    peers[2].disk = true;
    cr_assert(submit(1, "follows"));
    pump(100);
    cr_assert(holds(2, durable + 2, "follows"));
    cr_assert_eq(consensus_durable(full), durable + 2);
    buf_close(&encoded);
    all_destroy();
}

Test(consensus_snapshot, a_log_that_is_older_than_the_checkpoint_is_discarded)
{
    struct buf encoded = config_encoded(1);
    struct core_record old[3];
    for (uint64_t i = 0; i < 3; i++) {
        old[i] = (struct core_record){.index = 6 + i, .term = 3, .type = 1};
    }
    struct peer *p = &peers[1];
    peer_create(1, 0);
    consensus_destroy(p->raft);
    struct consensus_options opt = {.id = 1,
                                    .election_ms = ELECTION,
                                    .heartbeat_ms = 50,
                                    .world = &p->world};
    struct consensus_start start = {.now_ms = now,
                                    .term = 4,
                                    .index = 10,
                                    .index_term = 4,
                                    .config_index = 1,
                                    .config = buf_bytes(&encoded),
                                    .records = old,
                                    .n = 3};
    char error[256];
    cr_assert_eq(consensus_create(&p->raft, &opt, &start, error), 0);
    cr_assert_eq(consensus_last(p->raft), 10);
    consensus_destroy(p->raft);
    start.index = 4;
    cr_assert_neq(consensus_create(&p->raft, &opt, &start, error), 0,
                  "index 5 is missing");
    p->raft = NULL;
    buf_close(&encoded);
}

/* A commit may outrun this node's disk, and a checkpoint with it. The leader
 * counts on what was acknowledged, and goes on from there, though the log
 * begins `kept` entries before the checkpoint. */
static void lose_log_before(size_t kept)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    cr_assert(submit(1, "a"));
    cr_assert(submit(1, "b"));
    pump(100);
    uint64_t stored = consensus_match(peers[1].raft, 3);
    peers[3].disk = false;
    for (int i = 0; i < 5; i++) {
        cr_assert(submit(1, "later"));
    }
    pump(100);
    uint64_t commit = consensus_commit(peers[3].raft);
    cr_assert_eq(commit, stored + 5);
    cr_assert_eq(consensus_match(peers[1].raft, 3), stored);

    struct buf encoded = config_encoded(3);
    uint64_t term = consensus_term(peers[1].raft);
    consensus_destroy(peers[3].raft);
    peer_restore_at(3, buf_bytes(&encoded), commit, term, kept);
    linked[1] &= ~CLUSTER_NODE_BIT(3);
    pump(200);
    link_set(1, 3, true);
    cr_assert(submit(1, "last"));
    pump(1000);
    cr_assert_eq(consensus_match(peers[1].raft, 3), commit + 1);
    cr_assert_eq(peers[1].streams, 0);
    cr_assert(holds(3, commit + 1, "last"));
    buf_close(&encoded);
    all_destroy();
}

Test(consensus_snapshot, a_log_lost_behind_the_checkpoint_is_not_asked_for)
{
    lose_log_before(0);
}

Test(consensus_snapshot, a_log_that_begins_where_the_leader_goes_on_is_enough)
{
    lose_log_before(5);
}

/* A stand-by may hold entries of its last term that its own disk lost. */
Test(consensus_snapshot, a_sole_voter_leads_each_life_in_a_term_of_its_own)
{
    struct buf encoded = config_encoded(1);
    peer_restore(1, buf_bytes(&encoded));
    cr_assert_eq(consensus_role(peers[1].raft), CLUSTER_LEADER);
    cr_assert_eq(consensus_term(peers[1].raft), 5);
    buf_close(&encoded);
    all_destroy();
}

Test(consensus_snapshot, the_log_waits_an_hour_for_a_snapshot_to_load)
{
    struct buf encoded = begin_load();
    link_set(1, 3, false);
    pump(3590000);
    checkpoint_after(100, buf_bytes(&encoded), 2 << 20);
    cr_assert_leq(consensus_first(peers[1].raft), 11);
    pump(20000);
    checkpoint_after(1, buf_bytes(&encoded), 2 << 20);
    cr_assert_gt(consensus_first(peers[1].raft), 11);
    buf_close(&encoded);
    all_destroy();
}
