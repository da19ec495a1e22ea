#include "broker/state/ground/groups/by_name.h"

#include "broker/state/ground/groups/internal.h"

#include <assert.h>

static bool is_before(const void *element, const void *key)
{
    const struct group *g = element;
    const struct group_name *wanted = key;
    int order = bytes_compare(g->name, wanted->name);
    return (order != 0 ? order : bytes_compare(g->filter, wanted->filter)) < 0;
}

static struct ordered_pos seek(const struct groups *gs, struct bytes name,
                               struct bytes filter)
{
    const struct group_name key = {.name = name, .filter = filter};
    return ordered_seek(&gs->sorted, is_before, &key);
}

void groups_list_from(const struct groups *gs, struct bytes name,
                      struct bytes filter,
                      bool (*fn)(void *ctx, struct group *g), void *ctx)
{
    struct ordered_pos pos = seek(gs, name, filter);
    struct group *g = NULL;
    while ((g = ordered_at(&gs->sorted, pos)) != NULL && fn(ctx, g)) {
        pos = ordered_next(&gs->sorted, pos);
    }
}

size_t groups_rank(const struct groups *gs, const struct group *g)
{
    return ordered_rank(&gs->sorted, seek(gs, g->name, g->filter));
}

struct group *groups_at_rank(const struct groups *gs, size_t rank)
{
    return rank < gs->sorted.count ? ordered_nth(&gs->sorted, rank) : NULL;
}

void groups_sorted_add(struct groups *gs, struct group *g)
{
    ordered_insert(&gs->sorted, seek(gs, g->name, g->filter), g);
}

void groups_sorted_remove(struct groups *gs, const struct group *g)
{
    struct ordered_pos pos = seek(gs, g->name, g->filter);
    assert(ordered_at(&gs->sorted, pos) == g);
    ordered_remove(&gs->sorted, pos);
}
