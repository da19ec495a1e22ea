/* Nodes that are no more than their Raft: elections and links are made by hand,
 * time moves in steps of one millisecond. */
#ifndef TESTS_CLUSTER_CONSENSUS_FIXTURE_H
#define TESTS_CLUSTER_CONSENSUS_FIXTURE_H

#include "cluster/raft/consensus.h"

#include "base/mem.h"

#include <criterion/criterion.h>
#include <stdio.h>

enum { N = 5, QUEUE = 4096, ELECTION = 500 };

struct peer {
    uint64_t id;
    struct consensus *raft;
    struct core_world world;
    uint64_t op; /* last write given out */
    bool disk;   /* writes become durable */
    bool timer;  /* may time out */
    uint64_t votes_held;
    size_t streams;
    uint64_t most_waited; /* bytes, for one other */
    struct stored {
        uint64_t term;
        uint8_t type;
        struct buf payload;
    } *log; /* by index */
    size_t log_cap;
    uint64_t trimmed;
    uint64_t reads[N + 1]; /* first index of the pending read, by peer */
    bool reads_hang;
    uint64_t entries_read;
};

struct frame {
    uint64_t from, to;
    struct buf bytes;
};

static struct peer peers[N + 1];
static uint64_t linked[N + 1];
static struct frame queue[QUEUE];
static size_t first, next;
static uint64_t now = 1000;

static inline void world_write(void *ctx, const struct core_write *w)
{
    struct peer *p = ctx;
    p->op = w->op;
    p->trimmed = w->trim_to > p->trimmed ? w->trim_to : p->trimmed;
    for (size_t i = 0; i < w->n; i++) {
        const struct core_record *r = &w->records[i];
        size_t had = p->log_cap;
        p->log = mem_grow(p->log, &p->log_cap, r->index + 1, sizeof(*p->log));
        memset(p->log + had, 0, (p->log_cap - had) * sizeof(*p->log));
        struct stored *s = &p->log[r->index];
        s->term = r->term;
        s->type = r->type;
        buf_clear(&s->payload);
        buf_add(&s->payload, r->payload.p, r->payload.len);
    }
}

static inline void log_free(struct peer *p)
{
    for (size_t i = 0; i < p->log_cap; i++) {
        buf_close(&p->log[i].payload);
    }
    mem_free(p->log);
    p->log = NULL;
    p->log_cap = 0;
}

/* Answers the pending reads, with one entry each. */
static inline void reads_finish(struct peer *p)
{
    for (uint64_t node = 1; node <= N && !p->reads_hang; node++) {
        uint64_t index = p->reads[node];
        if (index == 0) {
            continue;
        }
        const struct stored *s = &p->log[index];
        struct core_record r = {index, s->term, s->type,
                                buf_bytes(&s->payload)};
        p->reads[node] = 0;
        p->entries_read++;
        consensus_log_read(p->raft, node, &r, index > p->trimmed ? 1 : 0);
    }
}

static inline uint64_t world_waiting(void *ctx, uint64_t node)
{
    const struct peer *p = ctx;
    uint64_t bytes = 0;
    for (size_t i = first; i < next; i++) {
        const struct frame *f = &queue[i % QUEUE];
        bytes += f->from == p->id && f->to == node ? f->bytes.len : 0;
    }
    return bytes;
}

static inline void world_send(void *ctx, uint64_t to, struct bytes bytes)
{
    struct peer *p = ctx;
    if ((linked[p->id] & CLUSTER_NODE_BIT(to)) != 0) {
        struct frame *f = &queue[next++ % QUEUE];
        *f = (struct frame){.from = p->id, .to = to};
        buf_add(&f->bytes, bytes.p, bytes.len);
        uint64_t waits = world_waiting(ctx, to);
        p->most_waited = waits > p->most_waited ? waits : p->most_waited;
    }
}

static inline void world_stream(void *ctx, uint64_t node, uint64_t at_least)
{
    (void)node;
    (void)at_least;
    ((struct peer *)ctx)->streams++;
}

static inline void world_read(void *ctx, uint64_t node, uint64_t from,
                              uint64_t to, size_t bytes_max)
{
    struct peer *p = ctx;
    cr_assert_eq(p->reads[node], 0, "one read per peer");
    p->reads[node] = from;
}

static inline void world_store(void *ctx, uint64_t incarnation)
{
    (void)ctx;
    (void)incarnation;
}

static inline void config_of(struct consensus_config *c, size_t n)
{
    c->n = n;
    for (size_t i = 0; i < n; i++) {
        c->servers[i].id = i + 1;
        c->servers[i].voter = true;
        (void)snprintf(c->servers[i].address, sizeof(c->servers[i].address),
                       "n%zu:1", i + 1);
    }
}

/* The caller closes it. */
static inline struct buf config_encoded(size_t n)
{
    static struct consensus_config config;
    struct buf encoded = {0};
    config_of(&config, n);
    consensus_config_encode(&config, &encoded);
    return encoded;
}

