/* The simplest machine: each command adds a unique number to a chain. Knows
 * over all lives which were acknowledged, and that none came twice. */
#include "tests/sim/sim.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"

enum { PENDING_MAX = 64 };

/* Shared by all nodes of a run. */
struct append_shared {
    uint64_t made;       /* numbers given out */
    struct u64map where; /* number -> index at which it was applied */
};

struct append {
    struct sim_node *node;
    struct append_shared *shared;
    uint64_t count, chain; /* the replicated state */
    bool open;
    uint64_t pending;  /* of this node's clients */
    uint64_t barriers; /* not reached yet */
};

static struct append_shared *shared_of(struct sim_node *node)
{
    void **slot = sim_node_shared(node);
    if (*slot == NULL) {
        *slot = mem_zalloc(1, sizeof(struct append_shared));
    }
    return *slot;
}

static void *append_create(struct sim_node *node)
{
    struct append *a = mem_zalloc(1, sizeof(*a));
    a->node = node;
    a->shared = shared_of(node);
    return a;
}

static void *append_load(struct sim_node *node, struct bytes saved)
{
    struct append *a = append_create(node);
    struct reader r = reader_of(saved);
    a->count = reader_u64(&r);
    a->chain = reader_u64(&r);
    if (!reader_done(&r)) {
        sim_fail("a saved state cannot be read");
    }
    return a;
}

static void append_destroy(void *m)
{
    mem_free(m);
}

static void append_apply(void *m, const struct cluster_entry *e)
{
    struct append *a = m;
    struct reader r = reader_of(e->payload);
    uint64_t number = reader_u64(&r);
    a->count++;
    a->chain = hash_u64(a->chain ^ number ^ e->index ^ e->stamp_ms << 20);
    uint64_t known = (uint64_t)(uintptr_t)u64map_get(&a->shared->where, number);
    if (known == 0) {
        (void)u64map_put(&a->shared->where, number, (void *)e->index);
    } else if (known != e->index && !sim_node_is_outsider(a->node)) {
        sim_fail("command %llu was applied at %llu and at %llu",
                 (unsigned long long)number, (unsigned long long)known,
                 (unsigned long long)e->index);
    }
    if (e->mine) {
        a->pending--;
        if (e->cookie != number) {
            sim_fail("command %llu came with cookie %llu",
                     (unsigned long long)number, (unsigned long long)e->cookie);
        }
    }
}

static void append_node(void *m, const struct cluster_entry *at, uint64_t node,
                        uint64_t incarnation)
{
    struct append *a = m;
    a->chain = hash_u64(a->chain ^ at->index ^ node << 32 ^ incarnation);
}

static void append_level(void *m, const struct cluster_entry *at,
                         uint32_t level)
{
    struct append *a = m;
    a->chain = hash_u64(a->chain ^ at->index ^ level);
}

static void append_open(void *m, uint64_t incarnation)
{
    (void)incarnation;
    ((struct append *)m)->open = true;
}

static void append_closed(void *m, uint64_t incarnation)
{
    struct append *a = m;
    (void)incarnation;
    a->open = false;
    if (a->pending != 0 || a->barriers != 0) {
        sim_fail("node %llu closed with %llu proposals and %llu barriers "
                 "unaccounted for",
                 (unsigned long long)sim_node_id(a->node),
                 (unsigned long long)a->pending,
                 (unsigned long long)a->barriers);
    }
}

static void append_lost(void *m, uint64_t cookie)
{
    (void)cookie;
    ((struct append *)m)->pending--;
}

static void append_barrier(void *m, uint64_t cookie, bool ok)
{
    (void)cookie;
    (void)ok;
    ((struct append *)m)->barriers--;
}

static void append_role(void *m, enum cluster_role role, uint64_t leader,
                        uint64_t term)
{
}

static uint64_t append_hash(const void *m)
{
    const struct append *a = m;
    return a->chain ^ a->count;
}

static void append_save(const void *m, struct buf *out)
{
    const struct append *a = m;
    buf_add_u64(out, a->count);
    buf_add_u64(out, a->chain);
}

static void append_step(void *m, struct rand *random, bool calm)
{
    struct append *a = m;
    uint64_t n = calm ? 1 : rand_below(random, 5);
    for (uint64_t i = 0; i < n && a->open && a->pending < PENDING_MAX; i++) {
        uint8_t payload[200] = {0};
        uint64_t number = ++a->shared->made;
        for (int b = 0; b < 8; b++) {
            payload[b] = (uint8_t)(number >> (56 - 8 * b));
        }
        size_t len = 8 + (size_t)rand_below(random, sizeof(payload) - 8);
        if (sim_node_propose(a->node, bytes_of(payload, len), number) == 0) {
            a->pending++;
        }
    }
    if (calm || rand_below(random, 4) == 0) {
        sim_node_read(a->node);
        a->barriers++;
        uint64_t back = rand_below(random, 4);
        uint64_t applied = sim_node_applied(a->node);
        sim_node_barrier(a->node, applied > back ? applied - back : 0,
                         ++a->shared->made);
    }
}

static void append_verdict(const void *m)
{
    const struct append *a = m;
    if (a->pending != 0 || a->barriers != 0) {
        sim_fail("node %llu: proposals or barriers never came back",
                 (unsigned long long)sim_node_id(a->node));
    }
}

static void append_forget(void *shared)
{
    struct append_shared *s = shared;
    if (s != NULL) {
        u64map_close(&s->where);
        mem_free(s);
    }
}

static const struct cluster_events append_events = {
    .apply = append_apply,
    .node_up = append_node,
    .node_down = append_node,
    .level = append_level,
    .incarnation_open = append_open,
    .incarnation_closed = append_closed,
    .proposal_lost = append_lost,
    .barrier_done = append_barrier,
    .role = append_role,
};

const struct sim_machine sim_append = {
    .name = "append",
    .entry_bytes_max = 4096,
    .create = append_create,
    .load = append_load,
    .destroy = append_destroy,
    .events = &append_events,
    .hash = append_hash,
    .hash_every = 1,
    .save = append_save,
    .step = append_step,
    .verdict = append_verdict,
    .forget = append_forget,
};

const struct sim_machine sim_mistakes = {
    .name = "mistakes",
    .entry_bytes_max = 4096,
    .create = append_create,
    .load = append_load,
    .destroy = append_destroy,
    .events = &append_events,
    .hash = append_hash,
    .hash_every = 1,
    .save = append_save,
    .step = append_step,
    .drive = sim_mistakes_drive,
    .forget = append_forget,
};

const struct sim_machine sim_elections = {
    .name = "elections",
    .entry_bytes_max = 4096,
    .create = append_create,
    .load = append_load,
    .destroy = append_destroy,
    .events = &append_events,
    .hash = append_hash,
    .hash_every = 1,
    .save = append_save,
    .step = append_step,
    .drive = sim_elections_drive,
    .forget = append_forget,
};
