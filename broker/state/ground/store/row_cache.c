#include "broker/state/ground/store/row_cache.h"

#include "base/mem.h"

#include <assert.h>

/* Keys mostly come and go in order. With one index entry for a run of keys, the
 * index is small, and only the first row of a run misses the CPU's cache. */
#define RUN_KEYS 16U

struct run {
    struct cached_row *rows[RUN_KEYS];
    unsigned count; /* of those that are not NULL; at least 1 */
};

/* Neighbouring lanes and positions share a shard. So a run of rows stays within
 * the CPU's cache, and the shards do not all grow at the same moment. */
static size_t index_of(enum row_table table, uint64_t key)
{
    assert(table >= ROW_RECORD && table < ROW_LANE_TABLES_END);
    size_t shard = ((key >> 38) + ((uint32_t)key >> 14)) % ROW_CACHE_SHARDS;
    return ((size_t)table - ROW_RECORD) * ROW_CACHE_SHARDS + shard;
}

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct cached_row *r =
        container_of(row, const struct cached_row, row);
    buf_add(out, r->value, r->length);
}

void row_cache_init(struct row_cache *c, struct rows *rs)
{
    *c = (struct row_cache){.rows = rs};
    list_init(&c->by_generation);
    for (unsigned table = ROW_RECORD; table < ROW_LANE_TABLES_END; table++) {
        rows_set_encoder(rs, (enum row_table)table, encode, NULL);
    }
}

void row_cache_close(struct row_cache *c)
{
    for (size_t i = 0; i < sizeof c->by_key / sizeof *c->by_key; i++) {
        size_t cursor = 0;
        uint64_t key = 0;
        struct run *run = NULL;
        while ((run = u64map_next(&c->by_key[i], &cursor, &key)) != NULL) {
            for (size_t n = 0; n < RUN_KEYS; n++) {
                mem_free(run->rows[n]);
            }
            mem_free(run);
        }
        u64map_close(&c->by_key[i]);
    }
}

struct cached_row *row_cache_get(const struct row_cache *c,
                                 enum row_table table, uint64_t key)
{
    const struct run *run =
        u64map_get(&c->by_key[index_of(table, key)], key / RUN_KEYS);
    return run != NULL ? run->rows[key % RUN_KEYS] : NULL;
}

static void index_add(struct row_cache *c, enum row_table table, uint64_t key,
                      struct cached_row *r)
{
    struct u64map *map = &c->by_key[index_of(table, key)];
    struct run *run = u64map_get(map, key / RUN_KEYS);
    if (run == NULL) {
        run = mem_zalloc(1, sizeof *run);
        (void)u64map_put(map, key / RUN_KEYS, run);
        c->bytes += sizeof *run;
    }
    assert(run->rows[key % RUN_KEYS] == NULL);
    run->rows[key % RUN_KEYS] = r;
    run->count++;
}

static void index_remove(struct row_cache *c, enum row_table table,
                         uint64_t key)
{
    struct u64map *map = &c->by_key[index_of(table, key)];
    struct run *run = u64map_get(map, key / RUN_KEYS);
    run->rows[key % RUN_KEYS] = NULL;
    if (--run->count == 0) {
        (void)u64map_remove(map, key / RUN_KEYS);
        u64map_shrink(map); /* growing lanes move on through all shards */
        c->bytes -= sizeof *run;
        mem_free(run);
    }
}

/* The caller initializes `row`. */
static struct cached_row *insert(struct row_cache *c, enum row_table table,
                                 uint64_t key, struct bytes value)
{
    assert(value.len <= UINT32_MAX);
    struct cached_row *r = mem_alloc(sizeof *r + value.len);
    r->generation = rows_generation(c->rows);
    r->length = (uint32_t)value.len;
    r->hole = false;
    (void)bytes_put(r->value, value);
    list_push_back(&c->by_generation, &r->link);
    index_add(c, table, key, r);
    c->bytes += sizeof *r + r->length;
    return r;
}

static void evict(struct row_cache *c, struct cached_row *r)
{
    index_remove(c, (enum row_table)r->row.table, r->row.key);
    list_remove(&r->link);
    c->bytes -= sizeof *r + r->length;
    mem_free(r);
}

struct cached_row *row_cache_add(struct row_cache *c, enum row_table table,
                                 uint64_t key, struct bytes value)
{
    struct cached_row *r = insert(c, table, key, value);
    rows_add(c->rows, &r->row, table, key);
    rows_resize(c->rows, &r->row, value.len);
    return r;
}

struct cached_row *row_cache_adopt(struct row_cache *c, enum row_table table,
                                   uint64_t key, struct bytes value)
{
    struct cached_row *r = insert(c, table, key, value);
    rows_adopt(c->rows, &r->row, table, key);
    return r;
}

void row_cache_remove(struct row_cache *c, enum row_table table, uint64_t key,
                      bool hole)
{
    struct cached_row *r = row_cache_get(c, table, key);
    if (r != NULL) {
        rows_remove(c->rows, &r->row);
        evict(c, r);
    } else {
        rows_delete(c->rows, table, key);
    }
    if (hole) {
        r = insert(c, table, key, (struct bytes){0});
        rows_add_volatile(c->rows, &r->row, table, key);
        r->hole = true;
    }
}

void row_cache_pin(struct cached_row *row, struct list *pinned)
{
    list_remove(&row->link);
    list_push_back(pinned, &row->link);
}

void row_cache_unpin(struct row_cache *c, struct list *pinned)
{
    list_splice_back(&c->by_generation, pinned);
}

bool row_cache_evict(struct row_cache *c, size_t max)
{
    uint64_t written = rows_written(c->rows);
    if (c->readers > 0) {
        return false;
    }
    LIST_FOREACH_SAFE (it, &c->by_generation) {
        struct cached_row *r = container_of(it, struct cached_row, link);
        if (r->generation > written) {
            return false;
        }
        if (max-- == 0) {
            return true;
        }
        evict(c, r);
    }
    return false;
}
