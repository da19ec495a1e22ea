/* A hash index from the hashes of values to the 32-bit positions at which the
 * caller keeps them. An entry takes 8 bytes, and 11 to 22 with the free slots
 * of a growing index. It has 256 shards, so a resize moves only a small part.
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
        struct position_slot *slots;
        uint32_t capacity; /* 0, or a power of two */
        uint32_t count;
    } shards[POSITION_INDEX_SHARDS];
};

/* Is the value that is sought at this position? */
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
/* The entry must exist. */
void position_index_remove(struct position_index *index, uint64_t hash,
                           uint32_t position);
void position_index_close(struct position_index *index);

#endif
