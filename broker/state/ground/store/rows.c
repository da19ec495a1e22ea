#include "broker/state/ground/store/rows.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/state/ground/store/holdings.h"

#include <assert.h>
#include <stdlib.h>

#define ROW_COST    16u /* of a key, in estimates */
#define ROW_GUESS   64u /* of a value that was never encoded */
#define PAGE_KEYS   16u /* consecutive keys on a page, in estimates */
#define CHUNK_BYTES (1u << 20)

_Static_assert(sizeof(struct row) == 32, "rows are what memory is made of");

struct tombstone {
    uint64_t key;
    uint32_t further; /* as in struct table_write */
    uint8_t table;
};
struct tombstones {
    struct tombstone *items;
    size_t len;
    size_t cap;
    uint64_t keys; /* of all items */
};

/* A generation that is on its way to the disk. Values lie in chunks that never
 * move, so that `writes` can point into them. */
struct frozen {
    uint64_t generations; /* number of frozen ones; above 1 after a merge */
    struct list rows; /* not encoded yet */
    struct tombstones gone;
    struct table_write *writes;
    size_t len;
    size_t cap;
    struct buf *chunks; /* the last one may have room */
    size_t chunk_count;
    size_t chunk_cap;
    bool ordered; /* tombstones are merged in, writes are sorted */
};

/* Keys rise, so rows fill a table's pages in the order in which they are first
 * stored. Page numbers wrap around, which makes large estimates too low. */
struct page_estimate {
    struct last_page {
        uint16_t number;
        size_t free_bytes;
        uint64_t loaded_key;
    } last[ROW_TABLES];
    uint16_t numbered;
    uint64_t dirty[(UINT16_MAX + 1) / 64]; /* one bit for each number */
    uint64_t dirty_count;
};

struct rows {
    struct encoder {
        rows_encode_fn *fn;
        void *ctx;
    } encoders[ROW_TABLES];
    bool odd; /* of the current generation; at most two are alive */
    uint64_t generation;
    struct list current;
    struct tombstones gone;
    uint64_t count; /* rows on the current list */
    uint64_t bytes;
    uint64_t frozen_growth; /* see rows_growth_bytes() */
    uint64_t changes;
    struct buf scratch;
    struct frozen frozen;
    struct page_estimate pages;
    struct holdings *holdings;
};

struct rows *rows_create(void)
{
    struct rows *rs = mem_zalloc(1, sizeof *rs);
    rs->generation = 1;
    rs->holdings = holdings_create();
    list_init(&rs->current);
    list_init(&rs->frozen.rows);
    return rs;
}

static void frozen_close(struct frozen *f)
{
    for (size_t i = 0; i < f->chunk_count; i++) {
        buf_close(&f->chunks[i]);
    }
    mem_free(f->chunks);
    mem_free(f->writes);
    mem_free(f->gone.items);
    *f = (struct frozen){0};
    list_init(&f->rows);
}

void rows_destroy(struct rows *rs)
{
    if (rs == NULL) {
        return;
    }
    frozen_close(&rs->frozen);
    mem_free(rs->gone.items);
    buf_close(&rs->scratch);
    holdings_destroy(rs->holdings);
    mem_free(rs);
}

struct holdings *rows_holdings(const struct rows *rs)
{
    return rs->holdings;
}

void rows_set_encoder(struct rows *rs, enum row_table table, rows_encode_fn *fn,
                      void *ctx)
{
    assert(table < ROW_TABLES && rs->encoders[table].fn == NULL);
    rs->encoders[table] = (struct encoder){.fn = fn, .ctx = ctx};
}

/* ---- pages */

/* Returns the page of a row that is appended to its table. */
static uint16_t page_append(struct page_estimate *p, unsigned table,
                            size_t bytes)
{
    struct last_page *last = &p->last[table];
    /* A large value has pages of its own, which are freed without a copy. */
    size_t size = ROW_COST + (bytes < ROWS_PAGE_BYTES / 2 ? bytes : ROW_COST);
    if (size > last->free_bytes) {
        last->number = ++p->numbered;
        last->free_bytes = ROWS_PAGE_BYTES;
    }
    last->free_bytes -= size;
    return last->number;
}

/* For a row that did not stay in memory: only close keys share a page. */
static uint16_t page_guess(unsigned table, uint64_t key)
{
    return (uint16_t)hash_u64(key / PAGE_KEYS * ROW_TABLES + table);
}

