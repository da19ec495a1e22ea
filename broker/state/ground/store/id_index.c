#include "broker/state/ground/store/id_index.h"

#include "base/mem.h"

#include <assert.h>

#define RECENT_MIN ((size_t)16)
/* Users number other things from the same counter. */
#define SLOTS_PER_ENTRY 4u

/* ID_INDEX_RECENT_MAX divided by the golden ratio, which spreads the beginnings
 * of successive runs evenly. */
#define RUN_STRIDE 162013u

static struct u64map_slot *slot_of(const struct id_index *index, uint64_t id)
{
    uint64_t position = (id >> 16) * RUN_STRIDE + (id & UINT16_MAX);
    return &index->recent[position & (index->cap - 1)];
}

/* Positions that differ modulo cap also differ modulo twice that. */
static void grow(struct id_index *index)
{
    struct u64map_slot *old = index->recent;
    size_t old_cap = index->cap;
    index->cap = old_cap == 0 ? RECENT_MIN : 2 * old_cap;
    index->recent = mem_zalloc(index->cap, sizeof *index->recent);
    for (size_t i = 0; i < old_cap; i++) {
        if (old[i].value != NULL) {
            *slot_of(index, old[i].key) = old[i];
        }
    }
    mem_free(old);
}

void id_index_add(struct id_index *index, uint64_t id, void *value)
{
    assert(value != NULL);
    if (index->count * SLOTS_PER_ENTRY >= index->cap &&
        index->cap < ID_INDEX_RECENT_MAX) {
        grow(index);
    }
    struct u64map_slot *slot = slot_of(index, id);
    if (slot->value != NULL) {
        void *twin = u64map_put(&index->older, slot->key, slot->value);
        assert(twin == NULL && slot->key != id);
    }
    *slot = (struct u64map_slot){.key = id, .value = value};
    index->count++;
}

static struct u64map_slot *find_recent(const struct id_index *index,
                                       uint64_t id)
{
    struct u64map_slot *slot = index->cap == 0 ? NULL : slot_of(index, id);
    return slot != NULL && slot->value != NULL && slot->key == id ? slot : NULL;
}

void *id_index_get(const struct id_index *index, uint64_t id)
{
    const struct u64map_slot *slot = find_recent(index, id);
    return slot != NULL ? slot->value : u64map_get(&index->older, id);
}

void *id_index_remove(struct id_index *index, uint64_t id)
{
    struct u64map_slot *slot = find_recent(index, id);
    void *value = slot != NULL ? slot->value : u64map_remove(&index->older, id);
    if (slot != NULL) {
        slot->value = NULL;
    }
    index->count -= value != NULL;
    return value;
}

void *id_index_next(const struct id_index *index, size_t *cursor)
{
    while (*cursor < index->cap) {
        void *value = index->recent[(*cursor)++].value;
        if (value != NULL) {
            return value;
        }
    }
    size_t at = *cursor - index->cap;
    uint64_t id = 0;
    void *value = u64map_next(&index->older, &at, &id);
    *cursor = at + index->cap;
    return value;
}

void id_index_close(struct id_index *index)
{
    mem_free(index->recent);
    u64map_close(&index->older);
    *index = (struct id_index){0};
}
