/* A compact index from 64-bit hashes to the pages that may hold them.
 *
 * An entry takes about 7 bytes, because it stores only 35 bits of its hash. So
 * a search can also name a page that lacks the hash: with n entries, one search
 * in 2^35 / n does. It never omits a page that has the hash.
 *
 * A page's entries can be dropped without knowing their hashes. They stay until
 * their shard is rebuilt, and only then is the page's number used again.
 *
 * The hashes must be uniform. Nothing here is replicated.
 * Owner: the containing object's thread. */
#ifndef BROKER_STATE_GROUND_STORE_TAG_INDEX_H
#define BROKER_STATE_GROUND_STORE_TAG_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The most pages that may be open at once. */
#define TAG_INDEX_PAGES_MAX 62000000U

struct tag_shard;

/* Zero-initialized, it is empty and valid. */
struct tag_index {
    struct tag_shard *shards; /* NULL until the first entry */
    uint64_t entries;         /* also the dropped ones */
    uint64_t dropped;
    unsigned next_sweep; /* a shard */

    /* By page number, which is never 0. */
    void **pages;    /* NULL unless the page is open */
    uint8_t *stale;  /* how many dropped entries are left */
    size_t page_cap; /* of both */
    uint32_t last_number;
    uint32_t *unused;
    size_t unused_count, unused_cap;
};

/* Returns the number of a new page. A search yields `page`, which is not NULL.
 */
uint32_t tag_index_open_page(struct tag_index *index, void *page);
/* Drops the page's entries. `entries` is their exact number. */
void tag_index_close_page(struct tag_index *index, uint32_t number,
                          uint8_t entries);

/* A page may have up to 255 entries, also with equal hashes. */
void tag_index_add(struct tag_index *index, uint64_t hash, uint32_t number);
/* The entry must exist. */
void tag_index_remove(struct tag_index *index, uint64_t hash, uint32_t number);

/* Starts to load the memory that a call with this hash will need. */
void tag_index_prefetch(const struct tag_index *index, uint64_t hash);
/* Returns the next candidate, in no particular order, or NULL at the end. Start
 * with *cursor = 0. The index must not change meanwhile. */
void *tag_index_next(const struct tag_index *index, uint64_t hash,
                     uint32_t *cursor);

/* Frees some memory of dropped entries. True if it should be called again. */
bool tag_index_step(struct tag_index *index);
/* The bytes that it has allocated. Looks at each shard. */
size_t tag_index_bytes(const struct tag_index *index);

void tag_index_close(struct tag_index *index);

#endif
