#include "admin/http/walk/ranking.h"

#include <assert.h>

uint64_t ranking_add(struct ranking *r, size_t max, uint64_t id, uint64_t score)
{
    assert(r->count <= max && max <= RANKING_MAX);
    size_t at = r->count;
    for (; at > 0 && r->v[at - 1].score < score; at--) {
        r->v[at] = r->v[at - 1];
    }
    r->v[at] = (struct ranked){.id = id, .score = score};
    if (r->count == max) {
        return r->v[max].id;
    }
    r->count++;
    return 0;
}