static void page_dirty(struct page_estimate *p, unsigned table, uint16_t page)
{
    uint64_t bit = UINT64_C(1) << page % 64;
    if (table != ROW_RECORD && (p->dirty[page / 64] & bit) == 0) {
        p->dirty[page / 64] |= bit;
        p->dirty_count++;
    }
}

void rows_note_loaded(struct rows *rs, enum row_table table, uint64_t key,
                      size_t bytes)
{
    (void)page_append(&rs->pages, table, bytes);
    rs->pages.last[table].loaded_key = key;
}

uint64_t rows_dirty_page_bytes(const struct rows *rs)
{
    return rs->pages.dirty_count * ROWS_PAGE_BYTES;
}

/* ---- the current generation */

static void row_init(struct row *r, enum row_table table, uint64_t key)
{
    assert(table < ROW_TABLES);
    *r = (struct row){.key = key, .table = (uint8_t)table, .size = ROW_GUESS};
    list_init(&r->link);
}

static bool is_dirty(const struct rows *rs, const struct row *r)
{
    return r->listed && r->odd == rs->odd;
}

static bool is_frozen(const struct rows *rs, const struct row *r)
{
    return r->listed && r->odd != rs->odd;
}

static void enlist(struct rows *rs, struct row *r)
{
    rs->changes++;
    r->listed = true;
    r->odd = rs->odd;
    list_push_back(&rs->current, &r->link);
    rs->count++;
    rs->bytes += r->size + ROW_COST;
}

static void delist(struct rows *rs, struct row *r)
{
    r->listed = false;
    list_remove(&r->link);
    rs->count--;
    rs->bytes -= r->size + ROW_COST;
}

void rows_add(struct rows *rs, struct row *r, enum row_table table,
              uint64_t key)
{
    row_init(r, table, key);
    enlist(rs, r);
}

void rows_add_volatile(struct rows *rs, struct row *r, enum row_table table,
                       uint64_t key)
{
    (void)rs;
    row_init(r, table, key);
    r->volatile_row = true;
}

void rows_persist(struct rows *rs, struct row *r)
{
    if (r->volatile_row) {
        r->volatile_row = false;
        enlist(rs, r);
    }
}

void rows_adopt(struct rows *rs, struct row *r, enum row_table table,
                uint64_t key)
{
    const struct last_page *last = &rs->pages.last[table];
    row_init(r, table, key);
    r->stored = true;
    r->page = key == last->loaded_key ? last->number : page_guess(table, key);
}

void rows_resize(struct rows *rs, struct row *r, size_t bytes)
{
    uint32_t size = bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
    if (is_dirty(rs, r)) {
        rs->bytes = rs->bytes - r->size + size;
    }
    r->size = size;
}

void rows_charge(struct rows *rs, size_t bytes)
{
    rs->bytes += bytes;
}

/* ---- the frozen generation */

/* Moves what was encoded into scratch to where it stays. */
static struct bytes keep_value(struct frozen *f, struct buf *scratch)
{
    bool own = scratch->len >= CHUNK_BYTES / 8;
    struct buf *last =
        f->chunk_count > 0 ? &f->chunks[f->chunk_count - 1] : NULL;
    if (!own && last != NULL && last->cap - last->len >= scratch->len) {
        struct bytes value = bytes_of(last->data + last->len, scratch->len);
        buf_add(last, scratch->data, scratch->len);
        return value;
    }
    f->chunks = mem_grow(f->chunks, &f->chunk_cap, f->chunk_count + 1,
                         sizeof *f->chunks);
    struct buf *chunk = &f->chunks[f->chunk_count++];
    *chunk = (struct buf){0};
    if (own) {
        *chunk = *scratch;
        *scratch = (struct buf){0};
    } else {
        (void)buf_reserve(chunk, CHUNK_BYTES);
        buf_add(chunk, scratch->data, scratch->len);
    }
    return buf_bytes(chunk);
}

static void frozen_push(struct frozen *f, struct table_write w)
{
    assert(f->len < f->cap);
    f->writes[f->len++] = w;
}

void rows_encode(const struct rows *rs, const struct row *r, struct buf *out)
{
    const struct encoder *e = &rs->encoders[r->table];
    assert(e->fn != NULL);
    e->fn(e->ctx, r, out);
}

uint64_t rows_hash(const struct rows *rs, const struct row *r,
                   struct buf *scratch)
{
    buf_clear(scratch);
    buf_add_u64(scratch, r->key);
    rows_encode(rs, r, scratch);
    return hash_stable(r->table, scratch->data, scratch->len);
}

