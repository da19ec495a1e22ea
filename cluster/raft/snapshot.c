/* Checkpoints of this node, and snapshots from and for others. */
#include "cluster/raft/internal.h"

#include "base/log.h"

#include <assert.h>
#include <limits.h>

/* How much log is kept, in multiples of the state's size. For a member that
 * lags, a snapshot is cheaper beyond that. A member that is sent a snapshot
 * needs all that is logged meanwhile, or its join would never end. */
enum { STATES_LAGGING = 1, STATES_JOINING = 4 };

/* The peer receives a snapshot, or loads it. A peer that is still installing
 * an older one discards it, and later advances to that older index. */
static bool stream_runs(const struct consensus *c, uint64_t node)
{
    const struct stream *s = &c->streams[node];
    bool linked = (c->linked & CLUSTER_NODE_BIT(node)) != 0;
    bool loaded = linked && consensus_match(c, node) >= s->at_least;
    bool quiet = s->sent && c->now >= s->deadline;
    bool advanced = s->sent && consensus_match(c, node) > s->match_when_sent;
    return s->at_least != 0 && !loaded && !quiet && !advanced;
}

static bool streaming(const struct consensus *c)
{
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (stream_runs(c, id)) {
            return true;
        }
    }
    return false;
}

void consensus_set_log_budget(struct consensus *c, uint64_t bytes, bool crowded)
{
    bool was_crowded = c->log_crowded;
    c->log_budget = bytes;
    c->log_crowded = crowded;
    if (crowded && !was_crowded) {
        consensus_checkpoint_step(c);
    }
}

/* The first entry that may be kept behind a checkpoint at `index`, given that
 * it is worth `states` times the size of the state. The size of the cache is
 * granted beyond the budget, because a peer that lags by so little is healthy.
 * That ends before the log fills the disk, which would stop all consumers. */
static uint64_t log_limit(const struct consensus *c, uint64_t index,
                          uint64_t states)
{
    uint64_t least = c->opt.cache_bytes_max;
    uint64_t bytes =
        states * (c->state_bytes > least ? c->state_bytes : least);
    bytes = bytes < c->log_budget ? bytes : c->log_budget;
    if (bytes < least && !c->log_crowded) {
        bytes = least;
    }
    return log_sizes_within(&c->sizes, &c->cache, index, bytes);
}

/* The snapshot that this member begins with, or has begun with and not caught
 * up since; 0: none. */
static uint64_t begins_at(const struct consensus *c, uint64_t id)
{
    const struct stream *s = &c->streams[id];
    if (s->received != 0 && c->now < s->received_deadline) {
        return s->received;
    }
    return stream_runs(c, id) ? s->at_least : 0;
}

/* The first entry to be kept for this member behind a checkpoint at `index`:
 * the last one that it has, whose term libraft needs to go on from there.
 * Nothing is kept for a member that needs a snapshot anyway. */
static uint64_t log_keep_for(struct consensus *c, uint64_t id, uint64_t index)
{
    bool linked = (c->linked & CLUSTER_NODE_BIT(id)) != 0;
    uint64_t first = consensus_first(c);
    uint64_t from = consensus_match(c, id);
    uint64_t limit = log_limit(c, index, STATES_LAGGING);
    if (linked && from >= limit && !stream_runs(c, id)) {
        c->streams[id] = (struct stream){0};
    }
    uint64_t begin = begins_at(c, id);
    if (begin != 0) {
        from = from > begin ? from : begin;
        limit = log_limit(c, index, STATES_JOINING);
        return from > limit ? from : limit;
    }
    if (from == 0) {
        from = first; /* it has not answered in this term */
    }
    return from >= limit && from >= first ? from : index;
}

/* The first entry that stays in memory behind a checkpoint: enough for peers
 * that lag a little, whoever leads next. The only member keeps none. */
static uint64_t cache_keep_from(const struct consensus *c, uint64_t index)
{
    if (libraft_configuration(&c->raft)->n == 1) {
        return index;
    }
    uint64_t bytes = c->opt.cache_bytes_max / 4;
    uint64_t least = bytes / 16;
    if (bytes > c->log_budget) {
        bytes = c->log_budget > least ? c->log_budget : least;
    }
    uint64_t keep = log_cache_within(&c->cache, index, bytes);
    return keep < index ? keep : index;
}

/* How far back the log is kept on disk: the cache, and on the leader what
 * members still lack. */
static uint64_t log_keep_from(struct consensus *c, uint64_t index)
{
    uint64_t keep = c->cache.first;
    if (libraft_state(&c->raft) != RAFT_LEADER) {
        return keep;
    }
    for (unsigned i = 0; i < libraft_configuration(&c->raft)->n; i++) {
        uint64_t id = libraft_configuration(&c->raft)->servers[i].id;
        uint64_t from = id == c->opt.id ? index : log_keep_for(c, id, index);
        keep = from < keep ? from : keep;
    }
    return keep;
}

static void cache_evict(struct consensus *c, uint64_t index)
{
    uint64_t keep = cache_keep_from(c, index);
    if (keep > c->cache.first) {
        log_sizes_sample(&c->sizes, &c->cache, c->opt.cache_bytes_max / 16);
        log_cache_trim(&c->cache, keep - 1);
    }
}

