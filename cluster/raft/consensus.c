#include "cluster/raft/consensus.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/raft/internal.h"
#include "cluster/raft/wire.h"

#include <assert.h>

enum {
    FRAME_BYTES_MAX = 1 << 20, /* of entries, but at least one entry */
    LINK_BUSY_BYTES = 16 << 20,
    TIMEOUT_SPACING_MS = 10,
    STREAM_QUIET_MS = 30000, /* sent, but the peer does not get on */
    STREAM_RETRY_MS = 1000,  /* not sent: its disk may be full */
    LOAD_MS_MAX = 3600000,   /* what a peer may take to load a snapshot */
};

/* ---- writes and frames out */

struct frames_write_op *consensus_write_begin(struct consensus *c)
{
    struct frames_write_op *w = frames_begin(&c->outbox);
    if (c->first_wipe) {
        w->w.wipe = true;
        w->w.wipe_next = c->cache.first;
        c->first_wipe = false;
    }
    return w;
}

static void frame_send(struct consensus *c, uint64_t node,
                       const struct buf *frame)
{
    frames_send(&c->outbox, node, buf_bytes(frame));
}

struct buf *consensus_frame_begin(struct consensus *c)
{
    if (c->scratch.cap > CONSENSUS_SCRATCH_KEEP_BYTES) {
        buf_close(&c->scratch);
    }
    buf_clear(&c->scratch);
    buf_add(&c->scratch, c->opt.frame_prefix.p, c->opt.frame_prefix.len);
    return &c->scratch;
}

static bool link_busy(const struct consensus *c, uint64_t node)
{
    const struct core_world *w = c->opt.world;
    return w->waiting(w->ctx, node) >= LINK_BUSY_BYTES;
}

/* Entries (m->index, m->index + n] in as many frames as their size asks for:
 * libraft bounds their number only. What the link cannot take soon is left out,
 * since too much that waits ends it; pipeline.c sends it later. */
void consensus_send_cached(struct consensus *c, uint64_t node,
                           struct consensus_message *m, uint64_t n)
{
    uint64_t end = m->index + n;
    do {
        if (n > 0 && link_busy(c, node)) {
            return;
        }
        uint64_t from = m->index + 1;
        size_t bytes = 0;
        m->count = 0;
        while (m->index + m->count < end && bytes < FRAME_BYTES_MAX) {
            const struct log_entry *e =
                log_cache_get(&c->cache, from + m->count);
            assert(e != NULL);
            bytes += e->payload.len;
            m->count++;
        }
        struct buf *frame = consensus_frame_begin(c);
        buf_reserve(frame, CONSENSUS_HEAD_BYTES + bytes +
                               m->count * CONSENSUS_RECORD_BYTES);
        consensus_message_encode(frame, m);
        for (uint32_t i = 0; i < m->count; i++) {
            const struct log_entry *e = log_cache_get(&c->cache, from + i);
            struct consensus_record r = {e->term, e->type, e->payload};
            consensus_record_encode(frame, &r);
            m->index_term = e->term;
        }
        frames_send_ordered(&c->outbox, node, buf_bytes(frame));
        m->index += m->count;
        consensus_pipeline_sent(c, node, from - 1, m->index, m->index_term);
    } while (m->index < end);
    /* It can commit no further than the entries it has. */
    c->told[node] = m->other < end ? m->other : end;
}

/* Two whose timers end together grant each other the pre-vote (Raft 9.6), split
 * the vote, and wait for another timeout. So the higher id yields: for a moment
 * answers to its own pre-vote are lost, as any message may be. */
static void break_tie(struct consensus *c, uint64_t to,
                      const struct consensus_message *m)
{
    const unsigned granted = CONSENSUS_FLAG_YES | CONSENSUS_FLAG_PRE_VOTE;
    if (m->type == CONSENSUS_VOTE_RESULT && m->flags == granted &&
        to < c->opt.id && libraft_state(&c->raft) == RAFT_CANDIDATE) {
        c->yields_until = c->now + c->opt.heartbeat_ms;
    }
}

