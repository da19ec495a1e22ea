/* Each shard is an array of buckets of one cache line. An entry whose home is
 * full goes to the next bucket with room. Each bucket remembers the newest
 * entry that has passed it, so a lookup goes on only until that one expires. */
#include "broker/state/ground/store/position_index.h"

#include "base/mem.h"
#include "base/prefetch.h"

#include <assert.h>

#define SLOTS 7U
/* Entries in a bucket, on average and in 256ths. */
#define LOAD_ONE     UINT64_C(256)
#define LOAD_RESIZED (3 * LOAD_ONE)
#define LOAD_MAX     (5 * LOAD_ONE)

/* Index SLOTS is the newest entry that has passed the bucket. */
struct position_bucket {
    uint32_t tags[SLOTS + 1]; /* 0: never used */
    uint32_t positions[SLOTS + 1];
};

static uint32_t tag_of(uint64_t hash)
{
    return (uint32_t)hash | 1;
}

static unsigned shard_of(uint64_t hash)
{
    return (unsigned)(hash >> 32) % POSITION_INDEX_SHARDS;
}

static uint32_t home_of(const struct position_shard *shard, uint32_t tag)
{
    return (uint32_t)((uint64_t)tag * shard->size >> 32);
}

static uint32_t after(const struct position_shard *shard, uint32_t at)
{
    return at + 1 < shard->size ? at + 1 : 0;
}

static bool is_live(const struct position_index *index,
                    const struct position_bucket *bucket, unsigned slot)
{
    return bucket->tags[slot] != 0 &&
           bucket->positions[slot] - index->first < index->span;
}

/* A bit for each live slot. Branches on single slots would be mispredicted. */
static unsigned live_slots(const struct position_index *index,
                           const struct position_bucket *bucket)
{
    unsigned live = 0;
    for (unsigned i = 0; i < SLOTS; i++) {
        unsigned used = bucket->tags[i] != 0;
        unsigned current = bucket->positions[i] - index->first < index->span;
        live |= (used & current) << i;
    }
    return live;
}

/* False if the shard is full. */
static bool insert(const struct position_index *index,
                   struct position_shard *shard, uint32_t tag,
                   uint32_t position)
{
    uint32_t at = home_of(shard, tag);
    for (uint32_t n = 0; n < shard->size; n++, at = after(shard, at)) {
        struct position_bucket *bucket = &shard->buckets[at];
        unsigned slot = (unsigned)__builtin_ctz(~live_slots(index, bucket));
        if (slot < SLOTS || !is_live(index, bucket, SLOTS) ||
            bucket->positions[SLOTS] - index->first < position - index->first) {
            bucket->tags[slot] = tag;
            bucket->positions[slot] = position;
        }
        if (slot < SLOTS) {
            return true;
        }
    }
    return false;
}

/* Shards do not count their entries: the hash spreads them evenly. The result
 * is in 256ths. */
static uint64_t expected_entries(const struct position_index *index)
{
    return (uint64_t)index->count * LOAD_ONE / POSITION_INDEX_SHARDS;
}

/* The new load depends on the shard, so that they do not all grow at once. */
static void resize(struct position_index *index, unsigned number)
{
    struct position_shard *shard = &index->shards[number];
    const struct position_shard old = *shard;
    uint64_t entries = 0;
    for (uint32_t i = 0; i < old.size; i++) {
        unsigned live = live_slots(index, &old.buckets[i]);
        entries += (uint64_t)__builtin_popcount(live) * LOAD_ONE;
    }
    uint64_t expected = expected_entries(index);
    entries = entries > expected ? entries : expected;
    uint64_t load =
        LOAD_RESIZED + number * LOAD_ONE / 4 / POSITION_INDEX_SHARDS;
    shard->size = (uint32_t)(entries / load + 1);
    shard->buckets = mem_zalloc(shard->size, sizeof *shard->buckets);
    for (uint32_t i = 0; i < old.size; i++) {
        const struct position_bucket *from = &old.buckets[i];
        for (unsigned live = live_slots(index, from); live != 0;
             live &= live - 1) {
            int slot = __builtin_ctz(live);
            bool fits =
                insert(index, shard, from->tags[slot], from->positions[slot]);
            assert(fits);
        }
    }
    mem_free(old.buckets);
}

void position_index_add(struct position_index *index, uint64_t hash,
                        uint32_t position)
{
    if (index->count == 0) {
        index->first = position;
    }
    assert(position - index->first >= index->span);
    unsigned number = shard_of(hash);
    struct position_shard *shard = &index->shards[number];
    index->span = position - index->first + 1;
    index->count++;
    if (expected_entries(index) > (uint64_t)shard->size * LOAD_MAX ||
        !insert(index, shard, tag_of(hash), position)) {
        resize(index, number);
        bool fits = insert(index, shard, tag_of(hash), position);
        assert(fits);
    }
}

bool position_index_contains(const struct position_index *index, uint64_t hash,
                             position_match_fn *matches, const void *ctx)
{
    const struct position_shard *shard = &index->shards[shard_of(hash)];
    uint32_t tag = tag_of(hash);
    uint32_t at = home_of(shard, tag);
    for (uint32_t n = 0; n < shard->size; n++, at = after(shard, at)) {
        const struct position_bucket *bucket = &shard->buckets[at];
        for (unsigned i = 0; i < SLOTS; i++) {
            if (bucket->tags[i] == tag && is_live(index, bucket, i) &&
                matches(ctx, bucket->positions[i])) {
                return true;
            }
        }
        if (!is_live(index, bucket, SLOTS)) {
            break;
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
        if (shard->size > 0) {
            uint32_t home = home_of(shard, tag_of(hashes[i]));
            prefetch_memory(&shard->buckets[home]);
            prefetch_memory(&shard->buckets[after(shard, home)]);
        }
    }
}

void position_index_expire(struct position_index *index, uint32_t first,
                           uint32_t count)
{
    assert(count <= index->count);
    index->count -= count;
    if (index->count == 0) {
        position_index_close(index);
        return;
    }
    assert(first - index->first < index->span);
    index->span -= first - index->first;
    index->first = first;
    unsigned number = index->next_shrink++ % POSITION_INDEX_SHARDS;
    if ((uint64_t)index->shards[number].size * LOAD_ONE >
        expected_entries(index) + LOAD_MAX) {
        resize(index, number);
    }
}

void position_index_close(struct position_index *index)
{
    for (unsigned i = 0; i < POSITION_INDEX_SHARDS; i++) {
        mem_free(index->shards[i].buckets);
    }
    *index = (struct position_index){0};
}