static inline void peer_start(uint64_t id, const struct consensus_start *start)
{
    struct peer *p = &peers[id];
    log_free(p);
    *p = (struct peer){.id = id, .disk = true};
    world_write(p, &(struct core_write){.records = start->records,
                                        .n = start->n});
    p->world = (struct core_world){.write = world_write,
                                   .send = world_send,
                                   .waiting = world_waiting,
                                   .stream_snapshot = world_stream,
                                   .read_log = world_read,
                                   .store_incarnation = world_store,
                                   .ctx = p};
    struct consensus_options opt = {.id = id,
                                    .seed = id,
                                    .election_ms = ELECTION,
                                    .heartbeat_ms = 50,
                                    .cache_bytes_max = 1 << 20,
                                    .world = &p->world};
    char error[256];
    cr_assert_eq(consensus_create(&p->raft, &opt, start, error), 0);
    consensus_turn(p->raft, now);
}

static inline void peer_create(uint64_t id, size_t members)
{
    static struct consensus_config config;
    config_of(&config, members);
    struct consensus_start start = {.now_ms = now,
                                    .bootstrap = members > 0 ? &config : NULL};
    peer_start(id, &start);
}

static inline void link_set(uint64_t a, uint64_t b, bool up)
{
    uint64_t ends[2] = {a, b};
    for (int i = 0; i < 2 && a != b; i++) {
        linked[ends[i]] &= ~CLUSTER_NODE_BIT(ends[1 - i]);
        linked[ends[i]] |= up ? CLUSTER_NODE_BIT(ends[1 - i]) : 0;
        consensus_link(peers[ends[i]].raft, ends[1 - i], up);
    }
}

static inline void isolate(uint64_t id)
{
    for (uint64_t i = 1; i <= N; i++) {
        if (peers[i].raft != NULL) {
            link_set(id, i, false);
        }
    }
}

static inline void pump(uint64_t ms)
{
    for (uint64_t end = now + ms; now < end; now++) {
        for (uint64_t i = 1; i <= N; i++) {
            struct peer *p = &peers[i];
            if (p->raft == NULL) {
                continue;
            }
            consensus_turn(p->raft, now);
            if (p->disk && p->op != 0) {
                uint64_t op = p->op;
                p->op = 0;
                consensus_written(p->raft, op);
            }
            reads_finish(p);
            bool leads = consensus_role(p->raft) == CLUSTER_LEADER;
            if (p->timer || leads) {
                consensus_timeout(p->raft);
            }
        }
        size_t stop = next;
        while (first < stop) {
            struct frame *f = &queue[first++ % QUEUE];
            bool open = (linked[f->from] & CLUSTER_NODE_BIT(f->to)) != 0;
            if (open) {
                consensus_receive(peers[f->to].raft, f->from,
                                  buf_bytes(&f->bytes));
            }
            buf_close(&f->bytes);
        }
    }
}

/* Nobody votes while it believes in a leader: all lose touch until they have
 * given it up. */
static inline void forget_leaders(void)
{
    uint64_t before[N + 1];
    memcpy(before, linked, sizeof(before));
    for (uint64_t i = 1; i <= N; i++) {
        peers[i].timer = true;
        linked[i] = 0;
    }
    pump(2 * ELECTION + 100);
    memcpy(linked, before, sizeof(before));
}

/* Only this one may time out from here on, so that nobody else stands. */
static inline bool elect(uint64_t id, uint64_t ms)
{
    forget_leaders();
    for (uint64_t i = 1; i <= N; i++) {
        peers[i].timer = i == id;
    }
    for (uint64_t end = now + ms; now < end;) {
        if (consensus_role(peers[id].raft) == CLUSTER_LEADER) {
            return true;
        }
        pump(10);
    }
    return consensus_role(peers[id].raft) == CLUSTER_LEADER;
}

static inline bool submit(uint64_t id, const char *text)
{
    size_t len = strlen(text);
    struct log_block *b = log_block_create(len);
    memcpy(b->data, text, len);
    struct bytes payload = bytes_of(b->data, len);
    bool ok = consensus_submit(peers[id].raft, b, &payload, 1);
    log_block_unref(b);
    return ok;
}

static inline bool holds(uint64_t id, uint64_t index, const char *text)
{
    const struct log_entry *e = consensus_entry(peers[id].raft, index);
    return e != NULL && bytes_equal_str(e->payload, text);
}

static inline void all_create(size_t n)
{
    for (uint64_t i = 1; i <= n; i++) {
        peer_create(i, n);
    }
    for (uint64_t a = 1; a <= n; a++) {
        for (uint64_t b = a + 1; b <= n; b++) {
            link_set(a, b, true);
        }
    }
}

static inline void all_destroy(void)
{
    for (uint64_t i = 1; i <= N; i++) {
        consensus_destroy(peers[i].raft);
        peers[i].raft = NULL;
        log_free(&peers[i]);
    }
    while (first < next) {
        buf_close(&queue[first++ % QUEUE].bytes);
    }
}

#endif
