#include "base/counter.h"

#include "base/mem.h"

#include <assert.h>

/* One per thread that ever counted; only ever added to. */
struct block_node {
    struct counter_block block;
    struct block_node *next;
    char pad[64]; /* no cache line is shared with another thread's memory */
};

static _Atomic(struct block_node *) blocks;

_Thread_local struct counter_block *counter_mine;

struct counter_block *counter_block_register(void)
{
    if (counter_mine != NULL) {
        return counter_mine;
    }
    struct block_node *node = mem_zalloc(1, sizeof *node);
    node->next = atomic_load_explicit(&blocks, memory_order_relaxed);
    while (!atomic_compare_exchange_weak_explicit(&blocks, &node->next, node,
                                                  memory_order_release,
                                                  memory_order_relaxed)) {
    }
    counter_mine = &node->block;
    return counter_mine;
}

uint64_t counter_sum(enum counter c)
{
    assert((unsigned)c < COUNTER_MAX);
    uint64_t sum = 0;
    const struct block_node *node =
        atomic_load_explicit(&blocks, memory_order_acquire);
    for (; node != NULL; node = node->next) {
        sum += atomic_load_explicit(&node->block.v[c], memory_order_relaxed);
    }
    return sum;
}

uint64_t counter_connected(void)
{
    uint64_t came = counter_sum(COUNTER_CLIENT_CONNECTED);
    uint64_t went = counter_sum(COUNTER_CLIENT_DISCONNECTED);
    return came > went ? came - went : 0;
}

const char *counter_name(enum counter c)
{
    static const char *const names[COUNTER_MAX] = {
#define COUNTER_NAME(name, text) [COUNTER_##name] = (text),
        COUNTERS(COUNTER_NAME)
#undef COUNTER_NAME
    };
    assert((unsigned)c < COUNTER_MAX);
    return names[c];
}

/* ---- histograms */

const uint32_t latency_bounds_ms[LATENCY_BUCKETS] = {
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10000};

static void add(_Atomic uint64_t *to, uint64_t n)
{
    uint64_t old = atomic_load_explicit(to, memory_order_relaxed);
    atomic_store_explicit(to, old + n, memory_order_relaxed);
}

void latency_add(enum latency l, uint64_t from, uint64_t to)
{
    uint64_t ms = to > from ? to - from : 0;
    struct counter_block *b =
        counter_mine != NULL ? counter_mine : counter_block_register();
    size_t i = 0;
    while (i < LATENCY_BUCKETS && ms > latency_bounds_ms[i]) {
        i++;
    }
    add(&b->latency[l][i], 1);
    add(&b->latency[l][LATENCY_BUCKETS + 1], ms);
}

void latency_sum(enum latency l, struct latency_counts *out)
{
    *out = (struct latency_counts){0};
    const struct block_node *node =
        atomic_load_explicit(&blocks, memory_order_acquire);
    for (; node != NULL; node = node->next) {
        const _Atomic uint64_t *v = node->block.latency[l];
        for (size_t i = 0; i <= LATENCY_BUCKETS; i++) {
            out->in[i] += atomic_load_explicit(&v[i], memory_order_relaxed);
        }
        out->sum_ms +=
            atomic_load_explicit(&v[LATENCY_BUCKETS + 1], memory_order_relaxed);
    }
}
