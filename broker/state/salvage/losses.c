/* The list of lost messages. */
#include "base/mem.h"
#include "broker/state/salvage/internal.h"

#include <stdlib.h>

void salvage_add_loss(struct salvage *s, enum salvage_place place,
                      struct bytes name, uint64_t count)
{
    struct salvage_report *r = &s->report;
    struct salvage_loss *loss =
        r->loss_count > 0 ? &r->losses[r->loss_count - 1] : NULL;
    if (loss == NULL || loss->place != place ||
        !bytes_equal(buf_bytes(&loss->name), name)) {
        r->losses = mem_grow(r->losses, &s->loss_cap, r->loss_count + 1,
                             sizeof *r->losses);
        loss = &r->losses[r->loss_count++];
        *loss = (struct salvage_loss){.place = place};
        buf_add(&loss->name, name.p, name.len);
    }
    loss->count += count;
}

static int compare_losses(const void *left, const void *right)
{
    const struct salvage_loss *a = left;
    const struct salvage_loss *b = right;
    if (a->place != b->place) {
        return a->place < b->place ? -1 : 1;
    }
    size_t len = a->name.len < b->name.len ? a->name.len : b->name.len;
    int order = len == 0 ? 0 : memcmp(a->name.data, b->name.data, len);
    return order != 0 ? order : (a->name.len > len) - (b->name.len > len);
}

void salvage_merge_losses(struct salvage *s)
{
    struct salvage_report *r = &s->report;
    if (r->loss_count == 0) {
        return;
    }
    qsort(r->losses, r->loss_count, sizeof *r->losses, compare_losses);
    size_t last = 0;
    for (size_t i = 1; i < r->loss_count; i++) {
        if (compare_losses(&r->losses[last], &r->losses[i]) == 0) {
            r->losses[last].count += r->losses[i].count;
            buf_close(&r->losses[i].name);
        } else {
            r->losses[++last] = r->losses[i];
        }
    }
    r->loss_count = last + 1;
}