/* Takes a frozen row as it is now; from here on the checkpoint has it. */
static void encode_frozen(struct rows *rs, struct row *r)
{
    assert(is_frozen(rs, r));
    buf_clear(&rs->scratch);
    rows_encode(rs, r, &rs->scratch);
    r->size = (uint32_t)rs->scratch.len;
    if (!r->stored) {
        r->page = page_append(&rs->pages, r->table, r->size);
    }
    r->listed = false;
    r->stored = true;
    list_remove(&r->link);
    struct table_write w = {.table = r->table, .key = r->key};
    w.value = keep_value(&rs->frozen, &rs->scratch);
    frozen_push(&rs->frozen, w);
}

void rows_touch(struct rows *rs, struct row *r)
{
    rs->changes++;
    if (is_dirty(rs, r) || r->volatile_row) {
        return;
    }
    if (is_frozen(rs, r)) {
        encode_frozen(rs, r);
    }
    page_dirty(&rs->pages, r->table, r->page);
    enlist(rs, r);
}

static bool needs_deletion(const struct row *r)
{
    return r->stored && !(r->table == ROW_RETAINED && PLANTED(deleted_returns));
}

bool rows_abandon(struct row *r)
{
    if (r->listed || !needs_deletion(r)) {
        return false;
    }
    r->stored = false;
    return true;
}

void rows_remove(struct rows *rs, struct row *r)
{
    rs->changes++;
    if (is_frozen(rs, r)) {
        encode_frozen(rs, r);
    }
    if (is_dirty(rs, r)) {
        delist(rs, r);
    }
    if (!needs_deletion(r)) {
        return;
    }
    r->stored = false;
    rows_delete_on(rs, (enum row_table)r->table, r->key, r->page);
}

/* A generation may delete millions of records, each lane's in order of key. */
static bool extend_last(struct tombstones *t, enum row_table table,
                        uint64_t key)
{
    if (table != ROW_RECORD || t->len == 0) {
        return false;
    }
    struct tombstone *last = &t->items[t->len - 1];
    bool follows = last->table == table && last->further < UINT32_MAX &&
                   key > last->key && key - last->key - 1 == last->further;
    last->further += follows;
    return follows;
}

void rows_delete(struct rows *rs, enum row_table table, uint64_t key)
{
    rows_delete_on(rs, table, key, page_guess(table, key));
}

void rows_delete_on(struct rows *rs, enum row_table table, uint64_t key,
                    uint16_t page)
{
    page_dirty(&rs->pages, table, page);
    rows_delete_adjacent(rs, table, key);
}

void rows_delete_adjacent(struct rows *rs, enum row_table table, uint64_t key)
{
    rs->changes++;
    struct tombstones *t = &rs->gone;
    t->keys++;
    if (extend_last(t, table, key)) {
        return;
    }
    if (t->len == t->cap) {
        t->items = mem_grow(t->items, &t->cap, t->len + 1, sizeof *t->items);
    }
    t->items[t->len++] =
        (struct tombstone){.key = key, .table = (uint8_t)table};
}

uint64_t rows_changes(const struct rows *rs)
{
    return rs->changes;
}

uint64_t rows_dirty_bytes(const struct rows *rs)
{
    return rs->bytes + rs->gone.keys * ROW_COST;
}

/* A row that is just too large for its page takes two. */
uint64_t rows_growth_bytes(const struct rows *rs)
{
    return rs->frozen_growth + 2 * rs->bytes + rows_dirty_page_bytes(rs);
}

uint64_t rows_dirty_count(const struct rows *rs)
{
    return rs->count + rs->gone.keys;
}

uint64_t rows_generation(const struct rows *rs)
{
    return rs->generation;
}

uint64_t rows_written(const struct rows *rs)
{
    return rs->generation - 1 - rs->frozen.generations;
}

static void end_generation(struct rows *rs)
{
    struct frozen *f = &rs->frozen;
    rs->frozen_growth = rows_growth_bytes(rs);
    f->generations++;
    f->ordered = false;
    list_splice_back(&f->rows, &rs->current);
    mem_free(f->gone.items);
    f->gone = rs->gone;
    f->cap = f->len + (size_t)rs->count + rs->gone.len;
    f->writes = mem_realloc(f->writes, f->cap * sizeof *f->writes);
    rs->gone = (struct tombstones){0};
    rs->count = 0;
    rs->bytes = 0;
    rs->pages.dirty_count = 0;
    memset(rs->pages.dirty, 0, sizeof rs->pages.dirty);
    rs->odd = !rs->odd;
    rs->generation++;
}

