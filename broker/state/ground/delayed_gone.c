#include "broker/state/ground/delayed_gone.h"

#include "base/error.h"
#include "base/mem.h"

#define ID_BYTES       8u
#define PAGE_BYTES_MAX 4064u
#define ROW_OVERHEAD   24u   /* bytes of a stored row besides its value */
#define SWEEP_SLICE    2048u /* ids that one step visits */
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

struct sweep {
    bool running;
    uint64_t next_id, last_id;
    uint64_t end_key;  /* it covers the journal below this key */
    size_t page_bytes; /* visited on the current page of messages */
    bool page_dirty;
};

/* What one generation has done so far. */
struct progress {
    uint64_t generation;
    size_t removals, swept_pages;
};

struct delayed_gone {
    struct rows *rows;
    struct delayed_ids *ids;
    uint64_t first_key, next_key; /* of the journal */
    struct list unwritten;        /* pages, by key */
    struct pairs loading;         /* id, 0 */
    uint64_t due_ms;              /* of the next sweep; 0: not set */
    size_t row_bytes;             /* moving average */
    struct sweep sweep;
    struct progress progress;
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

struct delayed_gone *delayed_gone_create(struct rows *rs,
                                         struct delayed_ids *ids)
{
    struct delayed_gone *g = mem_zalloc(1, sizeof *g);
    g->rows = rs;
    g->ids = ids;
    g->first_key = 1;
    g->next_key = 1;
    g->row_bytes = DELAYED_GONE_BYTES_MAX;
    list_init(&g->unwritten);
    rows_set_encoder(rs, ROW_DELAYED_GONE, encode_page, NULL);
    return g;
}

int delayed_gone_load(struct delayed_gone *g, uint64_t key, struct bytes value)
{
    bool first = g->first_key == g->next_key;
    if ((!first && key != g->next_key) || key > INT64_MAX || value.len == 0 ||
        value.len % ID_BYTES != 0) {
        return ERR_CORRUPT;
    }
    g->first_key = first ? key : g->first_key;
    g->next_key = key + 1;
    for (struct reader r = reader_of(value); reader_left(&r) > 0;) {
        uint64_t id = reader_u64(&r);
        if (delayed_gone_lists(g, id)) {
            return ERR_CORRUPT;
        }
        pairs_add(&g->loading, (struct pair){id, 0});
    }
    return 0;
}

bool delayed_gone_lists(const struct delayed_gone *g, uint64_t id)
{
    const struct pair *entry =
        pairs_at(&g->loading, pairs_seek(&g->loading, (struct pair){id, 0}));
    return entry != NULL && entry->high == id;
}

void delayed_gone_loaded(struct delayed_gone *g)
{
    pairs_close(&g->loading);
}

static struct progress *progress_now(struct delayed_gone *g)
{
    if (g->progress.generation != rows_generation(g->rows)) {
        g->progress = (struct progress){.generation = rows_generation(g->rows)};
    }
    return &g->progress;
}

static struct page *open_page(struct delayed_gone *g)
{
    if (!list_empty(&g->unwritten)) {
        struct page *last = container_of(g->unwritten.prev, struct page, link);
        if (last->generation == rows_generation(g->rows) &&
            last->row.key >= g->sweep.end_key &&
            last->ids.len < PAGE_BYTES_MAX) {
            return last;
        }
    }
    struct page *page = mem_zalloc(1, sizeof *page);
    page->generation = rows_generation(g->rows);
    rows_add(g->rows, &page->row, ROW_DELAYED_GONE, g->next_key++);
    list_push_back(&g->unwritten, &page->link);
    return page;
}

void delayed_gone_add(struct delayed_gone *g, uint64_t id, size_t row_bytes)
{
    struct page *page = open_page(g);
    buf_add_u64(&page->ids, id);
    rows_resize(g->rows, &page->row, page->ids.len);
    delayed_ids_remove(g->ids, id, true);
    g->row_bytes = (7 * g->row_bytes + row_bytes) / 8;
    progress_now(g)->removals++;
}

static void forget_written(struct delayed_gone *g)
{
    LIST_FOREACH_SAFE (it, &g->unwritten) {
        struct page *page = container_of(it, struct page, link);
        if (page->generation > rows_written(g->rows)) {
            return;
        }
        page_free(page);
    }
}

/* The unwritten pages are the last ones of the journal. */
static void truncate_journal(struct delayed_gone *g, uint64_t end_key)
{
    uint64_t written_end = end_key;
    LIST_FOREACH_SAFE (it, &g->unwritten) {
        struct page *page = container_of(it, struct page, link);
        if (page->row.key < end_key) {
            written_end--;
            rows_remove(g->rows, &page->row);
            page_free(page);
        }
    }
    for (uint64_t key = g->first_key; key < written_end; key++) {
        rows_delete(g->rows, ROW_DELAYED_GONE, key);
    }
    g->first_key = end_key;
}

/* ---- the sweep */

static void begin_if_due(struct delayed_gone *g, uint64_t now_ms)
{
    if (g->sweep.running || g->first_key == g->next_key) {
        return;
    }
    g->due_ms = g->due_ms != 0 ? g->due_ms : now_ms + DELAYED_GONE_AGE_MS;
    if (now_ms >= g->due_ms || 3 * g->ids->gone >= g->ids->all.count) {
        const struct pair *last = pairs_last(&g->ids->all);
        g->due_ms = 0;
        g->sweep = (struct sweep){.running = true,
                                  .last_id = last != NULL ? last->high : 0,
                                  .end_key = g->next_key};
    }
}

static void delete_row(struct delayed_gone *g, uint64_t id)
{
    if (g->sweep.page_dirty) {
        rows_delete_adjacent(g->rows, ROW_DELAYED, id);
    } else {
        rows_delete(g->rows, ROW_DELAYED, id);
        g->sweep.page_dirty = true;
        progress_now(g)->swept_pages++;
    }
    delayed_ids_purge(g->ids, id);
}

/* Returns false at the end. */
static bool sweep_slice(struct delayed_gone *g)
{
    struct sweep *s = &g->sweep;
    const struct pairs *all = &g->ids->all;
    struct pairs_pos pos = pairs_seek(all, (struct pair){s->next_id, 0});
    for (size_t n = 0; n < SWEEP_SLICE; n++) {
        const struct pair *entry = pairs_at(all, pos);
        if (entry == NULL || entry->high > s->last_id) {
            return false;
        }
        s->next_id = entry->high;
        s->page_bytes += g->row_bytes + ROW_OVERHEAD;
        if (s->page_bytes >= ROWS_PAGE_BYTES) {
            s->page_bytes -= ROWS_PAGE_BYTES;
            s->page_dirty = false;
        }
        if (entry->low == DELAYED_GONE) {
            delete_row(g, s->next_id);
            pos = pairs_seek(all, (struct pair){s->next_id, 0});
        } else {
            pos = pairs_next(all, pos);
        }
    }
    return true;
}

bool delayed_gone_awaits_checkpoint(const struct delayed_gone *g)
{
    bool behind = 3 * g->ids->gone > 2 * g->ids->all.count;
    size_t pages = SWEEP_PAGES + (behind ? g->progress.removals / 2 : 0);
    return g->sweep.running &&
           g->progress.generation == rows_generation(g->rows) &&
           g->progress.swept_pages >= pages;
}

bool delayed_gone_step(struct delayed_gone *g, uint64_t now_ms)
{
    forget_written(g);
    begin_if_due(g, now_ms);
    if (!g->sweep.running || delayed_gone_awaits_checkpoint(g)) {
        return false;
    }
    if (!sweep_slice(g)) {
        truncate_journal(g, g->sweep.end_key);
        g->sweep.running = false;
    }
    return true;
}

void delayed_gone_destroy(struct delayed_gone *g)
{
    LIST_FOREACH_SAFE (it, &g->unwritten) {
        page_free(container_of(it, struct page, link));
    }
    pairs_close(&g->loading);
    mem_free(g);
}
