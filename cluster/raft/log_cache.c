#include "cluster/raft/log_cache.h"

#include "base/mem.h"

#include <assert.h>

struct log_block *log_block_create(size_t size)
{
    struct log_block *b = mem_alloc_populated(sizeof(*b) + size);
    b->refs = 1;
    return b;
}

struct log_block *log_block_ref(struct log_block *b)
{
    b->refs++;
    return b;
}

void log_block_unref(struct log_block *b)
{
    if (b != NULL && --b->refs == 0) {
        mem_free(b);
    }
}

static struct log_entry *slot(const struct log_cache *c, uint64_t index)
{
    return &c->ring[index & (c->cap - 1)];
}

void log_cache_init(struct log_cache *c, uint64_t next)
{
    *c = (struct log_cache){.first = next, .next = next};
}

void log_cache_close(struct log_cache *c)
{
    log_cache_trim(c, c->next - 1);
    mem_free(c->ring);
    c->ring = NULL;
    c->cap = 0;
}

void log_cache_reset(struct log_cache *c, uint64_t next)
{
    log_cache_trim(c, c->next - 1);
    c->first = next;
    c->next = next;
    c->dropped = c->sum;
}

static void grow(struct log_cache *c)
{
    struct log_cache old = *c;
    c->cap = old.cap == 0 ? 64 : old.cap * 2;
    c->ring = mem_alloc(c->cap * sizeof(*c->ring));
    for (uint64_t i = old.first; i < old.next; i++) {
        *slot(c, i) = *slot(&old, i);
    }
    mem_free(old.ring);
}

void log_cache_append(struct log_cache *c, const struct log_entry *e)
{
    if (c->next - c->first == c->cap) {
        grow(c);
    }
    struct log_entry *s = slot(c, c->next);
    *s = *e;
    if (s->block != NULL) {
        log_block_ref(s->block);
    }
    c->sum += e->payload.len + sizeof(*e);
    s->sum = c->sum;
    c->next++;
}

const struct log_entry *log_cache_get(const struct log_cache *c, uint64_t index)
{
    if (index < c->first || index >= c->next) {
        return NULL;
    }
    return slot(c, index);
}

void log_cache_truncate(struct log_cache *c, uint64_t from)
{
    assert(from >= c->first);
    while (c->next > from) {
        c->next--;
        log_block_unref(slot(c, c->next)->block);
    }
    c->sum = c->next == c->first ? c->dropped : slot(c, c->next - 1)->sum;
}

void log_cache_trim(struct log_cache *c, uint64_t to)
{
    while (c->first < c->next && c->first <= to) {
        c->dropped = slot(c, c->first)->sum;
        log_block_unref(slot(c, c->first)->block);
        c->first++;
    }
}

uint64_t log_cache_bytes(const struct log_cache *c)
{
    return c->sum - c->dropped;
}

static uint64_t sum_at(const struct log_cache *c, uint64_t index)
{
    if (index < c->first) {
        return c->dropped;
    }
    return index >= c->next ? c->sum : slot(c, index)->sum;
}

uint64_t log_cache_bytes_after(const struct log_cache *c, uint64_t after,
                               uint64_t last)
{
    return after >= last ? 0 : sum_at(c, last) - sum_at(c, after);
}

uint64_t log_cache_within(const struct log_cache *c, uint64_t last,
                          uint64_t bytes)
{
    uint64_t low = c->first;
    uint64_t high = last + 1;
    while (low < high) {
        uint64_t mid = low + (high - low) / 2;
        if (log_cache_bytes_after(c, mid - 1, last) <= bytes) {
            high = mid;
        } else {
            low = mid + 1;
        }
    }
    return low;
}
