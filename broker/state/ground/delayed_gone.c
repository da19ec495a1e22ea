#include "broker/state/ground/delayed_gone.h"

#define ROW_OVERHEAD 24u   /* bytes of a stored row besides its value */
#define SWEEP_SLICE  2048u /* ids that one step visits */

void delayed_gone_init(struct delayed_gone *g, struct rows *rs,
                       struct delayed_ids *ids)
{
    *g =
        (struct delayed_gone){.rows = rs,
                              .ids = ids,
                              .removals = removals_create(rs, ROW_DELAYED_GONE),
                              .row_bytes = REMOVALS_ROW_BYTES_MAX};
}

void delayed_gone_add(struct delayed_gone *g, uint64_t id, size_t row_bytes)
{
    removals_add(g->removals, id);
    delayed_ids_remove(g->ids, id, true);
    g->row_bytes = (7 * g->row_bytes + row_bytes) / 8;
}

static void delete_next(struct delayed_gone *g, struct removals_sweep *s)
{
    if (g->page_dirty) {
        rows_delete_adjacent(g->rows, ROW_DELAYED, s->next_id);
    } else {
        rows_delete(g->rows, ROW_DELAYED, s->next_id);
        g->page_dirty = true;
        s->pages++;
    }
    delayed_ids_purge(g->ids, s->next_id);
}

static bool sweep_slice(void *ctx, struct removals_sweep *s)
{
    struct delayed_gone *g = ctx;
    const struct pairs *all = &g->ids->all;
    struct pairs_pos pos = pairs_seek(all, (struct pair){s->next_id, 0});
    for (size_t n = 0; n < SWEEP_SLICE && s->pages < s->pages_max; n++) {
        const struct pair *entry = pairs_at(all, pos);
        if (entry == NULL || entry->high > s->last_id) {
            g->page_dirty = false;
            return false;
        }
        s->next_id = entry->high;
        g->page_bytes += g->row_bytes + ROW_OVERHEAD;
        if (g->page_bytes >= ROWS_PAGE_BYTES) {
            g->page_bytes -= ROWS_PAGE_BYTES;
            g->page_dirty = false;
        }
        if (entry->low == DELAYED_GONE) {
            delete_next(g, s);
            pos = pairs_seek(all, (struct pair){s->next_id, 0});
        } else {
            pos = pairs_next(all, pos);
        }
    }
    return true;
}

bool delayed_gone_step(struct delayed_gone *g, uint64_t now_ms)
{
    const struct removals_owner owner = {.gone = g->ids->gone,
                                         .live = delayed_ids_count(g->ids),
                                         .ids = &g->ids->all,
                                         .sweep = sweep_slice,
                                         .ctx = g};
    return removals_step(g->removals, &owner, now_ms);
}

void delayed_gone_close(struct delayed_gone *g)
{
    removals_destroy(g->removals);
}
