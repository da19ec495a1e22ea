#include "cluster/raft/log_sizes.h"

#include "base/mem.h"

#include <assert.h>

void log_sizes_close(struct log_sizes *s)
{
    mem_free(s->samples);
    *s = (struct log_sizes){0};
}

void log_sizes_sample(struct log_sizes *s, const struct log_cache *cache,
                      uint64_t spacing)
{
    if (s->n > 0 && cache->dropped - s->samples[s->n - 1].before <= spacing) {
        return;
    }
    s->samples = mem_grow(s->samples, &s->cap, s->n + 1, sizeof *s->samples);
    s->samples[s->n++] = (struct log_size){cache->first, cache->dropped};
}

/* Keeps the last sample at or before `first`: it bounds what follows it. */
void log_sizes_trim(struct log_sizes *s, uint64_t first)
{
    size_t gone = 0;
    while (gone + 1 < s->n && s->samples[gone + 1].index <= first) {
        gone++;
    }
    if (gone > 0) {
        s->n -= gone;
        memmove(s->samples, s->samples + gone, s->n * sizeof *s->samples);
    }
}

uint64_t log_sizes_within(const struct log_sizes *s,
                          const struct log_cache *cache, uint64_t last,
                          uint64_t bytes)
{
    const struct log_entry *end = log_cache_get(cache, last);
    assert(end != NULL);
    size_t low = 0;
    size_t high = s->n;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (end->sum - s->samples[mid].before <= bytes) {
            high = mid;
        } else {
            low = mid + 1;
        }
    }
    return low < s->n ? s->samples[low].index
                      : log_cache_within(cache, last, bytes);
}
