/* The one hash table: open addressing over pointers to caller-owned entries.
 * An entry embeds `struct hashmap_node`; the table stores {hash, node}. Not
 * iterated where order could leak into replicated state.
 * Owner: the thread that owns the containing object. */
#ifndef BROKER_BASE_HASHMAP_H
#define BROKER_BASE_HASHMAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct hashmap_node {
    uint64_t hash;
};

/* True when `node` is what `key` looks for; hashes are equal already. */
typedef bool hashmap_match_fn(const struct hashmap_node *node, const void *key);

/* Zero-initialised is empty and valid. */
struct hashmap {
    struct hashmap_slot {
        uint64_t hash;
        struct hashmap_node *node;
    } * slots;
    size_t cap;   /* power of two or 0 */
    size_t count; /* entries */
    size_t used;  /* entries and tombstones */
};

/* NULL when there is none. */
struct hashmap_node *hashmap_get(const struct hashmap *m, uint64_t hash,
                                 hashmap_match_fn *match, const void *key);

/* Adds `node` under `hash`; the caller made sure that its key is new. */
void hashmap_add(struct hashmap *m, struct hashmap_node *node, uint64_t hash);

/* Removes exactly this node (by address); it must be in the table. */
void hashmap_remove(struct hashmap *m, struct hashmap_node *node);

/* Iterates in slot order: start with *cursor = 0; NULL at the end. The node
 * just returned may be removed meanwhile; nothing may be added. */
struct hashmap_node *hashmap_next(const struct hashmap *m, size_t *cursor);

/* Frees the slots, not the entries. */
void hashmap_close(struct hashmap *m);

/* ---- a map from 64-bit numbers to pointers, the commonest special case */
struct u64map {
    struct u64map_slot {
        uint64_t key;
        void *value; /* NULL: free slot */
    } * slots;
    size_t cap;
    size_t count;
};

void *u64map_get(const struct u64map *m, uint64_t key);
/* Starts to load the slot that a call with this key will need. */
void u64map_prefetch(const struct u64map *m, uint64_t key);
/* Sets or replaces; value is not NULL. Returns the value replaced or NULL. */
void *u64map_put(struct u64map *m, uint64_t key, void *value);
/* Returns the value removed or NULL. */
void *u64map_remove(struct u64map *m, uint64_t key);
/* Frees most of a table above 4 KiB that is less than a sixteenth full. It may
 * follow every removal: the amortized cost is constant. */
void u64map_shrink(struct u64map *m);
/* NULL at the end; start with *cursor = 0. No change meanwhile. */
void *u64map_next(const struct u64map *m, size_t *cursor, uint64_t *key);
void u64map_close(struct u64map *m);

#endif
