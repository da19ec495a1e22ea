/* Pointers by id, for ids that count upwards and entries that are mostly short-
 * lived. The newest entries stand in an array in the order of their ids, which
 * spares them the cache misses of a hash table. The ids of each log entry are a
 * run that begins at a multiple of 65,536. Any other ids work as well.
 * Zero-initialised is empty and valid. Owner: one thread. */
#ifndef BROKER_STATE_GROUND_STORE_ID_INDEX_H
#define BROKER_STATE_GROUND_STORE_ID_INDEX_H

#include "base/hashmap.h"

/* Slots of the array, 16 bytes each. It grows with the number of entries. */
#define ID_INDEX_RECENT_MAX ((size_t)1 << 18)

struct id_index {
    struct u64map_slot *recent; /* see slot_of() */
    size_t cap;                 /* 0 or a power of two */
    struct u64map older;        /* displaced from there */
    size_t count;
};

/* `id` is not in the index, and `value` is not NULL. */
void id_index_add(struct id_index *index, uint64_t id, void *value);
/* Both return NULL if there is no such entry. */
void *id_index_get(const struct id_index *index, uint64_t id);
void *id_index_remove(struct id_index *index, uint64_t id);
/* Visits all entries in no order; NULL at the end. *cursor starts at 0. The
 * index does not change meanwhile. */
void *id_index_next(const struct id_index *index, size_t *cursor);
void id_index_close(struct id_index *index);

#endif
