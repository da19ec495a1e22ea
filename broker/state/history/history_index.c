#include "broker/state/history/history_index.h"

#include "base/hash.h"
#include "base/mem.h"

/* 16 bits for each key, at three keys in a record. */
#define FILTER_BITS (HISTORY_BLOCK_RECORDS * UINT64_C(48))
#define PROBES      6U

struct history_block {
    uint64_t last_ms;
    uint8_t filter[FILTER_BITS / 8];
};

static void forget_blocks(struct history_index *index, size_t count)
{
    if (count == 0) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        mem_free(index->blocks[i]);
    }
    index->count -= count;
    memmove((void *)index->blocks, (void *)(index->blocks + count),
            index->count * sizeof(struct history_block *));
    index->base += (uint32_t)count * HISTORY_BLOCK_RECORDS;
}

void history_index_follow(struct history_index *index, uint32_t lane,
                          uint32_t front)
{
    uint32_t gone = front - index->base;
    if (lane == index->lane && gone <= index->next - index->base) {
        forget_blocks(index, gone / HISTORY_BLOCK_RECORDS);
        return;
    }
    history_index_close(index);
    *index = (struct history_index){.lane = lane, .base = front, .next = front};
}

uint64_t history_id_key(uint64_t id)
{
    return hash_bytes(&id, sizeof id);
}

uint64_t history_text_key(struct bytes text)
{
    return hash_bytes(text.p, text.len);
}

static void add_id(struct history_keys *out, uint64_t id)
{
    if (id != 0) {
        out->keys[out->count++] = history_id_key(id);
    }
}

static void add_text(struct history_keys *out, struct bytes text)
{
    if (text.len > 0) {
        out->keys[out->count++] = history_text_key(history_text_cut(text));
    }
}

void history_keys_of(struct history_keys *out,
                     const struct history_record *record)
{
    out->count = 0;
    add_text(out, record->name);
    add_text(out, record->dedup_id);
    if (record->of_step) {
        return;
    }
    add_id(out, record->message_id);
    add_id(out, record->shown_id.number);
    add_id(out, record->original_id.number);
    add_id(out, record->timer_id);
    add_id(out, record->replaces);
}

/* Double hashing, scaled to the filter without a division. */
static uint32_t bit_of(uint64_t key, uint32_t probe)
{
    uint32_t mixed = (uint32_t)key + probe * (uint32_t)(key >> 32U);
    return (uint32_t)((uint64_t)mixed * FILTER_BITS >> 32U);
}

static void add_key(struct history_block *block, uint64_t key)
{
    for (uint32_t probe = 0; probe < PROBES; probe++) {
        uint32_t bit = bit_of(key, probe);
        block->filter[bit / 8] |= (uint8_t)(1U << bit % 8);
    }
}

static bool may_have(const struct history_block *block, uint64_t key)
{
    for (uint32_t probe = 0; probe < PROBES; probe++) {
        uint32_t bit = bit_of(key, probe);
        if ((block->filter[bit / 8] & 1U << bit % 8) == 0) {
            return false;
        }
    }
    return true;
}

void history_index_add(struct history_index *index, uint32_t position,
                       uint64_t time_ms, const struct history_keys *keys)
{
    if (position != index->next) {
        return;
    }
    if ((index->next++ - index->base) / HISTORY_BLOCK_RECORDS == index->count) {
        index->blocks = (struct history_block **)mem_grow(
            (void *)index->blocks, &index->cap, index->count + 1,
            sizeof(struct history_block *));
        index->blocks[index->count++] =
            mem_zalloc(1, sizeof(struct history_block));
    }
    struct history_block *block = index->blocks[index->count - 1];
    block->last_ms = time_ms > block->last_ms ? time_ms : block->last_ms;
    for (size_t i = 0; i < keys->count; i++) {
        add_key(block, keys->keys[i]);
    }
}

struct history_range history_index_seek(const struct history_index *index,
                                        uint32_t position, uint64_t key,
                                        uint64_t from_ms)
{
    uint32_t covered = index->next - index->base;
    uint32_t offset = position - index->base;
    while (offset < covered) {
        uint32_t number = offset / HISTORY_BLOCK_RECORDS;
        uint32_t end = (number + 1) * HISTORY_BLOCK_RECORDS;
        end = end < covered ? end : covered;
        const struct history_block *block = index->blocks[number];
        if ((key == 0 || may_have(block, key)) && block->last_ms >= from_ms) {
            return (struct history_range){index->base + offset,
                                          (key != 0 ? end : covered) - offset};
        }
        offset = end;
    }
    return (struct history_range){.from = index->base + offset};
}

void history_index_close(struct history_index *index)
{
    forget_blocks(index, index->count);
    mem_free((void *)index->blocks);
    *index = (struct history_index){0};
}
