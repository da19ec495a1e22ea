/* The top bits of a hash select a shard, and the next ones are its tag. A shard
 * is a table with linear probing whose entries are in order of tag. A slot's
 * position follows from its tag alone, so a shard can be rebuilt at any size in
 * one pass, and is always nearly full. */
#include "broker/state/ground/store/tag_index.h"

#include "base/mem.h"
#include "base/prefetch.h"

#include <assert.h>
#include <string.h>

#define SHARD_BITS  13U
#define TAG_BITS    22U
#define NUMBER_BITS 26U
#define SHARDS      (1U << SHARD_BITS)
#define NUMBER_MAX  ((1U << NUMBER_BITS) - 1)

/* A shard is rebuilt when it is this full, and is then as full as the second.
 */
#define FULL_PERCENT    92U
#define REBUILT_PERCENT 84U
/* Added to the home slots, and again after the last entry. */
#define SPARE_SLOTS 8U
/* One allocation for a whole shard would be rounded up by up to a quarter. */
#define BLOCK_SLOTS 512U
/* tag_index_step() works while more than this part of the entries is dropped.
 * Steady additions keep them below it. */
#define DROPPED_DIVISOR 8U
#define STEP_SLOTS      65536U
/* An addition moves about so many slots. */
#define PREFETCH_SLOTS   30U
#define CACHE_LINE_SLOTS 10U

_Static_assert(TAG_INDEX_PAGES_MAX < NUMBER_MAX, "a sweep must free a number");

/* Its value is `tag << NUMBER_BITS | number`; 0: it is empty. */
struct slot {
    uint16_t parts[3];
};

struct tag_shard {
    struct slot **blocks;
    struct slot
        *only_block; /* `blocks` points here, which saves a cache miss */
    uint32_t homes;  /* the slots at which a search can begin */
    uint32_t length; /* the last slot is empty */
    uint32_t count;
};

static uint64_t value_of(const struct slot *slot)
{
    return slot->parts[0] | (uint64_t)slot->parts[1] << 16U |
           (uint64_t)slot->parts[2] << 32U;
}

/* The low bits of a value have its page's number. */
static bool is_empty(const struct slot *slot)
{
    return (slot->parts[0] | (uint32_t)slot->parts[1] << 16U) == 0;
}

static struct slot slot_of(uint64_t value)
{
    return (struct slot){
        {(uint16_t)value, (uint16_t)(value >> 16U), (uint16_t)(value >> 32U)}};
}

static struct slot *slot_at(const struct tag_shard *s, uint32_t position)
{
    return &s->blocks[position / BLOCK_SLOTS][position % BLOCK_SLOTS];
}

static struct tag_shard *shard_of(const struct tag_index *index, uint64_t hash)
{
    return &index->shards[hash >> (64U - SHARD_BITS)];
}

/* The value of an entry for page 0. */
static uint64_t tag_of(uint64_t hash)
{
    return hash << SHARD_BITS >> (64U - TAG_BITS) << NUMBER_BITS;
}

static uint32_t home_of(const struct tag_shard *s, uint64_t value)
{
    return (uint32_t)((value >> NUMBER_BITS) * s->homes >> TAG_BITS);
}

/* The first slot from the value's home on that is empty, or not below it. */
static uint32_t seek(const struct tag_shard *s, uint64_t value)
{
    for (uint32_t position = home_of(s, value);; position++) {
        uint64_t found = value_of(slot_at(s, position));
        if (found == 0 || found >= value) {
            return position;
        }
    }
}

/* ---- shards */

static uint32_t block_count(const struct tag_shard *s)
{
    return (s->length + BLOCK_SLOTS - 1) / BLOCK_SLOTS;
}

static uint32_t block_length(const struct tag_shard *s, uint32_t block)
{
    uint32_t rest = s->length - block * BLOCK_SLOTS;
    return rest < BLOCK_SLOTS ? rest : BLOCK_SLOTS;
}

static void shard_close(struct tag_shard *s)
{
    for (uint32_t i = 0; i < block_count(s); i++) {
        mem_free(s->blocks[i]);
    }
    if (s->blocks != &s->only_block) {
        mem_free((void *)s->blocks);
    }
    *s = (struct tag_shard){0};
}

