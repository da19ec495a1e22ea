#include "broker/route/ended_groups.h"

#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/share_key.h"
#include "broker/route/exchange.h"

#include <assert.h>
#include <string.h>

static void remove_at(struct ended_groups *all, size_t i)
{
    assert(i < all->count);
    size_t *groups = filter_node_value(all->v[i].filter);
    if (--*groups == 0) {
        filter_index_remove(all->index, all->v[i].filter);
    }
    all->count--;
    memmove(all->v + i, all->v + i + 1, (all->count - i) * sizeof *all->v);
}

void ended_groups_add(struct ended_groups *all,
                      const struct exchange_route *route)
{
    if (all->index == NULL) {
        all->index = filter_index_create(sizeof(size_t));
    }
    if (all->count == MEMORY_GROUPS_MAX) {
        remove_at(all, 0);
    }
    struct filter_node *filter = filter_index_add(all->index, route->filter);
    size_t *groups = filter_node_value(filter);
    ++*groups;
    all->v[all->count++] =
        (struct ended_group){.id = route->group,
                             .name_hash = share_identity(route->full),
                             .filter = filter};
}

void ended_groups_remove(struct ended_groups *all,
                         const struct exchange_route *route)
{
    uint64_t name_hash = share_identity(route->full);
    for (size_t i = 0; i < all->count; i++) {
        if (all->v[i].name_hash == name_hash) {
            remove_at(all, i);
            return;
        }
    }
}

static bool is_found(const struct ended_groups *all, size_t i)
{
    for (size_t k = 0; k < all->found.count; k++) {
        if (all->found.nodes[k] == all->v[i].filter) {
            return true;
        }
    }
    return false;
}

static void expire(struct ended_groups *all, uint64_t now_ms)
{
    for (size_t i = all->count; i > 0 && all->v[i - 1].expires_ms == 0; i--) {
        all->v[i - 1].expires_ms =
            now_ms + SHARE_DEFAULT_LINGER_S * UINT64_C(1000);
    }
    while (all->count > 0 && now_ms >= all->v[0].expires_ms) {
        remove_at(all, 0);
    }
}

void ended_groups_note_message(struct ended_groups *all, struct bytes topic,
                               uint64_t now_ms)
{
    assert(all->count > 0);
    expire(all, now_ms);
    filter_index_match(all->index, topic, &all->found);
    for (size_t i = all->count; all->found.count > 0 && i > 0; i--) {
        if (is_found(all, i - 1)) {
            memory_groups_note(MEMORY_GROUP_MISS, all->v[i - 1].id, now_ms);
            remove_at(all, i - 1);
        }
    }
}

void ended_groups_close(struct ended_groups *all)
{
    if (all->index != NULL) {
        filter_index_destroy(all->index);
    }
    filter_matches_close(&all->found);
    *all = (struct ended_groups){0};
}
