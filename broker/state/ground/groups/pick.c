/* The strategies: which member gets a message. Each is a score, the lowest
 * wins, and of equal ones the next behind the member served last. */
#include "broker/state/ground/groups/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/share_key.h"

/* What a message brings. */
struct wish {
    uint64_t key;
    uint64_t draw;
    uint64_t node;                   /* its publisher's */
    uint64_t live;                   /* members on these nodes only, bits */
    const struct group_entry *entry; /* members that have not refused it only;
                                        NULL: all */
    bool free_only;                  /* members below their window */
};

/* The members compete for the places of max_inflight. In turn or at random, a
 * member that is stuck in one job would collect them all. */
static enum share_strategy strategy_of(const struct group *g)
{
    bool blind = g->policy.strategy == SHARE_ROUND_ROBIN ||
                 g->policy.strategy == SHARE_RANDOM;
    if (blind && g->durable && g->policy.max_inflight != 0) {
        return SHARE_LEAST_INFLIGHT;
    }
    return (enum share_strategy)g->policy.strategy;
}

/* ---- keys */

static bool hashes(const struct group *g)
{
    return strategy_of(g) == SHARE_HASH_CLIENTID ||
           strategy_of(g) == SHARE_HASH_TOPIC;
}

uint64_t groups_key_of(const struct group *g, const struct message *msg,
                       uint32_t publisher)
{
    if (strategy_of(g) == SHARE_HASH_CLIENTID) {
        return share_key_of_publisher(publisher);
    }
    return share_key_of_message(g->policy.key, message_topic(msg),
                                message_properties(msg));
}

static uint64_t rank(uint64_t key, const struct group_member *m)
{
    return share_rank(key, m->identity);
}

bool groups_prefers(uint64_t key, const struct group_member *a,
                    const struct group_member *b)
{
    uint64_t x = rank(key, a);
    uint64_t y = rank(key, b);
    return x != y ? x < y : a->row.key < b->row.key;
}

/* ---- who was served last */

static uint64_t rotor_of(const struct group *g, uint64_t node)
{
    return strategy_of(g) != SHARE_LOCAL ? g->rotor
           : g->rotors == NULL           ? 0
                                         : g->rotors[node % GROUP_NODES];
}

void groups_served(struct groups *gs, struct group *g,
                   const struct group_member *m, uint64_t node)
{
    bool turns = strategy_of(g) == SHARE_ROUND_ROBIN ||
                 strategy_of(g) == SHARE_LEAST_INFLIGHT ||
                 strategy_of(g) == SHARE_LOCAL;
    if (!turns || rotor_of(g, node) == m->row.key) {
        return;
    }
    rows_touch(gs->rows, &g->row);
    if (strategy_of(g) != SHARE_LOCAL) {
        g->rotor = m->row.key;
        return;
    }
    if (g->rotors == NULL) {
        g->rotors = mem_zalloc(GROUP_NODES, sizeof *g->rotors);
    }
    g->rotors[node % GROUP_NODES] = m->row.key;
}

/* ---- all members, one by one */

static uint64_t score(const struct group *g, const struct wish *w,
                      const struct group_member *m)
{
    switch (strategy_of(g)) {
    case SHARE_LEAST_INFLIGHT:
        return m->assigned;
    case SHARE_STICKY:
        return m->since;
    case SHARE_HASH_CLIENTID:
    case SHARE_HASH_TOPIC:
        return rank(w->key, m);
    case SHARE_LOCAL:
        return m->node != w->node;
    case SHARE_RANDOM:
        return hash_u64(w->draw ^ m->row.key);
    case SHARE_ROUND_ROBIN:
    case SHARE_STRATEGIES:
        break;
    }
    return 0;
}

static bool may_have(const struct group_member *m, const struct wish *w)
{
    return m->node != 0 && m->node < GROUP_NODES && !m->leaving &&
           (w->live >> m->node & 1) != 0 &&
           (w->entry == NULL || !groups_refused_by(w->entry, m->session));
}

static bool may_have_now(const struct group_member *m, const struct wish *w)
{
    return (m->is_free || !w->free_only) && may_have(m, w) &&
           (w->entry == NULL || !groups_suspect_bars(w->entry, m));
}