/* `values` are sorted. */
static void shard_init(struct tag_shard *s, const uint64_t *values,
                       uint32_t count)
{
    uint32_t homes = (uint32_t)(UINT64_C(100) * count / REBUILT_PERCENT);
    *s = (struct tag_shard){.homes = homes + SPARE_SLOTS, .count = count};
    uint32_t end = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t home = home_of(s, values[i]);
        end = (home > end ? home : end) + 1;
    }
    s->length = (end > s->homes ? end : s->homes) + SPARE_SLOTS;
    s->blocks =
        block_count(s) == 1
            ? &s->only_block
            : (struct slot **)mem_alloc(block_count(s) * sizeof(void *));
    for (uint32_t i = 0; i < block_count(s); i++) {
        s->blocks[i] = mem_zalloc(block_length(s, i), sizeof(struct slot));
    }
    end = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t home = home_of(s, values[i]);
        end = home > end ? home : end;
        *slot_at(s, end++) = slot_of(values[i]);
    }
}

static void free_number(struct tag_index *index, uint32_t number)
{
    index->unused = mem_grow(index->unused, &index->unused_cap,
                             index->unused_count + 1, sizeof *index->unused);
    index->unused[index->unused_count++] = number;
}

/* Leaves the dropped entries out, and makes room for more. */
static void rebuild(struct tag_index *index, struct tag_shard *s)
{
    uint64_t *values = mem_alloc(((size_t)s->count + 1) * sizeof *values);
    uint32_t count = 0;
    for (uint32_t block = 0; block < block_count(s); block++) {
        const struct slot *slot = s->blocks[block];
        for (uint32_t left = block_length(s, block); left > 0; left--) {
            uint64_t value = value_of(slot++);
            uint32_t number = value & NUMBER_MAX;
            if (index->stale[number] == 0) {
                values[count] = value;
                count += value != 0;
            } else if (--index->stale[number] == 0) {
                free_number(index, number);
            }
        }
    }
    index->entries -= s->count - count;
    index->dropped -= s->count - count;
    shard_close(s);
    shard_init(s, values, count);
    mem_free(values);
}

/* Returns the number of slots that it has looked at. */
static uint32_t sweep_next(struct tag_index *index)
{
    struct tag_shard *s = &index->shards[index->next_sweep];
    uint32_t length = s->length;
    index->next_sweep = (index->next_sweep + 1) % SHARDS;
    if (s->count > 0) {
        rebuild(index, s);
    }
    return length;
}

static bool needs_sweep(const struct tag_index *index)
{
    return index->dropped > SHARDS + index->entries / DROPPED_DIVISOR;
}

bool tag_index_step(struct tag_index *index)
{
    for (size_t slots = 0; slots < STEP_SLOTS && needs_sweep(index);) {
        slots += sweep_next(index);
    }
    return needs_sweep(index);
}

size_t tag_index_bytes(const struct tag_index *index)
{
    size_t bytes = index->page_cap * (sizeof(void *) + 1) +
                   index->unused_cap * sizeof *index->unused;
    for (size_t i = 0; index->shards != NULL && i < SHARDS; i++) {
        const struct tag_shard *s = &index->shards[i];
        bytes += sizeof *s + block_count(s) * sizeof(void *) +
                 s->length * sizeof(struct slot);
    }
    return bytes;
}

void tag_index_close(struct tag_index *index)
{
    for (size_t i = 0; index->shards != NULL && i < SHARDS; i++) {
        if (index->shards[i].blocks != NULL) {
            shard_close(&index->shards[i]);
        }
    }
    mem_free(index->shards);
    mem_free((void *)index->pages);
    mem_free(index->stale);
    mem_free(index->unused);
    *index = (struct tag_index){0};
}

/* ---- pages */

static uint32_t new_number(struct tag_index *index)
{
    uint32_t number = ++index->last_number;
    if (number >= index->page_cap) {
        index->pages = (void **)mem_grow((void *)index->pages, &index->page_cap,
                                         (size_t)number + 1, sizeof(void *));
        index->stale = mem_realloc(index->stale, index->page_cap);
        index->stale[0] = 0; /* the number of an empty slot */
    }
    index->stale[number] = 0;
    return number;
}

