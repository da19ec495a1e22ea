#include "admin/http/monitoring/gaps.h"

#include <string.h>

void gaps_add(struct gaps *g, uint32_t span)
{
    size_t at = g->count;
    while (at > 0 && g->spans[at - 1] > span) {
        at--;
    }
    if (at > 0 && g->spans[at - 1] == span) {
        return;
    }
    if (g->count < GAPS_MAX) {
        memmove(g->spans + at + 1, g->spans + at,
                (g->count - at) * sizeof span);
        g->spans[at] = span;
        g->count++;
    } else if (at > 0) {
        memmove(g->spans, g->spans + 1, (at - 1) * sizeof span);
        g->spans[at - 1] = span;
    }
    g->revision++;
}

void gaps_encode(const struct gaps *g, struct buf *out)
{
    for (size_t i = 0; i < g->count; i++) {
        buf_add_u32(out, g->spans[i]);
    }
}

bool gaps_decode(struct gaps *g, struct bytes data)
{
    if (data.len % sizeof(uint32_t) != 0) {
        return false;
    }
    struct reader in = reader_of(data);
    for (size_t i = 0; i < data.len / sizeof(uint32_t); i++) {
        gaps_add(g, reader_u32(&in));
    }
    return true;
}