bool rows_freeze(struct rows *rs)
{
    if (rs->frozen.generations > 0) {
        return false;
    }
    end_generation(rs);
    return true;
}

bool rows_encode_slice(struct rows *rs, size_t budget)
{
    struct list *left = &rs->frozen.rows;
    size_t spent = 0;
    while (!list_empty(left) && spent < budget) {
        struct row *r = container_of(left->next, struct row, link);
        encode_frozen(rs, r);
        spent += r->size + ROW_COST;
    }
    return !list_empty(left);
}

/* A tombstone before a new row of the same key: the row replaces it. */
static int compare_writes(const void *left, const void *right)
{
    const struct table_write *a = left;
    const struct table_write *b = right;
    if (a->table != b->table) {
        return a->table < b->table ? -1 : 1;
    }
    if (a->key != b->key) {
        return a->key < b->key ? -1 : 1;
    }
    return (int)b->remove - (int)a->remove;
}

static bool writes_ordered(const struct frozen *f)
{
    for (size_t i = 1; i < f->len; i++) {
        if (compare_writes(&f->writes[i - 1], &f->writes[i]) > 0) {
            return false;
        }
    }
    return true;
}

const struct table_write *rows_frozen_writes(struct rows *rs, size_t *n)
{
    struct frozen *f = &rs->frozen;
    assert(f->generations > 0 && list_empty(&f->rows));
    if (!f->ordered) {
        for (size_t i = 0; i < f->gone.len; i++) {
            const struct tombstone *t = &f->gone.items[i];
            frozen_push(f, (struct table_write){.table = t->table,
                                                .key = t->key,
                                                .remove = true,
                                                .further = t->further});
        }
        if (!writes_ordered(f)) {
            qsort(f->writes, f->len, sizeof *f->writes, compare_writes);
        }
        f->ordered = true;
    }
    *n = f->len;
    return f->writes;
}

void rows_frozen_done(struct rows *rs)
{
    assert(rs->frozen.generations > 0 && list_empty(&rs->frozen.rows));
    frozen_close(&rs->frozen);
    rs->frozen_growth = 0;
}

/* ---- merging generations */

/* Marks the frozen rows from `key` to `key + further` in `dropped`. Returns the
 * bytes of those that were not marked before. */
static uint64_t mark_rows(const struct frozen *f, bool *dropped, uint8_t table,
                          uint64_t key, uint32_t further)
{
    const struct table_write first = {
        .table = table, .key = key, .remove = true};
    size_t low = 0;
    for (size_t high = f->len; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (compare_writes(&f->writes[middle], &first) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    uint64_t bytes = 0;
    for (size_t i = low; i < f->len; i++) {
        const struct table_write *w = &f->writes[i];
        if (w->table != table || w->key - key > further) {
            break;
        }
        if (!w->remove && !dropped[i]) {
            dropped[i] = true;
            bytes += w->value.len + ROW_COST;
        }
    }
    return bytes;
}

static uint64_t mark_deleted(const struct rows *rs, bool *dropped)
{
    assert(rs->frozen.ordered);
    uint64_t bytes = 0;
    for (size_t i = 0; i < rs->gone.len; i++) {
        const struct tombstone *t = &rs->gone.items[i];
        bytes += mark_rows(&rs->frozen, dropped, t->table, t->key, t->further);
    }
    return bytes;
}

/* With this factor, any number of merges at most doubles the values' memory. */
bool rows_refreeze_shrinks(const struct rows *rs)
{
    bool *dropped = mem_zalloc(rs->frozen.len, sizeof *dropped);
    uint64_t bytes = mark_deleted(rs, dropped);
    mem_free(dropped);
    return bytes > 2 * rs->bytes;
}

void rows_refreeze(struct rows *rs)
{
    struct frozen *f = &rs->frozen;
    bool *dropped = mem_zalloc(f->len, sizeof *dropped);
    (void)mark_deleted(rs, dropped);
    LIST_FOREACH_SAFE (it, &rs->current) {
        const struct row *r = container_of(it, struct row, link);
        (void)mark_rows(f, dropped, r->table, r->key, 0);
    }
    size_t kept = 0;
    for (size_t i = 0; i < f->len; i++) {
        if (!dropped[i]) {
            f->writes[kept++] = f->writes[i];
        }
    }
    f->len = kept;
    mem_free(dropped);
    end_generation(rs);
}
