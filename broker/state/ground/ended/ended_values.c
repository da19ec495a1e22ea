/* A page's row is in memory from its last change until a checkpoint has written
 * it. After that, it is read from the disk. */
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/state/ground/ended/ended_private.h"
#include "broker/state/ground/ended/ended_row.h"

#include <assert.h>
#include <inttypes.h>

/* Rows that one step evicts. */
#define EVICT_MAX 256U

struct ended_value {
    struct row row;
    struct list link;    /* in by_generation */
    uint64_t generation; /* the checkpoint that writes it */
    struct ended_page *page;
    struct buf bytes;
};

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct buf *bytes =
        &container_of(row, const struct ended_value, row)->bytes;
    buf_add(out, bytes->data, bytes->len);
}

void ended_values_init(struct ended_values *vs, struct rows *rs)
{
    *vs = (struct ended_values){.rows = rs};
    list_init(&vs->by_generation);
    vs->last_read = mem_zalloc(1, sizeof *vs->last_read);
    rows_set_encoder(rs, ROW_ENDED, encode, NULL);
}

static void value_free(struct ended_value *v)
{
    list_remove(&v->link);
    buf_close(&v->bytes);
    mem_free(v);
}

void ended_values_close(struct ended_values *vs)
{
    LIST_FOREACH_SAFE (it, &vs->by_generation) {
        value_free(container_of(it, struct ended_value, link));
    }
    buf_close(&vs->last_read->row);
    mem_free(vs->last_read);
}

/* The caller sets up its row. */
static struct ended_value *value_create(struct ended_values *vs,
                                        struct ended_page *page)
{
    struct ended_value *v = mem_zalloc(1, sizeof *v);
    v->page = page;
    list_push_back(&vs->by_generation, &v->link);
    page->value = v;
    return v;
}

struct buf *ended_value_create(struct ended_values *vs, struct ended_page *page,
                               bool is_loaded)
{
    struct ended_value *v = value_create(vs, page);
    if (is_loaded) {
        rows_adopt(vs->rows, &v->row, ROW_ENDED, page->key);
    } else {
        rows_add(vs->rows, &v->row, ROW_ENDED, page->key);
        v->generation = rows_generation(vs->rows);
    }
    ended_row_begin(&v->bytes,
                    (struct ended_header){page->first_ms, page->holder->owner,
                                          page->losses});
    return &v->bytes;
}

struct bytes ended_value_read(const struct ended_values *vs,
                              const struct ended_page *page)
{
    if (!page->is_on_disk) {
        return buf_bytes(&page->value->bytes);
    }
    struct ended_last_read *last = vs->last_read;
    if (last->page != page) {
        struct bytes row;
        int rc = vs->source.read(vs->source.ctx, ROW_ENDED, page->key, &row);
        if (rc == ERR_CLOSED) {
            return (struct bytes){0};
        }
        if (rc != 0) {
            fatal("state", "page %" PRIu64 " of ended names cannot be read: %s",
                  page->key, error_text(rc));
        }
        buf_clear(&last->row);
        buf_add(&last->row, row.p, row.len);
        last->page = page;
        last->count++;
    }
    return buf_bytes(&last->row);
}

static void leave_disk(struct ended_values *vs, struct ended_page *page)
{
    if (vs->last_read->page == page) {
        vs->last_read->page = NULL;
    }
    page->is_on_disk = false;
    vs->on_disk--;
}

struct buf *ended_value_edit(struct ended_values *vs, struct ended_page *page)
{
    if (page->is_on_disk) {
        const struct bytes row = ended_value_read(vs, page);
        assert(row.len > 0);
        leave_disk(vs, page);
        struct ended_value *v = value_create(vs, page);
        buf_add(&v->bytes, row.p, row.len);
        rows_adopt(vs->rows, &v->row, ROW_ENDED, page->key);
        v->row.page = page->disk_page;
    }
    struct ended_value *v = page->value;
    rows_touch(vs->rows, &v->row);
    if (v->generation != rows_generation(vs->rows)) {
        v->generation = rows_generation(vs->rows);
        list_remove(&v->link);
        list_push_back(&vs->by_generation, &v->link);
    }
    return &v->bytes;
}

void ended_value_edited(struct ended_values *vs, struct ended_page *page)
{
    rows_resize(vs->rows, &page->value->row, page->value->bytes.len);
}

static uint64_t value_hash(const struct ended_values *vs,
                           const struct ended_value *v)
{
    struct ended_last_read *last = vs->last_read;
    last->page = NULL; /* its buffer serves as scratch space */
    return rows_hash(vs->rows, &v->row, &last->row);
}

void ended_value_evict(struct ended_values *vs, struct ended_page *page)
{
    struct ended_value *v = page->value;
    assert(!page->is_on_disk && v->row.stored && !v->row.listed);
    page->hash = value_hash(vs, v);
    page->disk_page = v->row.page;
    page->is_on_disk = true;
    vs->on_disk++;
    value_free(v);
}

void ended_value_remove(struct ended_values *vs, struct ended_page *page)
{
    if (page->is_on_disk) {
        leave_disk(vs, page);
        rows_delete_on(vs->rows, ROW_ENDED, page->key, page->disk_page);
    } else {
        rows_remove(vs->rows, &page->value->row);
        value_free(page->value);
    }
}

bool ended_values_step(struct ended_values *vs)
{
    unsigned evicted = 0;
    LIST_FOREACH_SAFE (it, &vs->by_generation) {
        struct ended_value *v = container_of(it, struct ended_value, link);
        if (vs->source.read == NULL || v->generation > rows_written(vs->rows)) {
            return false;
        }
        if (evicted++ == EVICT_MAX) {
            return true;
        }
        ended_value_evict(vs, v->page);
    }
    return false;
}

uint64_t ended_hash(const struct ended *e)
{
    uint64_t sum = 0;
    for (const struct list *it = e->pages.next; it != &e->pages;
         it = it->next) {
        const struct ended_page *page =
            container_of(it, const struct ended_page, link);
        sum +=
            page->is_on_disk ? page->hash : value_hash(&e->values, page->value);
    }
    return sum;
}

bool ended_rows(const struct ended *e, ended_row_fn *fn, void *ctx)
{
    for (const struct list *it = e->pages.next; it != &e->pages;
         it = it->next) {
        const struct ended_page *page =
            container_of(it, const struct ended_page, link);
        const struct bytes row = ended_value_read(&e->values, page);
        if (row.len == 0) {
            return false;
        }
        fn(ctx, page->key, row);
    }
    return true;
}

bool ended_any_on_disk(const struct ended *e)
{
    return e->values.on_disk > 0;
}

size_t ended_preload(const struct ended *e, uint64_t key)
{
    const struct row_source *source = &e->values.source;
    struct bytes row;
    return source->read(source->ctx, ROW_ENDED, key, &row) == 0 ? row.len : 0;
}

uint64_t ended_reads(const struct ended *e)
{
    return e->values.last_read->count;
}