static void checkpoint_tell(struct consensus *c, uint64_t index, uint64_t term)
{
    const struct checkpoint *k = &c->checkpoint;
    struct raft_event e = {.type = RAFT_SNAPSHOT};
    e.snapshot.metadata.index = index;
    e.snapshot.metadata.term = term;
    e.snapshot.metadata.configuration_index = k->config_index;
    if (consensus_raft_config(buf_bytes(&k->config),
                              &e.snapshot.metadata.configuration) != 0) {
        fatal("consensus", "malformed configuration in a checkpoint");
    }
    uint64_t trailing = index + 1 - log_keep_from(c, index);
    e.snapshot.trailing = trailing < UINT_MAX ? (unsigned)trailing : UINT_MAX;
    uint64_t first = consensus_first(c);
    (void)consensus_step(c, &e, NULL);
    if (consensus_first(c) > first) {
        log_sizes_trim(&c->sizes, consensus_first(c));
        struct frames_write_op *w = consensus_write_begin(c);
        w->w.trim_to = libraft_log_offset(&c->raft);
        frames_write(&c->outbox, w);
    }
}

/* A checkpoint can cover entries whose write still waits for space. Only
 * trimming the entries before them makes that space. */
static void trim_stored_part(struct consensus *c)
{
    uint64_t index = libraft_last_stored(&c->raft);
    const struct log_entry *last = log_cache_get(&c->cache, index);
    if (c->log_crowded && last != NULL && !streaming(c) &&
        index > libraft_snapshot_index(&c->raft) &&
        index >= c->checkpoint.config_index) {
        uint64_t term = last->term;
        cache_evict(c, index);
        checkpoint_tell(c, index, term);
    }
}

/* Entries leave the cache once they are durable and a checkpoint covers them.
 * libraft learns of the checkpoint then too, but not while a peer loads an
 * older one whose successors it will need. */
void consensus_checkpoint_step(struct consensus *c)
{
    uint64_t index = c->checkpoint.index;
    if (index == 0 || libraft_is_installing(&c->raft)) {
        return;
    }
    if (libraft_last_stored(&c->raft) < index) {
        trim_stored_part(c);
        return;
    }
    if (index <= libraft_snapshot_index(&c->raft) ||
        log_cache_get(&c->cache, index) == NULL) {
        c->checkpoint.index = 0;
        return;
    }
    cache_evict(c, index);
    if (streaming(c) &&
        log_limit(c, index, STATES_JOINING) <= consensus_first(c)) {
        return;
    }
    c->checkpoint.index = 0;
    checkpoint_tell(c, index, c->checkpoint.term);
}

void consensus_checkpointed(struct consensus *c, uint64_t index, uint64_t term,
                            struct bytes config, uint64_t config_index,
                            uint64_t state_bytes)
{
    struct checkpoint *k = &c->checkpoint;
    c->state_bytes = state_bytes;
    k->index = index;
    k->term = term;
    k->config_index = config_index;
    buf_clear(&k->config);
    buf_add(&k->config, config.p, config.len);
    consensus_checkpoint_step(c);
}

/* ---- snapshots */

void consensus_stream(struct consensus *c, uint64_t node, uint64_t index)
{
    /* H3: the core asks again at each heartbeat. */
    if (!stream_runs(c, node) && (c->held_back & CLUSTER_NODE_BIT(node)) == 0) {
        c->streams[node].at_least = index;
        c->streams[node].sent = false;
        c->opt.world->stream_snapshot(c->opt.world->ctx, node, index);
    }
}

/* The stream came from some leader; libraft is told that it came from the one
 * it follows now. The state is committed either way, and so is the answer
 * true: this node has everything up to index. */
bool consensus_install(struct consensus *c, uint64_t index, uint64_t term,
                       struct bytes config, uint64_t config_index)
{
    uint64_t leader = consensus_leader(c);
    /* One without a log has heard of no leader yet: any other node will do. */
    bool blank = c->cache.next == 1 && libraft_configuration(&c->raft)->n == 0;
    if (leader == 0 && blank) {
        leader = c->opt.id == 1 ? 2 : 1;
    }
    if (libraft_state(&c->raft) != RAFT_FOLLOWER || leader == 0 ||
        libraft_is_installing(&c->raft)) {
        return false;
    }
    struct raft_message msg = {.type = RAFT_INSTALL_SNAPSHOT,
                               .server_id = leader,
                               .server_address = CONSENSUS_PEER_ADDRESS};
    struct raft_install_snapshot *in = &msg.install_snapshot;
    in->term = raft_current_term(&c->raft);
    in->term = in->term > term ? in->term : term;
    in->last_index = index;
    in->last_term = term;
    in->conf_index = config_index;
    if (consensus_raft_config(config, &in->conf) != 0) {
        return false;
    }
    in->data.len = 8; /* a token: the state itself is staged on disk */
    in->data.base = raft_calloc(1, in->data.len);
    struct raft_event e = {.type = RAFT_RECEIVE};
    e.receive.message = &msg;
    unsigned flags = 0;
    (void)consensus_step(c, &e, &flags);
    return (flags & (RAFT_UPDATE_SNAPSHOT)) != 0;
}

void consensus_send_snapshot(struct consensus *c, uint64_t node, uint64_t index)
{
    if (libraft_state(&c->raft) == RAFT_LEADER) {
        consensus_stream(c, node, index);
    }
}

void consensus_installed(struct consensus *c)
{
    assert(libraft_is_installing(&c->raft));
    struct frames_write_op *w = consensus_write_begin(c);
    w->w.wipe = true;
    w->w.wipe_next = c->install.index + 1;
    w->install = true;
    frames_write(&c->outbox, w);
}
