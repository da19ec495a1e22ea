/* Memory of the filter index's records: named by 32-bit references, at stable
 * addresses, reused after they are given back.
 *
 *   page     128 KiB, records of one size; a page whose last record went is
 *            freed (but for a small reserve) or serves another size
 *   ref      page number << 14 | place in the page, in units of 8 bytes
 *
 * Private to the filter index. Owner: the index's thread. Limit: 32 GiB. */
#ifndef BROKER_MQTT_FILTER_ARENA_H
#define BROKER_MQTT_FILTER_ARENA_H

#include <stddef.h>
#include <stdint.h>

#define ARENA_UNIT        8u
#define ARENA_PAGE_BITS   14u
#define ARENA_PAGE_UNITS  (1u << ARENA_PAGE_BITS)
#define ARENA_RECORD_MAX  ((size_t)ARENA_UNIT * ARENA_PAGE_UNITS)
#define ARENA_CLASS_COUNT 97u

struct arena_page;

/* Zero-initialised is empty and valid. */
struct filter_arena {
    uint8_t **memory; /* of each page; NULL: the number is unused */
    size_t memory_cap;
    struct arena_page *pages; /* by number; 0 is never used */
    size_t page_cap;
    size_t page_count;
    uint32_t spare; /* list of pages without records */
    uint32_t spare_count;
    uint32_t unused;                     /* list of pages without memory */
    uint32_t partial[ARENA_CLASS_COUNT]; /* lists of pages with room */
};

/* A record of `size` bytes (1..ARENA_RECORD_MAX), uninitialised; never 0. */
uint32_t filter_arena_take(struct filter_arena *a, size_t size);
void filter_arena_give(struct filter_arena *a, uint32_t ref);
void filter_arena_close(struct filter_arena *a);

static inline void *filter_arena_at(const struct filter_arena *a, uint32_t ref)
{
    size_t unit = ref & (ARENA_PAGE_UNITS - 1);
    return a->memory[ref >> ARENA_PAGE_BITS] + unit * ARENA_UNIT;
}

#endif