uint32_t tag_index_open_page(struct tag_index *index, void *page)
{
    assert(page != NULL);
    while (index->unused_count == 0 && index->last_number == NUMBER_MAX) {
        assert(index->dropped > 0);
        (void)sweep_next(index);
    }
    uint32_t number = index->unused_count > 0
                          ? index->unused[--index->unused_count]
                          : new_number(index);
    index->pages[number] = page;
    return number;
}

void tag_index_close_page(struct tag_index *index, uint32_t number,
                          uint8_t entries)
{
    assert(index->pages[number] != NULL);
    index->pages[number] = NULL;
    index->stale[number] = entries;
    index->dropped += entries;
    if (entries == 0) {
        free_number(index, number);
    }
}

/* ---- entries */

/* Moves the entries from this position up to the next empty slot by one.
 * Returns the position after that slot. */
static uint32_t insert_at(struct tag_shard *s, uint32_t position,
                          uint64_t value)
{
    while (value != 0) {
        uint32_t block = position / BLOCK_SLOTS;
        struct slot *first = slot_at(s, position);
        const struct slot *last = &s->blocks[block][block_length(s, block) - 1];
        const struct slot *end = first;
        while (end < last && !is_empty(end)) {
            end++;
        }
        uint64_t displaced = value_of(end);
        size_t count = (size_t)(end - first);
        memmove(first + 1, first, count * sizeof *first);
        *first = slot_of(value);
        value = displaced;
        position += (uint32_t)count + 1;
    }
    return position;
}

void tag_index_add(struct tag_index *index, uint64_t hash, uint32_t number)
{
    assert(index->pages[number] != NULL);
    if (index->shards == NULL) {
        index->shards = mem_zalloc(SHARDS, sizeof *index->shards);
    }
    struct tag_shard *s = shard_of(index, hash);
    if (s->blocks == NULL) {
        shard_init(s, NULL, 0);
    }
    uint64_t value = tag_of(hash) | number;
    uint32_t end = insert_at(s, seek(s, value), value);
    s->count++;
    index->entries++;
    if (UINT64_C(100) * s->count > (uint64_t)s->homes * FULL_PERCENT ||
        end == s->length) {
        rebuild(index, s);
    }
}

void tag_index_remove(struct tag_index *index, uint64_t hash, uint32_t number)
{
    struct tag_shard *s = shard_of(index, hash);
    uint64_t value = tag_of(hash) | number;
    uint32_t position = seek(s, value);
    assert(value_of(slot_at(s, position)) == value);
    while (value != 0) {
        value = value_of(slot_at(s, position + 1));
        value = home_of(s, value) <= position ? value : 0;
        *slot_at(s, position++) = slot_of(value);
    }
    s->count--;
    index->entries--;
}

void tag_index_prefetch(const struct tag_index *index, uint64_t hash)
{
    if (index->shards != NULL && shard_of(index, hash)->count > 0) {
        const struct tag_shard *s = shard_of(index, hash);
        uint32_t home = home_of(s, tag_of(hash));
        for (uint32_t at = home; at < home + PREFETCH_SLOTS && at < s->length;
             at += CACHE_LINE_SLOTS) {
            prefetch_memory(slot_at(s, at));
        }
    }
}

void *tag_index_next(const struct tag_index *index, uint64_t hash,
                     uint32_t *cursor)
{
    if (index->shards == NULL || shard_of(index, hash)->count == 0) {
        return NULL;
    }
    const struct tag_shard *s = shard_of(index, hash);
    uint64_t tag = tag_of(hash);
    for (uint32_t position = *cursor != 0 ? *cursor : seek(s, tag);;) {
        uint64_t value = value_of(slot_at(s, position++));
        if (value == 0 || (value ^ tag) > NUMBER_MAX) {
            return NULL;
        }
        if (index->pages[value & NUMBER_MAX] != NULL) {
            *cursor = position;
            return index->pages[value & NUMBER_MAX];
        }
    }
}
