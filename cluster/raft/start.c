#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/raft/internal.h"

#include <assert.h>
#include <stdio.h>

/* Enough for peers that answer late; libraft's own 32 would be the rate. */
enum { INFLIGHT_ENTRIES_MAX = 4096 };
enum { SNAPSHOT_REQUEST_MS = 1000 };

#define REPAIR ERROR_DAMAGE_ADVICE

/* ---- start and end */

static int start_check(const struct consensus_start *s, char *error)
{
    for (size_t i = 1; i < s->n; i++) {
        if (s->records[i].index != s->records[i - 1].index + 1 ||
            s->records[i].term < s->records[i - 1].term) {
            (void)snprintf(error, 256,
                           "the log has a gap after index %llu; " REPAIR,
                           (unsigned long long)s->records[i - 1].index);
            return ERR_CORRUPT;
        }
    }
    if (s->n == 0) {
        return 0;
    }
    bool whole = s->index > 0 ? s->records[0].index <= s->index + 1
                              : s->records[0].index == 1 &&
                                    s->records[0].type == RAFT_CHANGE;
    if (!whole) {
        (void)snprintf(error, 256,
                       "the log begins at index %llu but the state ends at "
                       "index %llu: part of the data is lost; " REPAIR,
                       (unsigned long long)s->records[0].index,
                       (unsigned long long)s->index);
        return ERR_CORRUPT;
    }
    return 0;
}

/* A checkpoint may be newer than the log, which then says nothing. */
static bool start_log_usable(const struct consensus_start *s)
{
    if (s->n == 0) {
        return false;
    }
    uint64_t first = s->records[0].index;
    if (s->index == 0 || first == s->index + 1) {
        return true;
    }
    return s->records[s->n - 1].index >= s->index &&
           s->records[s->index - first].term == s->index_term;
}

static void start_records(struct consensus *c, const struct core_record *in,
                          size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct log_block *b = log_block_create(in[i].payload.len);
        if (in[i].payload.len > 0) {
            memcpy(b->data, in[i].payload.p, in[i].payload.len);
        }
        struct log_entry e = {.term = in[i].term,
                              .type = in[i].type,
                              .block = b,
                              .payload = bytes_of(b->data, in[i].payload.len)};
        log_cache_append(&c->cache, &e);
        log_block_unref(b);
    }
}

/* The cache holds what START shall see. */
static void start_log(struct consensus *c, const struct consensus_start *s)
{
    if (start_log_usable(s)) {
        log_cache_init(&c->cache, s->records[0].index);
        start_records(c, s->records, s->n);
        return;
    }
    log_cache_init(&c->cache, s->index + 1);
    /* Also one without entries: it may go on elsewhere, when the state came
     * from others and the node ended before its log was told. */
    c->first_wipe = s->n > 0 || s->index > 0;
    if (s->index == 0 && s->bootstrap != NULL && s->term == 0) {
        struct buf conf = {0};
        consensus_config_encode(s->bootstrap, &conf);
        struct core_record first = {.index = 1,
                                    .term = 1,
                                    .type = RAFT_CHANGE,
                                    .payload = buf_bytes(&conf)};
        start_records(c, &first, 1);
        buf_close(&conf);
    }
}

/* The configuration in force: the latest one, committed or not. */
static struct bytes start_config(const struct consensus *c,
                                 const struct consensus_start *s)
{
    for (uint64_t i = c->cache.next; i > c->cache.first; i--) {
        const struct log_entry *e = log_cache_get(&c->cache, i - 1);
        if (e->type == CONSENSUS_CHANGE) {
            return e->payload;
        }
    }
    return s->config;
}

static bool start_sole_voter(const struct consensus *c,
                             const struct consensus_start *s)
{
    struct bytes encoded = start_config(c, s);
    struct consensus_config config;
    if (encoded.len == 0 || consensus_config_decode(encoded, &config) != 0) {
        return false;
    }
    bool self = false;
    bool others = false;
    for (size_t i = 0; i < config.n; i++) {
        bool own = config.servers[i].id == c->opt.id;
        self = self || (own && config.servers[i].voter);
        others = others || (!own && config.servers[i].voter);
    }
    return self && !others;
}

/* Term and vote to begin with. */
static void start_vote(const struct consensus *c,
                       const struct consensus_start *s, uint64_t newest,
                       struct raft_event *e)
{
    e->start.term = s->term;
    e->start.voted_for = s->voted_for;
    /* A term that was learnt from the state or the log, but whose own write
     * was lost: no vote was sent in it. */
    if (s->term < newest) {
        e->start.term = newest;
        e->start.voted_for = 0;
    }
    /* libraft lets a sole voter lead at once in the term it finds. If it led
     * that term before, a stand-by may hold entries of it that its own disk
     * lost, and others would get the same index and term (Raft 5.3). */
    if (s->term > 0 && start_sole_voter(c, s)) {
        e->start.term++;
        e->start.voted_for = c->opt.id;
    }
}