/* Every commit is announced by an empty append. Its answer tells the leader
 * nothing, unless it is the only sign that this node is alive. */
static bool is_redundant(struct consensus *c, const struct consensus_message *m)
{
    if (m->type != CONSENSUS_APPEND_RESULT) {
        return false;
    }
    bool positive = m->other == 0;
    if (positive && c->heartbeat && m->term == c->confirmed.term &&
        m->index == c->confirmed.index &&
        c->now < c->confirmed.at + c->opt.heartbeat_ms / 4) {
        return true;
    }
    c->confirmed.term = positive ? m->term : 0;
    c->confirmed.index = m->index;
    c->confirmed.at = c->now;
    return false;
}

static void message_send(struct consensus *c, const struct raft_message *in)
{
    uint64_t node = in->server_id;
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    if ((c->linked & CLUSTER_NODE_BIT(node)) == 0) {
        return;
    }
    if (in->type == RAFT_INSTALL_SNAPSHOT) {
        consensus_stream(c, node, in->install_snapshot.last_index);
        return;
    }
    struct consensus_message m;
    consensus_message_of(in, &m);
    if (is_redundant(c, &m)) {
        return;
    }
    break_tie(c, in->server_id, &m);
    if (m.type == CONSENSUS_VOTE_RESULT &&
        (m.flags & CONSENSUS_FLAG_YES) == 0) {
        /* The core answers a pre-vote with the term that was asked for. Who is
         * refused has to learn of the term that is (Raft §5.1): the one with
         * the longest log may be behind, and nobody else can win. */
        m.term = raft_current_term(&c->raft);
    }
    if (in->type == RAFT_APPEND_ENTRIES) {
        consensus_defer_append(c, node, &m, in->append_entries.n_entries);
        return;
    }
    struct buf *frame = consensus_frame_begin(c);
    consensus_message_encode(frame, &m);
    frame_send(c, node, frame);
}

/* ---- one step of the core and what it wants done */

/* New entries into cache and write. Their payloads lie in c->incoming, or are
 * the leader's own first entry, which libraft allocated for us. */
static void entries_take(struct consensus *c, struct frames_write_op *w,
                         const struct raft_update *u)
{
    uint64_t index = u->entries.index;
    if (index < c->cache.next) {
        log_cache_truncate(&c->cache, index);
        w->w.truncate_from = index;
    }
    assert(index == c->cache.next);
    for (unsigned i = 0; i < u->entries.n; i++) {
        const struct raft_entry *in = &u->entries.batch[i];
        struct log_entry e = {.term = in->term,
                              .op = w->w.op,
                              .type = (uint8_t)in->type,
                              .block = c->incoming,
                              .payload = bytes_of(in->buf.base, in->buf.len)};
        if (c->incoming == NULL) {
            e.block = log_block_create(in->buf.len);
            memcpy(e.block->data, in->buf.base, in->buf.len);
            e.payload.p = e.block->data;
            raft_free(in->buf.base);
        }
        log_cache_append(&c->cache, &e);
        if (c->incoming == NULL) {
            log_block_unref(e.block);
        }
    }
    frames_records(w, &c->cache, index);
}

static void snapshot_take(struct consensus *c, struct raft_update *u)
{
    c->install = u->snapshot.metadata;
    raft_free(u->snapshot.chunk.base);
    log_cache_reset(&c->cache, c->install.index + 1);
    log_sizes_close(&c->sizes);
    c->checkpoint.index = 0;
}

