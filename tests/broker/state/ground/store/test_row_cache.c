/* The row cache holds memory only for the rows that it has now. */
#include "broker/state/ground/store/row_cache.h"

#include <criterion/criterion.h>

#define LANES     8u
#define POSITIONS 2048u
/* Records that are so far apart in a lane belong to different shards. */
#define SHARD_POSITIONS 16384u

static struct rows *rows;
static struct row_cache cache;

static void set_up(void)
{
    rows = rows_create();
    row_cache_init(&cache, rows);
}

static void tear_down(void)
{
    row_cache_close(&cache);
    rows_destroy(rows);
}

TestSuite(row_cache, .init = set_up, .fini = tear_down);

static void append(uint64_t from)
{
    for (uint64_t at = from; at < from + POSITIONS; at++) {
        for (uint64_t lane = 1; lane <= LANES; lane++) {
            (void)row_cache_add(&cache, ROW_RECORD, lane << 32 | at,
                                bytes_str("x"));
        }
    }
}

static void write_and_evict(void)
{
    cr_assert(rows_freeze(rows));
    cr_assert_not(rows_encode_slice(rows, SIZE_MAX));
    rows_frozen_done(rows);
    cr_assert_not(row_cache_evict(&cache, SIZE_MAX));
}

static size_t index_bytes(void)
{
    size_t slots = 0;
    for (size_t i = 0; i < sizeof cache.by_key / sizeof *cache.by_key; i++) {
        slots += cache.by_key[i].cap;
    }
    return slots * sizeof(struct u64map_slot);
}

Test(row_cache, growing_lanes_leave_no_large_index_behind)
{
    struct list pinned;
    list_init(&pinned);
    for (uint64_t shard = 0; shard < 4; shard++) {
        uint64_t from = shard * SHARD_POSITIONS;
        append(from);
        /* One row stays, so that the shard is never empty. */
        uint64_t key = UINT64_C(1) << 32 | from;
        row_cache_pin(row_cache_get(&cache, ROW_RECORD, key), &pinned);
        write_and_evict();
        cr_assert_not_null(row_cache_get(&cache, ROW_RECORD, key));
    }
    cr_assert_leq(index_bytes(), 16384, "%zu bytes", index_bytes());
}