/* Of those with room, or of all that are there. */
static struct group_member *scan(const struct group *g, const struct wish *w,
                                 bool room)
{
    uint64_t rotor = rotor_of(g, w->node);
    struct group_member *best = NULL;
    uint64_t best_score = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (!(room ? m->has_room : m->node != 0) || !may_have_now(m, w)) {
            continue;
        }
        uint64_t s = score(g, w, m);
        bool turn = best != NULL && s == best_score && best->row.key <= rotor &&
                    m->row.key > rotor;
        if (best == NULL || s < best_score || turn) {
            best = m;
            best_score = s;
        }
    }
    return best;
}

/* ---- those with room, in turn or by the draw: without looking at all */

static bool member_upto(const void *element, const void *key)
{
    const struct group_member *m = element;
    return m->row.key <= *(const uint64_t *)key;
}

static struct group_member *go_round(const struct group *g,
                                     const struct wish *w)
{
    const struct ordered *ready = &g->ready;
    uint64_t after = g->rotor;
    if (ready->count > 0 && strategy_of(g) == SHARE_RANDOM) {
        struct group_member *m = ordered_nth(ready, w->draw % ready->count);
        if (may_have_now(m, w)) {
            return m;
        }
        after = m->row.key;
    }
    struct ordered_pos pos = ordered_seek(ready, member_upto, &after);
    for (size_t i = 0; i < ready->count; i++) {
        if (ordered_at(ready, pos) == NULL) {
            pos = ordered_first();
        }
        struct group_member *m = ordered_at(ready, pos);
        if (may_have_now(m, w)) {
            return m;
        }
        pos = ordered_next(ready, pos);
    }
    return NULL;
}

/* ---- the two that ask */

/* The one that is there for longest, room or not: it is waited for. One that is
 * held is gone for this. */
static struct group_member *eldest(const struct group *g, const struct wish *w)
{
    struct group_member *best = NULL;
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (groups_member_serves(m) && may_have(m, w) &&
            (best == NULL || m->since < best->since)) {
            best = m;
        }
    }
    return best;
}

static struct group_member *choose_with_room(const struct group *g,
                                             const struct wish *w)
{
    bool turns =
        strategy_of(g) == SHARE_ROUND_ROBIN || strategy_of(g) == SHARE_RANDOM;
    return turns ? go_round(g, w) : scan(g, w, true);
}

struct group_member *groups_choose(const struct group *g,
                                   const struct group_entry *e)
{
    if (g->ready.count == 0) {
        return NULL;
    }
    struct wish w = {.draw = hash_u64(e->row.key + e->deliveries),
                     .node = e->node,
                     .live = UINT64_MAX,
                     .entry = e};
    if (strategy_of(g) == SHARE_STICKY) {
        struct group_member *m = eldest(g, &w);
        return m != NULL && m->has_room && may_have_now(m, &w) ? m : NULL;
    }
    if (hashes(g)) {
        w.key = groups_key_of(g, e->body->message, e->publisher);
    } else if (g->free_count > 0 && g->free_count < g->ready.count) {
        w.free_only = true;
        struct group_member *m = choose_with_room(g, &w);
        if (m != NULL) {
            return m;
        }
        w.free_only = false;
    }
    return choose_with_room(g, &w);
}

struct group_member *groups_pick(struct groups *gs, struct group *g,
                                 const struct message *msg,
                                 const struct group_origin *origin,
                                 uint64_t live, uint64_t draw)
{
    struct wish w = {.draw = draw, .node = origin->node, .live = live};
    if (hashes(g)) {
        w.key = groups_key_of(g, msg, origin->publisher);
    }
    bool turns =
        strategy_of(g) == SHARE_ROUND_ROBIN || strategy_of(g) == SHARE_RANDOM;
    struct group_member *m = turns ? go_round(g, &w)
                             : strategy_of(g) == SHARE_STICKY
                                 ? NULL
                                 : scan(g, &w, true);
    if (m == NULL) {
        m = scan(g, &w, false); /* nobody has room */
    }
    if (m != NULL) {
        groups_served(gs, g, m, origin->node);
    }
    return m;
}