static void update_handle(struct consensus *c, struct raft_update *u)
{
    bool vote = (u->flags & (RAFT_UPDATE_CURRENT_TERM)) != 0 ||
                (u->flags & (RAFT_UPDATE_VOTED_FOR)) != 0;
    bool entries = (u->flags & (RAFT_UPDATE_ENTRIES)) != 0;
    if (vote || entries) {
        struct frames_write_op *w = consensus_write_begin(c);
        if (vote) {
            frames_vote(&c->outbox, w, raft_current_term(&c->raft),
                        raft_voted_for(&c->raft));
        }
        if (vote && raft_voted_for(&c->raft) != 0) {
            election_vote_cast(c, w->w.op);
        }
        if (entries) {
            entries_take(c, w, u);
        }
        frames_write(&c->outbox, w);
    }
    if ((u->flags & (RAFT_UPDATE_SNAPSHOT)) != 0) {
        snapshot_take(c, u);
    }
    if ((u->flags & (RAFT_UPDATE_MESSAGES)) != 0) {
        for (unsigned i = 0; i < u->messages.n; i++) {
            message_send(c, &u->messages.batch[i]);
        }
    }
}

int consensus_step(struct consensus *c, struct raft_event *e, unsigned *flags)
{
    assert(!c->stepping);
    c->stepping = true;
    struct raft_update u = {0};
    enum raft_state role = raft_state(&c->raft);
    e->time = c->now;
    e->capacity = 0;
    int rv = raft_step(&c->raft, e, &u);
    if (rv == 0) {
        update_handle(c, &u);
    } else if (e->type != RAFT_SUBMIT && e->type != RAFT_TRANSFER) {
        fatal("consensus", "Raft failed on event %d: %s", (int)e->type,
              raft_strerror(rv));
    }
    if (flags != NULL) {
        *flags = rv == 0 ? u.flags : 0;
    }
    if (raft_state(&c->raft) != role) {
        memset(c->told, 0, sizeof(c->told));
        memset(c->streams, 0, sizeof(c->streams));
        memset(c->rounds, 0, sizeof(c->rounds));
        memset(c->pipelines, 0, sizeof(c->pipelines));
        for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
            c->replays[id].active = false;
        }
    }
    if (raft_state(&c->raft) != RAFT_LEADER) {
        c->deferring = 0;
    } else {
        election_decided(c);
    }
    c->stepping = false;
    return rv;
}

/* ---- frames in */

/* H4, H5: stale answers that would confuse the core. */
static bool result_filter(struct consensus *c, uint64_t node,
                          struct consensus_message *m)
{
    enum raft_state state = raft_state(&c->raft);
    if (m->type == CONSENSUS_VOTE_RESULT) {
        bool yields = (m->flags & CONSENSUS_FLAG_PRE_VOTE) != 0 &&
                      c->now < c->yields_until;
        return state == RAFT_CANDIDATE && !yields;
    }
    if (m->type != CONSENSUS_APPEND_RESULT || state != RAFT_LEADER) {
        return true;
    }
    uint64_t match = consensus_match(c, node);
    if (m->other != 0 && m->other <= match &&
        m->term == raft_current_term(&c->raft)) {
        m->other = 0;
        m->index = match;
    }
    return true;
}

static void message_step(struct consensus *c, struct raft_message *msg)
{
    struct raft_event e = {.type = RAFT_RECEIVE};
    e.receive.message = msg;
    (void)consensus_step(c, &e, NULL);
}

static struct raft_server *own_server(struct consensus *c)
{
    const struct raft_configuration *conf = libraft_configuration(&c->raft);
    for (unsigned i = 0; i < conf->n; i++) {
        if (conf->servers[i].id == c->opt.id) {
            return &conf->servers[i];
        }
    }
    return NULL;
}

/* Votes are granted whatever the own configuration says (Raft 4.2.2): a
 * promotion may be in the candidate's log only, which then cannot win without
 * this very vote. The core refuses as a stand-by, so it is a voter while it
 * judges the request. And a follower refuses until its own timeout, which may
 * be twice the least one: who asked before it would wait for another of its
 * own. */
static void vote_step(struct consensus *c, struct raft_message *msg)
{
    if (election_ignores(c, &msg->request_vote)) {
        return;
    }
    struct raft_server *self = own_server(c);
    bool standby = self != NULL && self->role == RAFT_STANDBY;
    if (standby) {
        self->role = RAFT_VOTER;
    }
    if (libraft_state(&c->raft) != RAFT_LEADER &&
        election_leader_is_silent(c)) {
        msg->request_vote.disrupt_leader = true;
    }
    message_step(c, msg);
    election_vote_requested(c, &msg->request_vote);
    if (standby) {
        self->role = RAFT_STANDBY;
    }
}

