/* A hash index from the hashes of values to the 32-bit positions at which the
 * caller keeps them. Positions are added in rising order, may wrap, and expire
 * oldest first. Expiry touches no entry: a later one takes its slot.
 *
 * An entry takes 13 to 22 bytes, with the free slots of a growing index. There
 * are 256 shards, so a resize moves only a small part.
 * Owner: the containing object's thread. */
#ifndef BROKER_STATE_GROUND_STORE_POSITION_INDEX_H
#define BROKER_STATE_GROUND_STORE_POSITION_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define POSITION_INDEX_SHARDS 256U

/* Zero-initialised is empty and valid. */
struct position_index {
    struct position_shard {
        struct position_bucket *buckets;
        uint32_t size; /* in buckets */
    } shards[POSITION_INDEX_SHARDS];
    uint32_t first, span; /* the positions that have not expired */
    uint32_t count;       /* entries among them */
    uint32_t next_shrink; /* a shard */
};

/* Is the value that is sought at this position? It has not expired, but may
 * be one that was only added before the positions wrapped. */
typedef bool position_match_fn(const void *ctx, uint32_t position);

/* All 64 bits of a hash must be uniform. Equal hashes are allowed. */
void position_index_add(struct position_index *index, uint64_t hash,
                        uint32_t position);
bool position_index_contains(const struct position_index *index, uint64_t hash,
                             position_match_fn *matches, const void *ctx);
/* Starts to load the memory that calls with these hashes will need. Loads that
 * start together wait for their address translations together. */
void position_index_prefetch(const struct position_index *index,
                             const uint64_t *hashes, size_t count);
/* Drops the `count` entries that lie before the position `first`. */
void position_index_expire(struct position_index *index, uint32_t first,
                           uint32_t count);
void position_index_close(struct position_index *index);

#endif
