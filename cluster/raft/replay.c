/* Sends a lagging peer the entries that have left the log cache.
 *
 * libraft believes that it sent every append it asked for. An append that needs
 * the disk only extends the peer's replay, a range that is read and sent in
 * order, one chunk at a time. Those entries are committed, so a read can never
 * return stale ones. Anything that goes wrong just ends the replay: the peer
 * rejects the next heartbeat, and libraft asks again. */
#include "cluster/raft/internal.h"

#include <assert.h>

#define CHUNK_BYTES_MAX ((size_t)1 << 20)

static size_t chunk_bytes(const struct consensus *c)
{
    size_t share = c->opt.cache_bytes_max / 32 + 1;
    return share < CHUNK_BYTES_MAX ? share : CHUNK_BYTES_MAX;
}

/* An append that follows what the replay has sent so far. */
static struct consensus_message next_append(const struct consensus *c,
                                            const struct replay *r)
{
    return (struct consensus_message){.type = CONSENSUS_APPEND,
                                      .version = r->version,
                                      .term = raft_current_term(&c->raft),
                                      .index = r->index,
                                      .index_term = r->index_term,
                                      .other = raft_commit_index(&c->raft)};
}

/* Keeps the peer from starting an election while the disk is slow. */
static void send_heartbeat(struct consensus *c, uint64_t node)
{
    struct consensus_message m = next_append(c, &c->replays[node]);
    m.other = m.other < m.index ? m.other : m.index;
    consensus_send_cached(c, node, &m, 0);
}

void consensus_replay_step(struct consensus *c, uint64_t node)
{
    struct replay *r = &c->replays[node];
    if (!r->active || r->reading) {
        return;
    }
    if (r->index == r->end || r->index + 1 >= c->cache.first) {
        struct consensus_message m = next_append(c, r);
        r->active = false;
        if (r->end > r->index) {
            consensus_send_cached(c, node, &m, r->end - r->index);
        }
        return;
    }
    /* libraft limits the entries in flight, but not their size. */
    if (r->credit == 0 && consensus_match(c, node) >= r->index) {
        r->credit = c->opt.cache_bytes_max / 8 + 1;
    }
    if (r->credit > 0) {
        uint64_t last = r->end < c->cache.first ? r->end : c->cache.first - 1;
        r->reading = true;
        c->opt.world->read_log(c->opt.world->ctx, node, r->index + 1, last,
                               chunk_bytes(c));
    }
}

bool consensus_replay(struct consensus *c, uint64_t node,
                      const struct consensus_message *m, uint64_t n)
{
    struct replay *r = &c->replays[node];
    bool continues =
        r->active && (m->index == r->end || (m->index == r->index && n > 0));
    if (!continues) {
        r->active = n > 0 && m->index + 1 < c->cache.first;
        if (!r->active) {
            return false;
        }
        r->version = m->version;
        r->index = m->index;
        r->index_term = m->index_term;
        r->credit = 1; /* one chunk, until the peer has accepted it */
    }
    r->end = m->index + n;
    if (c->now >= r->heartbeat_at) {
        r->heartbeat_at = c->now + c->opt.heartbeat_ms;
        send_heartbeat(c, node);
    }
    consensus_replay_step(c, node);
    return true;
}

/* While libraft probes, it ignores the rejection of any index but its own. The
 * replay would go on sending its heartbeat in place of libraft's for ever. */
void consensus_replay_rejected(struct consensus *c, uint64_t node,
                               uint64_t index)
{
    struct replay *r = &c->replays[node];
    if (index == r->index) {
        r->active = false;
    }
}

static void send_records(struct consensus *c, uint64_t node,
                         const struct core_record *records, size_t n)
{
    struct replay *r = &c->replays[node];
    struct consensus_message m = next_append(c, r);
    m.count = (uint32_t)n;
    struct buf *frame = consensus_frame_begin(c);
    consensus_message_encode(frame, &m);
    for (size_t i = 0; i < n; i++) {
        assert(records[i].index == r->index + 1);
        struct consensus_record record = {records[i].term, records[i].type,
                                          records[i].payload};
        consensus_record_encode(frame, &record);
        r->index++;
        r->index_term = record.term;
    }
    r->credit -= frame->len < r->credit ? frame->len : r->credit;
    frames_send_ordered(&c->outbox, node, buf_bytes(frame));
    consensus_pipeline_sent(c, node, m.index, r->index, r->index_term);
}

void consensus_log_read(struct consensus *c, uint64_t node,
                        const struct core_record *records, size_t n)
{
    struct replay *r = &c->replays[node];
    assert(r->reading);
    r->reading = false;
    if (n == 0) {
        r->active = false;
    } else if (r->active && records[0].index == r->index + 1) {
        assert(libraft_state(&c->raft) == RAFT_LEADER);
        uint64_t wanted = r->end - r->index;
        send_records(c, node, records, n < wanted ? n : (size_t)wanted);
    }
    consensus_replay_step(c, node);
}