static void plain_receive(struct consensus *c, uint64_t node,
                          struct consensus_message *m)
{
    if (!result_filter(c, node, m)) {
        return;
    }
    struct raft_message msg;
    consensus_message_to(m, node, &msg);
    if (msg.type == RAFT_REQUEST_VOTE) {
        vote_step(c, &msg);
    } else {
        if (m->type == CONSENSUS_APPEND_RESULT) {
            consensus_pipeline_answered(c, node);
        }
        if (m->type == CONSENSUS_APPEND_RESULT && m->other != 0) {
            consensus_replay_rejected(c, node, m->other);
            consensus_pipeline_rejected(c, node);
        }
        message_step(c, &msg);
        consensus_replay_step(c, node);
    }
}

struct raft_entry *consensus_entries(struct consensus *c, size_t n)
{
    c->entries = mem_grow(c->entries, &c->entries_cap, n == 0 ? 1 : n,
                          sizeof(*c->entries));
    return c->entries;
}

/* What a checkpoint covers is committed, so the leader has all of it, and an
 * append that begins in what the log no longer holds may begin there instead.
 * The core would reject it, for ever if the leader counts on the entries before
 * it: a commit may outrun this node's disk, and a checkpoint with it, and then
 * the log between what was acknowledged and the checkpoint is gone (H4). */
static void append_clip(struct consensus *c, struct consensus_message *m)
{
    if (m->index > libraft_log_offset(&c->raft) ||
        libraft_snapshot_index(&c->raft) < libraft_log_offset(&c->raft) ||
        m->term < raft_current_term(&c->raft) ||
        libraft_is_installing(&c->raft)) {
        return;
    }
    uint64_t known = libraft_snapshot_index(&c->raft) - m->index;
    uint32_t cut = known < m->count ? (uint32_t)known : m->count;
    m->index = libraft_snapshot_index(&c->raft);
    m->index_term = libraft_snapshot_term(&c->raft);
    m->count -= cut;
    memmove(c->entries, c->entries + cut, m->count * sizeof(*c->entries));
}

/* Entries [from, from + n) of the message at work as an append of their own. */
static void append_step(struct consensus *c, uint64_t node,
                        const struct consensus_message *m, size_t from,
                        size_t n)
{
    struct raft_entry *entries = c->entries + from;
    struct raft_message msg = {.type = RAFT_APPEND_ENTRIES,
                               .server_id = node,
                               .server_address = CONSENSUS_PEER_ADDRESS};
    uint64_t prev_term = from == 0 ? m->index_term : entries[-1].term;
    bool last = from + n == m->count;
    uint64_t commit = m->other;
    if (!last && commit > m->index + from + n) {
        commit = m->index + from + n;
    }
    msg.append_entries =
        (struct raft_append_entries){.version = m->version,
                                     .term = m->term,
                                     .prev_log_index = m->index + from,
                                     .prev_log_term = prev_term,
                                     .leader_commit = commit,
                                     .entries = entries,
                                     .n_entries = (unsigned)n};
    /* The core frees the batch when it wants no entry of it, else it is ours.
     * The payloads live elsewhere, so a token stands for them. */
    void *batch = NULL;
    if (n > 0) {
        batch = raft_malloc(1);
        for (size_t i = 0; i < n; i++) {
            entries[i].batch = batch;
        }
    }
    struct raft_event e = {.type = RAFT_RECEIVE};
    e.receive.message = &msg;
    unsigned flags = 0;
    (void)consensus_step(c, &e, &flags);
    if (batch != NULL && (flags & (RAFT_UPDATE_ENTRIES)) != 0) {
        raft_free(batch);
    }
}

/* H2: the core takes the first new entry of a message for the configuration,
 * so that a CHANGE must begin a message. */
