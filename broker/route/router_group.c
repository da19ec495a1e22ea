#include "broker/route/router_group.h"

#include "base/mem.h"
#include "broker/mqtt/share.h"
#include "broker/route/exchange.h"

#include <string.h>

struct router_group *router_group_create(uint64_t id)
{
    struct router_group *g = mem_zalloc(1, sizeof *g);
    g->id = id;
    return g;
}

static void free_keys(struct router_keys *keys)
{
    if (keys != NULL) {
        u64map_close(&keys->all);
        mem_free(keys);
    }
}

void router_group_free(struct router_group *g)
{
    for (size_t i = 0; i < g->member_count; i++) {
        share_room_unref(g->members[i].room);
    }
    share_rotor_unref(g->rotor);
    buf_close(&g->key);
    buf_close(&g->full);
    free_keys(g->keys);
    u64map_close(&g->foreign);
    mem_free(g->members);
    mem_free(g);
}

size_t router_group_position(const struct router_group *g, uint64_t id)
{
    size_t low = 0;
    size_t high = g->member_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (g->members[middle].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool is_member(const struct router_group *g, size_t at, uint64_t id)
{
    return at < g->member_count && g->members[at].id == id;
}

bool router_group_is_affine(const struct router_group *g)
{
    return g->strategy == SHARE_STICKY || g->strategy == SHARE_HASH_TOPIC ||
           g->strategy == SHARE_HASH_CLIENTID;
}

/* Whether the member's worker has to write down what it has under way. */
static void count_unacked(const struct router_group *g,
                          const struct router_member *m)
{
    if (m->room != NULL) {
        atomic_store_explicit(&m->room->counted,
                              g->strategy == SHARE_LEAST_INFLIGHT,
                              memory_order_relaxed);
    }
}

static void forget_keys(struct router_group *g)
{
    bool keeps = router_group_is_affine(g);
    free_keys(g->keys);
    g->keys = keeps ? mem_zalloc(1, sizeof *g->keys) : NULL;
}

void router_group_join(struct router_group *g,
                       const struct exchange_route *route)
{
    size_t at = router_group_position(g, route->member);
    if (is_member(g, at, route->member)) {
        share_room_unref(g->members[at].room);
        (void)u64map_remove(&g->foreign, g->members[at].session);
    } else if (g->members == NULL) {
        /* Every worker has this array, and many groups have one member. */
        g->members = mem_alloc(sizeof *g->members);
        g->member_count = g->member_cap = 1;
    } else {
        g->members = mem_grow(g->members, &g->member_cap, g->member_count + 1,
                              sizeof *g->members);
        memmove(&g->members[at + 1], &g->members[at],
                (g->member_count - at) * sizeof *g->members);
        g->member_count++;
    }
    g->members[at] = (struct router_member){
        .id = route->member,
        .session = route->session,
        .node = route->node,
        .conn = route->conn,
        .identity = route->identity,
        .since = route->since,
        .qos = route->qos,
        .retain_as_published = route->retain_as_published,
        .subscription_id = route->subscription_id,
        .room = route->room == NULL ? NULL : share_room_ref(route->room)};
    if (route->foreign) {
        (void)u64map_put(&g->foreign, route->session, g);
    }
    count_unacked(g, &g->members[at]);
    forget_keys(g);
}

const struct router_member *router_member_get(const struct router_group *g,
                                              uint64_t id)
{
    size_t at = router_group_position(g, id);
    return is_member(g, at, id) ? &g->members[at] : NULL;
}

void router_group_leave(struct router_group *g, uint64_t member)
{
    size_t at = router_group_position(g, member);
    if (!is_member(g, at, member)) {
        return;
    }
    share_room_unref(g->members[at].room);
    (void)u64map_remove(&g->foreign, g->members[at].session);
    g->member_count--;
    memmove(&g->members[at], &g->members[at + 1],
            (g->member_count - at) * sizeof *g->members);
    forget_keys(g);
}

void router_group_settings(struct router_group *g,
                           const struct exchange_route *route)
{
    g->durable = route->durable;
    g->declared = route->declared;
    g->leftover = route->leftover;
    g->limited = route->limited;
    g->sink = route->sink;
    g->prefetch = route->prefetch;
    g->priority = route->priority;
    buf_clear(&g->key);
    buf_add(&g->key, route->key.p, route->key.len);
    buf_clear(&g->full);
    buf_add(&g->full, route->full.p, route->full.len);
    if (g->strategy != route->strategy) {
        g->strategy = route->strategy;
        for (size_t i = 0; i < g->member_count; i++) {
            count_unacked(g, &g->members[i]);
        }
    }
    forget_keys(g);
    if (route->rotor != NULL && route->rotor != g->rotor) {
        share_rotor_unref(g->rotor);
        g->rotor = share_rotor_ref(route->rotor);
    }
}