/* What the disk lacks: a term, the first entry, or that its log is void. */
static void start_write(struct consensus *c, const struct consensus_start *s,
                        const struct raft_event *e)
{
    bool bootstrapped = s->n == 0 && c->cache.next > c->cache.first;
    bool vote = e->start.term != s->term;
    if (!vote && !c->first_wipe) {
        return;
    }
    struct frames_write_op *w = consensus_write_begin(c);
    if (vote) {
        frames_vote(&c->outbox, w, e->start.term, e->start.voted_for);
    }
    if (bootstrapped) {
        frames_records(w, &c->cache, c->cache.first);
    }
    frames_write(&c->outbox, w);
}

static void start_raft(struct consensus *c, const struct consensus_start *s)
{
    size_t n = (size_t)(c->cache.next - c->cache.first);
    struct raft_entry *entries = consensus_entries(c, n);
    uint64_t newest = s->index_term;
    for (size_t i = 0; i < n; i++) {
        const struct log_entry *e =
            log_cache_get(&c->cache, c->cache.first + i);
        entries[i] =
            (struct raft_entry){.term = e->term,
                                .type = (enum raft_entry_type)e->type,
                                .buf = {.base = (void *)(uintptr_t)e->payload.p,
                                        .len = e->payload.len}};
        newest = e->term;
    }
    struct raft_event e = {.type = RAFT_START};
    struct raft_snapshot_metadata meta = {0};
    if (s->index > 0) {
        meta.index = s->index;
        meta.term = s->index_term;
        meta.configuration_index = s->config_index;
        if (consensus_raft_config(s->config, &meta.configuration) != 0) {
            fatal("consensus", "the checkpoint holds no configuration");
        }
        e.start.metadata = &meta;
    }
    start_vote(c, s, newest, &e);
    e.start.start_index = c->cache.first;
    e.start.entries = n > 0 ? entries : NULL;
    e.start.n_entries = (unsigned)n;
    start_write(c, s, &e);
    (void)consensus_step(c, &e, NULL);
}

static void start_core(struct consensus *c)
{
    memset(&c->raft, 0, sizeof(c->raft));
    if (raft_init(&c->raft, NULL, NULL, c->opt.id, CONSENSUS_PEER_ADDRESS) !=
        0) {
        fatal("consensus", "raft_init failed");
    }
    /* Nodes with alike seeds would stand against each other for ever. */
    raft_seed(&c->raft, (unsigned)hash_u64(c->opt.seed ^ c->opt.id << 32));
    libraft_disable_tracing(&c->raft);
    raft_set_pre_vote(&c->raft, true);
    raft_set_election_timeout(&c->raft, c->opt.election_ms);
    raft_set_heartbeat_timeout(&c->raft, c->opt.heartbeat_ms);
    /* libraft asks for no further snapshot until this has passed, if its own
     * has changed meanwhile. consensus_stream() ignores needless requests. */
    raft_set_install_snapshot_timeout(&c->raft, SNAPSHOT_REQUEST_MS);
    raft_set_max_inflight_entries(&c->raft, INFLIGHT_ENTRIES_MAX);
}

int consensus_create(struct consensus **out,
                     const struct consensus_options *opt,
                     const struct consensus_start *start, char *error)
{
    int rc = start_check(start, error);
    if (rc != 0) {
        return rc;
    }
    struct consensus *c = mem_zalloc(1, sizeof(*c));
    c->opt = *opt;
    c->now = start->now_ms;
    c->log_budget = UINT64_MAX;
    frames_init(&c->outbox, opt->world);
    start_core(c);
    start_log(c, start);
    *out = c;
    start_raft(c, start);
    return 0;
}

void consensus_bootstrap(struct consensus *c,
                         const struct consensus_config *first)
{
    assert(raft_current_term(&c->raft) == 0 && c->cache.next == 1);
    struct consensus_start start = {.now_ms = c->now, .bootstrap = first};
    raft_close(&c->raft, NULL);
    start_core(c);
    log_cache_close(&c->cache);
    start_log(c, &start);
    start_raft(c, &start);
}

void consensus_forget(struct consensus *c)
{
    struct raft_event e = {.type = RAFT_START};
    e.start.term = raft_current_term(&c->raft);
    e.start.voted_for = raft_voted_for(&c->raft);
    e.start.start_index = 1;
    raft_close(&c->raft, NULL);
    start_core(c);
    log_cache_reset(&c->cache, 1);
    log_sizes_close(&c->sizes);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        c->replays[id].active = false;
    }
    c->checkpoint.index = 0;
    c->first_wipe = true;
    frames_write(&c->outbox, consensus_write_begin(c));
    (void)consensus_step(c, &e, NULL);
}

void consensus_destroy(struct consensus *c)
{
    if (c == NULL) {
        return;
    }
    frames_close(&c->outbox);
    raft_configuration_close(&c->install.configuration);
    raft_close(&c->raft, NULL);
    log_cache_close(&c->cache);
    log_sizes_close(&c->sizes);
    buf_close(&c->checkpoint.config);
    buf_close(&c->scratch);
    mem_free(c->entries);
    mem_free(c);
}
