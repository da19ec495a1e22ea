#include "broker/state/ground/retained_gone.h"

#include <assert.h>

#define SWEEP_SLICE 256u /* messages that one step deletes */

/* An entry of `ids` has the retained row's page in its lowest bits. */
#define BODY_PAGE_SHIFT 16u
#define HAS_BODY        (UINT64_C(1) << 32)

void retained_gone_init(struct retained_gone *g, struct rows *rs,
                        struct bodies *bodies)
{
    *g = (struct retained_gone){.rows = rs,
                                .bodies = bodies,
                                .removals =
                                    removals_create(rs, ROW_RETAINED_GONE)};
}

static uint64_t page_bits(const struct row *row)
{
    assert(row->table == ROW_BODY || row->table == ROW_RETAINED);
    uint64_t page = row->page;
    return row->table == ROW_BODY ? HAS_BODY | page << BODY_PAGE_SHIFT : page;
}

bool retained_gone_skips(struct retained_gone *g, enum row_table table,
                         uint64_t key)
{
    if (!removals_lists(g->removals, key)) {
        return false;
    }
    struct row row;
    rows_adopt(g->rows, &row, table, key);
    struct pairs_pos pos = pairs_seek(&g->ids, (struct pair){key, 0});
    const struct pair *entry = pairs_at(&g->ids, pos);
    if (entry != NULL && entry->high == key) {
        pairs_set_low(&g->ids, pos, entry->low | page_bits(&row));
    } else {
        pairs_add(&g->ids, (struct pair){key, page_bits(&row)});
    }
    return true;
}

void retained_gone_add(struct retained_gone *g, struct row *row,
                       struct body *body)
{
    /* The keys differ if the message replaced another below REMOVALS_LEVEL. */
    if (row->key != body->row.key || removals_is_urgent(g->removals) ||
        !rows_abandon(row)) {
        return;
    }
    uint64_t pages = page_bits(row);
    if (body->refs == 1 && body->row.size <= REMOVALS_ROW_BYTES_MAX &&
        rows_abandon(&body->row)) {
        pages |= page_bits(&body->row);
    }
    removals_add(g->removals, row->key);
    pairs_add(&g->ids, (struct pair){row->key, pages});
}

static void delete_body(struct retained_gone *g, uint64_t id, uint16_t page)
{
    struct body *body = bodies_get(g->bodies, id);
    if (body != NULL && body->row.stored) {
        return;
    }
    /* A body restored from a backlog must be written after this deletion. */
    if (body != NULL) {
        rows_touch(g->rows, &body->row);
    }
    rows_delete_on(g->rows, ROW_BODY, id, page);
}

static bool sweep_slice(void *ctx, struct removals_sweep *s)
{
    struct retained_gone *g = ctx;
    for (size_t n = 0; n < SWEEP_SLICE && s->pages < s->pages_max; n++) {
        const struct pair *next = pairs_at(
            &g->ids, pairs_seek(&g->ids, (struct pair){s->next_id, 0}));
        if (next == NULL || next->high > s->last_id) {
            return false;
        }
        uint64_t before = rows_dirty_page_bytes(g->rows);
        s->next_id = next->high;
        rows_delete_on(g->rows, ROW_RETAINED, next->high, (uint16_t)next->low);
        if ((next->low & HAS_BODY) != 0) {
            delete_body(g, next->high,
                        (uint16_t)(next->low >> BODY_PAGE_SHIFT));
        }
        s->pages += (rows_dirty_page_bytes(g->rows) - before) / ROWS_PAGE_BYTES;
        (void)pairs_remove(&g->ids, *next);
    }
    return true;
}

bool retained_gone_step(struct retained_gone *g, size_t live, uint64_t now_ms)
{
    const struct removals_owner owner = {.gone = g->ids.count,
                                         .live = live,
                                         .ids = &g->ids,
                                         .sweep = sweep_slice,
                                         .ctx = g};
    return removals_step(g->removals, &owner, now_ms);
}

void retained_gone_close(struct retained_gone *g)
{
    pairs_close(&g->ids);
    removals_destroy(g->removals);
}
