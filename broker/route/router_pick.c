/* Which member of a shared group gets a message: the strategies. */
#include "broker/mqtt/share.h"
#include "broker/mqtt/share_key.h"
#include "broker/route/exchange.h"
#include "broker/route/router_group.h"

/* 2^32 times the golden ratio: multiples of it lie spread, however many. */
#define GOLDEN UINT32_C(0x9e3779b9)
/* least_inflight compares this many members that have room. */
#define LEAST_CANDIDATES 64U
/* From this size on, ranking all members costs more than the delivery. */
#define LARGE_GROUP_MEMBERS 256U

static bool has_room(const struct router_member *m)
{
    return m->room == NULL ||
           !atomic_load_explicit(&m->room->full, memory_order_relaxed);
}

static uint32_t load_of(const struct router_member *m)
{
    if (m->room == NULL) {
        return 0;
    }
    return atomic_load_explicit(&m->room->unacked, memory_order_relaxed) +
           atomic_load_explicit(&m->room->coming, memory_order_relaxed);
}

static bool is_live(const struct router_member *m, uint64_t live)
{
    return m->node != 0 && m->node < 64 && (live >> m->node & 1u) != 0;
}

static size_t behind(const struct router_group *g, size_t at)
{
    return at + 1 == g->member_count ? 0 : at + 1;
}

/* ---- by turns */

/* Each node has a rotor of its own. They begin at places that are spread over
 * the members, so that few messages by way of many nodes are fair too. */
static size_t turn_take(const struct router_group *g, uint64_t self)
{
    uint32_t place = ((uint32_t)self - 1) * GOLDEN;
    uint32_t next =
        atomic_fetch_add_explicit(&g->rotor->next, 1, memory_order_relaxed);
    return (next + ((uint64_t)place * g->member_count >> 32)) % g->member_count;
}

/* The next one with room at or behind `start`; else the first that is full.
 * With `turns`, who is passed over loses this turn: the one served in its place
 * must not be served again at its own. */
static const struct router_member *
next_from(const struct router_group *g, uint64_t live, size_t start, bool turns)
{
    const struct router_member *busy = NULL;
    size_t at = start;
    for (size_t i = 0; i < g->member_count; i++, at = behind(g, at)) {
        const struct router_member *m = &g->members[at];
        if (!is_live(m, live)) {
            continue;
        }
        if (has_room(m)) {
            if (turns && i > 0) {
                atomic_fetch_add_explicit(&g->rotor->next, (uint32_t)i,
                                          memory_order_relaxed);
            }
            return m;
        }
        busy = busy == NULL ? m : busy;
    }
    return busy;
}

static __attribute__((flatten)) const struct router_member *
pick_turn(const struct router_group *g, uint64_t self,
          const struct router_choice *c)
{
    return g->rotor == NULL
               ? next_from(g, c->live, c->draw % g->member_count, false)
               : next_from(g, c->live, turn_take(g, self), true);
}

/* ---- the others: not inlined, so that round robin saves no registers */

/* Of this node, from `start` on, so that equal ones take turns. One without
 * anything to do ends the search. */
static const struct router_member *least_here(const struct router_group *g,
                                              uint64_t self, size_t start)
{
    const struct router_member *best = NULL;
    uint32_t least = UINT32_MAX;
    size_t at = start;
    size_t left = LEAST_CANDIDATES;
    for (size_t i = 0; i < g->member_count && least > 0 && left > 0;
         i++, at = behind(g, at)) {
        const struct router_member *m = &g->members[at];
        if (m->node != self || m->node == 0) {
            continue;
        }
        /* A full one comes behind all that have room. */
        uint32_t load = load_of(m);
        bool room = has_room(m);
        left -= room;
        load = room ? load : load | UINT32_C(1) << 31;
        if (load < least) {
            best = m;
            least = load;
        }
    }
    return best;
}

/* What others have under way is not known here: each node gets as many turns as
 * it has members, and gives them to the least loaded. */
static __attribute__((noinline)) const struct router_member *
pick_least(const struct router_group *g, uint64_t self,
           const struct router_choice *c)
{
    const struct router_member *m = pick_turn(g, self, c);
    if (m == NULL || m->node != self || c->tries > 0) {
        return m;
    }
    return least_here(g, self, (size_t)(m - g->members));
}

static __attribute__((noinline)) const struct router_member *
pick_local(const struct router_group *g, uint64_t self,
           const struct router_choice *c)
{
    uint64_t here = self < 64 ? c->live & UINT64_C(1) << self : 0;
    struct router_choice local = *c;
    local.live = here;
    const struct router_member *m = pick_turn(g, self, &local);
    return m != NULL && has_room(m) && c->tries == 0 ? m
                                                     : pick_turn(g, self, c);
}