static void append_pieces(struct consensus *c, uint64_t node,
                          const struct consensus_message *m)
{
    size_t from = 0;
    for (size_t i = 1; i < m->count; i++) {
        if (c->entries[i].type == RAFT_CHANGE) {
            append_step(c, node, m, from, i - from);
            from = i;
        }
    }
    append_step(c, node, m, from, m->count - from);
}

/* The core decodes a configuration as soon as it has it, and trusts it. */
static bool record_valid(const struct consensus_record *r)
{
    if (r->type == RAFT_CHANGE) {
        struct consensus_config config;
        return consensus_config_decode(r->payload, &config) == 0;
    }
    return r->type == RAFT_COMMAND || r->type == RAFT_BARRIER;
}

static int append_receive(struct consensus *c, uint64_t node,
                          struct consensus_message *m, struct reader *in)
{
    bool same_term = m->term == raft_current_term(&c->raft);
    if (same_term && raft_state(&c->raft) == RAFT_LEADER) {
        fatal("consensus", "two leaders in term %llu peer_node=%llu",
              (unsigned long long)m->term, (unsigned long long)node);
    }
    if (m->term >= raft_current_term(&c->raft)) {
        c->leader_heard = c->now;
        c->lost = (struct lost_leader){0};
        election_decided(c);
    }
    if (c->throttled && m->count > 0) {
        /* What is left is a heartbeat; the leader sends the entries again. */
        m->count = 0;
        m->other = m->other < m->index ? m->other : m->index;
        (void)reader_bytes(in, reader_left(in));
    }
    struct raft_entry *entries = consensus_entries(c, m->count);
    struct log_block *block = NULL;
    struct reader body = *in;
    if (m->count > 0) {
        size_t size = reader_left(in);
        block = log_block_create(size);
        memcpy(block->data, in->p, size);
        body = reader_of(bytes_of(block->data, size));
    }
    for (uint32_t i = 0; i < m->count; i++) {
        struct consensus_record r = consensus_record_decode(&body);
        entries[i] =
            (struct raft_entry){.term = r.term,
                                .type = (enum raft_entry_type)r.type,
                                .buf = {.base = (void *)(uintptr_t)r.payload.p,
                                        .len = r.payload.len}};
        if (!record_valid(&r)) {
            body.failed = true;
        }
    }
    int rc = reader_done(&body) ? 0 : ERR_CORRUPT;
    if (rc == 0) {
        c->incoming = block;
        c->heartbeat = m->count == 0;
        append_clip(c, m);
        append_pieces(c, node, m);
        c->heartbeat = false;
        c->incoming = NULL;
    }
    log_block_unref(block);
    return rc;
}

void consensus_receive(struct consensus *c, uint64_t node, struct bytes body)
{
    struct reader in = reader_of(body);
    struct consensus_message m;
    int rc = consensus_message_decode(&in, &m);
    if (rc == 0 && m.type == CONSENSUS_APPEND) {
        rc = append_receive(c, node, &m, &in);
    } else if (rc == 0) {
        plain_receive(c, node, &m);
    }
    if (rc != 0) {
        log_warning("consensus",
                    "dropped a malformed Raft frame peer_node=%llu",
                    (unsigned long long)node);
    }
}

/* ---- events */

void consensus_turn(struct consensus *c, uint64_t now_ms)
{
    assert(now_ms >= c->now);
    c->now = now_ms;
    frames_open(&c->outbox);
}

/* H6: libraft's timeout may lie in the past for good. */
uint64_t consensus_next_timeout(const struct consensus *c)
{
    uint64_t due = election_timeout_at(c);
    uint64_t spaced = c->timeout_at + TIMEOUT_SPACING_MS;
    uint64_t early = election_due(c);
    due = due > spaced ? due : spaced;
    return early < due ? early : due;
}

/* Never early: a leader's TIMEOUT also judges which peers are silent. */
void consensus_timeout(struct consensus *c)
{
    if (c->now < consensus_next_timeout(c)) {
        return;
    }
    c->timeout_at = c->now;
    election_start_if_due(c);
    struct raft_event e = {.type = RAFT_TIMEOUT};
    (void)consensus_step(c, &e, NULL);
}

