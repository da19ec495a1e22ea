#include "base/hashmap.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/prefetch.h"

#include <assert.h>

#define CAP_MIN 16u
/* u64map_shrink() leaves so many slots, and so many for each entry. */
#define CAP_KEPT        256u
#define SLOTS_PER_ENTRY 16u

/* Linear probing. A removed entry leaves a tombstone (so that a removal during
 * an iteration moves nothing), unless the slot after it is free. */
static struct hashmap_node tombstone;

/* A power of two that `count` entries fill to at most one half. */
static size_t cap_for(size_t count)
{
    size_t cap = CAP_MIN;
    while (cap / 2 < count) {
        cap *= 2;
    }
    return cap;
}

static bool too_full(size_t used, size_t cap)
{
    return used >= cap - cap / 4;
}

struct hashmap_node *hashmap_get(const struct hashmap *m, uint64_t hash,
                                 hashmap_match_fn *match, const void *key)
{
    if (m->count == 0) {
        return NULL;
    }
    size_t mask = m->cap - 1;
    for (size_t i = (size_t)hash & mask;; i = (i + 1) & mask) {
        const struct hashmap_slot *slot = &m->slots[i];
        if (slot->node == NULL) {
            return NULL;
        }
        if (slot->hash == hash && slot->node != &tombstone &&
            match(slot->node, key)) {
            return slot->node;
        }
    }
}

/* The first slot for a new entry; the table has one. */
static struct hashmap_slot *open_slot(struct hashmap_slot *slots, size_t cap,
                                      uint64_t hash)
{
    size_t i = (size_t)hash & (cap - 1);
    while (slots[i].node != NULL && slots[i].node != &tombstone) {
        i = (i + 1) & (cap - 1);
    }
    return &slots[i];
}

/* Moves the entries into a table of a size that fits, without tombstones. */
static void rebuild(struct hashmap *m)
{
    size_t cap = cap_for(m->count + 1);
    struct hashmap_slot *slots = mem_zalloc(cap, sizeof *slots);
    for (size_t i = 0; i < m->cap; i++) {
        struct hashmap_node *node = m->slots[i].node;
        if (node != NULL && node != &tombstone) {
            *open_slot(slots, cap, m->slots[i].hash) = m->slots[i];
        }
    }
    mem_free(m->slots);
    m->slots = slots;
    m->cap = cap;
    m->used = m->count;
}

void hashmap_add(struct hashmap *m, struct hashmap_node *node, uint64_t hash)
{
    if (m->cap == 0 || too_full(m->used + 1, m->cap)) {
        rebuild(m);
    }
    node->hash = hash;
    struct hashmap_slot *slot = open_slot(m->slots, m->cap, hash);
    m->used += slot->node == NULL ? 1 : 0; /* else a tombstone goes */
    m->count++;
    *slot = (struct hashmap_slot){.hash = hash, .node = node};
}

void hashmap_remove(struct hashmap *m, struct hashmap_node *node)
{
    assert(m->count > 0);
    size_t mask = m->cap - 1;
    size_t i = (size_t)node->hash & mask;
    while (m->slots[i].node != node) {
        assert(m->slots[i].node != NULL); /* it must be in the table */
        i = (i + 1) & mask;
    }
    m->count--;
    if (m->slots[(i + 1) & mask].node != NULL) {
        m->slots[i].node = &tombstone;
        return;
    }
    m->slots[i].node = NULL;
    m->used--;
    for (i = (i - 1) & mask; m->slots[i].node == &tombstone;
         i = (i - 1) & mask) {
        m->slots[i].node = NULL;
        m->used--;
    }
}

struct hashmap_node *hashmap_next(const struct hashmap *m, size_t *cursor)
{
    while (*cursor < m->cap) {
        struct hashmap_node *node = m->slots[*cursor].node;
        (*cursor)++;
        if (node != NULL && node != &tombstone) {
            return node;
        }
    }
    return NULL;
}

void hashmap_close(struct hashmap *m)
{
    mem_free(m->slots);
    *m = (struct hashmap){0};
}

/* ---- u64map: no tombstones, a removal moves the followers up */

static size_t u64map_home(const struct u64map *m, uint64_t key)
{
    return (size_t)hash_u64(key) & (m->cap - 1);
}

/* The slot of `key`, or the free one where it belongs. */
static struct u64map_slot *u64map_find(const struct u64map *m, uint64_t key)
{
    size_t i = u64map_home(m, key);
    while (m->slots[i].value != NULL && m->slots[i].key != key) {
        i = (i + 1) & (m->cap - 1);
    }
    return &m->slots[i];
}

void u64map_prefetch(const struct u64map *m, uint64_t key)
{
    if (m->cap > 0) {
        prefetch_memory(&m->slots[u64map_home(m, key)]);
    }
}

__attribute__((flatten)) void *u64map_get(const struct u64map *m, uint64_t key)
{
    return m->count == 0 ? NULL : u64map_find(m, key)->value;
}

static void u64map_rebuild(struct u64map *m)
{
    struct u64map bigger = {.cap = cap_for(m->count + 1), .count = m->count};
    bigger.slots = mem_zalloc(bigger.cap, sizeof *bigger.slots);
    for (size_t i = 0; i < m->cap; i++) {
        if (m->slots[i].value != NULL) {
            *u64map_find(&bigger, m->slots[i].key) = m->slots[i];
        }
    }
    mem_free(m->slots);
    *m = bigger;
}

void *u64map_put(struct u64map *m, uint64_t key, void *value)
{
    assert(value != NULL);
    if (m->cap == 0 || too_full(m->count + 1, m->cap)) {
        u64map_rebuild(m);
    }
    struct u64map_slot *slot = u64map_find(m, key);
    void *old = slot->value;
    *slot = (struct u64map_slot){.key = key, .value = value};
    m->count += old == NULL ? 1 : 0;
    return old;
}

void *u64map_remove(struct u64map *m, uint64_t key)
{
    if (m->count == 0) {
        return NULL;
    }
    struct u64map_slot *slot = u64map_find(m, key);
    void *old = slot->value;
    if (old == NULL) {
        return NULL;
    }
    size_t mask = m->cap - 1;
    size_t hole = (size_t)(slot - m->slots);
    for (size_t i = (hole + 1) & mask; m->slots[i].value != NULL;
         i = (i + 1) & mask) {
        size_t home = u64map_home(m, m->slots[i].key);
        /* Moves up unless its home lies behind the hole. */
        if (((i - home) & mask) >= ((i - hole) & mask)) {
            m->slots[hole] = m->slots[i];
            hole = i;
        }
    }
    m->slots[hole] = (struct u64map_slot){0};
    m->count--;
    return old;
}

void u64map_shrink(struct u64map *m)
{
    if (m->cap > CAP_KEPT && m->count < m->cap / SLOTS_PER_ENTRY) {
        u64map_rebuild(m);
    }
}

void *u64map_next(const struct u64map *m, size_t *cursor, uint64_t *key)
{
    while (*cursor < m->cap) {
        const struct u64map_slot *slot = &m->slots[*cursor];
        (*cursor)++;
        if (slot->value != NULL) {
            *key = slot->key;
            return slot->value;
        }
    }
    return NULL;
}

void u64map_close(struct u64map *m)
{
    mem_free(m->slots);
    *m = (struct u64map){0};
}
