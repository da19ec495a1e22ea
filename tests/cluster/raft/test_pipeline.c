/* Node 1 leads. Its ordered frames pass a slow queue; control frames do not. */
#include "tests/cluster/raft/consensus_fixture.h"

enum {
    LARGE = 1000 * 1000,
    BYTES_PER_MS = 500, /* a large entry takes four election timeouts */
    TRANSFER_MS = LARGE / BYTES_PER_MS,
};

static struct slow_link {
    struct buf frames[QUEUE];
    size_t first, next;
    uint64_t backlog, credit, total;
} slow[N + 1];

static void slow_send(void *ctx, uint64_t to, struct bytes frame)
{
    struct slow_link *link = &slow[to];
    link->total += frame.len;
    if (link->backlog == 0 && frame.len < BYTES_PER_MS) {
        world_send(ctx, to, frame);
        return;
    }
    buf_add(&link->frames[link->next++ % QUEUE], frame.p, frame.len);
    link->backlog += frame.len;
}

static uint64_t slow_waiting(void *ctx, uint64_t to)
{
    return slow[to].backlog;
}

static void slow_step(uint64_t to, uint64_t bytes, bool delivers)
{
    struct slow_link *link = &slow[to];
    link->credit += bytes;
    for (; link->first < link->next; link->first++) {
        struct buf *frame = &link->frames[link->first % QUEUE];
        if (frame->len > link->credit) {
            return;
        }
        link->credit -= frame->len;
        link->backlog -= frame->len;
        if (delivers) {
            world_send(&peers[1], to, buf_bytes(frame));
        }
        buf_close(frame);
    }
    link->credit = 0;
}

/* Every node keeps its leader all the time. */
static void run(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i++) {
        slow_step(2, BYTES_PER_MS, true);
        slow_step(3, BYTES_PER_MS, true);
        pump(1);
        for (uint64_t id = 1; id <= 3; id++) {
            cr_assert(linked[id] == 0 || !peers[id].timer ||
                      consensus_leader(peers[id].raft) == 1);
        }
    }
}

static void set_up(void)
{
    all_create(3);
    cr_assert(elect(1, 5000));
    cr_assert(submit(1, "first"));
    pump(100);
    peers[1].world.send_ordered = slow_send;
    peers[1].world.waiting = slow_waiting;
    peers[2].timer = true;
    peers[3].timer = true;
}

static void tear_down(void)
{
    slow_step(2, slow[2].backlog, false);
    slow_step(3, slow[3].backlog, false);
    all_destroy();
}

TestSuite(pipeline, .init = set_up, .fini = tear_down);

static void submit_large(size_t count)
{
    struct log_block *block = log_block_create(LARGE);
    memset(block->data, 'x', LARGE);
    struct bytes payload = bytes_of(block->data, LARGE);
    for (size_t i = 0; i < count; i++) {
        cr_assert(consensus_submit(peers[1].raft, block, &payload, 1));
    }
    log_block_unref(block);
}

static void assert_replicated(uint64_t id, uint64_t copies)
{
    cr_assert_eq(consensus_commit(peers[id].raft),
                 consensus_last(peers[1].raft));
    cr_assert_eq(slow[id].total / LARGE, copies, "sent %d copies",
                 (int)(slow[id].total / LARGE));
}

Test(pipeline, a_long_transfer_causes_no_election_and_no_second_copy)
{
    submit_large(1);
    run(TRANSFER_MS + 300);
    assert_replicated(2, 1);
    assert_replicated(3, 1);
}

Test(pipeline, long_log_writes_under_steady_load_cause_no_election)
{
    peers[2].disk = false;
    peers[3].disk = false;
    for (int ms = 0; ms < 4 * ELECTION; ms += 10) {
        cr_assert(submit(1, "steady"));
        run(10);
    }
    cr_assert_lt(consensus_commit(peers[1].raft), 10);
    peers[2].disk = true;
    peers[3].disk = true;
    run(300);
    assert_replicated(2, 0);
    assert_replicated(3, 0);
}

Test(pipeline, a_peer_that_was_briefly_silent_gets_no_second_copy)
{
    submit_large(2);
    uint64_t links = linked[3];
    linked[3] = 0; /* its answers are lost, so libraft probes it */
    run(300);
    linked[3] = links;
    run(2 * TRANSFER_MS + 10);
    assert_replicated(3, 2);
}

Test(pipeline, entries_beyond_a_full_link_follow_once)
{
    submit_large(20);
    cr_assert_lt(slow[2].backlog, (uint64_t)18 * LARGE);
    run(20 * TRANSFER_MS + 300);
    assert_replicated(2, 20);
}

Test(pipeline, a_discarded_entry_is_sent_again)
{
    consensus_throttle(peers[3].raft, true);
    submit_large(2);
    run(TRANSFER_MS + 100);
    consensus_throttle(peers[3].raft, false);
    run(3 * TRANSFER_MS + 500);
    assert_replicated(3, 4); /* it rejects the second, which follows a gap */
}

Test(pipeline, a_new_link_gets_the_entries_again)
{
    submit_large(1);
    run(TRANSFER_MS / 2);
    link_set(1, 3, false);
    slow_step(3, LARGE, false);
    link_set(1, 3, true);
    run(TRANSFER_MS + 300);
    assert_replicated(3, 2);
}

Test(pipeline, entries_from_the_disk_are_sent_once)
{
    struct consensus *leader = peers[1].raft;
    peers[3].timer = false;
    isolate(3);
    submit_large(4);
    run(4 * TRANSFER_MS + 300);
    struct buf config = config_encoded(3);
    consensus_checkpointed(leader, consensus_last(leader),
                           consensus_term(leader), buf_bytes(&config), 1,
                           (uint64_t)100 * LARGE);
    buf_close(&config);
    link_set(1, 3, true);
    run(100);
    peers[3].timer = true;
    run(4 * TRANSFER_MS + 1000);
    cr_assert_gt(peers[1].entries_read, 0);
    assert_replicated(3, 4);
}
