/* Sizes of the log entries that have left the cache and are on disk only. They
 * are sampled, so that memory does not grow with the number of entries.
 * Owner: the cluster thread. */
#ifndef CLUSTER_RAFT_LOG_SIZES_H
#define CLUSTER_RAFT_LOG_SIZES_H

#include "cluster/raft/log_cache.h"

struct log_size {
    uint64_t index;
    uint64_t before; /* the cache's running sum before this entry */
};

/* Zero-initialize before use. */
struct log_sizes {
    struct log_size *samples; /* by rising index */
    size_t n, cap;
};

void log_sizes_close(struct log_sizes *s);

/* Call before entries are dropped from the front of the cache. Samples are at
 * least `spacing` bytes apart. */
void log_sizes_sample(struct log_sizes *s, const struct log_cache *cache,
                      uint64_t spacing);
/* The entries before `first` were deleted from the disk. */
void log_sizes_trim(struct log_sizes *s, uint64_t first);

/* Like log_cache_within(), over disk and cache together. `last` is in the
 * cache. Beyond the cache, the result is rounded up to a sample. */
uint64_t log_sizes_within(const struct log_sizes *s,
                          const struct log_cache *cache, uint64_t last,
                          uint64_t bytes);

#endif