void consensus_link(struct consensus *c, uint64_t node, bool up)
{
    c->linked &= ~CLUSTER_NODE_BIT(node);
    if (up) {
        c->linked |= CLUSTER_NODE_BIT(node);
        election_link_opened(c, node);
    }
    c->told[node] = 0;
    c->confirmed.term = 0;
    c->replays[node].active = false;
    c->pipelines[node] = (struct pipeline){0};
    c->deferring &= ~CLUSTER_NODE_BIT(node);
}

void consensus_throttle(struct consensus *c, bool throttled)
{
    c->throttled = throttled;
}

bool consensus_is_throttled(const struct consensus *c)
{
    return c->throttled;
}

void consensus_snapshot_sent(struct consensus *c, uint64_t node, bool ok)
{
    struct stream *s = &c->streams[node];
    s->sent = true;
    s->sent_at = c->now;
    s->match_when_sent = consensus_match(c, node);
    s->deadline = c->now + (ok ? STREAM_QUIET_MS : STREAM_RETRY_MS);
    if (ok) {
        /* One that the log no longer follows is of no use. */
        s->received =
            s->received >= consensus_first(c) ? s->received : s->at_least;
        s->received_deadline = c->now + LOAD_MS_MAX;
    }
}

/* A report soon after the transfer may be older than the snapshot's arrival.
 * The wait doubles up to STREAM_QUIET_MS, because a peer may discard them all.
 */
void consensus_snapshot_ready(struct consensus *c, uint64_t node,
                              uint64_t applied)
{
    struct stream *s = &c->streams[node];
    uint64_t retry_at = s->sent_at + ((uint64_t)STREAM_RETRY_MS << s->losses);
    if (applied >= s->at_least) {
        s->losses = 0;
    } else if (s->sent && c->now >= retry_at && c->now < s->deadline) {
        s->deadline = c->now;
        s->losses++;
    }
}

/* H1: the last entry that this write really made durable: later writes may
 * have replaced some of its entries. 0: none. */
static uint64_t write_reached(const struct consensus *c,
                              const struct core_write *w)
{
    uint64_t reached = 0;
    for (size_t i = 0; i < w->n; i++) {
        uint64_t index = w->records[i].index;
        const struct log_entry *e = log_cache_get(&c->cache, index);
        if (e == NULL && index < c->cache.first) {
            continue;
        }
        if (e == NULL || e->op != w->op) {
            break;
        }
        reached = index;
    }
    return reached;
}

static void persisted_snapshot(struct consensus *c)
{
    struct raft_event e = {.type = RAFT_PERSISTED_SNAPSHOT};
    e.persisted_snapshot.metadata = c->install;
    e.persisted_snapshot.last = true;
    c->install = (struct raft_snapshot_metadata){0};
    (void)consensus_step(c, &e, NULL);
}

void consensus_written(struct consensus *c, uint64_t op)
{
    frames_written(&c->outbox, op);
    election_written(c, op);
    uint64_t reached = 0;
    bool installed = false;
    struct frames_write_op *w = frames_done(&c->outbox);
    while (w != NULL) {
        uint64_t r = write_reached(c, &w->w);
        reached = r > reached ? r : reached;
        installed = installed || w->install;
        frames_free(w);
        w = frames_done(&c->outbox);
    }
    if (installed) {
        persisted_snapshot(c);
    }
    if (!libraft_is_installing(&c->raft) &&
        reached > libraft_last_stored(&c->raft)) {
        struct raft_event e = {.type = RAFT_PERSISTED_ENTRIES};
        e.persisted_entries.index = reached;
        (void)consensus_step(c, &e, NULL);
    }
    consensus_checkpoint_step(c);
}

/* ---- the log */

static struct raft_entry entry_own(const struct consensus *c,
                                   enum raft_entry_type type,
                                   struct log_block *block, struct bytes data)
{
    return (struct raft_entry){
        .term = raft_current_term(&c->raft),
        .type = type,
        .buf = {.base = (void *)(uintptr_t)data.p, .len = data.len},
        .batch = block};
}

