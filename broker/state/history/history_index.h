/* Tells a search which parts of the history's lane it can skip. Each block of
 * HISTORY_BLOCK_RECORDS positions has a Bloom filter of its records' ids, names
 * and dedup-ids, and the time of its last record. That takes 6 bytes for each
 * record, and a search reads about one block in a thousand in vain.
 *
 * The index is neither stored nor replicated. It covers the lane from its front
 * up to `next`; after a load, the owner reads the lane to catch up.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_HISTORY_HISTORY_INDEX_H
#define BROKER_STATE_HISTORY_HISTORY_INDEX_H

#include "broker/state/history/history_record.h"

#define HISTORY_BLOCK_RECORDS 256U

struct history_block;

/* Zero-initialised is empty and valid. */
struct history_index {
    uint32_t lane; /* its number; 0: none */
    uint32_t base; /* the first position of the first block */
    uint32_t next; /* the first position that is not covered */
    struct history_block **blocks;
    size_t count, cap;
};

/* Call before the other functions whenever the lane may have changed. It
 * forgets what precedes `front`, or everything if this is another lane. */
void history_index_follow(struct history_index *index, uint32_t lane,
                          uint32_t front);

/* The key of a message's or a timer's number, and of a name or dedup_id. It
 * is a hash, which differs between processes. */
uint64_t history_id_key(uint64_t id);
uint64_t history_text_key(struct bytes text);

#define HISTORY_KEYS_MAX 7U
struct history_keys {
    uint64_t keys[HISTORY_KEYS_MAX];
    size_t count;
};
/* The keys that the record has once it is stored. A step's has no ids. */
void history_keys_of(struct history_keys *out,
                     const struct history_record *record);

/* Does nothing unless `position` is index->next. */
void history_index_add(struct history_index *index, uint32_t position,
                       uint64_t time_ms, const struct history_keys *keys);

struct history_range {
    uint32_t from;
    uint32_t span; /* 0: the rest of the lane, which is not covered */
};
/* The first positions, at or after `position`, that may hold a record with this
 * key (0: any) and a time of at least from_ms. `position` is within the
 * lane or at its end. Costs a cache miss for each block that it skips. */
struct history_range history_index_seek(const struct history_index *index,
                                        uint32_t position, uint64_t key,
                                        uint64_t from_ms);
void history_index_close(struct history_index *index);

#endif
