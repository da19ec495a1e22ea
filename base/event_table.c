#include "base/event_table.h"

#include "base/mem.h"

#include <assert.h>

static size_t find(const struct event_table *all, unsigned code,
                   struct bytes subject)
{
    size_t i = 0;
    while (i < all->count &&
           (all->v[i].code != code ||
            !bytes_equal(buf_bytes(&all->v[i].subject), subject))) {
        i++;
    }
    return i;
}

static void remove_last(struct event_table *all)
{
    struct event_record *e = &all->v[--all->count];
    all->evicted_unlogged += e->count - e->logged;
    buf_close(&e->subject);
}

struct event_record *event_table_note(struct event_table *all, size_t max,
                                      unsigned code, struct bytes subject,
                                      uint64_t n, uint64_t now_ms)
{
    assert(max > 0 && all->count <= max);
    if (all->v == NULL) {
        all->v = mem_zalloc(max, sizeof *all->v);
    }
    struct event_record e = {.code = code, .first_ms = now_ms};
    size_t rank = find(all, code, subject);
    if (rank < all->count) {
        e = all->v[rank];
    } else {
        if (all->count == max) {
            remove_last(all);
        }
        rank = all->count++;
        buf_add(&e.subject, subject.p, subject.len);
    }
    e.count += n;
    e.last_ms = now_ms;
    memmove(all->v + 1, all->v, rank * sizeof e);
    all->v[0] = e;
    return all->v;
}

void event_table_expire(struct event_table *all, uint64_t now_ms,
                        uint64_t age_ms)
{
    while (all->count > 0 &&
           all->v[all->count - 1].last_ms + age_ms <= now_ms) {
        remove_last(all);
    }
}

void event_table_close(struct event_table *all)
{
    while (all->count > 0) {
        remove_last(all);
    }
    mem_free(all->v);
    *all = (struct event_table){0};
}