/* Submits the n entries of the scratch array. */
static int submit_step(struct consensus *c, struct log_block *block, size_t n)
{
    struct raft_event e = {.type = RAFT_SUBMIT};
    e.submit.entries = c->entries;
    e.submit.n = (unsigned)n;
    c->incoming = block;
    int rv = consensus_step(c, &e, NULL);
    c->incoming = NULL;
    if (rv != 0 && rv != RAFT_NOTLEADER && rv != RAFT_CANTCHANGE) {
        fatal("consensus", "cannot append to the Raft log: %s",
              raft_strerror(rv));
    }
    return rv;
}

bool consensus_submit(struct consensus *c, struct log_block *block,
                      const struct bytes *payloads, size_t n)
{
    assert(n > 0);
    if (libraft_state(&c->raft) != RAFT_LEADER) {
        return false;
    }
    struct raft_entry *entries = consensus_entries(c, n);
    for (size_t i = 0; i < n; i++) {
        entries[i] = entry_own(c, RAFT_COMMAND, block, payloads[i]);
    }
    return submit_step(c, block, n) == 0;
}

/* H7: a change goes alone; refused behind other entries it would leave their
 * terms in the core. */
int consensus_change(struct consensus *c, const struct consensus_config *to)
{
    if (libraft_state(&c->raft) != RAFT_LEADER) {
        return ERR_NOTLEADER;
    }
    if (!consensus_settled(c)) {
        return ERR_BUSY;
    }
    struct buf conf = {0};
    consensus_config_encode(to, &conf);
    struct log_block *block = log_block_create(conf.len);
    memcpy(block->data, conf.data, conf.len);
    *consensus_entries(c, 1) =
        entry_own(c, RAFT_CHANGE, block, bytes_of(block->data, conf.len));
    int rv = submit_step(c, block, 1);
    log_block_unref(block);
    buf_close(&conf);
    return rv == 0 ? 0 : ERR_BUSY;
}

const struct log_entry *consensus_entry(const struct consensus *c,
                                        uint64_t index)
{
    return log_cache_get(&c->cache, index);
}

void consensus_config_applied(struct consensus *c, uint64_t index)
{
    const struct log_entry *entry = log_cache_get(&c->cache, index);
    assert(entry != NULL && entry->type == CONSENSUS_CHANGE);
    struct raft_event e = {.type = RAFT_CONFIGURATION};
    e.configuration.index = index;
    if (consensus_raft_config(entry->payload, &e.configuration.conf) != 0) {
        fatal("consensus", "malformed Raft configuration index=%llu",
              (unsigned long long)index);
    }
    (void)consensus_step(c, &e, NULL);
}

/* A follower learns of a commit only with the next append, and libraft sends
 * none when the commit index moves: an empty one, behind what the peer has. */
void consensus_push_commit(struct consensus *c, uint64_t node)
{
    uint64_t commit = raft_commit_index(&c->raft);
    if (c->deferred[node].index < commit) {
        consensus_release(c, CLUSTER_NODE_BIT(node));
    }
    uint64_t match = consensus_match(c, node);
    uint64_t reach = match < commit ? match : commit;
    /* Only what is news: the answer to a push must not cause the next one. */
    if (libraft_state(&c->raft) != RAFT_LEADER || c->told[node] >= reach ||
        (c->linked & CLUSTER_NODE_BIT(node)) == 0) {
        return;
    }
    const struct log_entry *e = log_cache_get(&c->cache, match);
    if (e == NULL) {
        return;
    }
    struct consensus_message m = {.type = CONSENSUS_APPEND,
                                  .term = raft_current_term(&c->raft),
                                  .index = match,
                                  .index_term = e->term,
                                  .other = commit};
    struct buf *frame = consensus_frame_begin(c);
    consensus_message_encode(frame, &m);
    frame_send(c, node, frame);
    c->told[node] = reach;
}

bool consensus_has_told_commit(const struct consensus *c, uint64_t node)
{
    return c->told[node] >= raft_commit_index(&c->raft);
}
