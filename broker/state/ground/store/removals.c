#include "broker/state/ground/store/removals.h"

#include "base/error.h"
#include "base/mem.h"

#define ID_BYTES       8u
#define PAGE_BYTES_MAX 4064u
/* Pages that a sweep rewrites in one checkpoint. If it falls far behind, each
 * removal adds half a page, so that it keeps up at any rate. */
#define SWEEP_PAGES 1024u

/* A page of the journal that no checkpoint has written yet. */
struct page {
    struct row row;
    struct list link;
    uint64_t generation;
    struct buf ids;
};

struct removals {
    struct rows *rows;
    enum row_table table;
    uint64_t first_key, next_key; /* of the journal */
    struct list unwritten;        /* pages, by key */
    struct pairs loading;         /* id, 0 */
    uint64_t due_ms;              /* of the next sweep; 0: not set */
    bool sweeping, urgent;
    uint64_t pace, space; /* pages in a generation */
    struct removals_sweep sweep;
    uint64_t end_key;    /* the sweep covers the journal below this key */
    uint64_t generation; /* that `added` and the sweep's pages count for */
    size_t added;
};

/* ---- the journal */

static void encode_page(void *ctx, const struct row *row, struct buf *out)
{
    const struct page *page = container_of(row, const struct page, row);
    buf_add(out, page->ids.data, page->ids.len);
}

static void page_free(struct page *page)
{
    list_remove(&page->link);
    buf_close(&page->ids);
    mem_free(page);
}

struct removals *removals_create(struct rows *rs, enum row_table journal)
{
    struct removals *r = mem_zalloc(1, sizeof *r);
    r->rows = rs;
    r->table = journal;
    r->first_key = 1;
    r->next_key = 1;
    r->pace = SWEEP_PAGES;
    r->space = UINT64_MAX;
    list_init(&r->unwritten);
    rows_set_encoder(rs, r->table, encode_page, NULL);
    return r;
}

int removals_load(struct removals *r, uint64_t key, struct bytes value)
{
    bool first = r->first_key == r->next_key;
    if ((!first && key != r->next_key) || key > INT64_MAX || value.len == 0 ||
        value.len % ID_BYTES != 0) {
        return ERR_CORRUPT;
    }
    r->first_key = first ? key : r->first_key;
    r->next_key = key + 1;
    r->due_ms = 1; /* at once, because the journal's age is unknown */
    for (struct reader ids = reader_of(value); reader_left(&ids) > 0;) {
        uint64_t id = reader_u64(&ids);
        if (removals_lists(r, id)) {
            return ERR_CORRUPT;
        }
        pairs_add(&r->loading, (struct pair){id, 0});
    }
    return 0;
}

bool removals_lists(const struct removals *r, uint64_t id)
{
    const struct pair *entry =
        pairs_at(&r->loading, pairs_seek(&r->loading, (struct pair){id, 0}));
    return entry != NULL && entry->high == id;
}

void removals_loaded(struct removals *r)
{
    pairs_close(&r->loading);
}

static void follow_generation(struct removals *r)
{
    if (r->generation != rows_generation(r->rows)) {
        r->generation = rows_generation(r->rows);
        r->added = 0;
        r->sweep.pages = 0;
    }
}

static struct page *open_page(struct removals *r)
{
    if (!list_empty(&r->unwritten)) {
        struct page *last = container_of(r->unwritten.prev, struct page, link);
        if (last->generation == rows_generation(r->rows) &&
            last->row.key >= r->end_key && last->ids.len < PAGE_BYTES_MAX) {
            return last;
        }
    }
    struct page *page = mem_zalloc(1, sizeof *page);
    page->generation = rows_generation(r->rows);
    rows_add(r->rows, &page->row, r->table, r->next_key++);
    list_push_back(&r->unwritten, &page->link);
    return page;
}

void removals_add(struct removals *r, uint64_t id)
{
    struct page *page = open_page(r);
    buf_add_u64(&page->ids, id);
    rows_resize(r->rows, &page->row, page->ids.len);
    follow_generation(r);
    r->added++;
}

static void forget_written(struct removals *r)
{
    LIST_FOREACH_SAFE (it, &r->unwritten) {
        struct page *page = container_of(it, struct page, link);
        if (page->generation > rows_written(r->rows)) {
            return;
        }
        page_free(page);
    }
}

/* The unwritten pages are the last ones of the journal. */
static void truncate_journal(struct removals *r, uint64_t end_key)
{
    uint64_t written_end = end_key;
    LIST_FOREACH_SAFE (it, &r->unwritten) {
        struct page *page = container_of(it, struct page, link);
        if (page->row.key < end_key) {
            written_end--;
            rows_remove(r->rows, &page->row);
            page_free(page);
        }
    }
    for (uint64_t key = r->first_key; key < written_end; key++) {
        rows_delete(r->rows, r->table, key);
    }
    r->first_key = end_key;
}

/* ---- the sweep */

void removals_set_pace(struct removals *r, bool urgent, uint64_t pages)
{
    r->pace = pages < SWEEP_PAGES ? pages : SWEEP_PAGES;
    r->urgent = urgent;
}

void removals_set_space(struct removals *r, uint64_t pages)
{
    r->space = pages;
}

bool removals_is_urgent(const struct removals *r)
{
    return r->urgent &&
           rows_dirty_page_bytes(r->rows) / ROWS_PAGE_BYTES < r->space;
}

static void begin_if_due(struct removals *r, const struct removals_owner *owner,
                         uint64_t now_ms)
{
    if (r->sweeping || r->first_key == r->next_key) {
        return;
    }
    r->due_ms = r->due_ms != 0 ? r->due_ms : now_ms + REMOVALS_AGE_MS;
    if (r->urgent || now_ms >= r->due_ms || owner->gone >= owner->live) {
        const struct pair *last = pairs_last(owner->ids);
        r->due_ms = 0;
        r->sweeping = true;
        r->sweep.next_id = 0;
        r->sweep.last_id = last != NULL ? last->high : 0;
        r->end_key = r->next_key;
    }
}

bool removals_awaits_checkpoint(const struct removals *r)
{
    return r->generation == rows_generation(r->rows) && r->sweep.pages > 0 &&
           (r->sweeping ? r->sweep.pages >= r->sweep.pages_max : r->urgent);
}

bool removals_step(struct removals *r, const struct removals_owner *owner,
                   uint64_t now_ms)
{
    forget_written(r);
    follow_generation(r);
    begin_if_due(r, owner, now_ms);
    bool behind = owner->gone > 2 * owner->live;
    uint64_t extra = behind ? r->added / 2 : 0;
    r->sweep.pages_max = r->pace + (extra < r->space ? extra : r->space);
    if (!r->sweeping || r->sweep.pages >= r->sweep.pages_max) {
        return false;
    }
    if (!owner->sweep(owner->ctx, &r->sweep)) {
        truncate_journal(r, r->end_key);
        r->sweeping = false;
    }
    return true;
}

void removals_destroy(struct removals *r)
{
    LIST_FOREACH_SAFE (it, &r->unwritten) {
        page_free(container_of(it, struct page, link));
    }
    pairs_close(&r->loading);
    mem_free(r);
}
