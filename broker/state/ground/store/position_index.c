/* Each shard uses linear probing, with deletion by backward shift. */
#include "broker/state/ground/store/position_index.h"

#include "base/mem.h"

#include <assert.h>

#define CAPACITY_MIN 8U
/* A probe often passes so many slots, and then reaches the next cache line. */
#define PROBE_SLOTS 8U

struct position_slot {
    uint32_t tag; /* its low bits are the home slot; 0: free */
    uint32_t position;
};

static uint32_t tag_of(uint64_t hash)
{
    return (uint32_t)hash | UINT32_C(1) << 31;
}

static unsigned shard_of(uint64_t hash)
{
    return (unsigned)(hash >> 32) % POSITION_INDEX_SHARDS;
}

static void insert(struct position_shard *shard, struct position_slot slot)
{
    uint32_t mask = shard->capacity - 1;
    uint32_t at = slot.tag & mask;
    while (shard->slots[at].tag != 0) {
        at = (at + 1) & mask;
    }
    shard->slots[at] = slot;
}

static void resize(struct position_shard *shard, uint32_t capacity)
{
    const struct position_shard old = *shard;
    shard->slots = mem_zalloc(capacity, sizeof *shard->slots);
    shard->capacity = capacity;
    for (uint32_t i = 0; i < old.capacity; i++) {
        if (old.slots[i].tag != 0) {
            insert(shard, old.slots[i]);
        }
    }
    mem_free(old.slots);
}

void position_index_add(struct position_index *index, uint64_t hash,
                        uint32_t position)
{
    struct position_shard *shard = &index->shards[shard_of(hash)];
    if (shard->count >= shard->capacity / 4 * 3) {
        resize(shard,
               shard->capacity == 0 ? CAPACITY_MIN : shard->capacity * 2);
    }
    insert(shard, (struct position_slot){tag_of(hash), position});
    shard->count++;
}

bool position_index_contains(const struct position_index *index, uint64_t hash,
                             position_match_fn *matches, const void *ctx)
{
    const struct position_shard *shard = &index->shards[shard_of(hash)];
    if (shard->count == 0) {
        return false;
    }
    uint32_t tag = tag_of(hash);
    uint32_t mask = shard->capacity - 1;
    for (uint32_t at = tag & mask; shard->slots[at].tag != 0;
         at = (at + 1) & mask) {
        if (shard->slots[at].tag == tag &&
            matches(ctx, shard->slots[at].position)) {
            return true;
        }
    }
    return false;
}

void position_index_prefetch(const struct position_index *index,
                             const uint64_t *hashes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct position_shard *shard =
            &index->shards[shard_of(hashes[i])];
        if (shard->count > 0) {
            uint32_t mask = shard->capacity - 1;
            uint32_t tag = tag_of(hashes[i]);
            __builtin_prefetch(&shard->slots[tag & mask], 1);
            __builtin_prefetch(&shard->slots[(tag + PROBE_SLOTS) & mask], 1);
        }
    }
}

void position_index_remove(struct position_index *index, uint64_t hash,
                           uint32_t position)
{
    struct position_shard *shard = &index->shards[shard_of(hash)];
    assert(shard->count > 0);
    struct position_slot *slots = shard->slots;
    uint32_t tag = tag_of(hash);
    uint32_t mask = shard->capacity - 1;
    uint32_t hole = tag & mask;
    while (slots[hole].tag != tag || slots[hole].position != position) {
        assert(slots[hole].tag != 0);
        hole = (hole + 1) & mask;
    }
    for (uint32_t at = (hole + 1) & mask; slots[at].tag != 0;
         at = (at + 1) & mask) {
        /* It may move back unless its home lies after the hole. */
        if (((at - slots[at].tag) & mask) >= ((at - hole) & mask)) {
            slots[hole] = slots[at];
            hole = at;
        }
    }
    slots[hole] = (struct position_slot){0};
    shard->count--;
    if (shard->capacity > CAPACITY_MIN && shard->count < shard->capacity / 8) {
        resize(shard, shard->capacity / 2);
    }
}

void position_index_close(struct position_index *index)
{
    for (unsigned i = 0; i < POSITION_INDEX_SHARDS; i++) {
        mem_free(index->shards[i].slots);
        index->shards[i] = (struct position_shard){0};
    }
}
