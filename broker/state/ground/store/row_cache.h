/* Rows that have no object in the machine: each is held as its encoded value
 * until a checkpoint has written it, and can then only be read from the disk.
 * Serves the tables from ROW_RECORD on. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_ROW_CACHE_H
#define BROKER_STATE_GROUND_STORE_ROW_CACHE_H

#include "base/hashmap.h"
#include "broker/state/ground/store/rows.h"

#define ROW_CACHE_TABLES (ROW_LANE_TABLES_END - ROW_RECORD)

/* Each table's index has this many parts, so that growing one is brief. */
#define ROW_CACHE_SHARDS 256u

struct cached_row {
    struct row row;
    struct list link;    /* by generation; or in the list that pins it */
    uint64_t generation; /* the checkpoint that writes it */
    uint32_t length;
    bool hole; /* the row is deleted, but the disk may still have it */
    uint8_t value[];
};

struct row_cache {
    struct rows *rows;
    /* An entry has the rows of several consecutive keys. */
    struct u64map by_key[ROW_CACHE_TABLES * ROW_CACHE_SHARDS];
    struct list by_generation;
    uint64_t bytes;   /* memory */
    unsigned readers; /* while not 0, no row is evicted */
};

void row_cache_init(struct row_cache *c, struct rows *rs);
void row_cache_close(struct row_cache *c);

/* NULL if the row is on the disk only, or does not exist. */
struct cached_row *row_cache_get(const struct row_cache *c,
                                 enum row_table table, uint64_t key);
/* Adds a row. If the key is in use, call row_cache_remove() first. */
struct cached_row *row_cache_add(struct row_cache *c, enum row_table table,
                                 uint64_t key, struct bytes value);
/* Caches a row that was read from the disk. */
struct cached_row *row_cache_adopt(struct row_cache *c, enum row_table table,
                                   uint64_t key, struct bytes value);
/* Deletes a row, wherever it is. With `hole` the deletion can be seen in the
 * cache until the disk has it. */
void row_cache_remove(struct row_cache *c, enum row_table table, uint64_t key,
                      bool hole);

/* Keeps a row from being evicted by moving it to the caller's list. */
void row_cache_pin(struct cached_row *row, struct list *pinned);
/* Empties that list. */
void row_cache_unpin(struct row_cache *c, struct list *pinned);
/* Evicts at most `max` written rows. True if more can be evicted now. */
bool row_cache_evict(struct row_cache *c, size_t max);

static inline struct bytes cached_row_value(const struct cached_row *row)
{
    return bytes_of(row->value, row->length);
}

#endif