/* Who is online for longest; full or not, it is the only one. */
static __attribute__((noinline)) const struct router_member *
pick_sticky(const struct router_group *g, const struct router_choice *c)
{
    const struct router_member *best = NULL;
    uint64_t after = 0; /* those before it were tried */
    for (uint32_t i = 0; i <= c->tries; i++) {
        const struct router_member *next = NULL;
        for (size_t k = 0; k < g->member_count; k++) {
            const struct router_member *m = &g->members[k];
            bool behind = best == NULL || m->since > after;
            if (behind && (next == NULL || m->since < next->since) &&
                is_live(m, c->live)) {
                next = m;
            }
        }
        if (next == NULL) {
            return best;
        }
        best = next;
        after = next->since;
    }
    return best;
}

/* Of the members in `live`, the one that this key ranks lowest, full or not. */
static const struct router_member *preferred_by(const struct router_group *g,
                                                uint64_t live, uint64_t key)
{
    const struct router_member *best = NULL;
    uint64_t lowest = UINT64_MAX;
    for (size_t i = 0; i < g->member_count; i++) {
        const struct router_member *m = &g->members[i];
        uint64_t rank = share_rank(key, m->identity);
        if (rank < lowest && is_live(m, live)) {
            best = m;
            lowest = rank;
        }
    }
    return best;
}

static const struct router_member *home_of(const struct router_group *g,
                                           uint64_t live, uint64_t key)
{
    struct u64map *all = &g->keys->all;
    const struct router_member *m = u64map_get(all, key);
    if (m != NULL) {
        return m;
    }
    m = preferred_by(g, live, key);
    if (m != NULL && g->member_count >= LARGE_GROUP_MEMBERS &&
        all->count < SHARE_KEYS) {
        (void)u64map_put(all, key, &g->members[m - g->members]);
    }
    return m;
}

/* The same key again needs no look at all members. */
static __attribute__((noinline)) const struct router_member *
pick_known(const struct router_group *g, const struct router_choice *c)
{
    bool sticky = g->strategy == SHARE_STICKY;
    struct router_keys *keys = g->keys;
    if (keys->live != c->live) {
        u64map_close(&keys->all);
        *keys = (struct router_keys){.live = c->live};
    }
    uint64_t key = sticky ? 0 : c->key;
    size_t i = key % ROUTER_KEYS;
    if (keys->v[i].at != 0 && keys->v[i].key == key) {
        return &g->members[keys->v[i].at - 1];
    }
    const struct router_member *m =
        sticky ? pick_sticky(g, c) : home_of(g, c->live, key);
    if (m != NULL) {
        keys->v[i].key = key;
        keys->v[i].at = (uint64_t)(m - g->members) + 1;
    }
    return m;
}

const struct router_member *router_group_pick(const struct router_group *g,
                                              uint64_t self,
                                              const struct router_choice *c)
{
    if (g->member_count == 0) {
        return NULL;
    }
    if (g->keys != NULL && c->tries == 0) {
        return pick_known(g, c);
    }
    switch ((enum share_strategy)g->strategy) {
    case SHARE_RANDOM:
        return next_from(g, c->live, (c->draw + c->tries) % g->member_count,
                         false);
    case SHARE_LEAST_INFLIGHT:
        return pick_least(g, self, c);
    case SHARE_STICKY:
        return pick_sticky(g, c);
    case SHARE_HASH_CLIENTID:
    case SHARE_HASH_TOPIC:
        return preferred_by(g, c->live, c->key + c->tries);
    case SHARE_LOCAL:
        return pick_local(g, self, c);
    case SHARE_ROUND_ROBIN:
    case SHARE_STRATEGIES:
        break;
    }
    return pick_turn(g, self, c);
}

/* ---- for a node that was chosen by another */

const struct router_member *router_group_here(const struct router_group *g,
                                              uint64_t self, uint64_t preferred)
{
    if (g->member_count == 0 || self == 0 || self >= 64) {
        return NULL;
    }
    size_t at = router_group_position(g, preferred) % g->member_count;
    const struct router_member *m = &g->members[at];
    bool there = m->id == preferred && m->node == self;
    if (there && (router_group_is_affine(g) || has_room(m))) {
        return m;
    }
    return next_from(g, UINT64_C(1) << self, at, false);
}

const struct router_member *router_group_least(const struct router_group *g,
                                               uint64_t self,
                                               uint64_t preferred)
{
    size_t at = router_group_position(g, preferred);
    return least_here(g, self, at < g->member_count ? at : 0);
}
